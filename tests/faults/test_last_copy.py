"""A replica that may have the last good copy of a sector goes only with consent (R11, R21)."""

from __future__ import annotations

import os

import pytest
from harness.cluster import RunningCluster
from harness.faults import MIB
from harness.wait import eventually

from curve_py.errors import ConflictError
from curve_py.proto import meta_pb2 as pb

SECTOR, UNIT = 4096, 1 << 16


@pytest.fixture
def servers(tmp_path):
    made = RunningCluster(tmp_path / "cluster", "128MiB", copysets=1)
    try:
        yield made
    finally:
        made.remove()


def places(servers, name, sectors):
    """Their offsets in the store's data file, once all are flushed."""

    def look():
        data = (servers.local.directory.data_dir(name) / "data").read_bytes()
        return [data.find(each) for each in sectors]

    return eventually(look, holds=lambda found: min(found) >= 0, pause_seconds=1)


def corrupt(servers, name, sectors):
    with (servers.local.directory.data_dir(name) / "data").open("r+b", buffering=0) as file:
        for at in places(servers, name, sectors):
            os.pwrite(file.fileno(), bytes(SECTOR), at)
        os.fdatasync(file.fileno())


def codes(cluster):
    return {each.code for each in cluster.health().findings}


@pytest.mark.parametrize("replica_count", [2, 3], ids=["without a leader", "with one"])
def test_an_absent_store_is_kept_for_every_copyset_that_awaits_it(servers, replica_count):
    """The copysets are more than a store reports ranges of one volume."""
    servers.start(metaservers=1, chunkservers=3)
    with servers.connect() as cluster:
        cluster.delete_pool("default")
        eventually(lambda: not any(each.replica_count for each in cluster.chunkservers()))
        away = servers.chunkserver(cluster, "chunkserver-2").store_id
        if replica_count == 2:
            cluster.drain_chunkserver(servers.chunkserver(cluster, "chunkserver-3").store_id)
        cluster.create_pool(replica_count=replica_count, copyset_count=64, accept_risk=True)
        cluster.volumes().create("v", 512 * MIB, stripe_unit_bytes=UNIT, stripe_count=32)
        sectors = [os.urandom(SECTOR) for _ in range(32)]
        with cluster.volumes().open("v") as volume:
            for number, sector in enumerate(sectors):
                volume.write(number * UNIT, sector)
        places(servers, "chunkserver-2", sectors)
        reached = pb.ListCopysetsRequest(volume_id=cluster.volumes().get("v").volume_id)
        used = len(cluster.client.call("ListCopysets", reached).copysets)
        servers.crash("chunkserver-2")
        eventually(lambda: servers.chunkserver(cluster, "chunkserver-2").state == "down")
        assert not cluster.assess_loss(store_ids=[away]).copyset_count

        for name in ("chunkserver-1", "chunkserver-3")[: replica_count - 1]:
            corrupt(servers, name, sectors)
        cluster.scrub(start=True, bytes_per_second=1 << 30)
        loss = eventually(
            lambda: cluster.assess_loss(store_ids=[away]), holds=lambda a: a.copyset_count == used
        )
        assert used > 8
        assert loss.volumes == ("v",)
        with pytest.raises(ConflictError, match="only copy"):
            cluster.remove_chunkserver(away, lost=True)

        servers.launch("chunkserver-2")
        with cluster.volumes().open("v") as volume:
            assert [volume.read(number * UNIT, SECTOR) for number in range(32)] == sectors


def test_a_full_replica_in_a_backfill_stays_and_supplies_the_sector_once_it_has_grown(servers):
    servers.describe(1, 3)
    servers.configure("chunkserver-3", data_bytes="64MiB")
    servers.start()
    with servers.connect() as cluster:
        cluster.enable_feature()
        small, dead = (servers.chunkserver(cluster, f"chunkserver-{n}").store_id for n in (3, 2))
        cluster.volumes().create("v", 1024 * MIB)
        with cluster.volumes().open("v") as volume:
            sector = os.urandom(SECTOR)
            volume.write(0, sector)
            places(servers, "chunkserver-3", [sector])
            for number in range(1, 80):
                volume.write(number * MIB, b"a" * MIB)
            volume.discard(79 * MIB, MIB)  # makes the leader backfill the full replica

            def role():
                return [r.role for r in cluster.copysets()[0].replicas if r.store_id == small]

            eventually(role, holds=lambda found: found == ["syncing"])
        servers.crash("chunkserver-2")
        corrupt(servers, "chunkserver-1", [sector])
        cluster.scrub(start=True, bytes_per_second=1 << 30)
        eventually(lambda: "sectors_unavailable" in codes(cluster))
        eventually(lambda: servers.chunkserver(cluster, "chunkserver-2").state == "down")
        cluster.remove_chunkserver(dead, lost=True, accept_loss=True)
        (starved,) = eventually(cluster.recover_copysets, seconds=120)
        assert cluster.assess_loss(copyset_ids=[starved.copyset_id]).volumes == ("v",)
        assert role() == ["syncing"]

        servers.stop("chunkserver-3")
        servers.configure("chunkserver-3", data_bytes="256MiB")
        servers.launch("chunkserver-3")
        eventually(role, holds=lambda found: found in (["follower"], ["leader"]))
        with cluster.volumes().open("v") as volume:
            assert volume.read(0, SECTOR) == sector
