"""When one of a copyset's two replicas may go on without the other (R28).

Invariant: every replica in a table of one or two has every acknowledged write, except while a third
one may vote. Commands rely on this module, so it is a part of the log's format (R16). Thread: the
asyncio loop.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from metaserver.domain.state import MetaState
from metaserver.domain.tables import Tables
from metaserver.features.pools.records import Copyset, Pool
from metaserver.features.replicas.records import FORCED_TERMS, Move, MoveReason, MoveStep, Tie


def may_go_on(state: MetaState | Tables, asker: bytes, tie: Tie) -> bool:
    """Whether the asker is certain to have every write, and the other cannot commit without it."""
    copyset = state.copysets.get(tie.copyset_id)
    if copyset is None or asker not in copyset.replicas or state.chunkservers[asker].is_removed:
        return False
    pool, move = state.pools[tie.copyset_id >> 32], state.moves.get(tie.copyset_id)
    is_unformed = not {asker, tie.other}.isdisjoint(pool.unformed_for(tie.copyset_id))
    if copyset.doubted or is_unformed or tie.copyset_id in state.write_offs:
        return False
    if len(copyset.replicas) == 1:  # the other is on its way in, and may have its vote already
        is_other = move is not None and move.listed and not move.source and move.target == tie.other
        return is_other and (pool.breaks_ties or copyset.alone_since_ms != 0)
    is_pair = sorted(copyset.replicas) == sorted((asker, tie.other))
    return is_pair and pool.breaks_ties and not (move and _may_change_voters(move))


def can_spare_one(tables: Tables, copyset: Copyset) -> bool:
    """Whether either of its two replicas could go on without the other now."""
    one, other = copyset.replicas
    return may_go_on(tables, one, Tie(copyset.copyset_id, 0, other))


def with_one_copy(state: MetaState | Tables) -> Iterator[Copyset]:
    """The copysets that a tie-break has left with one current replica, and that want more."""
    for copyset in state.copysets.values():
        if copyset.alone_since_ms and state.pools[copyset.copyset_id >> 32].replica_count > 1:
            yield copyset


def with_returning(state: MetaState | Tables, copyset: Copyset) -> tuple[bytes, ...]:
    """The stores of its replicas, and that of a demoted one which is to return."""
    move = state.moves.get(copyset.copyset_id)
    is_returning = move is not None and move.reason is MoveReason.RETURN and not move.cancelled
    return (*copyset.replicas, move.target) if move and is_returning else copyset.replicas


def as_returned(state: MetaState | Tables, copysets: Iterable[Copyset]) -> Iterator[Copyset]:
    """For counts of space, in which a demoted replica keeps its place."""
    for each in copysets:
        yield replace(each, replicas=with_returning(state, each)) if each.alone_since_ms else each


def _may_change_voters(move: Move) -> bool:
    return move.may_vote or move.step is MoveStep.REMOVE


def guards_promotion(state: MetaState, move: Move) -> bool:
    """Whether the move must record that its target may vote, before it promotes that target."""
    pool, copyset = state.pools[move.copyset_id >> 32], state.copysets[move.copyset_id]
    return pool.breaks_ties and len(copyset.replicas) > 1


def begin_breaking(state: MetaState, pool: Pool) -> None:
    """The pool's moves have promoted their targets unannounced until now."""
    for move in [each for each in state.moves.values() if each.copyset_id >> 32 == pool.pool_id]:
        if move.step is not MoveStep.JOIN and move.reason is not MoveReason.RETURN:
            state.moves[move.copyset_id] = replace(move, may_vote=True)


def await_return(state: MetaState, copyset_id: int, learner: bytes, since_ms: int) -> None:
    """Starts the move that makes a voter of the learner that was found beside a sole voter."""
    state.moves[copyset_id] = Move(
        state.next_version(),
        copyset_id,
        source=b"",
        target=learner,
        reason=MoveReason.RETURN,
        why="the copyset went on without this replica",
        size_bytes=0,
        started_at_ms=since_ms,
        step=MoveStep.FILL,
        listed=True,
    )


def note_term(state: MetaState, earlier: int, term: int) -> None:
    """Doubts the pairs after a forced election of the metaservers, such as a rescue. Their log may
    have lost its end, and with it that a replica has gone on alone. Each applies this at the same
    entry.
    """
    if term < earlier + FORCED_TERMS:
        return
    for pool in map(state.pools.__getitem__, tie_pool_ids(state)):
        pairs = [each for each in state.copysets_of(pool) if len(each.replicas) <= 2]
        for copyset in pairs:
            state.copysets[copyset.copyset_id] = replace(copyset, doubted=True)
        state.pools[pool.pool_id] = replace(pool, has_doubts=True)
        state.changes.topology = True


def awaits_word(state: MetaState, copyset: Copyset) -> bool:
    """Whether it is doubted, and nothing changes its members, so that its leader's word counts."""
    is_changing = copyset.copyset_id in state.moves or copyset.copyset_id in state.write_offs
    return copyset.doubted and not is_changing


def tie_pool_ids(state: MetaState) -> list[int]:
    """The pools in which one of two voters may be stale. That outlasts the pool's setting."""
    returning = (i >> 32 for i, move in state.moves.items() if move.reason is MoveReason.RETURN)
    chosen = (i for i, pool in state.pools.items() if pool.breaks_ties or pool.has_doubts)
    return sorted({*returning, *chosen})
