"""Forced promotions, changes of a mirror, and what a standby refuses."""

import os
from pathlib import Path

import httpx
import pytest
from harness.mirror_sites import MIB, set_up, stored, sync
from harness.wait import eventually

from curve_py.backup.keys import create_key_file
from curve_py.errors import ConflictError, ExistsError, InvalidError, UnauthenticatedError
from curve_py.proto import share_pb2
from curve_py.proto.mirror_pb2 import MirrorRequest


def test_only_the_mirror_uses_a_standby(sites, url):
    a, b = sites
    set_up(a, b, url, {"v": "2MiB"})
    [snapshot] = b.snapshots.list()
    for refused in (
        lambda: b.volumes.open("v"),
        lambda: b.volumes.open("v", "read_only"),
        lambda: b.volumes.resize("v", "3MiB"),
        lambda: b.volumes.set_sector_size("v", 512),
        lambda: b.volumes.delete("v", force=True),
        lambda: b.snapshots.create("v@mine"),
        lambda: b.snapshots.rollback(snapshot.name),
        lambda: b.snapshots.delete(snapshot.name, force=True),
        lambda: a.volumes.delete("v"),
        lambda: b.mirrors.disable("m", ["v"]),
    ):
        with pytest.raises(ConflictError, match="irror 'm'"):
            refused()
    with pytest.raises(ConflictError, match="in mirror 'm' already"):
        a.mirrors.enable("v", url, name="other")
    b.volumes.clone("v", "copy")
    assert b.read("copy") == a.read("v")
    with pytest.raises(ExistsError, match="another cluster"):
        b.mirrors.enable("copy", url, name="m2") and a.mirrors.enable([], url, name="m2")


def test_a_standby_has_the_exact_size(sites, url):
    a, b = sites
    a.volumes.create("v", MIB + 512, sector_size=512)
    a.mirrors.enable("v", url, name="m", every="1d")
    b.mirrors.follow("m", url)
    for size in (MIB + 512, 2 * MIB + 1024):
        assert a.volumes.resize("v", size).size_bytes == size
        a.write("v", size - 512, 512)
        sync("m", a, b)
        assert b.shown("m") == {"v": a.read("v")}


def test_a_forced_promotion_in_mid_round_and_the_resync_after_it(sites, url):
    a, b = sites
    set_up(a, b, url, {"v": "16MiB"})
    common = a.read("v")
    b.mirrors.follow("m", rate="1MiB/s")
    a.write("v", size=16 * MIB)
    a.volumes.create("late", "1MiB")
    a.mirrors.enable("late", name="m")
    a.mirrors.sync("m")
    b.client.client.call("SyncMirror", MirrorRequest(name="m"))
    b.mirror_once("m", lambda mirror: mirror.volume_count == 2)
    eventually(lambda: b.volumes.get("v").attachments)
    assert b.read(b.volumes.clone("v", "meanwhile").name) == common

    repository = Path(url.removeprefix("file://"))
    away = repository.rename(repository.with_name("away"))
    said = b.run("mirror", "promote", "m", "--force", "--within", "0", json=False)
    assert "Their data is of" in said.stdout, said
    assert "out of reach" in said.stdout, said
    assert b.read("v") == common
    assert [each.name for each in b.mirrors.get("m").volumes] == ["v"]
    assert "late" not in [each.name for each in b.volumes.list()]
    away.rename(repository)

    a.write("v", 2 * MIB)
    b.write("v", 5 * MIB, 4096)
    diverged, winning, before = a.read("v"), b.read("v"), stored(url, "*.pack")
    eventually(lambda: "mirror_split" in b.findings())
    with pytest.raises(ConflictError, match="Both clusters are primaries"):
        a.mirrors.sync("m")
    assert "mirror_split" in a.findings()
    assert (a.read("v"), b.read("v")) == (diverged, winning)

    kept_as = a.curve("mirror", "resync", "m")["mirror"]["kept_as"]
    sync("m", b, a)
    assert a.shown("m") == {"v": winning}
    assert a.read(f"v@{kept_as}") == diverged
    assert a.mirrors.get("m").former == ("late.former-1",)
    assert sum(size for path, size in stored(url, "*.pack").items() if path not in before) < MIB / 4


def test_taking_a_demotion_back_says_whether_the_other_cluster_has_taken_over(sites, url):
    a, b = sites
    set_up(a, b, url, {"v": "1MiB"})
    a.mirrors.demote("m")
    assert "needs no resync" in a.run("mirror", "promote", "m", "--force", json=False).stdout
    a.write("v")
    sync("m", a, b)

    a.mirrors.demote("m")
    b.mirrors.promote("m")
    b.write("v")
    a.mirror_once("m", lambda mirror: mirror.peer_role == "primary")
    said = a.run("mirror", "promote", "m", "--force", "--within", "0", json=False).stdout
    assert "was last seen as a primary too" in said
    assert "run `curve mirror resync m` here" in said
    eventually(lambda: b.client.client.call("SyncMirror", MirrorRequest(name="m")).state == "split")
    a.mirrors.resync("m")
    sync("m", b, a)


def test_a_final_round_that_the_new_primary_lacks_is_kept(sites, url):
    a, b = sites
    set_up(a, b, url, {"v": "8MiB"})
    b.mirrors.follow("m", rate="64KiB/s")
    a.write("v", size=8 * MIB)
    final = a.read("v")
    a.mirrors.demote("m")
    b.mirrors.promote("m", force=True, within="1s")
    b.mirrors.follow("m", rate=0)
    b.mirrors.sync("m")
    with pytest.raises(ConflictError, match="a round that the primary lacks"):
        a.mirrors.sync("m")
    a.mirrors.resync("m")
    sync("m", b, a)
    assert a.shown("m") == {"v": b.read("v")}
    assert [a.read(s.name) for s in a.snapshots.list() if not s.schedule] == [final]


