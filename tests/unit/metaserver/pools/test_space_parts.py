"""How the leader counts a pool's space and names its parts. tests/cluster has the real figures."""

import asyncio

import pytest
from harness.models.native import FakeStore
from harness.models.snapshot_leader import SnapshotLeader
from harness.wait import eventually_async

from chunkserver import space_count
from curve_py.proto.space_pb2 import GetPoolSpaceRequest
from metaserver.domain.layer_ports import OwnerSpace
from metaserver.features.snapshots.commands import image_copies
from metaserver.features.space import rpc
from metaserver.features.space.parts import Ledger, owner_of
from metaserver.service.health import Heard

MIB = 1 << 20


@pytest.fixture
def counted(monkeypatch):
    """Each copyset has 1 MiB of volume 1, of an id without a record, of dropped layers and more."""
    copyset_ids = []

    def count_space(store, copyset_id):
        copyset_ids.append(copyset_id)
        yield None
        alone = MIB, MIB, 0, MIB, MIB
        yield 4 * MIB, {1: alone, 99: alone, 0: (MIB, 0, 0, 0, 0)}

    monkeypatch.setattr(FakeStore, "count_space", count_space)
    return copyset_ids


async def space_of(cluster, **page):
    return await cluster.call("GetPoolSpace", GetPoolSpaceRequest(pool_name="default", **page))


async def ready(cluster):
    await cluster.ready()
    assert (await cluster.create("a")).id == 1
    await asyncio.sleep(3)  # for a heartbeat with the new replicas


async def test_slow_stores_are_asked_again_and_no_copyset_counts_twice(
    cluster, counted, monkeypatch
):
    monkeypatch.setattr(space_count, "_SECONDS", -1)
    await ready(cluster)
    await cluster.stop(cluster.stores[0])
    space = await space_of(cluster)
    assert len(counted) == len(set(counted)) == 8
    assert (space.used_bytes, space.is_estimate) == (32 * MIB, False)
    assert [(each.kind, each.name, each.used_bytes // MIB) for each in space.parts] == [
        ("being freed", "", 16),
        ("overhead", "", 8),
        ("volume", "a", 8),
    ]


async def test_only_the_count_of_a_large_pool_is_kept(cluster, counted, monkeypatch):
    await ready(cluster)
    await space_of(cluster)
    await space_of(cluster)
    assert len(counted) == 16
    count_pool = rpc.count_pool

    async def slowly(*arguments):
        await asyncio.sleep(1.5)
        return await count_pool(*arguments)

    monkeypatch.setattr(rpc, "count_pool", slowly)
    await asyncio.gather(space_of(cluster), space_of(cluster))
    page = await space_of(cluster, skip=2, limit=1)
    assert (len(counted), page.part_count, [each.name for each in page.parts]) == (24, 3, ["a"])
    await asyncio.sleep(31)
    await space_of(cluster)
    assert len(counted) == 32


async def test_an_image_copy_is_named_after_its_snapshot(group, monkeypatch):
    monkeypatch.setattr(image_copies, "copies_max", lambda state, snapshot: 1)
    leader = SnapshotLeader(group)
    await leader.start()
    await leader.pool("a")
    await leader.volume("a", "a")
    await eventually_async(lambda: not any(pool.unformed for pool in leader.state.pools.values()))
    await leader.take("a@image")
    for number in range(image_copies.CLONES_PER_PLACEMENT):
        await leader.clone("a@image", f"c{number}")
    await eventually_async(lambda: leader.copier.calls)
    copy = leader.state.find_volume(leader.copier.calls[0][1], 0)

    def parts():
        ledger = Ledger(leader.state)
        for record in leader.state.volumes.values():
            ledger.add(record)
        found = ledger.parts_of(owner_of(copy), OwnerSpace(MIB, 0, 0, 0, 0))
        return [(each.kind, each.name, each.used_bytes, each.freed_bytes) for each in found]

    assert parts() == [("image copy", "a@image", MIB, None)]
    leader.copier.may_finish.set()
    await eventually_async(lambda: copy.volume_id not in leader.state.volumes)
    assert parts() == [("image copy", "a@image", MIB, None)]
    await leader.close()


async def test_the_used_space_is_unknown_to_a_leader_that_has_heard_no_store(cluster, monkeypatch):
    await ready(cluster)
    monkeypatch.setattr(Heard, "report_of", lambda *_: None)
    space = await space_of(cluster)
    assert (space.HasField("used_bytes"), space.is_estimate) == (False, True)
