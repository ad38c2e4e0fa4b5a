"""One of two replicas goes on alone, and then it is lost, or all metaservers are (R28)."""

import os
import shutil
import time

import pytest
import zstandard
from harness.cluster import RunningCluster
from harness.two_replicas import wait_until_whole
from harness.wait import eventually

from curve_py.errors import CurveError, FencedError
from curve_py.proto import transfer_pb2
from metaserver.domain.state_file import restore

A, B = "chunkserver-1", "chunkserver-2"
BLOCK = 64 << 10
OLD, NEW = b"o" * 16 * BLOCK, b"n" * 16 * BLOCK


@pytest.fixture
def site(tmp_path):
    """Only A has the volume's new content. The backup of the metadata is older than the setting."""
    running = RunningCluster(tmp_path / "cluster", "256MiB", copysets=4)
    try:
        for each in running.describe(3, 2).metaservers:
            running.configure(each.name, sync_bytes_per_second="2MiB")
        running.configure(A, server="host-a")
        running.start()
        with running.connect() as admin:
            admin.volumes().create("db", len(OLD), stripe_unit_bytes=BLOCK, stripe_count=16)
            write(admin, OLD)
            eventually(lambda: "guards" in admin.status().features_enabled)
            running.curve("metadata", "backup", "--to", str(tmp_path / "backups"))
            admin.update_pool("default", min_replicas=1, accept_risk=True)
            running.caught_up()
            running.crash(B)
            write(admin, NEW)
        yield running
    finally:
        running.remove()


def write(admin, content):
    with admin.volumes().open("db") as volume:
        volume.write(0, content)


def read(admin):
    with admin.volumes().open("db") as volume:
        return volume.read(0, len(OLD))


def await_state(site, admin, name, state):
    eventually(lambda: site.chunkserver(admin, name).state == state, retry_on=CurveError)
    return site.chunkserver(admin, name).store_id


def add_host(site):
    site.describe(chunkservers=3)
    site.configure("chunkserver-3", server="host-c")
    site.launch("chunkserver-3")


def await_findings(admin, code):
    eventually(lambda: code in [each.code for each in admin.health().findings], code)


def test_the_stale_replica_leads_only_with_consent(site):
    with site.connect() as admin, admin.volumes().open("db") as attached:
        site.crash(A)
        site.launch(B)
        await_state(site, admin, B, "up")
        lost = await_state(site, admin, A, "down")
        await_findings(admin, "copysets_without_leader")
        assert "--accept-loss" in site.run("chunkserver", "remove", lost, "--lost").stderr
        site.curve("chunkserver", "remove", lost, "--lost", "--accept-loss")
        await_findings(admin, "copysets_lost")
        refused = site.run("copyset", "recover", json=False)
        assert refused.returncode != 0
        assert "--accept-loss" in refused.stdout + refused.stderr
        await_findings(admin, "copysets_without_leader")

        site.curve("copyset", "recover", "--accept-loss")
        with pytest.raises(FencedError):
            attached.write(0, NEW)
        assert read(admin) == OLD
        assert admin.volumes().get("db").lost_at_ms

        add_host(site)
        eventually(lambda: all(len(each.replicas) == 2 for each in admin.copysets()))
        wait_until_whole(admin)
        site.crash(B)
        assert read(admin) == OLD


def roles(admin):
    return {replica.role for each in admin.copysets() for replica in each.replicas}


def holds(site, name, content):
    files = (site.local.directory.data_dir(name) / each for each in ("wal", "data"))
    return any(content in each.read_bytes() for each in files)


def test_a_learner_leads_with_consent_and_the_survivor_never_returns(site):
    metaservers = [each.name for each in site.description.metaservers]
    caught_up = os.urandom(len(OLD))
    with site.connect() as admin:
        admin.snapshots().create(["db@early"])
        with admin.volumes().open("db") as volume:
            site.crash(*metaservers)  # so B learns of its demotion, and nobody promotes it
            volume.write(0, caught_up)
            site.launch(B)
            for at in range(0, len(OLD), BLOCK):
                eventually(lambda at=at: holds(site, B, caught_up[at : at + 512]), "the catch-up")
            site.crash(B)
            site.launch(*metaservers)
            volume.write(0, NEW)
        admin.snapshots().create(["db@late"])
        site.crash(A)
        site.launch(B)
        await_state(site, admin, B, "up")
        lost = await_state(site, admin, A, "down")
        eventually(lambda: roles(admin), holds=lambda found: "learner" in found)

        refusal = site.run("host", "remove", "host-a", "--lost").stderr
        assert "--accept-loss" in refusal
        assert "Volumes: db. Snapshots: db@early, db@late." in refusal
        config = site.local.directory.config_file(A).read_text()
        site.curve("host", "remove", "host-a", "--lost", "--accept-loss")
        assert read(admin) == caught_up
        assert [each.name for each in admin.snapshots().list() if each.damaged] == ["db@late"]

        write(admin, OLD)
        site.local.directory.config_file(A).write_text(config)
        assert site.spawn(A).wait(60) != 0
        assert "removed" in site.local.processes.last_words(A)
        assert read(admin) == OLD
        assert all(each.store_id != lost for c in admin.copysets() for each in c.replicas)


