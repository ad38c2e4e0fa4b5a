"""What the commands about chunkservers' lives and about moves of replicas do to the state.

Part of the state machine (machine.py); must not know time, randomness, the network (R16).
Invariants: a copyset has always as many replicas in its table as its pool has; at most one move per
copyset; a target gets into the table of clients before it can lead, and a source leaves it only
after it is out of the committed configuration; a removed chunkserver never comes back (R1),
and counts as holding something only if it was lost with it. Thread: the asyncio loop.
"""

from __future__ import annotations

from dataclasses import replace

from curve_py.types import copyset_text, uuid_text
from metaserver.domain import commands as cmd
from metaserver.domain.entities import (
    Chunkserver,
    ChunkserverLife,
    Copyset,
    Done,
    FinishedMove,
    Move,
    MoveReason,
    MoveStep,
    Reason,
    RefusedError,
    Result,
    WriteOff,
)
from metaserver.domain.state import MetaState
from metaserver.domain.transfers import reload_pool

# Ended moves that are remembered for people; as many again of those whose target was not filled,
# which the scheduler does not choose again at once.
FINISHED_MAX = 256

# --- Lives of chunkservers ----------------------------------------------------------------------


def drain_chunkserver(state: MetaState, command: cmd.DrainChunkserver) -> Result:
    chunkserver = need_chunkserver(state, command.store_id)
    life = ChunkserverLife.DRAINING if command.drain else ChunkserverLife.IN_SERVICE
    if chunkserver.life is life:
        return chunkserver
    if command.drain:
        _check_others_suffice(state, chunkserver)
    return _set_life(state, chunkserver, life)


def _check_others_suffice(state: MetaState, chunkserver: Chunkserver) -> None:
    """Without it there must be a chunkserver for each replica of a copyset."""
    held = {c.copyset_id >> 32 for c in state.copysets.values() if _holds(state, chunkserver, c)}
    for pool in sorted((state.pools[i] for i in sorted(held)), key=lambda p: -p.replica_count):
        others = sum(disk.store_id != chunkserver.store_id for disk in state.disks_for(pool))
        if others < pool.replica_count:
            disk_class = pool.settings.disk_class
            of_class = f" of class '{disk_class}'" if disk_class else ""
            raise RefusedError(
                Reason.CONFLICT,
                f"Copysets have {pool.replica_count} replicas, and without this chunkserver only "
                f"{others}{of_class} are in service.",
                f"Add a chunkserver{of_class} first.",
            )


def remove_chunkserver(state: MetaState, command: cmd.RemoveChunkserver) -> Result:
    chunkserver = state.chunkservers.get(command.store_id)
    if chunkserver is not None and chunkserver.is_removed:
        return chunkserver
    chunkserver = need_chunkserver(state, command.store_id)
    held = sum(_holds(state, chunkserver, copyset) for copyset in state.copysets.values())
    if held and not command.lost:
        raise RefusedError(
            Reason.CONFLICT,
            f"The chunkserver still holds replicas of {held} copysets.",
            "Drain it first and wait until it is empty: curve chunkserver drain, curve task list. "
            "If its data is gone for good: curve chunkserver remove --lost.",
        )
    chunkserver = replace(chunkserver, maintenance_until_ms=0)
    removed = _set_life(state, chunkserver, ChunkserverLife.REMOVED)
    state.silences.pop(command.store_id, None)
    state.marks.pop(command.store_id, None)
    state.counters.topology_version = state.counters.version  # it leaves the tables of peers
    return removed


def note_silences(state: MetaState, command: cmd.NoteSilences) -> Result:
    before = dict(state.silences)
    for silence in command.silences:
        chunkserver = state.chunkservers.get(silence.store_id)
        if not silence.silent_ms:
            state.silences.pop(silence.store_id, None)
        elif chunkserver is not None and not chunkserver.is_removed:
            state.silences[silence.store_id] = silence
    if state.silences == before:
        return Done(changed=False)
    state.next_version()
    return Done(changed=True)


def note_marks(state: MetaState, command: cmd.NoteMarks) -> Result:
    for mark in command.marks:
        chunkserver = state.chunkservers.get(mark.store_id)
        if chunkserver is not None and not chunkserver.is_removed:
            state.marks[mark.store_id] = mark
    return Done(changed=True)


def write_off_members(state: MetaState, command: cmd.WriteOffMembers) -> Result:
    copyset = _need_copyset(state, command.copyset_id)
    if copyset.copyset_id in state.write_offs:
        return Done(changed=False)
    members = state.members_of(copyset)
    if not command.reverted and all(not state.chunkservers[s].is_removed for s in members):
        # Whether those that are left are a majority, they know (write_offs.py).
        raise RefusedError(
            Reason.CONFLICT,
            f"Copyset {copyset_text(copyset.copyset_id)} has lost no replica for good.",
            "Start its chunkservers; say of those whose data is gone: "
            "curve chunkserver remove --lost.",
        )
    state.write_offs[copyset.copyset_id] = WriteOff(copyset.copyset_id)
    reload_pool(state, copyset.copyset_id >> 32)
    move = state.moves.get(copyset.copyset_id)
    if move is not None and move.step in (MoveStep.JOIN, MoveStep.FILL):
        # What is there of it may be newer than what the survivors have.
        why = "the copyset has lost its majority for good"
        state.moves[move.copyset_id] = replace(move, step=MoveStep.CANCEL, cancelled=why)
    state.next_version()
    state.changes.moves = True
    return Done(changed=True)


