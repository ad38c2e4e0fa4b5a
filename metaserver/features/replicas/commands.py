"""The commands that move replicas, choose preferred leaders and force a reconfiguration.

Invariants: a move changes the number of replicas in a copyset's table only towards that of its
pool, by one at a time; a copyset has at most one move; a target gets into the table of clients
before it can lead, and a source leaves it only after it is out of the committed configuration.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from curve_py.base.types import copyset_text
from metaserver.domain import fates, ties
from metaserver.domain.command import QUIET, Command, handles
from metaserver.domain.event_texts import Text, store_names
from metaserver.domain.log_version import LOG_0_3, LOG_0_4, LOG_0_7, since
from metaserver.domain.mirrors import halt_in_pool
from metaserver.domain.results import Done, Reason, RefusedError
from metaserver.domain.state import MetaState
from metaserver.domain.touches import NOTHING
from metaserver.domain.transfers import reload_pool
from metaserver.features.chunkservers.records import ChunkserverLife
from metaserver.features.pools.records import Copyset, Locality
from metaserver.features.replicas.records import (
    Confirmation,
    FinishedMove,
    Move,
    MoveReason,
    MoveStep,
    Tie,
    WriteOff,
)

# Ended moves that are remembered for people; as many again of those whose target was not filled,
# which the scheduler does not choose again at once.
FINISHED_MAX = 256


@since(LOG_0_3, "reverted")
@since(LOG_0_4, "lossless", "keep")
@dataclass(frozen=True, slots=True)
class WriteOffMembers(Command[Done]):
    """The copyset is to go on without its members on removed chunkservers."""

    copyset_id: int
    request_id: bytes = b""
    reverted: bool = False  # it needs no removed member: replicas have lost their past (R19)
    lossless: bool = False  # this and the next are as in WriteOff
    keep: bytes = b""


def _event(action: str, copyset_id: int, detail: str = "", reason: str = "") -> Text:
    return Text(action, f"copyset {copyset_text(copyset_id)}", detail, reason)


@handles(
    WriteOffMembers,
    NOTHING,
    fates.MEMBERS_READ,
    lambda _, c: _event("copyset.recover", c.copyset_id),
    asked=True,
)
def write_off_members(state: MetaState, command: WriteOffMembers) -> Done:
    copyset = _need_copyset(state, command.copyset_id)
    known = state.write_offs.get(copyset.copyset_id)
    if known is not None and (command.lossless or not known.lossless):
        return Done(changed=False)
    members = state.members_of(copyset)
    if not command.reverted and all(not state.chunkservers[s].is_removed for s in members):
        # Whether those that are left are a majority, they know (write_offs.py).
        raise RefusedError(
            Reason.CONFLICT,
            f"Copyset {copyset_text(copyset.copyset_id)} has lost no replica for good.",
            "Start its chunkservers; remove those whose data is gone with "
            "`curve chunkserver remove --lost`.",
        )
    state.write_offs[copyset.copyset_id] = replace(
        known or WriteOff(copyset.copyset_id), lossless=command.lossless, keep=command.keep
    )
    if not command.lossless:
        reload_pool(state, copyset.copyset_id >> 32)
        halt_in_pool(state, copyset.copyset_id >> 32)
    move = state.moves.get(copyset.copyset_id)
    if move is not None and move.step in (MoveStep.DEMOTE, MoveStep.JOIN, MoveStep.FILL):
        # What is there of it may be newer than what the survivors have.
        why = "the copyset has lost its majority for good"
        state.moves[move.copyset_id] = replace(move, step=MoveStep.CANCEL, cancelled=why)
    state.next_version()
    state.changes.moves = True
    return Done(changed=True)


@since(LOG_0_4)
@dataclass(frozen=True, slots=True)
class KeepReplica(Command[Done]):
    """Leaves a copyset that is being written off with one replica. The scheduler adds more."""

    copyset_id: int
    store_id: bytes
    abandoned: tuple[bytes, ...]
    term: int
    request_id: bytes = b""


@handles(
    KeepReplica,
    NOTHING,
    fates.MEMBERS_READ,
    lambda s, c: _event("copyset.keep", c.copyset_id, f"on {store_names(s, c.store_id)}"),
)
def keep_replica(state: MetaState, command: KeepReplica) -> Done:
    record, store = state.write_offs.get(command.copyset_id), command.store_id
    if record is None or command.term <= record.term or store not in state.chunkservers:
        return Done(changed=False)
    copyset = state.copysets[record.copyset_id]
    state.write_offs[record.copyset_id] = replace(
        record, term=command.term, abandoned=command.abandoned
    )
    state.moves.pop(record.copyset_id, None)
    state.changes.moves = True
    kept = replace(copyset, replicas=(store,), preferred_leader=store, pinned=False, doubted=False)
    _put_copyset(state, kept)
    for former in copyset.replicas:
        _forget_unformed(state, record.copyset_id >> 32, former)
    return Done(changed=True)


@dataclass(frozen=True, slots=True)
class EndWriteOff(Command[Done]):
    """It is led, and has every fence (R12)."""

    copyset_id: int
    request_id: bytes = b""


@handles(EndWriteOff, NOTHING, fates.MEMBERS_READ, QUIET)
def end_write_off(state: MetaState, command: EndWriteOff) -> Done:
    if state.write_offs.pop(command.copyset_id, None) is None:
        return Done(changed=False)
    state.next_version()
    state.changes.moves = True
    return Done(changed=True)


# --- Moves --------------------------------------------------------------------------------------


@since(LOG_0_3, "changes_count")
@dataclass(frozen=True, slots=True)
class StartMove(Command[Move]):
    copyset_id: int
    source: bytes
    target: bytes
    reason: MoveReason
    why: str
    size_bytes: int
    at_ms: int
    request_id: bytes = b""
    unformed: bool = False  # the pool may be, if the target and the other replicas are formed
    without_removed: bool = False  # those on removed chunkservers never will be: they do not count
    changes_count: bool = False  # `source` or `target` is empty


def _way(state: MetaState, move: StartMove | Move) -> str:
    ends = (("from", move.source), ("to", move.target))
    return " ".join(f"{word} {store_names(state, store)}" for word, store in ends if store)


@handles(
    StartMove,
    NOTHING,
    fates.MEMBERS_READ,
    lambda s, c: _event("move.start", c.copyset_id, _way(s, c), c.why),
)
def start_move(state: MetaState, command: StartMove) -> Move:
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
    if copyset.doubted and copyset.replicas[1:]:  # R28: its table may be a guess
        raise RefusedError(Reason.CONFLICT, f"The voters of copyset {name} are not confirmed yet.")
    missing = state.pools[copyset.copyset_id >> 32].replica_count - len(copyset.replicas)
    adds = command.changes_count and not command.source and missing > 0
    drops = command.changes_count and not command.target and missing < 0
    if not (adds or command.source in copyset.replicas) or command.target in copyset.replicas:
        raise RefusedError(Reason.CONFLICT, f"The replicas of copyset {name} are others by now.")
    if not drops and (target is None or target.life is not ChunkserverLife.IN_SERVICE):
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
        step=MoveStep.REMOVE if drops else MoveStep.JOIN,
    )
    state.moves[copyset.copyset_id] = move
    state.changes.moves = True
    return move


@dataclass(frozen=True, slots=True)
class AdvanceMove(Command[Done]):
    """To FILL once the target is a committed learner, to REMOVE once it votes.

    With `instead`, from REMOVE or CANCEL to either: there is one voter too many, and another one
    goes than was said before.
    """

    copyset_id: int
    move_id: int
    step: MoveStep
    request_id: bytes = b""
    source: bytes = b""  # with REMOVE: this replica goes, which was lost, and not the move's source
    why: str = ""  # with `source` or `instead`
    instead: bool = False


@handles(AdvanceMove, NOTHING, fates.MEMBERS_READ, QUIET)
def advance_move(state: MetaState, command: AdvanceMove) -> Done:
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


def _let_another_go(state: MetaState, move: Move | None, command: AdvanceMove) -> Done:
    """Until one is out, it may be any of the replicas, or the target."""
    if move is None or move.step not in (MoveStep.REMOVE, MoveStep.CANCEL):
        return Done(changed=False)
    if move.target and not move.listed:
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


@dataclass(frozen=True, slots=True)
class CancelMove(Command[Done]):
    """Gives it up; only before the target votes."""

    copyset_id: int
    move_id: int
    why: str
    request_id: bytes = b""
    stalled: bool = False  # the target, though alive, is not filled


@handles(
    CancelMove,
    NOTHING,
    fates.MEMBERS_READ,
    lambda _, c: _event("move.cancel", c.copyset_id, reason=c.why),
)
def cancel_move(state: MetaState, command: CancelMove) -> Done:
    move = _move(state, command.copyset_id, command.move_id)
    if move is None or move.step not in (MoveStep.JOIN, MoveStep.FILL):
        return Done(changed=False)
    state.moves[move.copyset_id] = replace(
        move, step=MoveStep.CANCEL, cancelled=command.why, stalled=command.stalled
    )
    state.next_version()
    state.changes.moves = True
    return Done(changed=True)


@dataclass(frozen=True, slots=True)
class EndMove(Command[Done]):
    """The source, or of a cancelled move the target, is out of the committed configuration.

    `preferred_leader` follows when it was the source; empty leaves it.
    """

    copyset_id: int
    move_id: int
    preferred_leader: bytes
    size_bytes: int
    at_ms: int
    request_id: bytes = b""
    out: bytes = b""  # not empty: this one is, and nothing changes if the move says another by now


def _ended(state: MetaState, command: EndMove) -> Text | None:
    move = state.moves.get(command.copyset_id)
    # A host's returns share one event (TieBreaks.note_return).
    if move is None or move.cancelled or move.reason is MoveReason.RETURN:
        return None
    return _event("move.finish", command.copyset_id, _way(state, move), move.why)


@handles(EndMove, NOTHING, fates.MEMBERS_READ, _ended)
def end_move(state: MetaState, command: EndMove) -> Done:
    move = _move(state, command.copyset_id, command.move_id)
    if move is None or move.step not in (MoveStep.REMOVE, MoveStep.CANCEL):
        return Done(changed=False)
    if command.out and command.out != move.leaving:
        return Done(changed=False)
    copyset = state.copysets[move.copyset_id]
    del state.moves[move.copyset_id]
    if move.step is MoveStep.REMOVE:
        kept = [store for store in copyset.replicas if store != move.source]
        copyset = replace(copyset, replicas=tuple(sorted(filter(None, (*kept, move.target)))))
    if copyset.preferred_leader not in copyset.replicas:
        wishes = (command.preferred_leader, move.target, *state.copysets[move.copyset_id].replicas)
        copyset = replace(
            copyset,
            preferred_leader=next(store for store in wishes if store in copyset.replicas),
            preference_told=False,
            pinned=False,
        )
    if copyset.replicas[1:]:
        copyset = replace(copyset, alone_since_ms=0)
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


# --- Ties (R28) ---------------------------------------------------------------------------------


@since(LOG_0_7)
@dataclass(frozen=True, slots=True)
class BreakTies(Command[Done]):
    """Leaves the asker as the only replica of those copysets in which it may go on alone."""

    asker: bytes
    ties: tuple[Tie, ...]
    at_ms: int
    request_id: bytes = b""


def _broken(state: MetaState, command: BreakTies) -> Text:
    others = store_names(state, *dict.fromkeys(each.other for each in command.ties))
    detail = f"goes on alone in {len(command.ties)} copysets"
    return Text(
        "copyset.tie", store_names(state, command.asker), detail, f"It waited for {others}."
    )


@handles(BreakTies, NOTHING, fates.MEMBERS_READ, _broken)
def break_ties(state: MetaState, command: BreakTies) -> Done:
    granted = [tie for tie in command.ties if ties.may_go_on(state, command.asker, tie)]
    for tie in granted:
        copyset, known = state.copysets[tie.copyset_id], state.moves.get(tie.copyset_id)
        earlier = known if len(copyset.replicas) == 1 else None
        since_ms = copyset.alone_since_ms or command.at_ms
        # With a new id, no confirmation that is on its way can count for this move.
        state.moves[tie.copyset_id] = Move(
            move_id=state.next_version(),
            copyset_id=tie.copyset_id,
            source=b"",
            target=tie.other,
            reason=MoveReason.RETURN,
            why="the copyset went on without this replica",
            size_bytes=0,
            started_at_ms=since_ms,
            step=MoveStep.DEMOTE,
            listed=True,
            cancelled=earlier.cancelled if earlier else "",
            term=max(tie.term, earlier.term if earlier else 0),
        )
        _put_copyset(state, replace(copyset, replicas=(command.asker,), alone_since_ms=since_ms))
        state.changes.moves = True
    return Done(changed=bool(granted))


@since(LOG_0_7)
@dataclass(frozen=True, slots=True)
class EndDemotions(Command[Done]):
    """Each survivor has committed an entry of a later term than its move names."""

    moves: tuple[tuple[int, int], ...]  # the id of a copyset, and that of its move
    request_id: bytes = b""


@handles(EndDemotions, NOTHING, fates.MEMBERS_READ, QUIET)
def end_demotions(state: MetaState, command: EndDemotions) -> Done:
    found = filter(None, (_move(state, *ids) for ids in command.moves))
    ended = [move for move in found if move.step is MoveStep.DEMOTE]
    for move in ended:
        # An order to remove the target may still arrive, so a cancelled move stays cancelled.
        step = MoveStep.CANCEL if move.cancelled else MoveStep.FILL
        state.moves[move.copyset_id] = replace(move, step=step)
        state.next_version()
        state.changes.moves = True
    return Done(changed=bool(ended))


@since(LOG_0_7)
@dataclass(frozen=True, slots=True)
class AllowPromotion(Command[Done]):
    """No tie is broken from now on, because the move's target may become a third voter."""

    copyset_id: int
    move_id: int
    request_id: bytes = b""


