"""Divides the free space of the stores among the work that writes in the background.

Such work may fill a store up to a *mark*, and leaves the rest to users' writes. It is counted by
store, because pools share stores. This file only computes; admission.py acts on the results. The
figures come from the stores' last heartbeats. A pool without any has no limit. Thread: the asyncio
loop.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import NamedTuple

from curve_py.proto.common_pb2 import StoreUsage
from curve_py.rules.space import kept_bytes, usable_bytes
from metaserver.domain.health_view import StoreState
from metaserver.domain.state import MetaState
from metaserver.features.pools.records import Pool
from metaserver.service.health import Health

LOAD_FILL_PERCENT_MAX = 95  # of what ordinary writes get of a store
_NEAR_BYTES = 1 << 20  # workers stop short of the mark, so this distance counts as reaching it


class Fill(NamedTuple):
    fraction: float  # of the fullest store, from 0 to 1
    is_full: bool  # a store refuses writes that need new space, which it may do before it reaches 1


def _reports(state: MetaState, health: Health, pool: Pool) -> dict[bytes, StoreUsage]:
    """Returns the usage of the pool's stores that are up. A store that is down takes no writes."""
    stores = {store for copyset in state.copysets_of(pool) for store in copyset.replicas}
    live = health.live()
    up = (store for store in stores if live.state_of(store) is StoreState.UP)
    return {store: heard.report.usage for store in up if (heard := health.heartbeat(store))}


def _rooms(state: MetaState, health: Health, pool: Pool) -> dict[bytes, int]:
    """By store, the bytes that are free below the mark."""
    rooms = {}
    for store, usage in _reports(state, health, pool).items():
        if usage.capacity_bytes:
            mark_bytes = _usable_bytes(usage) * LOAD_FILL_PERCENT_MAX // 100
            rooms[store] = 0 if usage.full else max(0, mark_bytes - _taken_bytes(usage))
    return rooms


def _taken_bytes(usage: StoreUsage) -> int:
    return usage.used_bytes + usage.reserved_bytes


def _usable_bytes(usage: StoreUsage) -> int:
    return usage.capacity_bytes - kept_bytes(usage)


def fill_of(state: MetaState, health: Health, pool_id: int) -> Fill:
    reports = _reports(state, health, state.pools[pool_id]).values()
    sized = (usage for usage in reports if usage.capacity_bytes)
    fractions = (min(1.0, _taken_bytes(each) / max(1, _usable_bytes(each))) for each in sized)
    return Fill(max(fractions, default=0.0), any(usage.full for usage in reports))


def room_bytes(state: MetaState, health: Health, pool: Pool) -> int | None:
    """Returns the free space of the fullest store, because all of the next writes may go there."""
    return min(_rooms(state, health, pool).values(), default=None)


class Claim(NamedTuple):
    """What a piece of work has yet to write. Bytes are those of one replica."""

    key: int
    pool_id: int
    left_bytes: int
    is_guess: bool = False  # it may need far less, so it goes on while there is any room
    release_bytes: int = 0  # that its end would free


class Shortage(NamedTuple):
    """Why a claim gets no room."""

    free_bytes: int  # beside the earlier claims
    is_at_mark: bool
    is_behind: bool  # it would fit without the earlier claims


class Room:
    """The room in all pools at one moment, less what claims have taken of it."""

    def __init__(self, state: MetaState, health: Health) -> None:
        self._state, self._health = state, health
        self._whole: dict[int, dict[bytes, int]] = {}  # by pool and store
        self._left: dict[bytes, int] = {}

    def _whole_of(self, pool_id: int) -> dict[bytes, int]:
        if pool_id not in self._whole:
            rooms = _rooms(self._state, self._health, self._state.pools[pool_id])
            self._whole[pool_id] = {i: max(0, room - _NEAR_BYTES) for i, room in rooms.items()}
            self._left = self._whole[pool_id] | self._left
        return self._whole[pool_id]

    def is_known(self, pool_id: int) -> bool:
        return bool(self._whole_of(pool_id))

    def is_at_mark(self, pool_id: int) -> bool:
        return 0 in self._whole_of(pool_id).values()

    def _fitting_bytes(self, pool_id: int, rooms: dict[bytes, int]) -> int:
        """With the best distribution over the stores. One that is not heard counts as roomy."""
        state, pool = self._state, self._state.pools[pool_id]
        roomiest_bytes = max(rooms.values())
        store_ids = rooms.keys() | {disk.store_id for disk in state.disks_for(pool)}
        sizes = [(state.chunkservers[i], rooms.get(i, roomiest_bytes)) for i in store_ids]
        return usable_bytes(sizes, pool.failure_domain, pool.replica_count)

    def take(self, claim: Claim) -> Shortage | None:
        """Sets the claim's bytes aside, unless it could not finish with what is left."""
        if not (whole := self._whole_of(claim.pool_id)):
            return None
        left = {store: self._left[store] for store in whole}
        free_bytes = self._fitting_bytes(claim.pool_id, left)
        if self.is_at_mark(claim.pool_id):
            return Shortage(0, is_at_mark=True, is_behind=False)
        needed_bytes = 1 if claim.is_guess else claim.left_bytes
        if needed_bytes > free_bytes:
            is_behind = needed_bytes <= self._fitting_bytes(claim.pool_id, whole)
            return Shortage(free_bytes, is_at_mark=False, is_behind=is_behind)
        # Each store gets an equal part, as far as it has room, and the roomier ones get the rest.
        count = self._state.pools[claim.pool_id].replica_count
        rest_bytes = min(claim.left_bytes, free_bytes) * count
        for number, store in enumerate(sorted(left, key=left.__getitem__)):
            part_bytes = min(left[store], claim.left_bytes, rest_bytes // (len(left) - number))
            self._left[store] -= part_bytes
            rest_bytes -= part_bytes
        return None

    def share_out(self, claims: Iterable[Claim]) -> dict[int, Shortage]:
        """Serves the claims in their order, each wholly or not at all. Returns the others."""
        return {claim.key: shortage for claim in claims if (shortage := self.take(claim))}


def choose_to_end(
    stuck: Sequence[Claim], due_keys: Collection[int], free_bytes: int
) -> tuple[list[int], int | None]:
    """Chooses which of a pool's claims end now. `stuck` has those that lack space, oldest first.

    Returns their keys, and the key of a claim that is spared because it can finish with the space
    of the others.
    """
    releasable_bytes = sum(claim.release_bytes for claim in stuck)
    for claim in stuck:
        gained_bytes = releasable_bytes - claim.release_bytes
        if gained_bytes and claim.left_bytes <= free_bytes + gained_bytes:
            others = (each for each in stuck if each is not claim)
            return [c.key for c in others if c.release_bytes or c.key in due_keys], claim.key
    return [claim.key for claim in stuck if claim.key in due_keys], None
