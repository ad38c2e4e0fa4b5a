"""Adds and drops replicas, one at a time in each copyset, until it has its pool's count."""

from __future__ import annotations

from metaserver.features.pools.records import FailureDomain
from metaserver.features.replicas.records import MoveReason
from metaserver.features.replicas.scheduler.board import Store
from metaserver.features.replicas.scheduler.decisions import CHUNKSERVER
from metaserver.features.replicas.scheduler.draft import LOOKS_MAX, Draft


def _off_count(draft: Draft, sign: int) -> list[int]:
    counts = {pool_id: pool.replica_count for pool_id, pool in draft.tables.pools.items()}
    return [
        copyset_id
        for copyset_id, members in draft.board.members.items()
        if sign * (counts[copyset_id >> 32] - len(members)) > 0
        and copyset_id not in draft.board.moving
    ]


def _why(draft: Draft, copyset_id: int) -> str:
    pool = draft.tables.pools[copyset_id >> 32]
    return f"the replica count of pool '{pool.name}' is {pool.replica_count}"


def add_replicas(draft: Draft) -> None:
    """Copysets that have begun go first: with two replicas, either failure stops their I/O."""
    order = sorted(draft.in_turn(_off_count(draft, 1)), key=draft.missing)
    for position, copyset_id in enumerate(order):
        if draft.looks >= LOOKS_MAX:
            draft.estimate(sum(map(draft.missing, order[position:])))
            return
        if draft.board.is_whole(copyset_id) and not draft.board.member_in_maintenance(copyset_id):
            _add_one(draft, copyset_id)


def _add_one(draft: Draft, copyset_id: int) -> None:
    """Only if there are places for all that it lacks. A single replica always gets a second one,
    because until then its writes are in one failure domain (R26).
    """
    board, level = draft.board, draft.tables.pools[copyset_id >> 32].failure_domain
    draft.looks += len(board.usable)
    missing, full = draft.missing(copyset_id), draft.limits.full_percent
    fitting = board.candidates(copyset_id, b"", full)
    why, needed = _why(draft, copyset_id), missing if len(board.members[copyset_id]) > 1 else 1
    if len({store.domains[level] for store in fitting}) < needed:
        lack = f"too few other {level}s have a chunkserver that is up and has free space"
        if level == FailureDomain.CHUNKSERVER:
            lack = "too few other chunkservers are up and have free space"
        usual = f"{lack}: add or start one", CHUNKSERVER
        lack, need = draft.domain_needed(copyset_id, b"") or usual
        draft.note(f"{why}, and {lack}", copyset_id, need)
        return
    draft.urgent = True
    draft.queue(missing - 1, (missing - 1) * board.size_of(copyset_id))
    target = board.best_target(copyset_id, b"", fitting, full)
    draft.start(copyset_id, None, target, MoveReason.COUNT, why)


def drop_replicas(draft: Draft) -> None:
    """Drops surplus replicas of whole copysets. Lost and drained ones go first (repair.py)."""
    for copyset_id in _off_count(draft, -1):
        if draft.board.is_whole(copyset_id):
            source = _most_dispensable(draft, copyset_id)
            draft.start(copyset_id, source, None, MoveReason.COUNT, _why(draft, copyset_id))


def _most_dispensable(draft: Draft, copyset_id: int) -> Store:
    board, members = draft.board, draft.board.members[copyset_id]
    return max(
        (board.stores[store_id] for store_id in members),
        key=lambda store: (
            board.spread_of(other for other in members if other != store.store_id),
            not board.has_class(copyset_id, store),
            store.ratio(),
        ),
    )
