"""Rebuilds lost replicas, those of the weakest copysets first, and empties drained stores."""

from __future__ import annotations

from collections import Counter
from itertools import islice

from metaserver.domain import ties
from metaserver.domain.health_view import StoreState
from metaserver.features.chunkservers.records import ChunkserverLife
from metaserver.features.replicas.records import MoveReason
from metaserver.features.replicas.scheduler.board import Store
from metaserver.features.replicas.scheduler.decisions import CHUNKSERVER, NO_NEED, SPACE, Need
from metaserver.features.replicas.scheduler.draft import LOOKS_MAX, Draft

_LOST_MAX = 10_000  # copysets with lost replicas whose health a pass looks at
_APART_LOOKS = 4  # copysets of each chunkserver: who is apart is so in nearly all


def name_unreachable(draft: Draft) -> None:
    """Those that lead keep others from leading: nothing can be attached, or replaced, there."""
    silent = (StoreState.DOWN, StoreState.GONE)
    looked = 0
    for store in draft.board.stores.values():
        if store.view.deaf:
            why = "is heard and takes no orders: check that metaservers reach its admin address"
            draft.note_once(f"{store.name} {why}")
        if store.view.state not in silent and any(
            store.store_id in draft.health.copyset(copyset_id).apart
            for copyset_id in islice(draft.board.held[store.store_id], _APART_LOOKS)
        ):
            draft.note_once(
                f"{store.name} is not heard by the leaders of its copysets: if it is up and that "
                "lasts, check that chunkservers reach its data address, or drain it"
            )
        if store.view.state not in silent or looked >= _LOST_MAX:
            continue
        looked += len(draft.board.held[store.store_id])
        for copyset_id in draft.board.held[store.store_id]:
            if draft.health.copyset(copyset_id).unheard_leader == store.store_id:
                why = (
                    "leads, but does not reach the leading metaserver: check its network and clock"
                )
                draft.note(f"{store.name} {why}", copyset_id)


def replace_demoted(draft: Draft) -> None:
    """Rebuilds the replicas whose return was given up. Their copysets have only one copy (R28)."""
    alone = {copyset.copyset_id for copyset in ties.with_one_copy(draft.tables)}
    for copyset_id in draft.in_turn(alone - draft.board.moving):
        if draft.board.is_whole(copyset_id):
            _rebuild(draft, copyset_id, None, MoveReason.REPLACE, "only one copy is left")
        draft.board.moving.add(copyset_id)  # it gets a second copy before anything else