def end_write_off(state: MetaState, command: cmd.EndWriteOff) -> Result:
    if state.write_offs.pop(command.copyset_id, None) is None:
        return Done(changed=False)
    state.next_version()
    state.changes.moves = True
    return Done(changed=True)


def _holds(state: MetaState, chunkserver: Chunkserver, copyset: Copyset) -> bool:
    move = state.moves.get(copyset.copyset_id)
    return chunkserver.store_id in copyset.replicas or (
        move is not None and move.target == chunkserver.store_id
    )


def need_chunkserver(state: MetaState, store_id: bytes) -> Chunkserver:
    chunkserver = state.chunkservers.get(store_id)
    if chunkserver is None:
        raise RefusedError(
            Reason.NOT_FOUND,
            f"There is no chunkserver {uuid_text(store_id) if len(store_id) == 16 else ''}.",
            "See: curve chunkserver list",
        )
    if chunkserver.is_removed:
        raise RefusedError(
            Reason.CONFLICT, f"The chunkserver {uuid_text(store_id)} was removed from the cluster."
        )
    return chunkserver


def _set_life(state: MetaState, chunkserver: Chunkserver, life: ChunkserverLife) -> Chunkserver:
    changed = replace(chunkserver, life=life)
    state.chunkservers[chunkserver.store_id] = changed
    state.next_version()
    state.changes.topology = True
    return changed


# --- Moves --------------------------------------------------------------------------------------


def start_move(state: MetaState, command: cmd.StartMove) -> Result:
    copyset = _need_copyset(state, command.copyset_id)
    name = copyset_text(copyset.copyset_id)
    target = state.chunkservers.get(command.target)
    unformed = set(state.pools[copyset.copyset_id >> 32].unformed_for(copyset.copyset_id))
    if command.unformed:  # R1: who gets its genesis later gets the one that the others had
        unformed &= {*copyset.replicas, command.target} - {command.source}
    if command.without_removed:  # they never get one
        unformed = {store for store in unformed if not state.chunkservers[store].is_removed}
    if unformed:
        raise RefusedError(Reason.CONFLICT, f"Copyset {name} is not formed yet.")
    if copyset.copyset_id in state.moves:
        raise RefusedError(Reason.CONFLICT, f"A replica of copyset {name} is on its way already.")
    if copyset.copyset_id in state.write_offs:  # R12: who joins now might let clients in
        raise RefusedError(Reason.CONFLICT, f"Copyset {name} goes on without its majority first.")
    if command.source not in copyset.replicas or command.target in copyset.replicas:
        raise RefusedError(Reason.CONFLICT, f"The replicas of copyset {name} are others by now.")
    if target is None or target.life is not ChunkserverLife.IN_SERVICE:
        raise RefusedError(Reason.CONFLICT, "The target is not in service.")
    move = Move(
        move_id=state.next_version(),
        copyset_id=copyset.copyset_id,
        source=command.source,
        target=command.target,
        reason=command.reason,
        why=command.why,
        size_bytes=command.size_bytes,
        started_at_ms=command.at_ms,
    )
    state.moves[copyset.copyset_id] = move
    state.changes.moves = True
    return move


def advance_move(state: MetaState, command: cmd.AdvanceMove) -> Result:
    move = _move(state, command.copyset_id, command.move_id)
    if command.instead:
        return _let_another_go(state, move, command)
    before = {MoveStep.FILL: MoveStep.JOIN, MoveStep.REMOVE: MoveStep.FILL}.get(command.step)
    if move is None or before is None or move.step is not before:
        return Done(changed=False)
    if command.source:
        move = replace(move, source=command.source, reason=MoveReason.REPLACE, why=command.why)
    state.moves[move.copyset_id] = replace(move, step=command.step, listed=True)
    if command.step is MoveStep.FILL:
        _put_copyset(state, state.copysets[move.copyset_id])
    else:
        state.next_version()
        state.changes.moves = True
    return Done(changed=True)


