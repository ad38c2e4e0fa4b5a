"""Mirrors while workers, the repository, objects, keys and the metadata are lost."""

import contextlib
import os
import signal
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness.mirror_sites import MIB, Site, set_up, sync
from harness.wait import eventually

from curve_py.client import Cluster
from curve_py.errors import ConflictError, ForbiddenError, UnavailableError
from curve_py.proto.mirror_pb2 import MirrorRequest


def begin_round(site):
    site.client.client.call("SyncMirror", MirrorRequest(name="m"))


def in_mid_round(site, beyond=0):
    return site.mirror_once("m", lambda mirror: mirror.done_bytes > beyond).done_bytes


@pytest.mark.long
def test_workers_and_the_repository_die_in_mid_round(sites, minio):
    a, b = sites
    bucket = minio.new_bucket()
    set_up(a, b, minio.url(f"{bucket}/x"), {"v": "24MiB", "w": "8MiB"}, rate="4MiB/s")
    old = b.shown("m")
    a.write("v", size=24 * MIB)
    a.write("w", size=8 * MIB)
    for site in (a, b):
        begin_round(site)
        in_mid_round(site, 8 * MIB)
        site.signal_workers(signal.SIGKILL)
        site.mirror_once("m", lambda mirror: not mirror.done_bytes)
        in_mid_round(site)
        minio.kill()
        site.mirror_once("m", lambda mirror: "S3 server" in mirror.problem or not mirror.is_busy)
        assert b.shown("m") in (old, {name: a.read(name) for name in old})
        minio.start()
        site.mirror_once("m", lambda mirror: not mirror.is_busy)
    for site in (a, b):
        site.mirrors.follow("m", rate=0)
    for _ in range(3):
        sync("m", a, b)
    assert b.shown("m") == {name: a.read(name) for name in old}
    objects = minio.client.list_objects_v2(Bucket=bucket)["Contents"]
    assert sum(each["Size"] for each in objects) < 32.5 * MIB


def test_a_paused_worker_cannot_write_its_round_over_a_newer_one(sites, url):
    a, b = sites
    set_up(a, b, url, {"v": "16MiB"})
    b.mirrors.follow("m", rate="2MiB/s")
    a.write("v", size=16 * MIB)
    a.mirrors.sync("m")
    begin_round(b)
    in_mid_round(b)
    [paused] = b.signal_workers(signal.SIGSTOP)
    try:
        with b.extra_worker():
            b.mirrors.follow("m", rate=0)
            a.write("v", size=16 * MIB)
            sync("m", a, b)
            os.kill(paused, signal.SIGCONT)
            sync("m", a, b)
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.kill(paused, signal.SIGCONT)
    content = a.read("v")
    a.mirrors.demote("m")
    b.mirrors.promote("m")
    assert b.read("v") == content


@pytest.mark.parametrize(
    "kind",
    ["pack", "round", *(pytest.param(k, marks=pytest.mark.long) for k in ("index", "manifest"))],
)
def test_a_lost_object_is_healed_by_a_full_round(sites, url, kind):
    a, b = sites
    set_up(a, b, url, {"v": "4MiB"})
    b.stop()
    a.write("v", 2 * MIB)
    number = a.mirrors.sync("m").round
    rounds = Path(url.removeprefix("file://"), "mirrors/m/rounds")
    [victim] = (rounds / f"{number:06}").glob(f"*.{kind}")
    victim.write_bytes(b"rot") if kind == "pack" else victim.unlink()
    b.start()
    b.mirror_once("m", lambda mirror: victim.name in mirror.problem)

    def is_healed():
        a.write("v", 3 * MIB, 4096)
        begin_round(a)
        return b.mirrors.get("m").round > number

    eventually(is_healed, pause_seconds=1)
    for _ in range(3):
        sync("m", a, b)
    assert b.shown("m") == {"v": a.read("v")}
    assert not (rounds / f"{number:06}").exists()


def test_the_primary_keeps_few_rounds_for_a_standby_that_is_away(sites, url):
    a, b = sites
    set_up(a, b, url, {"v": "1MiB"})
    b.stop()
    for _ in range(4):
        a.write("v", size=4096)
        a.mirrors.sync("m")
    begin_round(a)
    a.mirror_once("m", lambda mirror: "no more are sent" in mirror.problem)
    assert len(list(a.snapshots.list())) == 5
    a.write("v", size=4096)
    content = a.read("v")
    a.mirrors.demote("m")
    b.start()
    b.mirrors.promote("m")
    assert b.read("v") == content


