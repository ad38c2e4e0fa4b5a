"""All the duties together in a pool that breaks ties (R28), over the model chunkservers."""

import asyncio

import pytest
from harness.models.recovery import Setup

from curve_py.errors import ConflictError
from metaserver.domain.cluster import CompleteUpgrade
from metaserver.domain.log_version import LOG_0_7
from metaserver.domain.ports import MemberChange
from metaserver.domain.ties import tie_pool_ids
from metaserver.features.chunkservers.commands.lives import RemoveChunkserver
from metaserver.features.chunkservers.commands.maintenance import SetMaintenance
from metaserver.features.pools.commands import UpdatePool
from metaserver.features.pools.records import PoolSettings
from metaserver.features.replicas.duties import Recovery
from metaserver.features.replicas.records import MoveStep, Tie


async def convert(setup, count, min_replicas=0):
    settings = PoolSettings(min_replicas=min_replicas)
    request_id = setup.state.counters.version.to_bytes(16)
    await setup.leader.submit(UpdatePool(request_id, "default", settings, ("min_replicas",), count))


async def until_whole(setup, count):
    def is_whole():
        copysets = setup.state.copysets.values()
        return setup.is_whole() and all(len(each.replicas) == count for each in copysets)

    await setup.run_until(is_whole, lambda: repr((setup.state.moves, setup.journal.waits)))


async def ask(setup, other):
    for copyset_id, group in setup.world.groups.items():
        if other in group.voters:
            asker = min(group.voters - {other})
            await setup.recoveries[setup.number].ties.ask(
                asker, [Tie(copyset_id, group.term, other)]
            )


def alone(setup):
    return [each for each in setup.state.copysets.values() if each.alone_since_ms]


async def fail(setup, store):
    setup.world.dead.add(store)
    await asyncio.sleep(1)
    await ask(setup, store)
    assert alone(setup)
    await setup.run_until(lambda: all(map(setup.world.majority, setup.world.groups.values())))


@pytest.fixture
async def three(group):
    setup = Setup(group, 3, 8, metaservers=3)
    await setup.start()
    yield setup
    await setup.close()


@pytest.fixture
async def two(three):
    await three.leader.submit(CompleteUpgrade(LOG_0_7))
    await convert(three, 2, min_replicas=1)
    await until_whole(three, 2)
    return three


async def test_three_replicas_break_no_tie_nor_does_a_cluster_before_its_upgrade(three):
    with pytest.raises(ConflictError, match="before its upgrade is complete"):
        await convert(three, 2, min_replicas=1)
    assert tie_pool_ids(three.state) == []
    await three.leader.submit(CompleteUpgrade(LOG_0_7))
    three.world.dead.add(three.world.stores[0])  # so that no replica is dropped yet
    await convert(three, 2, min_replicas=1)
    await ask(three, three.world.stores[0])
    assert not alone(three)


async def test_a_replica_returns_under_another_leader_and_with_lost_orders(two):
    store = two.world.stores[0]
    before = {i: each.replicas for i, each in two.state.copysets.items()}
    two.world.loss = two.world.again = 0.15
    await fail(two, store)
    two.lead(1)
    await two.run_until(lambda: two.leader.is_serving)
    two.world.dead.clear()
    await until_whole(two, 2)
    assert {i: each.replicas for i, each in two.state.copysets.items()} == before
    assert not alone(two)


@pytest.mark.parametrize("is_removed", [False, True])
async def test_another_store_takes_the_place_of_one_that_is_lost(two, is_removed):
    store = two.world.stores[0]
    await fail(two, store)
    if is_removed:
        await two.leader.submit(RemoveChunkserver(b"r" * 16, store, lost=True))
        two.healths[0].forget(store)
    await until_whole(two, 2)
    assert (two.held(store), alone(two)) == (0, [])


async def test_a_pool_gets_three_replicas_while_a_copyset_is_alone(two):
    await fail(two, two.world.stores[0])
    await convert(two, 3)
    assert tie_pool_ids(two.state) == [1]  # the stores must still distrust a damaged voter
    two.world.dead.clear()
    await until_whole(two, 3)
    assert (tie_pool_ids(two.state), alone(two)) == ([], [])


async def test_a_drain_announces_each_promotion(two):
    announced = []

    def note(what, copyset_id, _):
        if what == "votes":
            announced.append(two.state.moves[copyset_id].may_vote)

    two.world.on_change = note
    await two.drain(two.world.stores[0])
    await two.run_until(lambda: not two.held(two.world.stores[0]))
    assert announced
    assert all(announced)


async def test_a_replica_returns_even_to_the_failure_domain_of_the_survivor(group):
    setup = Setup(group, 3, 4, hosts="abc")
    await setup.start()
    try:
        await setup.leader.submit(CompleteUpgrade(LOG_0_7))
        await convert(setup, 2, min_replicas=1)
        await until_whole(setup, 2)
        await fail(setup, setup.world.stores[0])
        for store in setup.world.stores:
            await setup.register(store, "a")
        setup.world.domain = lambda store: store  # it is no new voter
        setup.world.dead.clear()
        await until_whole(setup, 2)
        assert not any(each.cancelled for each in setup.state.finished_moves.values())
    finally:
        await setup.close()


async def test_planned_restarts_do_not_delay_a_vote(two):
    store = two.world.stores[0]
    await two.leader.submit(SetMaintenance(b"", (store,), 1 << 62))
    for _ in range(3):
        await fail(two, store)
        assert not two.recoveries[0].ties.seconds_until_vote(store)
        await two.run_until(lambda: all(m.step is MoveStep.FILL for m in two.state.moves.values()))
        await asyncio.sleep(6)
        two.world.dead.clear()
        await until_whole(two, 2)


async def test_no_voter_is_removed_beside_one_that_has_just_died(three):
    """The leader may not know of the death yet, and two voters would be left without a majority."""
    world, change_members, removed = three.world, three.world.change_members, []

    async def die_at_the_first_order(address, store, copyset_id, change, *rest):
        move = three.state.moves.get(copyset_id)
        if move and not world.dead:
            world.dead.add(min(world.groups[copyset_id].voters - {store, move.source}))
        if change[0] is MemberChange.REMOVE and change[1] not in world.dead:
            removed.append(copyset_id)
        return await change_members(address, store, copyset_id, change, *rest)

    world.change_members = die_at_the_first_order
    await three.leader.submit(CompleteUpgrade(LOG_0_7))
    await convert(three, 2, min_replicas=1)
    await three.run_until(lambda: world.dead)
    await until_whole(three, 2)
    assert not removed


async def test_no_promotion_is_announced_after_a_voter_has_died(two, monkeypatch):
    """The heartbeats still show a leader. The announcement would forbid the tie-break."""
    store = two.world.stores[0]

    def keeps_up(*_):
        two.world.dead.add(store)
        return True

    monkeypatch.setattr(Recovery, "_keeps_up", keeps_up)
    await two.drain(store)
    await two.run_until(lambda: two.world.dead)
    await fail(two, store)
