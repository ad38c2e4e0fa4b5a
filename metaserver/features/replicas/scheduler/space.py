"""Moves replicas off the stores that are too full. Each move lowers the fullest store."""

from __future__ import annotations

from collections.abc import Mapping

from metaserver.features.replicas.records import MoveReason
from metaserver.features.replicas.scheduler.board import Store
from metaserver.features.replicas.scheduler.decisions import SPACE
from metaserver.features.replicas.scheduler.draft import LOOKS_MAX, Draft


def make_room(draft: Draft) -> None:
    full = [s for s in draft.board.usable if s.percent > draft.limits.full_percent]
    emptiest: dict[str, float] = {}  # by zone, in percent: none gets emptier in this pass
    for store in draft.board.usable:
        emptiest[store.zone] = min(store.percent, emptiest.get(store.zone, store.percent))
    full.sort(key=lambda store: (-store.percent, store.store_id))
    if sum(store.load for store in full) > LOOKS_MAX / 10:
        draft.rng.shuffle(full)  # else those that cannot be helped take the place of others
    enough = max(draft.limits.full_percent, min(emptiest.values(), default=100.0))
    for position, source in enumerate(full):
        if draft.running >= draft.running_max(MoveReason.SPACE) or draft.looks >= LOOKS_MAX:
            if draft.running:  # what was looked at could be helped
                draft.estimate(sum(_too_full(draft, store) for store in full[position:]))
            return
        if not _relieve(draft, source, enough, emptiest):
            draft.note_once(
                f"{source.name} gets {source.percent:.0f} % full and no other has room for "
                "what it holds: add chunkservers",
                SPACE,
            )


def _too_full(draft: Draft, source: Store) -> int:
    """How many replicas would have to go."""
    more_bytes = source.used_bytes - draft.limits.full_percent * source.capacity_bytes // 100
    return -(-more_bytes * source.load // max(source.used_bytes, 1))


def _relieve(draft: Draft, source: Store, enough: float, emptiest: Mapping[str, float]) -> bool:
    """Whether it gets below its limit, or nobody knows."""
    if source.percent > enough:
        held = draft.board.held[source.store_id].keys() - draft.board.moving
        for copyset_id in sorted(held, key=lambda c: (-draft.board.size_of(c), c)):
            target = _roomier(draft, copyset_id, source, emptiest)
            if target is not None:
                why = f"{source.name} is {source.percent:.0f} % full"
                draft.start(copyset_id, source, target, MoveReason.SPACE, why)
            if source.percent <= enough or draft.looks >= LOOKS_MAX:
                break
    return source.percent <= draft.limits.full_percent or draft.looks >= LOOKS_MAX


def _roomier(
    draft: Draft, copyset_id: int, source: Store, emptiest: Mapping[str, float]
) -> Store | None:
    """A store that would afterwards be no fuller than the source, without a worse spread."""
    draft.looks += 10
    size = draft.board.size_of(copyset_id)
    if not size or not draft.board.may_leave(copyset_id, source):
        return None
    limit = source.percent_with(-size)
    if all(
        percent > limit or not draft.board.keeps_zones(copyset_id, source, zone)
        for zone, percent in emptiest.items()
    ):
        return None
    draft.looks += len(draft.board.usable)
    spread = draft.board.spread_of(draft.board.members[copyset_id])
    fitting = [
        store
        for store in draft.board.candidates(copyset_id, source.store_id, limit)
        if draft.board.spread_with(copyset_id, source.store_id, store.store_id) >= spread
        and not store.doubted
    ]
    return min(fitting, key=lambda s: (s.percent_with(size), s.store_id), default=None)
