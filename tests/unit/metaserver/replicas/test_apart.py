"""A chunkserver that the metaservers hear and its peers do not (models/recovery.py)."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Any

import pytest
from harness.models.recovery import Setup

from metaserver.domain.tables import Tables
from metaserver.features.replicas.assess import assess
from metaserver.features.replicas.commands import StartMove
from metaserver.features.replicas.records import MoveReason, MoveStep


@pytest.fixture
async def setup(group: Any) -> AsyncIterator[Setup]:
    made = Setup(group, 8, 128)
    await made.start()
    made.world.apart.add(made.world.stores[1])
    yield made
    await made.close()


async def test_it_is_named_and_its_replicas_do_not_count(setup: Setup) -> None:
    apart = setup.world.stores[1]

    def is_named() -> bool:
        notes = setup.journal.progress().notes
        return any("10.0.0.2:1" in note and "data address" in note for note in notes)

    await setup.run_until(is_named)
    view = assess(Tables.of(setup.state), setup.healths[0].heard())
    for copyset_id, copyset in setup.state.copysets.items():
        assert view.copyset(copyset_id).healthy == {*copyset.replicas} - {apart}


async def test_it_can_be_drained(setup: Setup) -> None:
    apart = setup.world.stores[1]
    await setup.drain(apart)
    await setup.run_until(lambda: not setup.held(apart) and setup.is_whole())


async def test_a_dead_one_is_not_blamed_on_the_network(setup: Setup) -> None:
    def is_named() -> bool:
        return any("data address" in note for note in setup.journal.progress().notes)

    await setup.run_until(is_named)
    setup.world.dead.add(setup.world.stores[1])
    await setup.run_until(lambda: not is_named())
    assert setup.held(setup.world.stores[1])


async def test_moves_that_wait_for_it_keep_no_other_waiting(setup: Setup) -> None:
    """No leader lets a voter go that keeps up while another does not."""
    apart, failed, target = (setup.world.stores[number] for number in (1, 5, 7))
    for copyset_id, copyset in list(setup.state.copysets.items()):
        if apart in copyset.replicas:
            source = max({*copyset.replicas} - {apart, target})
            to = target if target not in copyset.replicas else setup.world.stores[6]
            move = StartMove(copyset_id, source, to, MoveReason.BALANCE, "", 5, 7)
            await setup.leader.submit(move)
    moves = setup.state.moves.values()
    await setup.run_until(lambda: sum(move.step is MoveStep.REMOVE for move in moves) >= 32)
    setup.world.failed[failed] = "EIO"
    await setup.run_until(lambda: not setup.held(failed))
