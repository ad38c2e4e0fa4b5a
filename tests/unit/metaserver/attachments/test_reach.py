"""Only the copysets that a volume reaches get its fences (R12).

The model chunkservers (models/recovery.py) check all the time that every copyset which a volume
reaches at its committed size admits exactly its attachments.
"""

import asyncio
import contextlib
import itertools
import random
from dataclasses import replace

import pytest
from harness.models.recovery import GIB, Network, Setup
from harness.models.scheduler import cluster
from hypothesis import given
from hypothesis import strategies as st

from curve_py.errors import CurveError, CurveTimeoutError
from curve_py.rules import placement
from metaserver.domain import reach
from metaserver.features.attachments.attaching import Attachments
from metaserver.features.attachments.commands.attaching import AttachVolume
from metaserver.features.attachments.commands.publications import UnpublishVolume
from metaserver.features.attachments.maps import needed_version
from metaserver.features.attachments.records import AttachMode, Fence
from metaserver.features.chunkservers.commands.lives import RemoveChunkserver
from metaserver.features.pools.commands import GrowPool
from metaserver.features.pools.records import Growth
from metaserver.features.replicas.commands import PreferLeader, WriteOffMembers
from metaserver.features.volumes.commands.lifecycle import CreateVolume, DeleteVolume, ResizeVolume
from metaserver.features.volumes.records import Volume
from metaserver.features.volumes.resize import resize
from metaserver.service.metaserver import Metaserver

MIB = 1 << 20
COPYSETS = 16
LARGE = 4096 * GIB
_requests = itertools.count(1000)


def request():
    return next(_requests).to_bytes(16, "big")


def creation(name, size=GIB):
    return CreateVolume(request(), 1, name, "default", size, 16 * MIB, 1, region_chunks=1024)


@given(
    units=st.integers(1, 600),
    odd_bytes=st.sampled_from([0, 4096]),
    unit=st.sampled_from([MIB, 4 * MIB, 16 * MIB]),
    stripes=st.sampled_from([1, 3, 8]),
    region_chunks=st.sampled_from([1, 4]),
    placement_id=st.integers(1, 1 << 40),
)
def test_the_reach_is_where_a_client_would_send_its_bytes(
    units, odd_bytes, unit, stripes, region_chunks, placement_id
):
    model = cluster(3, copysets=64)
    size = units * unit + odd_bytes
    volume = replace(
        model.run(creation("v")),
        size_bytes=size,
        stripe_unit_bytes=unit,
        stripe_count=stripes,
        region_chunks=region_chunks,
        placement_id=placement_id,
    )
    chunks = {placement.chunk_of(offset, unit, stripes) for offset in range(0, size, unit)}
    regions = {placement.region_of(chunk, stripes, region_chunks) for chunk in chunks}
    expected = {1 << 32 | placement.copyset_index(placement_id, region, 64) for region in regions}
    assert [c.copyset_id for c in reach.reached_copysets(model.state, volume)] == sorted(expected)


def test_the_largest_volume_reaches_everything_without_hashing(monkeypatch):
    model = cluster(3, copysets=64)
    volume = model.run(creation("v", 63 << 50))
    monkeypatch.delattr(reach, "copyset_index")
    assert len(reach.reached_copysets(model.state, volume)) == 64


def test_a_client_needs_a_new_map_only_for_its_own_copysets():
    model = cluster(3, copysets=64)
    volume = model.run(creation("v"))
    known = model.state.map_version(volume)
    (own,) = reach.reached_copysets(model.state, volume)
    other = next(c for c in model.state.copysets.values() if c != own)
    for copyset, is_needed in ((other, False), (own, True)):
        heir = next(store for store in copyset.replicas if store != copyset.preferred_leader)
        model.run(PreferLeader(copyset.copyset_id, heir))
        assert (needed_version(model.state, volume) > known) is is_needed


class Volumes:
    """The metaserver's own calls, over model chunkservers."""

    def __init__(self, setup):
        self.setup, self.world, self.fences = setup, setup.world, setup.world.fences

    @property
    def meta(self):
        health = self.setup.healths[self.setup.number]
        return Metaserver(self.setup.leader, health, Network(self.world), None, b"c" * 16, "c")

    async def use_log_version_5(self):
        await self.meta.change(GrowPool(request(), 1, Growth.AUTOMATIC))

    async def create(self, name, size=GIB):
        return (await self.meta.change(creation(name, size))).volume_id

    async def attach(self, volume, mode=AttachMode.EXCLUSIVE, seconds=30):
        command = AttachVolume(request(), 1, "", volume, mode, "me", False)
        return (await Attachments(self.meta).attach(command, seconds)).attachment

    async def resize(self, volume, size, seconds=30):
        return await resize(self.meta, ResizeVolume(request(), "", volume, size), seconds)

    def reached(self, volume):
        state = self.setup.state
        return {c.copyset_id for c in reach.reached_copysets(state, state.volumes[volume])}

    def admitting(self, volume, epoch):
        return {c for c, fence in self.fences.held(volume).items() if fence.admits(epoch)}

    def stop_unreached(self, volume):
        """Takes the majority from a copyset that the volume does not reach; returns its id."""
        copyset_id = min(self.world.groups.keys() - self.reached(volume))
        led = self.world._led
        self.world._led = lambda store, ids: led(store, [c for c in ids if c != copyset_id])
        return copyset_id

    def start_again(self):
        del self.world._led


@pytest.fixture
async def volumes(group):
    setup = Setup(group, 5, COPYSETS, metaservers=2)
    await setup.start()
    yield Volumes(setup)
    await setup.close()


