"""A promotion gives the right volumes with their names and settings, or health says why not."""

import shutil
from pathlib import Path

import pytest
from harness.mirror_sites import MIB, Site, set_up, stored, sync
from harness.wait import eventually

from curve_py.backup.keys import create_key_file
from curve_py.errors import ConflictError, NoSpaceError, NotFoundError
from curve_py.proto.mirror_pb2 import MirrorRequest


def folder(url):
    return Path(url.removeprefix("file://"))


def wake(site):
    site.client.client.call("SyncMirror", MirrorRequest(name="m"))


def reaches(site, state):
    return site.mirror_once("m", lambda mirror: mirror.state == state)


def switch(old, new):
    old.mirrors.demote("m")
    return new.mirrors.promote("m")


def swap(site, one, other):
    for old, new in ((one, "spare"), (other, one), ("spare", other)):
        site.volumes.rename(old, new)


def content(site):
    return {each.name: site.read(each.name) for each in site.mirrors.get("m").volumes}


def resync(site, primary):
    eventually(lambda: site.mirrors.resync("m"), retry_on=ConflictError)
    eventually(lambda: primary.mirrors.sync("m"), retry_on=ConflictError)


def test_swapped_replaced_and_restored_volumes_keep_their_identity(sites, url):
    a, b = sites
    set_up(a, b, url, dict.fromkeys(("x", "y", "db", "new"), "1MiB"))
    reaches(a, "ok")
    for site in sites:
        site.client.update_pool("default", trash_time="1h")
    replaced = a.read("db")
    swap(a, "x", "y")
    assert "mirror_incomplete" in a.findings()
    a.volumes.delete("db", force=True)
    a.volumes.rename("new", "db")
    wanted = content(a)
    assert switch(a, b).former == ("db.former-1",)
    assert content(b) == wanted
    assert b.read("db.former-1") == replaced
    assert "mirror.leave" in {each.action for each in b.client.events().events}

    a.client.trash().restore("db", new_name="late")
    assert "could not join" in a.findings()["mirror_incomplete"].message
    a.mirrors.disable("m", ["late"])
    b.volumes.delete("x", force=True)
    sync("m", b, a)
    b.client.trash().restore("x")
    sync("m", b, a)
    assert a.shown("m") == wanted
    for site in sites:
        reaches(site, "ok")


def test_a_renamed_standby_is_reported_until_the_primary_has_that_name(sites, url):
    a, b = sites
    set_up(a, b, url, {"v": "1MiB"})
    b.volumes.rename("v", "w")
    sync("m", a, b)
    assert "curve volume rename w v" in "".join(reaches(b, "incomplete").missing)
    for old, new in (("v", "w"), ("w", "v")):
        a.volumes.rename(old, new)
        sync("m", a, b)
        reaches(b, "ok")
        assert b.shown("m") == content(a)


def test_a_name_that_the_standby_cluster_uses_stops_only_a_planned_switch(sites, url):
    a, b = sites
    for name in ("v", "w"):
        b.volumes.create(name, "1MiB")
    set_up(a, b, url, {"v": "1MiB", "w": "1MiB"})
    wanted = content(a)
    assert b.shown("m") == {f"{name}.standby-1": data for name, data in wanted.items()}
    a.mirror_once("m", lambda mirror: "that name is taken" in "".join(mirror.missing))
    with pytest.raises(ConflictError, match="that name is taken"):
        switch(a, b)
    b.snapshots.create("v@" + b.mirrors.get("m").volumes[0].snapshot.partition("@")[2])
    b.volumes.delete("v")
    [missing] = b.mirrors.promote("m", force=True).missing
    assert "curve volume rename w.standby-1 w" in missing
    sync("m", b, a)
    assert a.shown("m") == wanted
    b.volumes.rename("w", "mine")
    b.volumes.rename("w.standby-1", "w")
    assert (content(b), b.read("mine")) == (wanted, bytes(MIB))
    sync("m", b, a)
    reaches(b, "ok")


def test_a_resync_undoes_renames_and_fetches_a_deleted_member(sites, url):
    a, b = sites
    set_up(a, b, url, dict.fromkeys(("x", "y", "gone"), "1MiB"))
    b.mirrors.promote("m", force=True)
    a.client.update_pool("default", trash_time="1h")
    swap(a, "x", "y")
    a.volumes.delete("gone", force=True)
    resync(a, b)
    wanted = content(b)
    switch(b, a)
    assert content(a) == wanted
    a.client.trash().restore("gone", new_name="original")
    a.write("original")
    sync("m", a, b)
    assert b.shown("m") == wanted | {"original": a.read("original")}