@handles(AllowPromotion, NOTHING, fates.MEMBERS_READ, QUIET)
def allow_promotion(state: MetaState, command: AllowPromotion) -> Done:
    move = _move(state, command.copyset_id, command.move_id)
    if move is None or move.step is not MoveStep.FILL or move.may_vote:
        return Done(changed=False)
    state.moves[move.copyset_id] = replace(move, may_vote=True)
    state.next_version()
    return Done(changed=True)


@since(LOG_0_7)
@dataclass(frozen=True, slots=True)
class ConfirmVoters(Command[Done]):
    """Corrects the tables of doubted copysets, or ends their doubts, and then those of pools."""

    confirmations: tuple[Confirmation, ...]
    at_ms: int
    request_id: bytes = b""


@handles(ConfirmVoters, NOTHING, fates.MEMBERS_READ, QUIET)
def confirm_voters(state: MetaState, command: ConfirmVoters) -> Done:
    changed = [each for each in command.confirmations if _confirm(state, each, command.at_ms)]
    settled = [
        pool
        for pool in state.pools.values()
        if pool.has_doubts and not any(each.doubted for each in state.copysets_of(pool))
    ]
    for pool in settled:
        state.pools[pool.pool_id] = replace(pool, has_doubts=False)
        state.next_version()
    return Done(changed=bool(changed or settled))


