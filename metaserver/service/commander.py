"""One order to some copysets of a pool, until the leader of each has applied it.

Owns: which chunkserver is asked for which copyset (one message per chunkserver), hints and retries.
Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable
from functools import partial

from curve_py.base.backoff import jittered
from curve_py.errors import NoSpaceError
from metaserver.domain.fencing import in_parts
from metaserver.domain.ports import ChunkserverGateway, CopysetOutcome, UnreachableError
from metaserver.domain.state import MetaState
from metaserver.features.attachments.records import Fence
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.features.pools.records import Copyset
from metaserver.features.volumes.records import Volume
from metaserver.service.health import Health

_log = logging.getLogger(__name__)

Send = Callable[[Chunkserver, list[int]], Awaitable[CopysetOutcome]]
_PAUSE_SECONDS = 0.02
_PAUSE_SECONDS_MAX = 0.5


class Round:
    """The copysets that have not confirmed yet, and whom to ask for each."""

    def __init__(self, copysets: list[Copyset], health: Health) -> None:
        self._members: dict[int, tuple[bytes, ...]] = {c.copyset_id: c.replicas for c in copysets}
        self._ask: dict[int, bytes] = {}
        self.refused: set[int] = set()
        self.health = health
        for copyset in copysets:
            leader = health.leader_of(copyset.copyset_id)
            ask = copyset.preferred_leader
            # A chunkserver of an earlier cluster may lead a group of the same id.
            if leader is not None and leader[1] in copyset.replicas:
                ask = leader[1]
            self._ask[copyset.copyset_id] = ask

    def follow(self, state: MetaState) -> None:
        """Members may change while the order is under way."""
        for copyset_id in self._ask:
            self._members[copyset_id] = state.members_of(state.copysets[copyset_id])

    @property
    def pending(self) -> int:
        return len(self._ask)

    def by_store(self) -> dict[bytes, list[int]]:
        groups: dict[bytes, list[int]] = {}
        for copyset_id, store_id in self._ask.items():
            groups.setdefault(store_id, []).append(copyset_id)
        return groups

    def pending_ids(self) -> list[int]:
        return list(self._ask)

    def applied(self, copyset_id: int) -> None:
        self._ask.pop(copyset_id, None)

    def try_another(self, copyset_id: int, asked: bytes, hint: bytes | None) -> None:
        """Follows the hint, or goes through the members in turn."""
        if copyset_id not in self._ask:
            return
        members = self._members[copyset_id]
        if hint is not None and hint != asked and hint in members:
            self._ask[copyset_id] = hint
            return
        position = members.index(asked) if asked in members else -1
        self._ask[copyset_id] = members[(position + 1) % len(members)]


async def order_fence(
    state: Callable[[], MetaState],
    health: Health,
    gateway: ChunkserverGateway,
    volume: Volume,
    copysets: list[Copyset],
    still_wanted: Callable[[], bool],
) -> bool:
    """Sends `volume.fence` to these copysets (R12). Returns and raises as `order` does."""

    async def send(
        fence: Fence, chunkserver: Chunkserver, copyset_ids: list[int]
    ) -> CopysetOutcome:
        return await gateway.fence_volume(
            chunkserver.admin_address,
            chunkserver.store_id,
            volume.data_id,
            (fence.floor, fence.ceiling, fence.revoked),
            copyset_ids,
        )

    for part in in_parts(volume.fence):
        if not await order(state, Round(copysets, health), partial(send, part), still_wanted):
            return False
    return True


async def order(
    state: Callable[[], MetaState],
    round_: Round,
    send: Send,
    still_wanted: Callable[[], bool],
    fruitless_max: float = math.inf,
) -> bool:
    """True once every copyset of `round_` has applied it. False when it is not wanted any more, or
    no copyset has confirmed it for `fruitless_max` times in a row.

    Raises NoSpaceError when a chunkserver refuses it for want of room.
    """
    pause = _PAUSE_SECONDS
    fruitless = 0
    while round_.pending and fruitless < fruitless_max:
        if not still_wanted():
            return False
        round_.follow(state())
        before = round_.pending
        groups = round_.by_store()
        await asyncio.gather(
            *(_ask(state(), round_, store_id, ids, send) for store_id, ids in groups.items())
        )
        if round_.pending == 0:
            break
        if round_.refused:
            raise NoSpaceError(
                f"{len(round_.refused)} copysets have no room for the fences of more volumes.",
                "Follow the remedy of `checkpoint_full` in `curve health`, or use another pool.",
            )
        fruitless = 0 if round_.pending < before else fruitless + 1
        pause = min(pause * 2, _PAUSE_SECONDS_MAX) if fruitless else _PAUSE_SECONDS
        await asyncio.sleep(
            pause / 2 + jittered(pause)
        )  # never less, since callers count the rounds
    return round_.pending == 0


async def _ask(
    state: MetaState, round_: Round, store_id: bytes, copyset_ids: list[int], send: Send
) -> None:
    chunkserver = state.chunkservers.get(store_id)
    try:
        if chunkserver is None:
            raise UnreachableError(f"There is no chunkserver {store_id.hex()}.")
        outcome = await send(chunkserver, copyset_ids)
    except UnreachableError as error:
        _log.debug("a chunkserver is asked again", extra={"error": str(error)})
        round_.health.note_order(store_id, answered=False)
        outcome = CopysetOutcome((), ())
    for copyset_id in outcome.applied:
        round_.applied(copyset_id)
    round_.refused.update(outcome.no_space)
    hints = dict(outcome.not_leader)
    for copyset_id in copyset_ids:
        round_.try_another(copyset_id, store_id, hints.get(copyset_id))
