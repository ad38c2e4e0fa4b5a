"""A copyset whose one voter is gone and whose other is full and behind (docs/decisions/0012)."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import Any

import pytest
from harness.models.recovery import Group, Setup

from curve_py.base import clock
from curve_py.proto import meta_pb2 as pb
from metaserver.domain.log_version import LOG_0_4
from metaserver.domain.ports import UnreachableError, WriteOffStep
from metaserver.features.attachments.commands.attaching import AttachVolume
from metaserver.features.attachments.records import AttachMode
from metaserver.features.chunkservers.commands.lives import RemoveChunkserver
from metaserver.features.replicas.commands import WriteOffMembers
from metaserver.features.status.loss_summary import summarize_losses
from metaserver.features.volumes.commands.lifecycle import CreateVolume

COPYSET = 1 << 32


@dataclass
class Scene:
    """The only copyset, with its log blocked and one store dead."""

    setup: Setup
    group: Group
    leader: bytes
    dead: bytes
    full: bytes

    async def remove_the_dead(self) -> None:
        await self.setup.leader.submit(RemoveChunkserver(b"r" * 16, self.dead, lost=True))
        self.setup.healths[0].forget(self.dead)

    async def order(self) -> None:
        """As `curve copyset recover --accept-loss` does if it names no volume."""
        await self.setup.run_until(self.setup.write_offs[0].needed)
        await self.setup.leader.submit(WriteOffMembers(COPYSET, lossless=True))

    async def stays(self, seconds: float = 120) -> None:
        for _ in range(int(seconds)):
            await asyncio.sleep(1)
            assert not self.setup.state.write_offs
            assert self.full in self.setup.state.copysets[COPYSET].replicas

    async def goes_on_alone(self) -> None:
        state = self.setup.state
        await self.setup.run_until(lambda: self.group.abandoned and not state.write_offs)
        assert self.group.leader == self.leader
        assert self.group.blocked_since is None
        assert all(each.attachments for each in state.volumes.values())

    async def waits_for(self, words: str) -> None:
        waits = self.setup.write_offs[0].waits
        await self.setup.run_until(lambda: words in waits.get(COPYSET, ""))
        await asyncio.sleep(60)
        assert not self.group.abandoned

    async def blocked(self) -> pb.LossSummary.BlockedCopysets:
        summary = await summarize_losses(self.setup.state, self.setup.healths[0])
        assert not summary.lost
        (blocked,) = summary.blocked
        return blocked


@pytest.fixture(params=[3, 4], ids=["no spare store", "a spare store"])
async def scene(group: Any, request: pytest.FixtureRequest) -> AsyncIterator[Scene]:
    setup = Setup(group, request.param, 1)
    await setup.start()
    await setup.leader.submit(CreateVolume(b"v" * 16, 1, "v", "default", 1 << 30, 65536, 1))
    await setup.leader.submit(AttachVolume(b"a" * 16, 1, "v", 0, AttachMode.EXCLUSIVE, "me", False))
    await setup.run_until(setup.settled)
    setup.state.log_version = LOG_0_4
    copyset = setup.world.groups[COPYSET]
    dead, full = sorted(copyset.voters - {copyset.leader})
    setup.world.dead.add(dead)
    copyset.syncing, copyset.blocked_since = {full}, clock.monotonic()
    yield Scene(setup, copyset, copyset.leader, dead, full)
    await setup.close()


@pytest.mark.parametrize("is_whole", [False, True])
async def test_the_leader_goes_on_alone_only_by_order(scene: Scene, is_whole: bool) -> None:
    """A replica in a backfill has most sectors, and is the write's second failure domain."""
    if is_whole:
        scene.group.syncing.clear()
    await scene.remove_the_dead()
    await scene.stays()
    assert (await scene.blocked()).needs_order
    await scene.order()
    await scene.goes_on_alone()
    await scene.setup.run_until(lambda: scene.full not in scene.group.abandoned)


async def test_a_lost_order_to_lead_alone_is_repeated(scene: Scene) -> None:
    """By then the abandoned replica says that it is contradicted."""
    world, lost = scene.setup.world, []
    deliver = world.write_off

    async def write_off(*order: Any) -> Any:
        if WriteOffStep.LEAD_ALONE in order and not lost:
            lost.append(order)
            raise UnreachableError("lost on the way")
        return await deliver(*order)

    world.write_off = write_off  # type: ignore[method-assign,assignment]
    await scene.remove_the_dead()
    await scene.order()
    await scene.goes_on_alone()
    assert lost


async def test_not_while_the_absent_voter_may_return(scene: Scene) -> None:
    await scene.stays()
    assert scene.setup.write_offs[0].needed() == []
    assert (await scene.blocked()).silent_store_ids == [scene.dead]


async def test_not_for_blocks_that_are_shorter_than_30_s(scene: Scene) -> None:
    await scene.remove_the_dead()
    for _ in range(5):
        scene.group.blocked_since = clock.monotonic()
        await scene.stays(28)
        assert scene.setup.write_offs[0].needed() == []


@pytest.mark.parametrize("knows_it", [False, True])
async def test_not_with_a_leader_that_may_be_deposed(scene: Scene, knows_it: bool) -> None:
    later = (scene.full, scene.leader) if knows_it else (scene.full,)
    scene.group.terms = dict.fromkeys(later, scene.group.term + 1)
    await scene.remove_the_dead()
    await scene.order()
    await scene.waits_for("--accept-loss")
    scene.group.term += 1  # it is elected again
    await scene.goes_on_alone()


async def test_a_survivor_that_may_have_forgotten_a_term_needs_consent(scene: Scene) -> None:
    scene.group.damaged.add(scene.full)
    scene.setup.world.elect = lambda: None  # type: ignore[method-assign]
    await scene.remove_the_dead()
    await scene.stays()
    await scene.setup.leader.submit(WriteOffMembers(COPYSET, lossless=True))
    await scene.waits_for("--accept-loss")
    await scene.setup.leader.submit(WriteOffMembers(COPYSET))
    await scene.setup.run_until(lambda: scene.group.blocked_since is None)


async def test_an_awaited_replica_is_dropped_only_with_consent(scene: Scene) -> None:
    setup = scene.setup
    scene.group.awaited[scene.full] = clock.monotonic()
    await scene.remove_the_dead()
    await scene.stays()
    assert (await summarize_losses(setup.state, setup.healths[0])).lost
    await scene.order()
    await scene.waits_for("--accept-loss")
    setup.world._check_not_awaited = lambda group, store: None  # type: ignore[method-assign]
    await setup.leader.submit(WriteOffMembers(COPYSET))
    await setup.run_until(lambda: scene.group.blocked_since is None)


async def test_the_write_off_ends_with_the_block(scene: Scene) -> None:
    """Even while the backfill goes on, and no survivor answers that it leads."""
    setup = scene.setup
    setup.world.deaf.add(scene.leader)
    await scene.remove_the_dead()
    await scene.order()
    await scene.waits_for("how good its replica is")
    scene.group.blocked_since = None
    await setup.run_until(lambda: not setup.state.write_offs)
    await scene.stays()
