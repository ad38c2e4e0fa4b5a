"""Learners that nobody wants: an order to add one came when its move had ended."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import pytest
from harness.models.recovery import Setup

from metaserver.domain.tables import Tables
from metaserver.features.replicas.assess import find_strays
from metaserver.features.replicas.commands import StartMove
from metaserver.features.replicas.records import MoveReason


@pytest.fixture
async def setup(group: Any) -> AsyncIterator[Setup]:
    made = Setup(group, 4, 8)
    await made.start()
    yield made
    await made.close()


def stranger(setup: Setup) -> tuple[int, bytes]:
    copyset = next(iter(setup.state.copysets.values()))
    return copyset.copyset_id, next(s for s in setup.world.stores if s not in copyset.replicas)


async def test_it_is_taken_out_and_its_replica_removed(setup: Setup) -> None:
    copyset_id, store = stranger(setup)
    setup.world.replicas[store].add(copyset_id)
    setup.world.groups[copyset_id].learners.add(store)
    assert not setup.settled()
    await setup.run_until(setup.settled)
    assert not setup.state.finished_moves


async def test_not_who_is_on_its_way_nor_who_votes(setup: Setup) -> None:
    """R1: metaservers that came back from an older state know other members than there are."""
    await setup.run_until(setup.settled)
    copyset_id, store = stranger(setup)
    setup.world.lazy.add(store)
    source = setup.state.copysets[copyset_id].replicas[0]
    move = StartMove(copyset_id, source, store, MoveReason.BALANCE, "", 5, 7)
    await setup.leader.submit(move)
    await setup.run_until(lambda: store in setup.world.groups[copyset_id].learners)
    await asyncio.sleep(5.0)
    assert store in setup.world.groups[copyset_id].learners

    def is_stray() -> bool:
        state = setup.state
        without_moves = Tables(state.chunkservers, state.pools, state.copysets, {})
        return (store, copyset_id) in find_strays(without_moves, setup.healths[0].heard())

    assert is_stray()
    setup.world.groups[copyset_id].filled.add(store)
    setup.world.groups[copyset_id].learners.remove(store)
    setup.world.groups[copyset_id].voters.add(store)
    await asyncio.sleep(1.0)
    assert not is_stray()