def _confirm(state: MetaState, found: Confirmation, at_ms: int) -> bool:
    copyset = state.copysets.get(found.copyset_id)
    if copyset is None or copyset.version != found.version or not ties.awaits_word(state, copyset):
        return False
    if any(store not in state.chunkservers for store in found.voters):
        return False
    learner = found.learner if found.learner in state.chunkservers else b""
    if found.voters == copyset.replicas and not learner:
        if found.is_final:
            state.copysets[found.copyset_id] = replace(copyset, doubted=False)
            state.next_version()
        return found.is_final
    since_ms = (copyset.alone_since_ms or at_ms) if learner else 0
    if learner:
        ties.await_return(state, found.copyset_id, learner, since_ms)
    if copyset.preferred_leader not in found.voters:
        copyset = replace(copyset, preferred_leader=found.voters[0], pinned=False)
    corrected = replace(copyset, replicas=found.voters, preference_told=False)
    _put_copyset(state, replace(corrected, alone_since_ms=since_ms))
    state.changes.moves = True
    return True


# --- Preferred leaders --------------------------------------------------------------------------


@since(LOG_0_4, "pinned")
@dataclass(frozen=True, slots=True)
class PreferLeader(Command[Done]):
    copyset_id: int
    store_id: bytes
    request_id: bytes = b""
    pinned: bool = False  # as in Copyset