def test_a_third_cluster_replaces_a_lost_one(sites, url, tmp_path):
    a, b = sites
    set_up(a, b, url, {"v": "2MiB"})
    a.stop()
    b.mirrors.promote("m", force=True)
    b.write("v", MIB)
    with Site(tmp_path / "c") as c:
        with pytest.raises(ConflictError, match="two sides already"):
            c.mirrors.follow("m", url)
        c.mirrors.follow("m", url, replace=True)
        a.start()
        a.mirror_once("m", lambda mirror: "third cluster" in mirror.problem)
        begin_round(b)
        b.mirror_once("m", lambda mirror: mirror.state == "ok")
        sync("m", b, c)
        assert c.shown("m") == {"v": b.read("v")}


def test_restored_metadata_stops_the_mirror_until_a_person_decides(sites, url, tmp_path):
    b = sites[1]
    with Site(tmp_path / "a") as a:
        set_up(b, a, url, {"v": "2MiB"})
        saved = a.curve("metadata", "backup", "--to", url)["backup"]["name"]
        b.mirrors.demote("m")
        a.mirrors.promote("m")
        a.mirrors.sync("m")
        a.write("v", MIB)
        written = a.read("v")
        a.lose_metaservers()
        a.curve("metadata", "restore", saved, "--from", url)
        assert "metadata was restored" in a.findings()["mirror_stopped"].message
        b.mirrors.promote("m", force=True)
        with pytest.raises(ConflictError):
            b.mirrors.sync("m")
        kept_as = a.mirrors.resync("m").kept_as
        eventually(lambda: b.mirrors.sync("m"), retry_on=ConflictError)
        a.mirrors.sync("m")
        assert a.shown("m") == {"v": b.read("v")}
        assert a.read(f"v@{kept_as}") == written


def test_a_limited_key_has_only_its_own_mirrors_and_they_stop_with_it(sites, minio, tmp_path):
    a, b = sites
    url = minio.url(minio.new_bucket())
    set_up(a, b, url, {"v": "1MiB"})
    a.curve("pool", "create", "tenant", "--replicas", "1", "--accept-risk", "--copysets", "1")
    a.client.keys().create("tenant", "provisioner", tmp_path / "key", pool="tenant")
    with Cluster.connect(a.directory, secret=tmp_path / "key") as tenant:
        mirrors = tenant.mirrors()
        tenant.volumes().create("own", "1MiB", pool="tenant")
        for refused in (
            lambda: mirrors.get("m"),
            lambda: mirrors.demote("m"),
            lambda: mirrors.drill("m"),
            lambda: mirrors.disable("m"),
            lambda: mirrors.enable("own", url, name="m"),
            lambda: mirrors.enable("own", str(tmp_path)),
        ):
            with pytest.raises(ForbiddenError):
                refused()
        mirrors.enable("own", url)
        assert [each.name for each in mirrors.list()] == ["own"]
        mirrors.sync("own")
    a.client.keys().revoke("tenant")
    assert "curve backup adopt own" in a.findings()["mirror_stopped"].remedy
    a.client.backups().adopt("own")
    a.mirrors.sync("own")


def test_disable_outlasts_a_passing_error_of_the_worker(sites, url, tmp_path):
    a, b = sites
    set_up(a, b, url, {"v": "1MiB"})
    b.mirrors.disable("m")
    repository = tmp_path / "repository"
    away = repository.rename(tmp_path / "away")
    begin_round(a)
    a.mirror_once("m", lambda mirror: "finds no backups" in mirror.problem)
    with ThreadPoolExecutor(1) as thread:
        disabled = thread.submit(a.mirrors.disable, "m")
        a.mirror_once("m", lambda mirror: (mirror.role, mirror.state) == ("ending", "stopped"))
        away.rename(repository)
        disabled.result()
    assert not list(repository.glob("mirrors/m/*/*"))


def test_a_forced_promotion_and_a_resync_without_the_repository(sites, url, tmp_path):
    a, b = sites
    set_up(a, b, url, {"v": "1MiB"})
    repository = tmp_path / "repository"
    away = repository.rename(tmp_path / "away")
    try:
        b.mirrors.promote("m", force=True, within=0)
        assert not b.mirror_once("m", lambda m: "No cluster is known" in m.problem).synced_at_ms
        [found] = (each for each in b.findings().values() if each.subject == "m")
        assert "has a standby" not in found.message
        assert "curve mirror resync m" in found.remedy

        begin_round(a)
        old = a.mirror_once("m", lambda mirror: "finds no backups" in mirror.problem)
        assert "No cluster is known" not in old.problem
        with pytest.raises(UnavailableError, match=r"^The repository .* finds no") as raised:
            a.client.client.call("ResyncMirror", MirrorRequest(name="m"), 5)
        assert "Repeat the resync" in raised.value.remedy
    finally:
        away.rename(repository)
    b.mirror_once("m", lambda mirror: mirror.state == "split")
    a.mirrors.resync("m")
    b.mirror_once("m", lambda mirror: mirror.synced_at_ms)
