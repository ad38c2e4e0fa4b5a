"""Moves keep to the failure domain (R26), and drop no replica that the rule holds (R21).

The model chunkservers check both at each order, so a test also fails for a moment's violation.
"""

from __future__ import annotations

import asyncio
import random

import pytest
from harness.models.recovery import Setup
from harness.models.recovery_story import Story, tell

from curve_py.base import clock
from metaserver.features.chunkservers.commands.lives import RemoveChunkserver
from metaserver.features.pools.commands import UpdatePool
from metaserver.features.pools.records import NO_SETTINGS
from metaserver.features.replicas.commands import AdvanceMove, CancelMove, StartMove
from metaserver.features.replicas.records import MoveReason, MoveStep

COPYSET = 1 << 32
MISHAPS = [Story.is_down_for_long, Story.is_a_careless_target, Story.elected]


@pytest.fixture
async def make(group):
    """The only copyset is on the first three stores, and the first one leads."""
    made = []

    async def start(hosts):
        setup = Setup(group, len(hosts), 1, hosts=hosts)
        made.append(setup)
        await setup.start()
        await setup.run_until(setup.settled)
        return setup, setup.world.groups[COPYSET], *setup.world.stores

    yield start
    for setup in made:
        await setup.close()


async def start_move(setup, source, target):
    return await setup.leader.submit(StartMove(COPYSET, source, target, MoveReason.SPACE, "", 0, 0))


async def ends_on(setup, hosts):
    await setup.run_until(lambda: setup.is_whole() and setup.hosts_of(COPYSET) == hosts)


def notes(setup):
    return " ".join(setup.journal.progress().notes)


@pytest.mark.parametrize("hosts", ["abcabc", "abcdab"])
@pytest.mark.parametrize("story", [0, pytest.param(1, marks=pytest.mark.long)])
async def test_no_story_puts_a_majority_on_one_host(hosts, story):
    random.seed(random.random() + story)
    placing = [Story.host_is_down_for_long, Story.changes_its_host, Story.drained_or_not]
    await tell([*MISHAPS, *placing, Story.returns], 20, 20, hosts)


@pytest.mark.parametrize("story", range(2))
async def test_no_story_drops_an_awaited_replica(story):
    random.seed(random.random() + story)
    moving = Story.recounted if story % 2 else Story.drained_or_not
    await tell([*MISHAPS, moving, Story.is_awaited, Story.is_awaited], 20, 20)


async def test_a_copyset_stays_degraded_until_an_operator_accepts_less(make):
    setup, _, _, _, c, _ = await make("abca")
    setup.world.dead.add(c)
    await asyncio.sleep(120)
    assert setup.hosts_of(COPYSET) == "abc"
    assert "needs a chunkserver in a server other than a and b" in notes(setup)
    narrow = UpdatePool(b"u" * 16, "default", NO_SETTINGS, (), failure_domain="chunkserver")
    await setup.leader.submit(narrow)
    await ends_on(setup, "aab")


async def test_a_move_is_given_up_when_its_target_changes_its_host(make):
    setup, _, _, _, c, d = await make("abcd")
    setup.world.slow_fills = True
    await start_move(setup, c, d)
    await asyncio.sleep(5)
    await setup.register(d, "a")
    setup.world.slow_fills = False
    setup.world.fill()
    await ends_on(setup, "abc")
    assert all("failure domain" in each.cancelled for each in setup.state.finished_moves.values())


async def test_the_last_step_keeps_a_lost_voter_rather_than_two_on_one_host(make):
    setup, group, _, b, c, b2 = await make("abcb")
    setup.world.on_change = lambda what, *_: what == "votes" and setup.world.failed.update({c: "x"})
    await start_move(setup, b, b2)
    await setup.run_until(lambda: b not in group.voters and not setup.state.moves)
    assert setup.hosts_of(COPYSET) == "abc"


async def test_a_fourth_voter_that_an_older_leader_has_promoted_goes_again(make):
    setup, group, _, _, c, a2 = await make("abca")
    setup.world.dead.add(c)
    await asyncio.sleep(30)
    setup.world.deaf.add(a2)
    move = await start_move(setup, c, a2)
    for step in (MoveStep.FILL, MoveStep.REMOVE):
        await setup.leader.submit(AdvanceMove(COPYSET, move.move_id, step))
    group.voters.add(a2)
    setup.world.replicas[a2].add(COPYSET)
    setup.world.deaf.clear()
    await ends_on(setup, "abc")


async def test_a_lower_count_drops_a_replica_of_the_shared_host_and_not_the_lost_one(make):
    setup, _, _, _, c, d = await make("abcd")
    await setup.leader.submit(UpdatePool(b"4" * 16, "default", NO_SETTINGS, (), replica_count=4))
    await ends_on(setup, "abcd")
    await setup.register(d, "a")
    setup.world.dead.add(c)
    await setup.leader.submit(UpdatePool(b"3" * 16, "default", NO_SETTINGS, (), replica_count=3))
    await ends_on(setup, "abc")


async def test_a_single_replica_gets_a_second_host_and_no_majority_moves_to_either(make):
    setup, _, _, b, c, _ = await make("abca")
    await setup.leader.submit(UpdatePool(b"1" * 16, "default", NO_SETTINGS, (), replica_count=1))
    await setup.run_until(lambda: setup.is_whole() and len(setup.hosts_of(COPYSET)) == 1)
    await setup.drain(c)
    await setup.drain(b)
    await ends_on(setup, "a")
    for store in (b, c):
        await setup.drain(store, False)
    setup.world.dead.add(c)
    await asyncio.sleep(10)
    await setup.leader.submit(UpdatePool(b"3" * 16, "default", NO_SETTINGS, (), replica_count=3))
    await ends_on(setup, "ab")
    (on_a,) = set(setup.state.copysets[COPYSET].replicas) - {b}
    await setup.drain(on_a)
    await asyncio.sleep(120)
    assert on_a in setup.state.copysets[COPYSET].replicas
    assert "in a server other than a and b" in notes(setup)
    setup.world.dead.clear()
    await setup.run_until(lambda: not setup.held(on_a))
    await ends_on(setup, "abc")


async def test_a_shared_host_is_mended_although_another_store_is_down(make):
    setup, _, _, b, _, _, e = await make("abcde")
    setup.healths[0]._gone_after_seconds = 3600
    setup.world.dead.add(e)
    await asyncio.sleep(10)
    await setup.register(b, "a")
    await ends_on(setup, "acd")


async def test_a_cancelled_move_keeps_its_awaited_target_until_the_store_is_removed(make):
    setup, group, _, _, c, d = await make("abcd")
    setup.world.slow_fills = True
    move = await start_move(setup, c, d)
    await setup.run_until(lambda: d in group.learners)
    group.awaited[d] = clock.monotonic()
    setup.world.dead.add(d)
    await asyncio.sleep(5)
    await setup.leader.submit(CancelMove(COPYSET, move.move_id, "a test"))
    await asyncio.sleep(120)
    assert d in group.learners
    assert "10.0.0.4:1 may have the last copy" in notes(setup)
    setup.world._check_not_awaited = lambda group, store: None
    await setup.leader.submit(RemoveChunkserver(b"r" * 16, d, lost=True))
    await ends_on(setup, "abc")


async def test_an_awaited_stray_stays_until_it_has_answered(make):
    setup, group, _, _, _, d = await make("abcd")
    group.learners.add(d)
    group.awaited[d] = clock.monotonic()
    await asyncio.sleep(120)
    assert d in group.learners
    group.awaited.clear()
    await ends_on(setup, "abc")
