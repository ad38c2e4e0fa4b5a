"""Stores forget deleted volumes and snapshots (R8), and still none of them returns (R12)."""

from __future__ import annotations

import asyncio

import pytest
from harness.cluster import RunningCluster
from harness.records import record_bytes
from harness.wait import eventually

from curve_py.access.credential import Credential
from curve_py.errors import FencedError, NoSpaceError
from curve_py.proto import meta_pb2 as pb
from metaserver.adapters.survey_gateway import GrpcSurveyGateway

GIB = 1 << 30
DATA = b"d" * 4096


@pytest.fixture
def site(tmp_path):
    running = RunningCluster(tmp_path / "cluster", "64MiB", copysets=64)
    try:
        running.describe(1, 1)
        running.start()
        with running.connect() as cluster:
            eventually(lambda: "pruning" in cluster.status().features_enabled)
        yield running
    finally:
        running.stop()


def wait_pruned(site, cluster):
    """Until no deletion is pending, and no copyset has a tombstone."""
    [store] = cluster.client.call("ListChunkservers", pb.ListChunkserversRequest()).chunkservers

    async def tombstones():
        gateway = GrpcSurveyGateway(Credential.load(site.local.directory.secret_file))
        try:
            copyset_ids = (await gateway.describe_store(store)).replicas
            return [i for i in copyset_ids if (await gateway.describe_copyset(store, i)).deleted]
        finally:
            await gateway.close()

    eventually(lambda: not cluster.status().deletions_pending, "the deletions")
    eventually(lambda: not asyncio.run(tombstones()), "the pruning")


def test_pruned_ids_stay_deleted_and_older_live_ones_work_also_after_a_restore(site, tmp_path):
    url = str(tmp_path / "backups")
    with site.connect() as cluster:
        volumes, snapshots = cluster.volumes(), cluster.snapshots()
        for name in ("blank", "grown", "used", "used-later", "unused"):
            volumes.create(name, GIB)
        snapshots.create(["grown@kept", "used@gone"])
        with volumes.open("used") as stale, volumes.open("grown") as grown:
            site.curve("metadata", "backup", "--to", url)
            grown.write(0, DATA)
            with volumes.open("used-later") as volume:
                volume.write(0, DATA)
            stale._watcher.close()  # so that only the chunkserver can stop it
            snapshots.delete("used@gone")
            last_id = volumes.create("newer", GIB).volume_id
            for name in ("used", "used-later", "unused", "newer"):
                volumes.delete(name, force=True)
            wait_pruned(site, cluster)
            with pytest.raises(FencedError):
                stale.write(0, DATA)
        volumes.resize("grown", 100 * GIB)  # into copysets that have closed its id
        with volumes.open("grown") as grown:
            grown.write(99 * GIB, DATA)

        site.lose_metaservers()
        report = site.curve("metadata", "restore", "--from", url)["differences"]
        deleted = {each["subject"] for each in report if each["kind"] == "deleted"}
        assert deleted == {"used", "used@gone", "used-later", "unused"}
        assert {each.name for each in volumes.list()} == {"blank", "grown"}
        with volumes.open("grown") as grown:
            assert grown.read(0, 4096) == grown.read(99 * GIB, 4096) == DATA
        volumes.resize("blank", 100 * GIB)
        assert sum(each.chunks for each in volumes.check("blank")) == 6400
        snapshots.create("blank@first")
        assert volumes.clone("grown@kept", "clone").volume_id > last_id
        for name in ("blank", "clone"):
            with volumes.open(name) as volume:
                volume.write(0, DATA)


def test_health_warns_of_full_records_and_deletions_give_all_their_space_back(site):
    def codes():
        return {each.code for each in cluster.health().findings if "checkpoint" in each.code}

    def take(count):
        for _ in range(count):
            taken.extend(snapshots.create(f"{names[len(taken) % 20]}@more{len(taken)}"))

    def fill():
        with pytest.raises(NoSpaceError):
            take(1000)
        return codes()

    with site.connect() as cluster:
        volumes, snapshots = cluster.volumes(), cluster.snapshots()
        names, taken = [f"v{i}" for i in range(20)], []
        for name in names:
            volumes.create(name, 16384 * GIB)  # it reaches every copyset
        volumes.create("db", GIB)
        with volumes.open("db") as db:
            assert not codes()
            # A cut in the log reserves more than it will take, so groups stay far from the limit.
            for number in range(9):
                taken += snapshots.create([f"{name}@{number}" for name in names])
            while not (seen := codes()):
                take(10)
            assert seen == {"checkpoint_nearly_full"}
            eventually(fill, holds=lambda seen: seen == {"checkpoint_full"})
            db.write(0, DATA)

        for name in names:
            volumes.delete(name)
        for snapshot in taken:
            snapshots.delete(snapshot.name)
        wait_pruned(site, cluster)
        # What remains is a record for the store and for each replica, and the fence of "db".
        eventually(lambda: record_bytes(cluster), holds=lambda now: now == [65 * 512 + 36])
        eventually(lambda: not codes())
        snapshots.create("db@again")