def _let_another_go(state: MetaState, move: Move | None, command: cmd.AdvanceMove) -> Result:
    """Until one is out, it may be any of the replicas, or the target."""
    if move is None or move.step not in (MoveStep.REMOVE, MoveStep.CANCEL) or not move.listed:
        return Done(changed=False)
    if command.step is MoveStep.CANCEL:
        changed = replace(move, step=MoveStep.CANCEL, cancelled=command.why)
    elif command.source in state.copysets[move.copyset_id].replicas:
        changed = replace(
            move,
            step=MoveStep.REMOVE,
            source=command.source,
            reason=MoveReason.REPLACE,
            why=command.why,
            cancelled="",
            stalled=False,
        )
    else:
        return Done(changed=False)
    state.moves[move.copyset_id] = changed
    # Who was to go may have been the preferred leader, and its heir be known as such already.
    copyset = state.copysets[move.copyset_id]
    state.copysets[move.copyset_id] = replace(copyset, preference_told=False)
    state.next_version()
    state.changes.moves = True
    return Done(changed=True)


def cancel_move(state: MetaState, command: cmd.CancelMove) -> Result:
    move = _move(state, command.copyset_id, command.move_id)
    if move is None or move.step not in (MoveStep.JOIN, MoveStep.FILL):
        return Done(changed=False)
    state.moves[move.copyset_id] = replace(
        move, step=MoveStep.CANCEL, cancelled=command.why, stalled=command.stalled
    )
    state.next_version()
    state.changes.moves = True
    return Done(changed=True)


def end_move(state: MetaState, command: cmd.EndMove) -> Result:
    move = _move(state, command.copyset_id, command.move_id)
    if move is None or move.step not in (MoveStep.REMOVE, MoveStep.CANCEL):
        return Done(changed=False)
    if command.out and command.out != move.leaving:
        return Done(changed=False)
    copyset = state.copysets[move.copyset_id]
    del state.moves[move.copyset_id]
    if move.step is MoveStep.REMOVE:
        kept = [store for store in copyset.replicas if store != move.source]
        copyset = replace(copyset, replicas=tuple(sorted((*kept, move.target))))
        if copyset.preferred_leader not in copyset.replicas:
            wanted = command.preferred_leader
            copyset = replace(
                copyset,
                preferred_leader=wanted if wanted in copyset.replicas else move.target,
                preference_told=False,
            )
    _put_copyset(state, copyset)
    _forget_unformed(state, copyset.copyset_id >> 32, move.source)
    state.finished_moves[move.move_id] = FinishedMove(
        move_id=move.move_id,
        copyset_id=move.copyset_id,
        source=move.source,
        target=move.target,
        reason=move.reason,
        why=move.why,
        size_bytes=command.size_bytes,
        started_at_ms=move.started_at_ms,
        ended_at_ms=command.at_ms,
        cancelled=move.cancelled,
        stalled=move.stalled,
    )
    alike = [f.move_id for f in state.finished_moves.values() if f.stalled is move.stalled]
    for move_id in alike[:-FINISHED_MAX]:
        del state.finished_moves[move_id]
    return Done(changed=True)


def _forget_unformed(state: MetaState, pool_id: int, store_id: bytes) -> None:
    """The pool waits no longer for a store that has none of its newest copysets any more."""
    pool = state.pools[pool_id]
    if store_id in pool.unformed and not any(
        store_id in copyset.replicas for copyset in state.copysets_of(pool, pool.previous_count)
    ):
        rest = tuple(store for store in pool.unformed if store != store_id)
        state.pools[pool_id] = replace(pool, unformed=rest)


def prefer_leader(state: MetaState, command: cmd.PreferLeader) -> Result:
    copyset = _need_copyset(state, command.copyset_id)
    if command.store_id not in copyset.replicas or copyset.copyset_id in state.moves:
        name = copyset_text(copyset.copyset_id)
        raise RefusedError(Reason.CONFLICT, f"The replicas of copyset {name} are others by now.")
    if copyset.preferred_leader == command.store_id:
        return Done(changed=False)
    _put_copyset(state, replace(copyset, preferred_leader=command.store_id, preference_told=False))
    return Done(changed=True)


def confirm_preferred(state: MetaState, command: cmd.ConfirmPreferred) -> Result:
    copyset = _need_copyset(state, command.copyset_id)
    if copyset.preference_told or copyset.preferred_leader != command.store_id:
        return Done(changed=False)
    # No part of the table of clients, so its version stays.
    state.copysets[copyset.copyset_id] = replace(copyset, preference_told=True)
    state.next_version()
    return Done(changed=True)


def _move(state: MetaState, copyset_id: int, move_id: int) -> Move | None:
    """The move that is meant; None when it has ended."""
    move = state.moves.get(copyset_id)
    return move if move is not None and move.move_id == move_id else None


def _need_copyset(state: MetaState, copyset_id: int) -> Copyset:
    copyset = state.copysets.get(copyset_id)
    if copyset is None:
        raise RefusedError(Reason.NOT_FOUND, f"There is no copyset {copyset_text(copyset_id)}.")
    return copyset


def _put_copyset(state: MetaState, copyset: Copyset) -> None:
    """With a new version, so that clients get the table."""
    version = state.next_version()
    state.copysets[copyset.copyset_id] = replace(copyset, version=version)
    pool = state.pools[copyset.copyset_id >> 32]
    state.pools[pool.pool_id] = replace(pool, version=version)
    state.changes.topology = True
