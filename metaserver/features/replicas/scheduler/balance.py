"""Which replica moves next, and who leads, so that all have as much as their capacity allows.

Owns: the search, for one pass of the scheduler. It finds only what may start at once, looks at
nothing twice, and ends after a bounded time. Must not start anything. Deterministic given the
generator. Thread: whoever runs the pass.

Invariant: a copyset's members change only when it moves, and then it is in `Board.moving`.
"""

from __future__ import annotations

import math
import random
from bisect import insort
from collections.abc import Collection, Iterable, Iterator, Mapping
from itertools import count

from metaserver.features.replicas.scheduler.board import Board, Store

_LOOKS_MAX = 100_000  # at a copyset that could go to a chunkserver


class Balance:
    """`waits`: something could move if others did not."""

    def __init__(self, board: Board, rng: random.Random, fill_percent: float, at_once: int) -> None:
        """`at_once`: replicas that may be filled on, and from, one chunkserver."""
        self.waits = False
        self._board = board
        self._rng = rng
        self._fill_percent = fill_percent
        self._at_once = at_once
        self._rising = sorted(board.usable, key=_by_ratio)
        self._spent: set[bytes] = set()  # who had nothing to give; the next pass looks
        self._looks = 0
        # By source, and the target's tier and zone or server: what may go there as widely spread. A
        # replica that no move may take would else be tried again for each of a thousand others.
        self._to_zone: dict[tuple[bytes, str, str], _Once] = {}
        self._to_server: dict[tuple[bytes, str, tuple[str, str]], _Once] = {}

    def next(self) -> tuple[int, Store, Store] | None:
        """A copyset, who has too many, and who gets it and has no larger share afterwards."""
        for source in reversed(self._rising):
            if source.store_id in self._spent:
                continue
            if self._looks >= _LOOKS_MAX:
                return None
            for target in self._rising:
                if source.ratio(-1) <= target.ratio():
                    break
                if source.ratio(-1) < target.ratio(1):
                    continue  # a larger one may come
                copyset_id = self._find(source, target)
                if copyset_id is not None:
                    return copyset_id, source, target
            self._spent.add(source.store_id)
        return None

    def moved(self, source: Store, target: Store) -> None:
        """Their loads on the board are others now."""
        self._rising.remove(source)
        self._rising.remove(target)
        insort(self._rising, source, key=_by_ratio)
        insort(self._rising, target, key=_by_ratio)

    def surplus(self) -> int:
        """Replicas that some have too many, or others too few, for their capacity."""
        tiers: dict[str, list[Store]] = {}
        for store in self._board.usable:
            tiers.setdefault(self._board.tier_of(store), []).append(store)
        return sum(map(self._surplus_among, tiers.values()))

    @staticmethod
    def _surplus_among(usable: list[Store]) -> int:
        ratio = sum(s.load for s in usable) / max(sum(s.capacity_bytes for s in usable), 1)
        more = [int(store.load - ratio * store.capacity_bytes) for store in usable]
        return max(sum(n for n in more if n > 0), -sum(n for n in more if n < 0))

    def _find(self, source: Store, target: Store) -> int | None:
        if target.doubted or target.percent > self._fill_percent:
            return None
        if target.filling >= self._at_once:
            self.waits = True
            return None
        for copyset_id in self._movable(source, target):
            self._looks += 1
            if not self._may_go(copyset_id, source, target):
                continue
            sender = self._board.sender(copyset_id)
            if sender is None or sender.sending < self._at_once:
                return copyset_id
            self.waits = True
        return None

    def _movable(self, source: Store, target: Store) -> Iterable[int]:
        """What may leave the source for the target's server without a worse spread."""
        board, zone, tier = self._board, target.zone, self._board.tier_of(target)
        in_zone = self._to_zone.get((source.store_id, tier, zone))
        if in_zone is None:
            held = list(board.held[source.store_id])
            first = self._rng.randrange(len(held) or 1)
            held = held[first:] + held[:first]
            if board.pinned:  # a leader that is near to its clients goes last
                held.sort(key=lambda each: board.pinned.get(each) == source.store_id)
            in_zone = self._to_zone[source.store_id, tier, zone] = _Once(
                copyset_id
                for copyset_id in held
                if board.keeps_zones(copyset_id, source, zone)
                and board.has_class(copyset_id, target)
            )
        found = self._to_server.get((source.store_id, tier, target.server))
        if found is None:
            found = self._to_server[source.store_id, tier, target.server] = _Once(
                copyset_id
                for copyset_id in in_zone
                if board.spread_with(copyset_id, source.store_id, target.store_id)
                >= board.spread_of(board.members[copyset_id])
            )
        return found

    def _may_go(self, copyset_id: int, source: Store, target: Store) -> bool:
        board = self._board
        return (
            copyset_id not in board.moving
            and target.store_id not in board.members[copyset_id]
            and copyset_id not in target.view.reported
            and board.is_whole(copyset_id)
            and target.percent_with(board.size_of(copyset_id)) <= self._fill_percent
            and board.has_space(target, board.size_of(copyset_id))
            and bool(board.apart(copyset_id, source.store_id, [target]))
        )


def overworked(
    board: Board, led: Mapping[bytes, Collection[int]]
) -> tuple[int, Store, Store] | None:
    """A copyset, who is to lead it, and another that would afterwards still lead no more.

    `led`: by store, what it is to lead. A pinned leader changes only on a store above its limit.
    """

    def share(store: Store, more: int) -> float:
        return (len(led[store.store_id]) + more) / max(store.load, 1)

    rising = sorted(board.usable, key=lambda store: (share(store, 0), store.store_id))
    rank = {store.store_id: at for at, store in enumerate(rising) if board.has_space(store)}
    least = min((share(rising[at], 1) for at in rank.values()), default=math.inf)
    for leader in reversed(rising):
        most = share(leader, -1)
        if least > most:
            return None
        own = led[leader.store_id]
        heirs = sorted(
            (copyset_id in board.pinned, rank[store_id], copyset_id)
            for copyset_id in own
            if copyset_id not in board.pinned or len(own) > board.led_max(leader)
            for store_id in board.members[copyset_id]
            if store_id in rank and share(board.stores[store_id], 1) <= most
        )
        for _, position, copyset_id in heirs:
            if board.is_whole(copyset_id):
                return copyset_id, leader, rising[position]
    return None


class _Once:
    """Copysets that are worked out as far as somebody goes, and only once."""

    def __init__(self, copyset_ids: Iterator[int]) -> None:
        self._known: list[int] = []
        self._rest = copyset_ids

    def __iter__(self) -> Iterator[int]:
        for position in count():
            if position == len(self._known):
                copyset_id = next(self._rest, None)
                if copyset_id is None:
                    return
                self._known.append(copyset_id)
            yield self._known[position]


def _by_ratio(store: Store) -> tuple[float, bytes]:
    return store.ratio(), store.store_id