def replace_lost(draft: Draft) -> None:
    lost = [store for store in draft.board.stores.values() if store.view.state.is_lost]
    missing = Counter(c for store in lost for c in draft.board.held[store.store_id])
    order = draft.in_turn(missing.keys() - draft.board.moving)
    order.sort(key=lambda copyset_id: -missing[copyset_id])
    if len(order) > _LOST_MAX:
        draft.urgent = True
        draft.estimate(len(order) - _LOST_MAX)
        # Those that have lost most may all be without a leader, and cannot be helped.
        order = order[: _LOST_MAX // 2] + order[-(_LOST_MAX // 2) :]
    for copyset_id in sorted(
        order,
        key=lambda copyset_id: len(draft.health.copyset(copyset_id).healthy),
    ):
        unformed = draft.tables.unformed_for(copyset_id)
        source = _first_to_replace(draft, copyset_id)
        why = f"{source.name} {source.view.why}"
        others = {*draft.board.members[copyset_id]} & {*unformed} - {source.store_id}
        if any(not draft.is_removed(store_id) for store_id in others):
            draft.note(f"{why}, and the pool is not formed yet", copyset_id)
        elif draft.health.copyset(copyset_id).unheard_leader is not None:
            continue  # it is named already
        elif draft.health.copyset(copyset_id).leader is None:
            rest = "waits for a majority"
            # R3: with a damaged one among the others, one that is gone for good is enough.
            if any(map(draft.is_removed, draft.board.members[copyset_id])):
                rest += "; where that is gone for good, see curve copyset recover"
            draft.note(f"{why}, and nobody leads: {rest}", copyset_id)
        else:
            _rebuild(draft, copyset_id, source, MoveReason.REPLACE, why)


def _first_to_replace(draft: Draft, copyset_id: int) -> Store:
    """Chooses among the lost replicas, so that one that must wait does not hold up the others."""
    board, unformed = draft.board, draft.tables.unformed_for(copyset_id)
    lost = board.lost_members(copyset_id)

    def has_to_wait(store: Store) -> bool:
        if len(lost) == 1 or draft.looks >= LOOKS_MAX or not board.sender(copyset_id):
            return False
        draft.looks += len(board.usable)
        is_kept = bool(draft.why_kept(copyset_id, store))
        return is_kept or not board.candidates(copyset_id, store.store_id, 100)

    return min(lost, key=lambda s: (s.store_id not in unformed, has_to_wait(s), s.store_id))


def drain(draft: Draft) -> None:
    draining = [
        store
        for store in draft.board.stores.values()
        if store.chunkserver.life is ChunkserverLife.DRAINING and not store.view.state.is_lost
    ]
    if sum(store.load for store in draining) * len(draft.board.usable) > LOOKS_MAX:
        draft.rng.shuffle(draining)  # as in Draft.in_turn
    for store in draining:
        held = draft.board.held[store.store_id].keys() - draft.board.moving
        if draft.looks >= LOOKS_MAX:
            draft.urgent |= bool(held)
            draft.estimate(len(held))
            continue
        for copyset_id in draft.in_turn(held):
            if draft.tables.unformed_for(copyset_id):
                draft.note(
                    f"{store.name} is drained, which waits until the pool is formed", copyset_id
                )
            elif draft.board.may_leave(copyset_id, store):
                _rebuild(draft, copyset_id, store, MoveReason.DRAIN, f"{store.name} is drained")
            else:
                draft.note(
                    f"{store.name} is drained, which waits until all replicas serve", copyset_id
                )


def rebuild_targets(draft: Draft, copyset_id: int, source: bytes) -> list[Store]:
    """The stores that may take the replica of `source`, or a missing one, even if they get full."""
    unformed = draft.tables.unformed_for(copyset_id)
    candidates = draft.board.candidates(copyset_id, source, 100)
    return [store for store in candidates if store.store_id not in unformed]


def _rebuild(
    draft: Draft, copyset_id: int, source: Store | None, reason: MoveReason, why: str
) -> None:
    """In a failure domain of its own, unless the copyset has too many replicas."""
    if draft.missing(copyset_id) < 0:
        draft.urgent |= draft.start(copyset_id, source, None, reason, why)
        return
    if draft.looks >= LOOKS_MAX:
        draft.urgent = True
        draft.queue(1, draft.board.size_of(copyset_id))
        return
    draft.looks += len(draft.board.usable)
    source_id = source.store_id if source else b""
    formed = rebuild_targets(draft, copyset_id, source_id)
    target = draft.board.best_target(copyset_id, source_id, formed, draft.limits.full_percent)
    if target is None:
        rest, need = _why_nowhere(draft, copyset_id, source_id)
        draft.note(f"{why}, and {rest}", copyset_id, need)
        return
    draft.urgent |= draft.start(copyset_id, source, target, reason, why)


def _why_nowhere(draft: Draft, copyset_id: int, source: bytes) -> tuple[str, Need]:
    if draft.tables.unformed_for(copyset_id) and draft.board.candidates(copyset_id, source, 100):
        return "the pool is not formed yet", NO_NEED
    if needed := draft.domain_needed(copyset_id, source):
        return needed
    members = draft.board.members[copyset_id]
    others = [s for s in draft.board.usable_for(copyset_id >> 32) if s.store_id not in members]
    if not others:
        if disk_class := draft.board.classes.get(copyset_id >> 32):
            return f"there is no other chunkserver of class '{disk_class}': add one", CHUNKSERVER
        count = len(members) + (not source)
        text = f"there is no other chunkserver for one of {count} replicas: add one"
        return text, CHUNKSERVER
    if not draft.board.apart(copyset_id, source, others):
        text = "every other chunkserver is on a disk that has a replica already: add a disk"
        return text, CHUNKSERVER
    barred = [s for s in draft.board.usable if draft.board.is_barred(copyset_id, s)]
    if barred:
        return (
            f"{barred[0].name} was given up because it was not filled, and no other can take "
            "it: it is tried again later; add one"
        ), CHUNKSERVER
    return (
        f"no other chunkserver would stay below {draft.limits.replace_percent} % of its writable "
        "space, the rest of which is left to clients: add one"
    ), SPACE
