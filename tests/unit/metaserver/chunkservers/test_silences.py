"""Silences of chunkservers outlive the leader that has counted them."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import pytest
from harness.models.recovery import Setup
from harness.virtual.clock import advance_to

from metaserver.domain import machine
from metaserver.domain.health_view import StoreState
from metaserver.domain.results import Done
from metaserver.domain.state import MetaState
from metaserver.domain.state_file import Capture, restore
from metaserver.features.chunkservers.commands.lives import (
    NoteSilences,
    RegisterChunkserver,
    RemoveChunkserver,
)
from metaserver.features.chunkservers.records import Silence
from metaserver.service.health import Health

STORES = [bytes([n]) * 16 for n in range(1, 5)]


@pytest.fixture
async def setup(group: Any) -> AsyncIterator[Setup]:
    made = Setup(group, 4, 8, metaservers=2)
    await made.start()
    yield made
    await made.close()


async def test_a_lost_chunkserver_is_replaced_though_no_leader_lasts(setup: Setup) -> None:
    """Each leads for 15 s; a chunkserver is gone after 20."""
    lost = setup.world.stores[1]
    setup.world.dead.add(lost)
    for _ in range(8):
        setup.lead(1 - setup.number)
        await asyncio.sleep(15)
    assert not setup.held(lost)
    setup.world.dead.clear()
    await setup.run_until(lambda: not setup.state.silences)


async def test_a_leader_that_is_cut_off_counts_nothing(setup: Setup) -> None:
    setup.world.mute.update(setup.world.stores)
    await asyncio.sleep(60.0)
    assert not setup.state.silences


def test_what_was_counted_before_counts_when_this_leader_hears_nothing_either() -> None:
    health = Health()
    health.reset(silences=[Silence(STORES[0], 595_000)])
    assert health.state_of(STORES[0]) is StoreState.UNKNOWN
    advance_to(9.0)
    assert health.state_of(STORES[0]) is StoreState.DOWN  # it may have come back a moment ago
    assert not health.heard().is_cut_off({STORES[0]})
    advance_to(11.0)
    assert health.state_of(STORES[0]) is StoreState.GONE
    assert health.state_of(STORES[1]) is StoreState.DOWN


def test_silences_are_a_part_of_the_state_until_the_store_is_heard_or_removed() -> None:
    state = MetaState()
    for store in STORES:
        machine.execute(state, RegisterChunkserver(store, "a:1", "a:1", "", "z", "s", 1, 1))
    noted = tuple(Silence(store, 10_000) for store in (*STORES, b"x" * 16))
    assert machine.execute(state, NoteSilences(noted)) == Done(changed=True)
    assert machine.execute(state, NoteSilences(noted)) == Done(changed=False)
    assert list(restore(Capture(state).slices()).silences) == STORES
    machine.execute(state, NoteSilences((Silence(STORES[0], 0),)))
    machine.execute(state, RemoveChunkserver(b"r" * 16, STORES[1]))
    assert list(state.silences) == STORES[2:]


def test_the_silence_of_a_new_store_begins_with_its_registration():
    store = b"n" * 16
    health = Health(gone_after_seconds=60)
    advance_to(1000)
    health.note_new_store(store)
    assert health.state_of(store) is StoreState.UNKNOWN
    advance_to(1061)
    assert health.state_of(store) is StoreState.GONE
