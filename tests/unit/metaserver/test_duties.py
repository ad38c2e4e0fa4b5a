"""What the leader does about pools and volumes, over chunkservers that answer
as the test says.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import Any
from unittest.mock import AsyncMock

import pytest
from harness.models.duties import STORES, Leader
from harness.virtual.clock import advance_to
from harness.wait import eventually_async

from curve_py.errors import BusyError, NotLeaderError
from curve_py.proto import common_pb2 as pb
from metaserver.domain.ports import Genesis
from metaserver.features.attachments.records import AttachMode
from metaserver.features.chunkservers.commands.lives import RemoveChunkserver
from metaserver.features.volumes.commands.lifecycle import DeleteVolume
from metaserver.service.health import Health
from metaserver.service.passes import for_each
from metaserver.service.watches import Watches


@pytest.fixture
async def leader(group: Any) -> AsyncIterator[Leader]:
    made = Leader(group)
    await made.start()
    yield made
    await made.close()


async def test_a_leader_that_no_chunkserver_reaches_lets_another_lead(leader: Leader) -> None:
    other = leader.group.node(b"b" * 16)
    for _ in range(20):
        leader.hear(*STORES)
        await asyncio.sleep(1)
    assert leader.group.leader is leader.node
    await eventually_async(lambda: leader.group.leader is other)


def test_it_is_cut_off_if_others_are_well_by_what_few_say() -> None:
    """Its neighbour has its clock, and is all that it hears."""
    health = Health()

    def hear(store: bytes, peers_answer: bool) -> bool:
        replica = pb.ReplicaReport(copyset_id=1, role=pb.REPLICA_ROLE_LEADER, leader_store_id=store)
        replica.peers.extend(
            pb.PeerLag(store_id=peer, active=peers_answer) for peer in STORES if peer != store
        )
        health.record(store, 1, 0, pb.StoreReport(replicas=[replica]), 1, "h")
        return health.heard().is_cut_off(frozenset(STORES))

    assert not hear(STORES[0], True)  # it has just begun to listen
    advance_to(16.0)
    assert hear(STORES[0], True)
    assert not hear(STORES[0], False)  # they are lost, and another metaserver would hear no more
    assert not hear(STORES[1], True)


@pytest.mark.parametrize("damaged", [False, True])
def test_only_an_intact_follower_vouches_for_its_silent_leader(damaged: bool) -> None:
    health, report = Health(), pb.StoreReport()
    for number, store in enumerate(STORES[1:]):
        report.replicas.add(
            copyset_id=number, role=pb.REPLICA_ROLE_FOLLOWER, leader_store_id=store, damaged=damaged
        )
    advance_to(16.0)
    health.record(STORES[0], 1, 0, report, 1, "h")
    assert health.heard().is_cut_off(frozenset(STORES)) is not damaged


async def test_who_has_a_newer_table_than_the_state_is_overtaken(leader: Leader) -> None:
    """These metaservers came back from an older state: no order of theirs counts as an old one."""
    state, versions = leader.replicator.state, leader.chunkservers.peers_versions
    for store in STORES:
        leader.health.record(store, 1, 5000, pb.StoreReport(), 1, "host")
    leader.replicator.watches.notify_all()
    await eventually_async(lambda: versions.keys() == {*STORES} and min(versions.values()) > 5000)
    version = state.counters.topology_version
    assert versions == dict.fromkeys(STORES, version)
    await leader.pool("default")
    assert state.pools[1].version == version + 1


async def test_a_leader_that_forms_a_pool_can_step_down(leader: Leader) -> None:
    """One chunkserver is done, which no majority confirms; others are still waited for."""
    slow = leader.chunkservers.slow = {store: asyncio.Event() for store in STORES}
    await leader.pool("default")
    leader.group.holding = True
    slow[STORES[0]].set()
    await eventually_async(lambda: leader.group.held)
    leader.group.holding = False
    leader.group.elect(None)
    await eventually_async(lambda: not leader.replicator.is_serving)
    leader.group.elect(leader.node)
    await eventually_async(lambda: leader.replicator.is_serving)
    for answers in slow.values():
        answers.set()
    await eventually_async(lambda: not leader.replicator.state.pools[1].unformed)


async def test_a_pool_that_is_ill_does_not_hold_up_others(leader: Leader) -> None:
    """However many of its volumes wait to be fenced, or to be deleted."""
    state = leader.replicator.state
    await leader.pool("ill")
    await leader.pool("well")
    await eventually_async(lambda: not any(pool.unformed for pool in state.pools.values()))
    leader.chunkservers.ill.add(1)
    for number in range(40):
        await leader.attach(await leader.volume(f"attached{number}", "ill"))
        deleted = await leader.volume(f"deleted{number}", "ill")
        await leader.replicator.submit(DeleteVolume(leader.request(), "", deleted, False))
    attached, deleted = [await leader.volume(name, "well") for name in ("a", "b")]
    await leader.attach(attached)
    await leader.replicator.submit(DeleteVolume(leader.request(), "", deleted, False))
    await eventually_async(lambda: leader.is_fenced(attached) and deleted not in state.deletions)
    leader.chunkservers.ill.clear()
    await eventually_async(lambda: not state.unfenced_volumes() and not state.deletions)


async def test_a_copyset_that_is_ill_does_not_keep_the_space_of_others(leader: Leader) -> None:
    """Every deletion has its turn, and keeps what was confirmed."""
    await leader.pool("default", copysets=4)
    state, chunkservers = leader.replicator.state, leader.chunkservers
    await eventually_async(lambda: not state.pools[1].unformed)
    ill = 1 << 32 | 2
    chunkservers.ill.add(ill)
    volumes = [await leader.volume(str(number), "default") for number in range(40)]
    for volume in volumes:
        await leader.replicator.submit(DeleteVolume(leader.request(), "", volume, False))
    well = {(volume, 1 << 32 | index) for volume in volumes for index in (0, 1, 3)}
    await eventually_async(lambda: well <= {*chunkservers.deletions})
    assert state.deletions.keys() == {*volumes}
    chunkservers.ill.clear()
    await eventually_async(lambda: not state.deletions)
    assert len(chunkservers.deletions) == 4 * len(volumes)  # nobody was asked again


async def test_fences_that_are_refused_do_not_hold_up_others(leader: Leader) -> None:
    """They are tried again and again, but in turn with those that wait behind them."""
    await leader.pool("default")
    await eventually_async(lambda: not leader.replicator.state.pools[1].unformed)
    volumes = [await leader.volume(str(number), "default") for number in range(80)]
    leader.chunkservers.refused.update(volumes[:-1])
    for volume in volumes:
        await leader.attach(volume)
    await eventually_async(lambda: leader.is_fenced(volumes[-1]))
    leader.chunkservers.refused.discard(volumes[60])
    await eventually_async(lambda: leader.is_fenced(volumes[60]))
    assert not leader.is_fenced(volumes[0])


async def test_a_fence_waits_until_its_pool_is_formed(leader: Leader) -> None:
    answers = leader.chunkservers.slow[STORES[2]] = asyncio.Event()
    await leader.pool("p")
    volume = await leader.volume("a", "p")
    await leader.attach(volume)
    await asyncio.sleep(3)
    assert not leader.is_fenced(volume)
    answers.set()
    await eventually_async(lambda: leader.is_fenced(volume))


async def test_an_ill_copyset_does_not_keep_a_newer_fence_from_others(leader: Leader) -> None:
    await leader.pool("p", copysets=2)
    ill, well = leader.replicator.state.copysets
    leader.chunkservers.ill.add(ill)
    volume = await leader.volume("a", "p")
    applied = leader.chunkservers.deletions  # fences are noted there, too
    await leader.attach(volume)
    await eventually_async(lambda: applied == [(volume, well)])
    await leader.attach(volume)
    await eventually_async(lambda: applied == [(volume, well)] * 2, seconds=60)
    assert leader.replicator.state.volumes[volume].fenced_seq == 0
    leader.chunkservers.ill.clear()
    await eventually_async(lambda: leader.is_fenced(volume))


async def test_a_leader_that_was_deposed_unawares_serves_no_read(leader: Leader) -> None:
    leader.group.leader = None
    assert leader.replicator.is_serving
    with pytest.raises(NotLeaderError, match="changed meanwhile"):
        await leader.replicator.read_barrier()


async def test_attaches_of_a_volume_do_not_keep_each_other_waiting(leader: Leader) -> None:
    """Each raises the fence once more while the one before is on its way."""
    await leader.pool("default")
    state = leader.replicator.state
    await eventually_async(lambda: not state.pools[1].unformed)
    volume = await leader.volume("a", "default")
    leader.chunkservers.fence_seconds = 0.1
    attached = [await leader.attach(volume, AttachMode.SHARED)]
    while not state.volumes[volume].is_active(attached[0]):
        assert len(attached) < 20
        await asyncio.sleep(0.05)
        attached.append(await leader.attach(volume, AttachMode.SHARED))
    assert not state.volumes[volume].is_active(attached[-1])
    await eventually_async(lambda: state.volumes[volume].is_active(attached[-1]))


async def test_a_removed_chunkserver_gets_no_genesis(
    leader: Leader, monkeypatch: pytest.MonkeyPatch
) -> None:
    """R1: it may be there, and its copysets may have other members by the time it answers."""
    asked = []
    form = leader.chunkservers.form_copysets

    async def form_copysets(address: str, store: bytes, copysets: list[Genesis]) -> set[int]:
        asked.append(store)
        return await form(address, store, copysets)

    monkeypatch.setattr(leader.chunkservers, "form_copysets", form_copysets)
    await leader.replicator.submit(RemoveChunkserver(leader.request(), STORES[2]))
    await leader.pool("default")
    await eventually_async(lambda: leader.replicator.state.pools[1].unformed == STORES[2:])
    assert set(asked) == {*STORES[:2]}


async def test_work_that_raises_is_tried_again():
    work = AsyncMock(side_effect=[BusyError("The queue is full."), KeyError(), True])
    duty = asyncio.create_task(for_each(Watches(), lambda: [7] * (work.await_count < 3), work, 1))
    await asyncio.sleep(5)
    assert (work.await_count, duty.done()) == (3, False)
    duty.cancel()
