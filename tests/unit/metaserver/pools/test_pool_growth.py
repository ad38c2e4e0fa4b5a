"""Pools that gain copysets: the advised count, the command, forming, and the calls."""

import asyncio
import itertools
from dataclasses import replace

import pytest
from harness.models.metaserver_cluster import SECRET, Cluster
from harness.models.recovery import GIB, Setup
from harness.models.scheduler import cluster as model_of
from harness.wait import eventually_async

from curve_py.client import AsyncCluster
from curve_py.errors import InvalidError, NotFoundError
from curve_py.proto import meta_pb2 as pb
from curve_py.records import volume_map
from metaserver.domain import machine
from metaserver.domain import state_file as snapshot
from metaserver.domain.codec import encode_command
from metaserver.domain.placement import place
from metaserver.domain.reach import copyset_count
from metaserver.domain.results import Refusal
from metaserver.features.attachments.commands.attaching import AttachVolume
from metaserver.features.attachments.records import AttachMode
from metaserver.features.chunkservers.commands.lives import DrainChunkserver
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.features.pools.commands import ConfirmFormed, GrowPool
from metaserver.features.pools.growth import advised_count
from metaserver.features.pools.records import Growth
from metaserver.features.volumes.commands.lifecycle import CreateVolume, DeleteVolume, ResizeVolume

TIB = 1 << 40
_requests = itertools.count(1000)


def request():
    return next(_requests).to_bytes(16, "big")


def creation(name):
    return CreateVolume(request(), 1, name, "default", GIB, 1 << 24, 1, region_chunks=1024)


def growth(state, count):
    pool = state.pools[1]
    placed = place(list(state.chunkservers.values()), count - pool.copyset_count, 3, None, 1)
    return GrowPool(
        request(), 1, Growth.UNSTATED, pool.copyset_count, placed.stores, placed.copysets
    )


def disks(count, capacity=4 * TIB):
    return [Chunkserver(b"", "", "", "", "z", "s", capacity, 0)] * count


@pytest.mark.parametrize(
    ("count", "capacity", "advised"),
    [
        (3, 4 * TIB, 64),
        (8, 4 * TIB, 64),
        (9, 4 * TIB, 512),
        (30, 4 * TIB, 1024),
        (100, 4 * TIB, 4096),
        (1000, 4 * TIB, 4096),
        (30, 64 * GIB, 64),
        (30, 512 * GIB, 256),
    ],
)
def test_the_advised_count(count, capacity, advised):
    assert advised_count(disks(count, capacity), 3, []) == advised


def test_many_pools_do_not_overload_the_disks():
    pool = replace(model_of(3).state.pools[1], copyset_count=1024)
    counts = [advised_count(disks(30), 3, [pool] * others) for others in range(5)]
    assert counts == [1024, 1024, 1024, 512, 64]


def test_new_volumes_use_new_copysets_only_once_they_are_formed():
    model = model_of(4, copysets=4)
    state, old = model.state, model.run(creation("old"))
    late = growth(state, 8)
    model.run(growth(state, 16))
    meanwhile = model.run(creation("meanwhile"))
    assert "still being formed" in machine.execute(state, growth(state, 32)).message
    for store in state.pools[1].unformed:
        model.run(ConfirmFormed(1, store))
    before = dict(state.copysets)
    assert isinstance(machine.execute(state, late), Refusal)  # R1: no second genesis
    assert state.copysets == before
    new = model.run(creation("new"))
    restored = snapshot.restore(snapshot.Capture(state).slices())
    volumes = [restored.volumes[volume.volume_id] for volume in (old, meanwhile, new)]
    assert [copyset_count(restored.pools[1], volume) for volume in volumes] == [4, 4, 16]


def test_a_pool_that_never_grew_is_stored_as_the_last_release_reads_it():
    model = model_of(4, copysets=4)
    model.run(creation("v"))
    model.run(creation("w"))
    model.run(AttachVolume(request(), 1, "v", 0, AttachMode.EXCLUSIVE, "me", False))
    resize = ResizeVolume(request(), "v", 0, TIB)
    model.run(resize)
    model.run(DeleteVolume(request(), "w", 0, False))
    stored = b"".join(snapshot.Capture(model.state).slices())
    assert b"fence_seq" not in encode_command(resize)
    assert stored.count(b'"copyset_count"') == stored.count(b'"replica_count"')  # of pools only
    assert not [n for n in (b"original_", b"previous_", b"growth", b"reached") if n in stored]