def test_a_resync_that_reads_everything_stays_promotable(sites, url):
    a, b = sites
    set_up(a, b, url, {"v": "16MiB"})
    b.mirrors.promote("m", force=True)
    b.write("v", size=16 * MIB)
    a.mirrors.disable("m", ["v"])  # which costs it the common round
    with pytest.raises(ConflictError, match="primaries"):
        a.mirrors.sync("m")
    with pytest.raises(ConflictError, match="primaries"):
        a.mirrors.enable("v", name="m", rate="128KiB/s") and a.mirrors.sync("m")
    a.write("v", size=16 * MIB)
    own = a.read("v")
    assert not a.mirrors.resync("m").round
    found = a.mirror_once("m", lambda mirror: mirror.is_busy and a.volumes.get("v").attachments)
    assert found.state != "ok"
    with pytest.raises(ConflictError, match="needs snapshot"):
        a.snapshots.delete(found.volumes[0].snapshot)
    assert a.mirrors.promote("m", force=True, within=0).round_at_ms
    assert a.read("v") == own


def test_settings_follow_and_backups_need_this_cluster_s_own_credentials(sites, url, tmp_path):
    a, b = sites
    create_key_file(tmp_path / "key")
    a.client.repositories().create("vault", f"{url}-a", key_file=tmp_path / "key")
    b.client.repositories().create("vault", f"{url}-b")
    set_up(a, b, url, {"v": "1MiB"})
    a.volumes.set_qos("v", iops=5000)
    a.snapshots.schedule("v", "1h", 3, name="plain")
    a.snapshots.schedule("v", "1d", 2, name="named", backup_to="vault")
    a.snapshots.schedule("v", "7d", 1, name="direct", backup_to=f"{url}-direct")
    b.snapshots.schedule("v", "2h", 1, name="local")

    def targets(site):
        return {
            each.name: each.backup and each.backup.url for each in site.snapshots.schedules("v")
        }

    assert len(sync("m", a, b).missing) == 2
    assert targets(b) == dict.fromkeys(("plain", "named", "direct", "local"))
    b.client.repositories().update("vault", key_file=tmp_path / "key")
    [missing] = switch(a, b).missing
    assert "'direct' have stopped" in missing
    assert "mirror_backups_missing" in b.findings()
    assert (targets(b)["named"], b.volumes.get("v").qos.iops) == ("vault", 5000)

    b.snapshots.unschedule("v", "plain")
    b.volumes.set_qos("v", iops=0)
    switch(b, a)
    assert targets(a) == {"named": "vault", "direct": f"{url}-direct", "local": None}
    assert not a.volumes.get("v").qos.iops
    b.snapshots.schedule("v", "7d", 1, name="direct", backup_to=f"{url}-direct")
    assert not sync("m", a, b).missing


def test_a_policy_needs_its_like_in_the_other_cluster(sites, url):
    a, b = sites
    set_up(a, b, url, {"v": "1MiB"})
    options = {"labels": ["tier=gold"], "every": "1d", "backup_to": f"{url}-backups"}
    a.client.policies().create("gold", **options)
    a.curve("volume", "label", "v", "tier=gold")
    eventually(lambda: a.snapshots.schedules("v"))
    [missing] = sync("m", a, b).missing
    assert "policy 'gold' would stop" in missing
    assert not b.snapshots.schedules("v")
    b.client.policies().create("gold", **options)
    for site in (b, a):
        wake(site)
        reaches(site, "ok")
    for site in sites:
        site.client.policies().delete("gold")


def test_a_forced_promotion_takes_the_newest_round_that_is_intact(sites, url):
    a, b = sites
    set_up(a, b, url, {"v": "2MiB", "w": "2MiB"})
    b.stop()
    a.write("v")
    wanted, number = content(a), a.mirrors.sync("m").round
    a.write("v", MIB)
    a.write("w", MIB, 4096)
    last = a.mirrors.sync("m").round
    a.stop()
    packs = stored(url, f"{last:06}/*.pack")
    min(packs, key=packs.get).unlink()
    b.start()
    b.mirror_once("m", lambda mirror: mirror.round == number)
    promoted = b.mirrors.promote("m", force=True, within="1s")
    assert (promoted.round, promoted.peer_round, content(b)) == (number, last, wanted)


def test_a_forced_promotion_waits_for_a_round_that_takes_several_seconds(sites, url):
    a, b = sites
    set_up(a, b, url, {"v": "4MiB"})
    b.mirrors.follow("m", rate="640KiB/s")
    a.write("v", size=4 * MIB)
    sent = a.mirrors.sync("m").round
    assert b.mirrors.promote("m", force=True).round == sent
    assert content(b) == content(a)


