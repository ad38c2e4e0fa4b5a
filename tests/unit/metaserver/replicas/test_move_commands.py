"""The commands of the state machine for moves, drains and removals of chunkservers."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from harness.models.scheduler import GIB, Model, cluster

from metaserver.domain import machine
from metaserver.domain.results import Done, Refusal
from metaserver.features.chunkservers.commands.lives import (
    DrainChunkserver,
    RegisterChunkserver,
    RemoveChunkserver,
)
from metaserver.features.chunkservers.records import Chunkserver, ChunkserverLife
from metaserver.features.pools.commands import ConfirmFormed
from metaserver.features.replicas.commands import (
    AdvanceMove,
    CancelMove,
    ConfirmPreferred,
    EndMove,
    StartMove,
)
from metaserver.features.replicas.records import Move, MoveReason, MoveStep


def a_move(model: Model) -> Move:
    copyset = next(iter(model.state.copysets.values()))
    target = next(s for s in model.state.chunkservers if s not in copyset.replicas)
    command = StartMove(
        copyset.copyset_id, copyset.preferred_leader, target, MoveReason.DRAIN, "why", 5, 7
    )
    started = model.run(command)
    assert isinstance(started, Move)
    assert machine.execute(model.state, command) != started  # one at a time
    return started


def test_a_move_changes_the_table_of_clients_step_by_step() -> None:
    model = cluster(4)
    move = a_move(model)
    state = model.state

    def table() -> tuple[bytes, ...]:
        return state.members_of(state.copysets[move.copyset_id])

    before = table()
    version = state.pools[1].version
    assert move.target not in before
    assert model.run(AdvanceMove(move.copyset_id, move.move_id, MoveStep.REMOVE)) == Done(False)
    model.run(AdvanceMove(move.copyset_id, move.move_id, MoveStep.FILL))
    assert set(table()) == {*before, move.target}
    assert state.pools[1].version > version
    assert state.copysets[move.copyset_id].version == state.pools[1].version
    model.run(AdvanceMove(move.copyset_id, move.move_id, MoveStep.REMOVE))
    assert model.run(CancelMove(move.copyset_id, move.move_id, "no")) == Done(False)
    assert set(table()) == {*before, move.target}
    model.run(EndMove(move.copyset_id, move.move_id, move.target, 5, 9))
    assert set(table()) == {*before, move.target} - {move.source}
    copyset = state.copysets[move.copyset_id]
    assert copyset.preferred_leader == move.target
    assert not copyset.preference_told
    version = copyset.version
    model.run(ConfirmPreferred(move.copyset_id, move.target))
    assert state.copysets[move.copyset_id].preference_told
    assert state.copysets[move.copyset_id].version == version
    # What comes late changes nothing.
    assert model.run(EndMove(move.copyset_id, move.move_id, b"", 5, 9)) == Done(False)
    assert [f.why for f in state.finished_moves.values()] == ["why"]


def test_before_the_pool_is_formed_only_a_copyset_that_is_may_change() -> None:
    """R1: a store that is late gets the genesis that the others had."""
    source, late, target = (bytes([n]) * 16 for n in (1, 2, 4))
    model = cluster(4, copysets=64, unformed=frozenset({source, late}))

    def started(members: set[bytes], where: bytes, unformed: bool = True) -> Move | Refusal:
        copyset = next(c for c in model.state.copysets.values() if members == set(c.replicas))
        result = machine.execute(
            model.state,
            StartMove(
                copyset.copyset_id, source, where, MoveReason.REPLACE, "", 0, 7, unformed=unformed
            ),
        )
        assert isinstance(result, Move | Refusal)
        return result

    other = bytes([3]) * 16
    for refused in (
        started({source, late, other}, target),
        started({source, target, other}, late),
        started({source, target, other}, late, unformed=False),
    ):
        assert isinstance(refused, Refusal)
        assert "not formed yet" in refused.message
    model.run(ConfirmFormed(1, late))
    assert isinstance(started({source, target, other}, late, unformed=False), Refusal)
    assert isinstance(started({source, target, other}, late), Move)


def test_a_cancelled_move_leaves_everything_as_it_was() -> None:
    model = cluster(4)
    move = a_move(model)
    before = model.state.copysets[move.copyset_id]
    model.run(AdvanceMove(move.copyset_id, move.move_id, MoveStep.FILL))
    model.run(CancelMove(move.copyset_id, move.move_id, "because"))
    assert model.run(AdvanceMove(move.copyset_id, move.move_id, MoveStep.REMOVE)) == Done(False)
    assert move.target in model.state.members_of(before)  # until it is out of the configuration
    model.run(EndMove(move.copyset_id, move.move_id, b"", 0, 9))
    after = model.state.copysets[move.copyset_id]
    assert (after.replicas, after.preferred_leader) == (before.replicas, before.preferred_leader)
    assert [f.cancelled for f in model.state.finished_moves.values()] == ["because"]


def test_another_replica_may_go_when_the_target_votes() -> None:
    model = cluster(4)
    move = a_move(model)
    lost = next(s for s in model.state.copysets[move.copyset_id].replicas if s != move.source)
    model.run(AdvanceMove(move.copyset_id, move.move_id, MoveStep.FILL))
    model.run(AdvanceMove(move.copyset_id, move.move_id, MoveStep.REMOVE, source=lost, why="lost"))
    model.run(EndMove(move.copyset_id, move.move_id, b"", 5, 9))
    replicas = model.state.copysets[move.copyset_id].replicas
    assert {move.source, move.target} < set(replicas)
    assert lost not in replicas
    ended = model.state.finished_moves[move.move_id]
    assert (ended.source, ended.reason, ended.why) == (lost, MoveReason.REPLACE, "lost")


def test_until_one_is_out_another_may_go() -> None:
    model = cluster(4)
    move = a_move(model)
    replicas = model.state.copysets[move.copyset_id].replicas
    lost = next(s for s in replicas if s != move.source)

    def advance(step: MoveStep, **fields: Any) -> bool:
        done = model.run(AdvanceMove(move.copyset_id, move.move_id, step, why="w", **fields))
        return bool(done.changed)

    assert not advance(MoveStep.REMOVE, source=lost, instead=True)  # nobody votes too much yet
    assert advance(MoveStep.FILL)
    assert advance(MoveStep.REMOVE)
    assert not advance(MoveStep.REMOVE, source=lost)  # as logs of before have it
    assert advance(MoveStep.CANCEL, instead=True)
    assert model.state.moves[move.copyset_id].leaving == move.target
    assert not advance(MoveStep.REMOVE, source=b"x" * 16, instead=True)
    assert advance(MoveStep.REMOVE, source=lost, instead=True)
    late = EndMove(move.copyset_id, move.move_id, b"", 5, 9, out=move.source)
    assert not model.run(late).changed
    assert model.run(replace(late, out=lost)).changed
    assert {*model.state.copysets[move.copyset_id].replicas} == {*replicas, move.target} - {lost}
    assert [f.cancelled for f in model.state.finished_moves.values()] == [""]
    assert not model.state.copysets[move.copyset_id].preference_told


def test_a_chunkserver_is_removed_only_empty_and_for_good() -> None:
    model = cluster(4)
    store = bytes([4]) * 16
    refused = machine.execute(model.state, RemoveChunkserver(b"1" * 16, store))
    assert isinstance(refused, Refusal)
    assert "still holds replicas" in refused.message
    model.run(DrainChunkserver(b"2" * 16, store, True))
    model.settle()
    topology = model.state.counters.topology_version
    model.run(RemoveChunkserver(b"3" * 16, store))
    assert model.state.counters.topology_version > topology
    known = model.state.chunkservers[store]
    for command in (
        RegisterChunkserver(store, "10.0.0.4:1", "a:1", "", "z", "s", GIB, 1),
        DrainChunkserver(b"4" * 16, store, False),
    ):
        again = machine.execute(model.state, command)
        assert isinstance(again, Refusal)
        assert "was removed" in again.message
    assert model.state.chunkservers[store] == known


def test_a_drain_that_cannot_succeed_is_refused() -> None:
    model = cluster(3)
    refused = machine.execute(model.state, DrainChunkserver(b"1" * 16, bytes([1]) * 16, True))
    assert isinstance(refused, Refusal)
    assert refused.message == (
        "Copysets have 3 replicas, and without this chunkserver only 2 are in service."
    )
    unknown = machine.execute(model.state, DrainChunkserver(b"2" * 16, b"?" * 16, True))
    assert isinstance(unknown, Refusal)


def test_a_registration_keeps_the_drain() -> None:
    model = cluster(4)
    model.run(DrainChunkserver(b"1" * 16, bytes([1]) * 16, True))
    moved = RegisterChunkserver(bytes([1]) * 16, "10.0.0.9:1", "a:1", "", "z", "s1", GIB, 9)
    registered = model.run(moved)
    assert isinstance(registered, Chunkserver)
    assert registered.life is ChunkserverLife.DRAINING