async def test_a_resize_replaces_old_fences_before_a_client_can_learn_the_size(volumes):
    volume = await volumes.create("v")
    old = await volumes.attach(volume)
    # An older metaserver may still lead, and it would resize without a fence.
    assert len(volumes.admitting(volume, old.epoch)) == COPYSETS
    await volumes.use_log_version_5()
    new = await volumes.attach(volume)
    assert volumes.admitting(volume, new.epoch) == volumes.reached(volume)
    assert len(volumes.admitting(volume, old.epoch)) == COPYSETS - 1

    await volumes.resize(volume, LARGE)
    assert len(volumes.reached(volume)) == COPYSETS
    volumes.fences.fence(volume, Fence(old.epoch, old.epoch, ()), volumes.reached(volume))  # late
    assert volumes.admitting(volume, new.epoch) == volumes.reached(volume)
    assert not volumes.admitting(volume, old.epoch)


async def test_an_attach_that_overtakes_a_resize_reaches_the_new_copysets(volumes):
    await volumes.use_log_version_5()
    volume = await volumes.create("v")
    old = await volumes.attach(volume)
    volumes.stop_unreached(volume)
    resizing = asyncio.create_task(volumes.resize(volume, LARGE))
    await volumes.setup.run_until(lambda: len(volumes.admitting(volume, old.epoch)) == COPYSETS - 1)
    new = await volumes.attach(volume)
    assert volumes.setup.state.volumes[volume].size_bytes == GIB
    volumes.start_again()
    assert (await resizing).size_bytes == LARGE
    assert len(volumes.admitting(volume, new.epoch)) == COPYSETS
    assert not volumes.admitting(volume, old.epoch)


async def test_a_leaderless_copyset_blocks_only_what_reaches_it(volumes):
    await volumes.use_log_version_5()
    small, large = await volumes.create("small"), await volumes.create("large", LARGE)
    stopped = volumes.stop_unreached(small)
    await volumes.attach(small)
    with pytest.raises(CurveTimeoutError):
        await volumes.attach(large, seconds=0.2)
    with pytest.raises(CurveTimeoutError, match="keeps its size"):
        await volumes.resize(small, LARGE, seconds=0.2)
    await volumes.attach(small)  # the resize that failed does not hold it up either

    reached = volumes.reached(small)
    await volumes.meta.change(DeleteVolume(request(), "", small, force=True))
    await Attachments(volumes.meta).unpublish(UnpublishVolume(request(), small, "node"), 30)
    assert reached <= volumes.fences.deleted_in(small)
    assert stopped not in volumes.fences.deleted_in(small)
    volumes.start_again()
    await volumes.setup.run_until(lambda: not volumes.setup.state.deletions)


async def test_every_copyset_hears_of_every_deletion_so_that_its_ranges_stay_whole(volumes):
    await volumes.use_log_version_5()
    ids = [await volumes.create(f"v{number}") for number in range(100)]
    volumes.world.loss = 0.1
    for volume in ids:
        await volumes.meta.change(DeleteVolume(request(), "", volume, force=False))
    volumes.setup.lead(1)
    await volumes.setup.run_until(lambda: volumes.setup.leader.is_serving)
    await volumes.setup.run_until(lambda: not volumes.setup.state.deletions)
    assert {len(volumes.fences.deleted_in(volume)) for volume in ids} == {COPYSETS}
    await volumes.setup.run_until(lambda: not volumes.setup.healths[1].deleted_in_reach)


async def test_a_forced_reconfiguration_restores_the_fences_of_the_volumes_there(volumes):
    await volumes.use_log_version_5()
    setup, ids = volumes.setup, [await volumes.create(f"v{number}") for number in range(8)]
    for volume in ids:
        await volumes.attach(volume)
    (copyset_id,) = volumes.reached(ids[0])
    told, fence = set(), volumes.fences.fence

    def noted(volume, sent, copysets):
        told.add(volume)
        fence(volume, sent, copysets)

    volumes.fences.fence = noted
    for store in setup.state.copysets[copyset_id].replicas[:2]:
        setup.world.dead.add(store)
        await setup.leader.submit(RemoveChunkserver(request(), store, lost=True))
        setup.healths[0].forget(store)
    await setup.leader.submit(WriteOffMembers(copyset_id))
    await setup.run_until(lambda: not setup.state.write_offs)
    assert told == {volume for volume in ids if copyset_id in volumes.reached(volume)} != set(ids)


async def test_attaches_and_resizes_at_random_while_orders_are_lost_and_repeated(volumes):
    setup, rng = volumes.setup, random.Random(1)
    ids = [await volumes.create(f"v{number}") for number in range(6)]
    for volume in ids[:3]:
        await volumes.attach(volume)  # with fences in the whole pool
    await volumes.use_log_version_5()
    volumes.world.loss, volumes.world.again = 0.1, 0.3

    async def act(volume):
        with contextlib.suppress(CurveError):
            if rng.random() < 0.5:
                await volumes.attach(volume, rng.choice([AttachMode.EXCLUSIVE, AttachMode.SHARED]))
            else:
                size = setup.state.volumes[volume].size_bytes + 16 * GIB
                assert isinstance(await volumes.resize(volume, size), Volume)

    for turn in range(6):
        acts = asyncio.gather(*(act(rng.choice(ids)) for _ in range(10)))
        if turn % 3 == 2:
            await asyncio.sleep(0.01)
            setup.lead(1 - setup.number)
        await acts
        await setup.run_until(lambda: setup.leader.is_serving)
    await setup.run_until(lambda: not setup.state.unfenced_volumes())
    volumes.fences.check(setup.state)
    assert sum(len(volumes.reached(volume)) for volume in ids) > 2 * len(ids)
