"""Has nodes write out their mounted file systems before a snapshot. Nothing of it is replicated.

A snapshot is consistent without this, and only gains the data of the page cache. It therefore
waits for a limited time, and only for nodes that ask for orders. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import secrets
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from curve_py.base import clock, supervisor

SYNC_SECONDS = 3.0  # less than one try of a client's call
_POLL_SECONDS = 30.0
_ABSENT_SECONDS = 10.0  # a node that has not asked again by then has gone


@dataclass(slots=True)
class _Batch:
    number: int = field(default_factory=lambda: 1 + secrets.randbits(62))
    volume_ids: set[int] = field(default_factory=set)
    is_due: asyncio.Event = field(default_factory=asyncio.Event)
    is_finished: asyncio.Event = field(default_factory=asyncio.Event)


@dataclass(slots=True)
class _Node:
    asked_at: float = 0.0
    next: _Batch = field(default_factory=_Batch)
    taken: _Batch | None = None


class SyncOrders:
    def __init__(self) -> None:
        self._nodes: dict[str, _Node] = {}  # the one that has asked last is last

    async def sync(self, mounts: Iterable[tuple[str, int]], seconds: float) -> list[str]:
        """Takes pairs of a node and a volume. Returns the nodes that have not finished in time."""
        self._forget_absent()
        batches = {}
        for node_id, volume_id in mounts:
            if node := self._nodes.get(node_id):
                batches[node_id] = node.next
                node.next.volume_ids.add(volume_id)
                node.next.is_due.set()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                for batch in batches.values():
                    await batch.is_finished.wait()
        return [node_id for node_id, batch in batches.items() if not batch.is_finished.is_set()]

    async def take(
        self, node_id: str, finished: int, check_leader: Callable[[], object]
    ) -> tuple[int, set[int]]:
        """Returns the next batch and its volumes. Raises what `check_leader` raises."""
        node = self._nodes.get(node_id) or _Node()
        if node.taken and node.taken.number == finished:
            node.taken.is_finished.set()
        deadline = clock.monotonic() + _POLL_SECONDS
        while clock.monotonic() < deadline:
            check_leader()
            self._nodes.pop(node_id, None)
            self._nodes[node_id], node.asked_at = node, clock.monotonic()
            self._forget_absent()
            if node.next.is_due.is_set():
                node.taken, node.next = node.next, _Batch()
                return node.taken.number, node.taken.volume_ids
            await supervisor.wait_for(node.next.is_due, 2)
        return 0, set()

    def _forget_absent(self) -> None:
        while self._nodes:
            node_id, node = next(iter(self._nodes.items()))
            if clock.monotonic() < node.asked_at + _ABSENT_SECONDS:
                return
            del self._nodes[node_id]
