"""Maintenance and the deletion of a pool, carried out on model chunkservers."""

import asyncio
from dataclasses import replace

import pytest
from harness.models.recovery import Setup

from metaserver.domain.tables import Tables
from metaserver.features.chunkservers.commands.maintenance import ExpireMaintenance, SetMaintenance
from metaserver.features.chunkservers.maintenance import voters_of
from metaserver.features.pools.commands import DeletePool
from metaserver.features.replicas.assess import find_leftovers
from metaserver.features.replicas.records import Move, MoveReason, MoveStep
from metaserver.features.status.copyset_condition import count_by_pool, degraded_copysets

LATER_MS = 1 << 50


@pytest.fixture
async def setup(group, caplog):
    setup = Setup(group, 4, 8, metaservers=2)
    await setup.start()
    await asyncio.sleep(1)
    yield setup
    await setup.close()
    assert not [record.exc_info for record in caplog.get_records("call") if record.exc_info]


def maintain(setup, *stores, until_ms=LATER_MS):
    return setup.leader.submit(SetMaintenance(b"", stores, until_ms))


async def test_leadership_leaves_for_a_maintenance_and_returns(setup):
    store, groups = setup.world.stores[0], setup.world.groups.values()
    await maintain(setup, store)
    await setup.run_until(lambda: all(group.preferred != store for group in groups))
    await maintain(setup, store, until_ms=0)
    await setup.run_until(lambda: sum(group.preferred == store for group in groups) == 2)
    assert not setup.state.finished_moves


async def test_no_leader_rebuilds_until_the_maintenance_has_expired(setup):
    store = setup.world.stores[0]
    await maintain(setup, store)
    setup.world.dead.add(store)
    setup.lead(1)
    await asyncio.sleep(60)
    assert (setup.state.moves, setup.held(store)) == ({}, 6)
    assert not (await setup.leader.submit(ExpireMaintenance(store, LATER_MS - 1))).changed
    await maintain(setup, store, until_ms=1)
    await setup.run_until(lambda: setup.held(store) == 0)


async def test_a_maintenance_that_would_stop_io_is_refused(setup):
    a, b, *_ = setup.world.stores
    assert "1 of 3 replicas" in (await maintain(setup, a, b)).message
    assert (await maintain(setup, a)).changed
    assert "1:1 is in maintenance" in (await maintain(setup, b)).message


async def test_a_stop_is_judged_before_and_after_a_change_of_voters(setup):
    tables, first = Tables.of(setup.state), 1 << 32
    a, b, c = tables.copysets[first].replicas
    for step, target, expected in (
        (MoveStep.FILL, b"t", [[a, b, c]]),
        (MoveStep.REMOVE, b"t", [[a, b, c, b"t"], [b, c, b"t"]]),
        (MoveStep.REMOVE, b"", [[a, b, c], [b, c]]),
    ):
        move = Move(1, first, a, target, MoveReason.COUNT, "", 0, 0, step)
        found = voters_of(replace(tables, moves={first: move}))
        assert [list(voters) for each, voters in found if each == first] == expected


async def test_a_copyset_that_has_kept_one_replica_is_at_risk(setup):
    tables, heard, first = Tables.of(setup.state), setup.healths[0].heard(), 1 << 32
    kept = replace(tables.copysets[first], replicas=(heard.leader_of(first)[1],))
    tables = replace(tables, copysets={**tables.copysets, first: kept})
    assert list(degraded_copysets(tables, heard)) == [first]
    assert count_by_pool(tables, heard)[1].at_risk == 1


async def test_a_pool_that_is_only_unknown_keeps_its_replicas(setup):
    tables, heard = replace(Tables.of(setup.state), pools={}, copysets={}), setup.healths[0].heard()
    assert not find_leftovers(tables, heard)
    assert len(find_leftovers(replace(tables, deleted_pools={1}), heard)) == 24


async def test_a_deleted_pool_leaves_all_stores_during_moves_and_after_an_outage(setup):
    world, (absent, *others) = setup.world, setup.world.stores
    world.slow_fills = True
    world.dead.add(absent)
    await setup.run_until(lambda: setup.state.moves)
    world.table = lambda copyset: tuple(world.stores)
    world.deleted_pools.add(1)
    await setup.leader.submit(DeletePool(b"", 1, "default"))
    world.loss = 0.2
    await setup.run_until(lambda: not any(world.replicas[store] for store in others))
    setup.lead(1)
    assert world.replicas[absent]
    world.dead.clear()
    await setup.run_until(lambda: not world.replicas[absent])
