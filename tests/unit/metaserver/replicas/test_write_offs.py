"""Copysets whose majority is gone for good, against model chunkservers (models/recovery.py)."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Any

import pytest
from harness.models.recovery import Setup

from metaserver.domain.results import Done, Refusal
from metaserver.features.attachments.commands.attaching import AttachVolume
from metaserver.features.attachments.records import AttachMode
from metaserver.features.chunkservers.commands.lives import RemoveChunkserver
from metaserver.features.replicas.commands import AdvanceMove, StartMove, WriteOffMembers
from metaserver.features.replicas.records import MoveReason, MoveStep
from metaserver.features.volumes.commands.lifecycle import CreateVolume


@pytest.fixture
async def setup(group: Any) -> AsyncIterator[Setup]:
    made = Setup(group, 5, 16, metaservers=2)
    await made.start()
    await made.leader.submit(CreateVolume(b"v" * 16, 1, "v", "default", 1 << 30, 65536, 1))
    attach = AttachVolume(b"a" * 16, 1, "v", 0, AttachMode.EXCLUSIVE, "me", False)
    await made.leader.submit(attach)
    yield made
    await made.close()


async def lose(setup: Setup, *stores: bytes) -> None:
    setup.world.dead.update(stores)
    for store in stores:
        await setup.leader.submit(RemoveChunkserver(bytes([9, store[0]]) * 8, store, lost=True))
        setup.healths[setup.number].forget(store)


async def test_they_go_on_with_what_is_left_and_are_made_whole(setup: Setup) -> None:
    """Although orders and answers are lost and another metaserver leads in the midst of it."""
    lost = setup.world.stores[1:3]
    await lose(setup, *lost)
    await setup.run_until(lambda: len(setup.write_offs[0].needed()) == 7)
    needed = setup.write_offs[0].needed()
    assert all(len(setup.write_offs[0].survivors(copyset)) == 1 for copyset in needed)
    setup.world.loss = 0.3
    for copyset in needed:
        order = WriteOffMembers(copyset)
        assert await setup.leader.submit(order) == Done(changed=True)
        assert await setup.leader.submit(order) == Done(changed=False)
    setup.lead(1)
    await setup.run_until(lambda: setup.leader.is_serving and not setup.state.write_offs)
    setup.world.loss = 0.0
    await setup.run_until(
        lambda: all(
            len(group.voters) == 3 and not group.voters & set(lost)
            for group in setup.world.groups.values()
        )
    )
    assert setup.write_offs[1].needed() == []


async def test_not_while_a_majority_may_come_back(setup: Setup) -> None:
    first, second = setup.world.stores[1:3]
    setup.world.dead.add(second)  # silent, and nobody has said that it is lost
    await lose(setup, first)
    assert setup.write_offs[0].needed() == []
    whole = next(c for c in setup.state.copysets.values() if first not in c.replicas)
    refused = await setup.leader.submit(WriteOffMembers(whole.copyset_id))
    assert isinstance(refused, Refusal)
    assert "has lost no replica" in refused.message


async def test_damaged_replicas_make_no_majority(setup: Setup) -> None:
    """R3: one disk is gone, and the log of another replica is damaged."""
    damaged, lost = setup.world.stores[1:3]
    for group in setup.world.groups.values():
        group.damaged.update(group.voters & {damaged} if lost in group.voters else ())
    await lose(setup, lost)
    await setup.run_until(lambda: len(setup.write_offs[0].needed()) == 7)
    for copyset in setup.write_offs[0].needed():
        assert {damaged, lost} <= set(setup.state.copysets[copyset].replicas)
        assert await setup.leader.submit(WriteOffMembers(copyset)) == Done(changed=True)
    await setup.run_until(lambda: not setup.state.write_offs and setup.settled())


async def test_a_majority_that_was_there_after_all_lets_clients_in(setup: Setup) -> None:
    """Of four members in the table two are lost, but one of these had no vote yet."""
    copyset = next(iter(setup.state.copysets.values()))
    gone, late, _ = copyset.replicas
    target = next(s for s in setup.world.stores if s not in copyset.replicas)
    setup.world.lazy.add(target)
    move = StartMove(copyset.copyset_id, gone, target, MoveReason.BALANCE, "", 5, 7)
    await setup.leader.submit(move)
    await setup.run_until(lambda: target in setup.state.members_of(copyset))
    setup.world.dead.add(late)
    await lose(setup, gone, target)
    await setup.run_until(lambda: copyset.copyset_id in setup.write_offs[0].needed())
    await setup.leader.submit(WriteOffMembers(copyset.copyset_id))
    setup.world.dead.remove(late)
    await setup.run_until(lambda: not setup.state.write_offs)
    assert late in setup.world.groups[copyset.copyset_id].voters


async def test_every_survivor_is_heard_before_one_leads(setup: Setup) -> None:
    """Who answers may not have the best log. One that is lost, too, is not waited for."""
    copyset = next(iter(setup.state.copysets.values()))
    target = next(s for s in setup.world.stores if s not in copyset.replicas)
    setup.world.lazy.add(target)  # a move that has begun, and whose target is not filled
    move = StartMove(copyset.copyset_id, copyset.replicas[0], target, MoveReason.BALANCE, "", 5, 7)
    await setup.leader.submit(move)
    await setup.run_until(lambda: target in setup.state.members_of(copyset))
    setup.world.deaf.add(target)
    await lose(setup, *copyset.replicas[:2])
    await setup.leader.submit(WriteOffMembers(copyset.copyset_id))
    waits = setup.write_offs[0].waits
    await setup.run_until(lambda: "how good its replica is" in waits.get(copyset.copyset_id, ""))
    await lose(setup, target)
    await setup.run_until(lambda: not setup.state.write_offs)
    assert setup.world.groups[copyset.copyset_id].voters == {copyset.replicas[2]}


@pytest.mark.parametrize("names_another", [False, True])
async def test_who_was_out_before_does_not_stay_in_the_table(
    setup: Setup, names_another: bool
) -> None:
    """A move has removed it, and the two others were lost before metaservers had noted that."""
    world = setup.world
    copyset = next(iter(setup.state.copysets.values()))
    copyset_id, (source, *others) = copyset.copyset_id, copyset.replicas

    def on_change(what: str, of: int, store: bytes) -> None:
        if (what, of, store) == ("is out", copyset_id, source):
            world.on_change = lambda *_: None
            world.dead.update(others)
            world.loss = 1.0

    world.on_change = on_change
    world.log_of = lambda copyset, store: (store[0], store)  # type: ignore[method-assign]
    target = next(store for store in world.stores if store not in copyset.replicas)
    await setup.leader.submit(StartMove(copyset_id, source, target, MoveReason.BALANCE, "", 5, 7))
    await setup.run_until(lambda: world.dead)
    await lose(setup, *others)
    if names_another:  # a leader of version 0.2.0 chooses without knowing the voters
        move_id = setup.state.moves[copyset_id].move_id
        choice = AdvanceMove(copyset_id, move_id, MoveStep.REMOVE, source=others[0], instead=True)
        assert await setup.leader.submit(choice) == Done(changed=True)
    world.loss = 0.0
    await setup.leader.submit(WriteOffMembers(copyset_id))
    await setup.run_until(lambda: not {*setup.state.copysets[copyset_id].replicas} & {*others})
    assert world.groups[copyset_id].voters >= {*setup.state.copysets[copyset_id].replicas}


async def test_a_write_off_without_consent_stops_before_it_loses_a_write(setup: Setup) -> None:
    copyset = next(iter(setup.state.copysets.values()))
    number, waits = copyset.copyset_id, setup.write_offs[0].waits
    await lose(setup, *copyset.replicas[:2])
    await setup.leader.submit(WriteOffMembers(number, lossless=True))
    await setup.run_until(lambda: "--accept-loss" in waits.get(number, ""))
    assert setup.world.groups[number].voters == set(copyset.replicas)
    await setup.leader.submit(WriteOffMembers(number))
    await setup.run_until(lambda: not setup.state.write_offs)
