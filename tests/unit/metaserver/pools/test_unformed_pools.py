"""Pools that are not formed yet, or never can be, and what else goes on beside them."""

from __future__ import annotations

import pytest
from harness.models.scheduler import GIB, Model, cluster, starts

from metaserver.domain import machine
from metaserver.domain.results import Refusal
from metaserver.features.chunkservers.commands.lives import DrainChunkserver, RemoveChunkserver
from metaserver.features.pools.commands import ConfirmFormed, CreatePool
from metaserver.features.pools.records import FailureDomain
from metaserver.features.replicas.commands import StartMove, WriteOffMembers
from metaserver.features.replicas.records import Move, MoveReason
from metaserver.features.replicas.scheduler.decisions import command_of

LOST = bytes([1]) * 16, bytes([2]) * 16


def add_unformed_pool(model: Model, copysets: int = 16) -> None:
    """Its last chunkserver has not confirmed; nothing of it is on the first one alone."""
    stores = tuple(model.state.chunkservers)
    rows = tuple(tuple((index + r) % len(stores) for r in range(3)) for index in range(copysets))
    model.run(CreatePool(b"2" * 16, 1, "2", 3, FailureDomain.CHUNKSERVER, stores, rows))
    for store in stores[:-1]:
        model.run(ConfirmFormed(2, store))
    model.sizes.update(dict.fromkeys(model.state.copysets.keys() - model.sizes.keys(), GIB))


@pytest.mark.parametrize("drained", [True, False])
def test_others_are_drained_and_balanced_beside_a_pool_that_is_not_formed(drained: bool) -> None:
    """The state machine refuses its moves; they would use up the limits at each pass."""
    model = cluster(6)
    add_unformed_pool(model, 64)
    leaving = bytes([3]) * 16
    if drained:
        model.run(DrainChunkserver(b"d" * 16, leaving, drain=True))
    else:
        model.add()
    made = model.settle()  # where nothing is refused
    if drained:
        held = [c.copyset_id >> 32 for c in model.state.copysets.values() if leaving in c.replicas]
        assert set(held) == {2}
        assert any("waits until the pool is formed" in note for note in made.notes)
        model.run(ConfirmFormed(2, model.state.pools[2].unformed[0]))
        model.settle()
        assert model.load()[leaving] == 0


def test_what_is_written_off_is_left_alone() -> None:
    model = cluster(5)
    model.run(RemoveChunkserver(b"r" * 16, LOST[0], lost=True))
    model.lose(LOST[0])
    copyset_id = starts(model.plan())[0].copyset_id
    model.run(WriteOffMembers(copyset_id))
    made = model.plan()
    assert starts(made)
    assert copyset_id not in [move.copyset_id for move in starts(made)]


def test_two_stores_that_are_lost_before_they_formed_do_not_wait_for_each_other() -> None:
    model = cluster(8, copysets=64, replicas=5, unformed=frozenset(LOST))
    for store in LOST:
        model.lose(store)
    made = model.settle()
    assert any("the pool is not formed yet" in note for note in made.notes)
    assert model.state.pools[1].unformed
    model.run(RemoveChunkserver(b"r" * 16, LOST[0], lost=True))
    model.run(RemoveChunkserver(b"s" * 16, LOST[1], lost=True))
    model.settle()
    assert model.state.pools[1].unformed == ()


def test_only_who_is_removed_never_gets_its_genesis() -> None:
    """R1: one that is only silent gets the one that the others had."""
    model = cluster(8, copysets=64, replicas=5, unformed=frozenset(LOST))
    both = next(c for c in model.state.copysets.values() if {*LOST} <= {*c.replicas})
    target = next(s for s in model.state.chunkservers if s not in both.replicas)

    def started(without_removed: bool) -> object:
        return machine.execute(
            model.state,
            StartMove(
                both.copyset_id,
                LOST[0],
                target,
                MoveReason.REPLACE,
                "",
                0,
                7,
                unformed=True,
                without_removed=without_removed,
            ),
        )

    assert isinstance(started(without_removed=True), Refusal)
    model.run(RemoveChunkserver(b"s" * 16, LOST[1], lost=True))
    assert isinstance(started(without_removed=False), Refusal)  # as older logs mean it
    assert isinstance(started(without_removed=True), Move)


def test_nothing_goes_to_who_has_not_formed_the_pool() -> None:
    late = bytes([4]) * 16
    model = cluster(4, copysets=64, unformed=frozenset({late}))
    model.lose(LOST[0])
    made = model.plan()
    for decision in made.decisions:
        model.run(command_of(decision))
    assert not starts(made)
    assert any("the pool is not formed yet" in note for note in made.notes)