def test_volumes_come_and_go_and_the_repository_stays_small(sites, url):
    a, b = sites
    set_up(a, b, url, {"v": "4MiB", "gone": "1MiB"})
    last = a.read("gone")
    a.snapshots.create("v@old")
    a.volumes.delete("gone", force=True)
    a.volumes.rename("v", "w")
    for _ in range(12):
        a.write("w", size=4 * MIB)
        sync("m", a, b)
    a.snapshots.rollback("w@old")
    sync("m", a, b)
    assert b.shown("m") == {"w": a.read("w@old")}
    assert b.read("gone.former-1") == last

    a.volumes.create("gone", "2MiB")
    a.mirrors.enable("gone", name="m")
    for _ in range(2):
        sync("m", a, b)
    assert b.shown("m") == {"w": a.read("w"), "gone": bytes(2 * MIB)}
    assert b.volumes.get("gone").content == "new"
    assert sum(stored(url).values()) < 1.2 * MIB
    assert len(list(a.snapshots.list("w"))) <= 3

    a.mirrors.disable("m", ["w", "gone"])
    a.mirrors.demote("m")
    assert not b.mirrors.promote("m").volumes


def test_a_share_keeps_its_directories(sites, url):
    a, b = sites
    share = a.client.shares().create("files", "300MiB")
    request = share_pb2.CreateShareDirectoryRequest(
        volume_id=share.volume_id, name="claim", size_bytes=MIB, labels={"key": "value"}
    )
    a.client.client.call("CreateShareDirectory", request)
    a.client.shares().update("files", allow=["192.0.2.0/24"])
    a.mirrors.enable("files", url)
    b.mirrors.follow("files", url)
    a.mirrors.demote("files")
    assert not a.client.shares().list().shares
    assert b.mirrors.promote("files").volumes[0].is_share
    [directory] = b.client.shares().get("files").directories
    assert (directory.name, directory.size_bytes) == ("claim", MIB)
    b.client.shares().update("files", allow=["198.51.100.0/24"], disallow=["192.0.2.0/24"])
    b.mirrors.demote("files")
    a.mirrors.promote("files")
    networks = set(a.client.shares().get("files").allowed_networks)
    assert networks == {*share.allowed_networks, "198.51.100.0/24"}
    assert a.client.shares().get("files").port == share.port


def test_an_encrypted_mirror_needs_its_key_and_trusts_no_other_writer(sites, url, tmp_path):
    a, b = sites
    key = create_key_file(tmp_path / "key")
    create_key_file(tmp_path / "other")
    (tmp_path / "public").write_text(key.recipient)
    a.volumes.create("v", "1MiB")
    with a.volumes.open("v") as volume:
        volume.write(0, secret := os.urandom(4096))
    with pytest.raises(InvalidError, match="private key"):
        a.mirrors.enable("v", url, key_file=tmp_path / "public")
    a.mirrors.enable("v", url, key_file=tmp_path / "key")
    for wrong in (None, tmp_path / "other"):
        with pytest.raises(UnauthenticatedError, match="is encrypted"):
            b.mirrors.follow("v", url, key_file=wrong)
    with pytest.raises(ConflictError, match="encrypted with another key"):
        a.mirrors.enable("v", every="10s")
    b.mirrors.follow("v", url, key_file=tmp_path / "key")
    sync("v", a, b)
    assert b.shown("v")["v"].startswith(secret)
    assert not [path for path in stored(url) if secret[:64] in path.read_bytes()]

    a.stop()
    for path in stored(url):
        if path.parent.name == "sites":
            path.write_bytes(bytes(32) + path.read_bytes()[32:])
    with pytest.raises(ConflictError, match="corrupt document"):
        b.mirrors.sync("v")
    a.start()
    a.mirrors.sync("v")
    b.client.client.call("SyncMirror", MirrorRequest(name="v"))
    b.mirror_once("v", lambda mirror: mirror.state == "ok")


@pytest.mark.long
def test_lag_shows_in_health_metrics_and_rest(sites, url):
    a, b = sites
    set_up(a, b, url, {"v": "1MiB"})
    a.mirrors.enable("v", every="10s")
    first = sync("m", a, b).round
    b.mirror_once("m", lambda mirror: mirror.round > first)
    a.stop()
    assert "old" in eventually(b.findings)["mirror_lagging"].message
    root = f"http://{b.description.metaservers[0].http_address}"
    token = b.curve("dashboard", "--token")["token"]
    headers = {"Authorization": f"Bearer {token}"}
    with httpx.Client(headers=headers, timeout=120, trust_env=False) as http:
        metrics = http.get(f"{root}/metrics").text
        assert 'curve_mirror_state{mirror="m",state="lagging"} 1.0' in metrics
        assert 'curve_mirror_lag_seconds{mirror="m"}' in metrics
        [listed] = http.get(f"{root}/api/v1/mirrors").json()["mirrors"]
        assert listed["lag_seconds"] > 30
        assert http.post(f"{root}/api/v1/mirrors/m/promote").status_code == 409
        forced = http.post(f"{root}/api/v1/mirrors/m/promote", json={"force": True})
        assert forced.json()["role"] == "primary"