def test_an_error_shows_at_once_and_the_mirror_follows_its_repository(sites, url):
    a, b = sites
    a.volumes.create("v", "1MiB")
    alone = a.mirrors.enable("v", url, name="m", every="1d")
    assert (alone.state, alone.lag_known) == ("lagging", False)
    b.mirrors.follow("m", url)
    a.write("v")
    sync("m", a, b)
    folder(url).rename(folder(f"{url}-moved"))
    wake(b)
    assert reaches(b, "failing").lag_seconds
    assert "mirror_failing" in b.findings()
    for site in sites:
        site.mirrors.follow("m", f"{url}-moved")
    sync("m", a, b)

    shutil.rmtree(folder(f"{url}-moved"))
    with pytest.raises(ConflictError, match="copy that repository"):
        a.mirrors.enable("v", f"{url}-empty")
    a.mirrors.enable("v", f"{url}-empty", replace=True)
    eventually(lambda: b.mirrors.follow("m", f"{url}-empty"), retry_on=NotFoundError)
    a.write("v", size=4096)
    sent = a.mirrors.sync("m").round
    assert b.mirrors.promote("m", force=True).round == sent
    assert content(b) == content(a)


def test_a_full_round_writes_only_what_differs(sites, url):
    a, b = sites
    set_up(a, b, url, {"v": "1MiB"})
    [before] = b.snapshots.list()
    with b.volumes.open(before.name, "read_only") as old:
        for path in stored(url, "*.index"):
            path.unlink()
        a.write("v", 64 * 1024, 4096)
        [after] = sync("m", a, b).volumes
        with b.volumes.open(after.snapshot, "read_only") as new:
            changed = new.block_status(0, MIB, changed_since=old.attachment.volume_id)
    assert int.from_bytes(changed, "little") == 0xFFFF << 16
    assert b.shown("m") == content(a)


@pytest.mark.parametrize(
    ("is_stalled", "is_watched"), [(True, True), (True, False), (False, False)]
)
def test_a_mirror_frees_its_snapshot_when_the_pool_fills(url, tmp_path, is_stalled, is_watched):
    """A leader that did not watch the pool fill cannot know how much the snapshot holds."""
    with Site(tmp_path / "a", store_size="128MiB") as a:
        [store] = a.client.chunkservers()
        size = store.capacity_bytes * 55 // 100 // MIB * MIB  # it does not fit twice
        a.volumes.create("v", size)
        a.write("v", size=size)
        a.mirrors.enable("v", url, name="m", every="1d")
        a.mirrors.sync("m")
        if is_stalled:
            folder(url).rename(tmp_path / "away")
            wake(a)
            reaches(a, "failing")
        held = {each.name for each in a.snapshots.list()}
        assert held
        with a.volumes.open("v") as volume:
            if not is_watched:
                a.crash("metaserver-1")
                with pytest.raises(NoSpaceError):
                    volume.write(0, b"x" * size)
                a.start()
            for at in range(0, size, MIB):
                eventually(lambda at=at: volume.write(at, b"x" * MIB), retry_on=NoSpaceError)
        eventually(lambda: held.isdisjoint(each.name for each in a.snapshots.list()))
        if is_stalled:
            eventually(lambda: not list(a.snapshots.list()))
        assert a.read("v").count(b"x") == size


@pytest.mark.long
def test_a_mirror_without_its_repository_gives_up_its_snapshots(sites, url, tmp_path):
    b = sites[1]
    with Site(tmp_path / "a", store_size="256MiB") as a:
        set_up(a, b, url, {"v": "128MiB"})
        for at in range(0, 128, 4):
            a.write("v", at * MIB, 4 * MIB)
        sync("m", a, b)
        away = folder(url).rename(tmp_path / "away")
        wake(a)
        reaches(a, "failing")
        assert list(a.snapshots.list())
        a.volumes.set_qos("v", write_bandwidth="4MiB")
        with a.volumes.open("v") as volume:
            for at in range(128):
                volume.write(at * MIB, bytes([at]) * MIB)
        assert not list(a.snapshots.list())
        away.rename(folder(url))
        a.mirrors.sync("m")
        b.mirrors.sync("m")
        assert b.shown("m") == content(a)


def test_a_policy_skips_a_standby_and_takes_over_after_the_switch(sites, url):
    a, b = sites
    set_up(a, b, url, {"v": "1MiB"})
    options = {"labels": "env=prod", "every": "300d"}
    a.client.policies().create("p", backup_to=f"{url}-a", **options)
    a.volumes.label("v", {"env": "prod"})
    eventually(lambda: a.snapshots.schedules("v"))
    assert "policy 'p'" in sync("m", a, b).missing[0]
    policies = b.client.policies()
    policies.create("q", backup_to=f"{url}-b", **options)
    assert policies.run("q").volume_count == 1
    assert not sync("m", a, b).missing
    [row] = policies.protection()
    assert (row.state, row.backup_at_ms, bool(row.standby_at_ms)) == ("protected", 0, True)
    assert not policies.get("q").troubles
    switch(a, b)
    eventually(lambda: next(policies.protection()).backup_at_ms)