def test_a_replica_in_a_backfill_does_not_become_zeros_with_the_consent(site):
    with site.connect() as admin:
        admin.volumes().create("large", 96 << 20)
        with admin.volumes().open("large") as volume:
            for at in range(0, volume.size, len(NEW)):  # more than the WAL holds
                volume.write(at, NEW)
        site.launch(B)
        eventually(lambda: roles(admin), holds=lambda found: "syncing" in found)
        site.crash(A)
        add_host(site)
        lost = await_state(site, admin, A, "down")
        admin.remove_chunkserver(lost, lost=True, accept_loss=True)
        assert any("backfill" in each.waits_for for each in admin.recover_copysets())

        admin.recover_copysets(accept_loss=True)
        eventually(
            admin.recover_copysets,
            holds=lambda left: left and all("begin again empty" in c.waits_for for c in left),
        )
        site.crash(B)
        admin.remove_chunkserver(await_state(site, admin, B, "down"), lost=True, accept_loss=True)
        eventually(lambda: not admin.recover_copysets(accept_loss=True))
        with admin.volumes().open("large") as volume:
            assert not any(volume.read(0, BLOCK))


def test_a_restore_keeps_the_learner_of_the_survivor(site, tmp_path):
    site.lose_metaservers()
    data = site.local.directory.data_dir(B)
    data.rename(tmp_path / "away")
    data.touch()
    site.curve("metadata", "restore", "--allow-missing")
    with site.connect() as admin:
        assert read(admin) == NEW
        assert all(len(each.replicas) == 2 for each in admin.copysets())
        data.unlink()
        (tmp_path / "away").rename(data)
        site.launch(B)
        admin.update_pool("default", min_replicas=1, accept_risk=True)
        eventually(lambda: not has_doubts(admin), "the end of the doubts")
        site.crash(A)
        assert read(admin) == NEW


def test_the_survivor_goes_on_without_consent_when_the_stale_replica_is_removed(site):
    with site.connect() as admin:
        site.curve("chunkserver", "remove", await_state(site, admin, B, "down"), "--lost")
        assert read(admin) == NEW
        assert not admin.volumes().get("db").lost_at_ms


def test_a_restore_without_the_survivor_waits_for_it(site, tmp_path):
    site.crash(A)
    site.lose_metaservers()
    # The command starts all servers that can start.
    data = site.local.directory.data_dir(A)
    data.rename(tmp_path / "away")
    data.touch()
    options = "--from", str(tmp_path / "backups"), "--allow-missing"
    report = site.curve("metadata", "restore", *options)
    assert "copysets_without_leader" in [each["kind"] for each in report["differences"]]
    with site.connect() as admin:
        admin.update_pool("default", min_replicas=1, accept_risk=True)
        await_state(site, admin, B, "up")
        survivor = await_state(site, admin, A, "down")
        await_findings(admin, "copysets_without_leader")
        assert "--accept-loss" in site.run("chunkserver", "remove", survivor, "--lost").stderr

        data.unlink()
        (tmp_path / "away").rename(data)
        site.launch(A)
        assert read(admin) == NEW
        eventually(lambda: not has_doubts(admin), "the end of the doubts")
        site.crash(A)
        assert read(admin) == NEW


def test_a_rescued_metaserver_that_missed_the_tie_lets_no_stale_replica_lead(site):
    absent, *witnesses = (each.name for each in site.description.metaservers)
    site.launch(B)
    with site.connect() as admin:
        wait_until_whole(admin)
        site.caught_up()
        site.crash(B, absent)
        write(admin, OLD)
    site.crash(A, *witnesses)
    site.launch(absent, B)
    for name in witnesses:
        shutil.rmtree(site.local.directory.data_dir(name))
        site.spawn(name, "--rescue")
    with site.connect() as admin:
        await_state(site, admin, B, "up")
        survivor = await_state(site, admin, A, "down")
        time.sleep(3)  # B asks twice a second
        assert not any(each.leader_address for each in admin.copysets())
        assert "--accept-loss" in site.run("chunkserver", "remove", survivor, "--lost").stderr


def has_doubts(admin):
    piece = admin.client.call("ReadMetadata", transfer_pb2.ReadMetadataRequest())
    state = restore([zstandard.ZstdDecompressor().decompressobj().decompress(piece.data)])
    return any(pool.has_doubts for pool in state.pools.values())