def _preferred(state: MetaState, command: PreferLeader) -> Text | None:
    copyset = state.copysets.get(command.copyset_id)
    if copyset and copyset.preferred_leader == command.store_id:
        return None
    return _event("copyset.lead", command.copyset_id, f"by {store_names(state, command.store_id)}")


@handles(PreferLeader, NOTHING, fates.MEMBERS_READ, _preferred)
def prefer_leader(state: MetaState, command: PreferLeader) -> Done:
    copyset = _need_copyset(state, command.copyset_id)
    if command.store_id not in copyset.replicas or copyset.copyset_id in state.moves:
        name = copyset_text(copyset.copyset_id)
        raise RefusedError(Reason.CONFLICT, f"The replicas of copyset {name} are others by now.")
    pinned = command.pinned and state.pools[copyset.copyset_id >> 32].locality is not Locality.OFF
    changed = replace(copyset, preferred_leader=command.store_id, pinned=pinned)
    if changed == copyset:
        return Done(changed=False)
    if copyset.preferred_leader == command.store_id:  # a pin is no part of the clients' table
        state.copysets[copyset.copyset_id] = changed
        state.next_version()
    else:
        _put_copyset(state, replace(changed, preference_told=False))
    return Done(changed=True)


@dataclass(frozen=True, slots=True)
class ConfirmPreferred(Command[Done]):
    """The copyset's committed configuration has this preferred leader."""

    copyset_id: int
    store_id: bytes
    request_id: bytes = b""


@handles(ConfirmPreferred, NOTHING, fates.MEMBERS_READ, QUIET)
def confirm_preferred(state: MetaState, command: ConfirmPreferred) -> Done:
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
