"""Gives up the running moves that are no longer wanted, or whose target makes no progress."""

from __future__ import annotations

from collections import Counter

from curve_py.parsing.sizes import format_size
from metaserver.domain import ties
from metaserver.domain.health_view import StoreState
from metaserver.features.chunkservers.records import ChunkserverLife
from metaserver.features.replicas.commands import CancelMove
from metaserver.features.replicas.records import Move, MoveReason, MoveStep
from metaserver.features.replicas.scheduler.draft import Draft
from metaserver.features.replicas.scheduler.repair import rebuild_targets


def review_moves(draft: Draft) -> None:
    owed_bytes = _owed_bytes(draft)
    for move in draft.tables.moves.values():
        early = move.step in (MoveStep.JOIN, MoveStep.FILL)
        may_end = early and not _is_only_hope(draft, move, owed_bytes[move.copyset_id >> 32])
        why = _why_cancel(draft, move) if may_end else ""
        stalled = _why_stalled(draft, move) if may_end and not why else ""
        if stalled or move.stalled:
            draft.board.stores[move.target].doubted = True
        if why or stalled:
            draft.decisions.append(
                CancelMove(move.copyset_id, move.move_id, why or stalled, stalled=bool(stalled))
            )
            draft.board.moving.add(move.copyset_id)
            if move.reason is MoveReason.RETURN:
                owed_bytes[move.copyset_id >> 32] += draft.board.size_of(move.copyset_id)
            continue
        leaving = None if early else draft.board.stores.get(move.leaving)
        if leaving and (kept := draft.why_kept(move.copyset_id, leaving)):
            draft.note(kept, move.copyset_id)
            draft.board.moving.add(move.copyset_id)
            continue  # perhaps for long: nothing waits for it
        draft.board.adopt(move)
        if draft.board.is_halted(move):
            continue  # perhaps for ever: nothing waits for it
        draft.is_moving = True
        draft.running += early and move.reason is not MoveReason.RETURN
        draft.urgent |= move.reason in (MoveReason.REPLACE, MoveReason.DRAIN)


def _owed_bytes(draft: Draft) -> Counter[int]:
    """By pool: the space that the successors of given-up demoted replicas still need."""
    owed: Counter[int] = Counter()
    if any(move.reason is MoveReason.RETURN for move in draft.tables.moves.values()):
        for copyset in ties.with_one_copy(draft.tables):
            move = draft.tables.moves.get(copyset.copyset_id)
            if move is None or move.cancelled:
                owed[copyset.copyset_id >> 32] += draft.board.size_of(copyset.copyset_id)
            elif move.reason is not MoveReason.RETURN:
                owed[copyset.copyset_id >> 32] += draft.board.left_bytes(move)
    return owed


def _is_only_hope(draft: Draft, move: Move, owed_bytes: int) -> bool:
    """A demoted replica is the only other copy, so it is given up only for another store (R28)."""
    if move.reason is not MoveReason.RETURN:
        return False
    board, target = draft.board, draft.board.stores[move.target]
    if target.chunkserver.is_removed:
        return False
    if board.sender(move.copyset_id) is None:  # the survivor may be lost
        return True
    if draft.missing(move.copyset_id) <= 0:
        return False
    is_expected = target.view.state is StoreState.UP and not target.is_in_maintenance
    if not (target.view.state.is_lost or (is_expected and _why_stalled(draft, move))):
        return True
    others = [each for each in rebuild_targets(draft, move.copyset_id, b"") if each is not target]
    needed_bytes = board.size_of(move.copyset_id) + owed_bytes // max(1, len(others))
    return not any(board.has_space(each, needed_bytes) for each in others)


def _why_cancel(draft: Draft, move: Move) -> str:
    """Empty: it goes on."""
    source, target = draft.board.stores.get(move.source), draft.board.stores[move.target]
    if target.view.state.is_lost or target.view.stalled:
        return f"{target.name} {target.view.why}"
    if target.chunkserver.life is not ChunkserverLife.IN_SERVICE:
        return f"{target.name} is not in service any more"
    if not draft.board.has_class(move.copyset_id, target):
        return f"{target.name} lacks the disk class of the pool"
    if not draft.board.apart(move.copyset_id, move.source, [target]):
        return f"{target.name} shares a failure domain with another replica"
    if target.is_in_maintenance:
        return f"{target.name} is in maintenance"
    resting = draft.board.member_in_maintenance(move.copyset_id)
    if resting and move.reason is not MoveReason.REPLACE:
        return f"{resting.name} is in maintenance"
    left_bytes = draft.board.left_bytes(move)
    is_short = left_bytes and not target.can_take(left_bytes, draft.limits.cancel_percent)
    if is_short or target.view.full:
        return f"{target.name} no longer has the space for it"
    if source is None:
        return "" if draft.missing(move.copyset_id) > 0 else "the pool's replica count was lowered"
    if kept := draft.why_kept(move.copyset_id, source):
        return kept
    healthy = draft.health.copyset(move.copyset_id).healthy
    in_service = source.chunkserver.life is ChunkserverLife.IN_SERVICE
    filled = draft.health.filled_bytes.get(move.copyset_id, 0)
    early = 2 * filled < move.size_bytes or not filled
    if move.reason is MoveReason.REPLACE and in_service and early and move.source in healthy:
        return f"{source.name} has come back"
    if move.reason is MoveReason.DRAIN and in_service:
        return f"{source.name} is not drained any more"
    others = [s for s in draft.board.lost_members(move.copyset_id) if s is not source]
    if move.reason not in (MoveReason.REPLACE, MoveReason.DRAIN) and others and early:
        return f"makes way: {others[0].name} {others[0].view.why}"
    return ""


def _why_stalled(draft: Draft, move: Move) -> str:
    """Empty: its target gets on, or it is not the target that it waits for."""
    still = draft.health.still_seconds.get(move.copyset_id, 0.0)
    if still <= draft.limits.fill_patience_seconds:
        return ""
    target = draft.board.stores[move.target]
    there = format_size(draft.health.filled_bytes.get(move.copyset_id, 0))
    return (
        f"{target.name} has got nothing more for {still:.0f} s, {there} of "
        f"{format_size(move.size_bytes)} are there: not there again for "
        f"{draft.limits.bar_seconds / 60:.0f} min"
    )