async def test_a_store_that_dies_during_growth_holds_up_no_old_volume(group):
    setup = Setup(group, 5, 4, metaservers=2)
    await setup.start()
    try:
        attached, deleted = [await setup.leader.submit(creation(name)) for name in "ab"]
        dead = setup.world.stores[4]
        setup.world.deaf.add(dead)  # it is up when it is chosen, and takes no genesis
        await setup.leader.submit(growth(setup.state, 16))
        await setup.run_until(lambda: setup.state.pools[1].unformed == (dead,))
        setup.lead(1)
        await setup.run_until(lambda: setup.leader.is_serving)
        attach = AttachVolume(request(), 1, "a", 0, AttachMode.EXCLUSIVE, "me", False)
        await setup.leader.submit(attach)
        await setup.leader.submit(DeleteVolume(request(), "b", 0, False))
        await setup.run_until(lambda: setup.state.volumes[attached.volume_id].fenced_seq == 1)
        await setup.run_until(lambda: deleted.volume_id not in setup.state.deletions)
        assert setup.state.pools[1].usable_count == 4

        setup.world.dead.add(dead)
        await setup.run_until(lambda: not setup.state.pools[1].unformed and not setup.held(dead))
        await setup.run_until(setup.is_whole)
        assert (await setup.leader.submit(creation("c"))).copyset_count == 16
    finally:
        await setup.close()


def test_old_copysets_are_rebuilt_and_drained_while_new_ones_cannot_form():
    model = model_of(6, copysets=16)
    lost, drained = list(model.state.chunkservers)[:2]
    model.run(growth(model.state, 64))
    model.sizes = dict.fromkeys(model.state.copysets, GIB)
    model.lose(lost)
    model.run(DrainChunkserver(request(), drained, drain=True))
    model.settle()
    pool = model.state.pools[1]
    assert not {lost, drained} & {
        store for copyset in model.state.copysets_of(pool, stop=16) for store in copyset.replicas
    }
    assert {copyset.version for copyset in model.state.copysets_of(pool, 16)} == {
        model.state.copysets[1 << 32 | 16].version
    }


async def map_length(cluster, name):
    return len(volume_map.decode((await cluster.attach(name)).map.encoded).copysets)


async def test_growth_on_request(cluster):
    await cluster.ready(copysets=4)
    await cluster.create("old")
    async with AsyncCluster.connect(metaservers=cluster.addresses, secret=SECRET) as library:
        with pytest.raises(NotFoundError, match="no pool 'other'"):
            await library.grow_pool("other")
        for count, complaint in ((2, "cannot shrink"), (12, "not 12"), (0, "1 or more")):
            with pytest.raises(InvalidError, match=complaint):
                await library.grow_pool(copyset_count=count)
        same = await library.grow_pool(copyset_count=4, auto_grow=False)
        assert (same.copyset_count, same.auto_grow, same.advised_copyset_count) == (4, False, 64)
        grown = await library.grow_pool(copyset_count=16)
        assert (grown.copyset_count, grown.state, grown.auto_grow) == (16, "ready", False)
        await eventually_async(lambda: is_formed(cluster, 16))
        await cluster.create("new")
        assert [await map_length(cluster, name) for name in ("old", "new")] == [4, 16]
        advised = await library.grow_pool(auto_grow=True)
        assert (advised.copyset_count, advised.auto_grow) == (64, True)


async def is_formed(cluster, count, number=0):
    pool = (await cluster.call("ListPools", pb.ListPoolsRequest())).pools[number]
    return (pool.copyset_count, pool.copysets_forming) == (count, 0)


async def test_only_automatic_pools_grow_when_disks_are_added(
    group, make_store, tmp_path, monkeypatch
):
    monkeypatch.setattr("metaserver.features.pools.growth.SMALL_CLUSTER_DISKS_MAX", 3)
    cluster = Cluster(group, make_store, tmp_path)
    await cluster.start_metaservers(1, grow_pools_after_seconds=0.1)
    try:
        await cluster.ready(copysets=2)
        chosen = pb.CreatePoolRequest(name="chosen", copyset_count=64, auto_grow=False)
        await cluster.call("CreatePool", chosen)
        automatic = await cluster.call("CreatePool", pb.CreatePoolRequest(name="automatic"))
        assert (automatic.copyset_count, automatic.auto_grow) == (64, True)
        for number in (4, 5, 6):
            cluster.stores.append(make_store(bytes([number]) * 16, cluster.stores[0].cluster_id))
            cluster.start_chunkserver(cluster.stores[-1])
        await eventually_async(lambda: is_formed(cluster, 128, number=2))
        await asyncio.sleep(0.3)
        assert await is_formed(cluster, 2, number=0)
        assert await is_formed(cluster, 64, number=1)
    finally:
        await cluster.close()
