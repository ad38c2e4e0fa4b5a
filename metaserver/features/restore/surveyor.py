"""Finds the chunkservers for a restore, reads their copysets, and fences their volumes.

Chunkservers try to register until a leader takes them. A leader that awaits a restore refuses them
but notes them here, so it learns also of those that are newer than the backup. A chunkserver that
has a working leader never comes, which keeps a restore away from a live cluster. Thread: the
asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import replace
from typing import TypeVar

from curve_py.base import clock
from metaserver.domain.ports import UnreachableError
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.state import MetaState
from metaserver.domain.survey import (
    Contents,
    CopyGateway,
    SeenStore,
    Survey,
    SurveyGateway,
    leaders_of,
)
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.features.restore.reconciling.numbers import Numbers

_Item = TypeVar("_Item")
_GATHER_SECONDS = 5.0  # after the first chunkserver, all that run have found the leader
_FORGET_SECONDS = 15.0
_CALLS_AT_ONCE = 32


class Surveyor:
    """One per process."""

    def __init__(self, gateway: SurveyGateway) -> None:
        self._gateway = gateway
        self._heard: dict[bytes, tuple[float, bytes, Chunkserver]] = {}  # when, and of what cluster
        self._first_at = self._last_at = -_FORGET_SECONDS

    def hear(self, cluster_id: bytes, store: Chunkserver) -> None:
        now = clock.monotonic()
        if now > self._last_at + _FORGET_SECONDS:
            self._first_at = now
        self._last_at = now
        self._heard[store.store_id] = now, cluster_id, store

    async def _gather(self) -> None:
        if (seconds := self._first_at + _GATHER_SECONDS - clock.monotonic()) > 0:
            await asyncio.sleep(seconds)

    async def reporting(self, cluster_id: bytes) -> tuple[bytes, list[Chunkserver]]:
        """The cluster's id and its chunkservers. Without an id, all must be of one cluster.

        Raises RefusedError.
        """
        await self._gather()
        heard_ids = {each for each, _ in self._recent() if cluster_id in (b"", each)}
        if not heard_ids:
            raise RefusedError(
                Reason.CONFLICT,
                "No chunkserver has reported to these metaservers.",
                "Check that the chunkservers run and list these metaservers, that these have the "
                "present keyring, and that no old metaserver runs.",
            )
        if len(heard_ids) > 1:
            raise RefusedError(
                Reason.CONFLICT,
                "Chunkservers of several clusters have reported to these metaservers.",
                "Stop those of the other clusters, or set `cluster_id` on the metaservers.",
            )
        (cluster_id,) = heard_ids
        return cluster_id, [store for each, store in self._recent() if each == cluster_id]

    async def stamps(
        self, stores: Iterable[Chunkserver], copies: CopyGateway
    ) -> list[tuple[Chunkserver, bytes]]:
        """The stamp of each store's copy. It leaves out the stores that do not answer."""
        found: list[tuple[Chunkserver, bytes]] = []

        async def ask(store: Chunkserver) -> None:
            with contextlib.suppress(UnreachableError):
                await self._gateway.describe_store(store)  # a failed store would show no copy
                copy = await copies.read_copy(store, with_content=False)
                found.append((store, copy.stamp))

        await _for_all(stores, ask)
        return found

    def _recent(self) -> list[tuple[bytes, Chunkserver]]:
        since = clock.monotonic() - _FORGET_SECONDS
        return [(cluster_id, store) for at, cluster_id, store in self._heard.values() if at > since]

    async def survey(self, backup: MetaState) -> Survey:
        """Raises UnreachableError if a leader changes meanwhile."""
        await self._gather()
        stores: dict[bytes, SeenStore] = {}
        contents: dict[int, Contents] = {}

        async def ask_store(store: Chunkserver) -> None:
            with contextlib.suppress(UnreachableError):  # it counts as missing
                seen = await self._gateway.describe_store(store)
                deleted = backup.deleted_pools  # the leader removes what is left of them later
                replicas = {i: r for i, r in seen.replicas.items() if i >> 32 not in deleted}
                stores[store.store_id] = replace(seen, replicas=replicas)

        async def ask_leader(copyset_id: int) -> None:
            leader = stores[leaders[copyset_id]].chunkserver
            contents[copyset_id] = await self._gateway.describe_copyset(leader, copyset_id)

        await _for_all(self._present(backup), ask_store)
        leaders = leaders_of(stores)
        if any(store.replicas.keys() - leaders.keys() for store in stores.values()):
            await self._introduce(stores, backup)
        await _for_all(leaders, ask_leader)
        return await asyncio.to_thread(Survey, stores, contents)

    def _present(self, backup: MetaState) -> list[Chunkserver]:
        assert backup.cluster is not None
        return [
            store
            for cluster_id, store in self._recent()
            if cluster_id == backup.cluster.cluster_id
            and not backup.chunkservers.get(store.store_id, store).is_removed
        ]

    async def _introduce(self, stores: Mapping[bytes, SeenStore], backup: MetaState) -> None:
        """Stores that have restarted at new addresses elect no leaders until they get these."""
        known = backup.chunkservers | {i: seen.chunkserver for i, seen in stores.items()}
        peers = [(i, store.data_address) for i, store in known.items() if not store.is_removed]

        async def tell(seen: SeenStore) -> None:
            address, store_id = seen.chunkserver.admin_address, seen.chunkserver.store_id
            await self._gateway.set_peers(address, store_id, seen.topology_version, peers)

        await _for_all(stores.values(), tell)

    async def fence(self, survey: Survey, numbers: Numbers) -> bool:
        """Raises every fence of the survey, and returns whether all had been raised before it.

        Raises UnreachableError.
        """
        orders: dict[tuple[bytes, int], list[int]] = {}
        for copyset_id, contents in survey.contents.items():
            for volume_id, fence in contents.fences.items():
                if fence.floor < numbers.wide:
                    key = survey.leaders[copyset_id], volume_id
                    orders.setdefault(key, []).append(copyset_id)

        async def send(key: tuple[bytes, int]) -> None:
            address = survey.stores[key[0]].chunkserver.admin_address
            await self._gateway.fence_volume(address, *key, numbers.fence, orders[key])

        await _for_all(orders, send)
        return not orders


async def _for_all(items: Iterable[_Item], call: Callable[[_Item], Awaitable[None]]) -> None:
    remaining = iter(items)

    async def work() -> None:
        for item in remaining:
            await call(item)

    try:
        async with asyncio.TaskGroup() as group:
            for _ in range(_CALLS_AT_ONCE):
                group.create_task(work())
    except ExceptionGroup as errors:  # before Python 3.11.4, `except*` wraps what it raises
        raise errors.exceptions[0] from None
