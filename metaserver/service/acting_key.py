"""The key for which the present task works. It follows a handler into the tasks that it starts."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Collection
from contextvars import ContextVar
from typing import Any

from metaserver.domain.command import Command, declarations
from metaserver.domain.events import Entry, Recorded, Signed
from metaserver.domain.key_scope import in_pool, transfer_in_pool
from metaserver.domain.state import MetaState
from metaserver.features.access.records import KeyRecord
from metaserver.features.pools.records import Pool
from metaserver.features.transfers.records import Owner

# None for the cluster's secret, and for the metaserver's own work.
acting_key: ContextVar[KeyRecord | None] = ContextVar("acting_key", default=None)


def with_key(command: Command[object], entry: Command[object] | Recorded) -> Entry:
    """Names the key in the log entry of a command, unless that is the leader's own bookkeeping."""
    key = acting_key.get()
    is_asked = command.request_id or declarations()[type(command)].asked
    return Signed(key.name, key.created_at_ms, entry) if key and is_asked else entry


def acting_owner() -> Owner:
    """The owner of the backups that are ordered now."""
    return key.as_owner if (key := acting_key.get()) else Owner()


def own_pool() -> str:
    """The pool to which the acting key is limited, if any."""
    return key.pool if (key := acting_key.get()) else ""


def visible_pools(state: MetaState) -> list[Pool]:
    return [each for each in state.pools.values() if own_pool() in ("", each.name)]


def visible_count(state: MetaState, volume_ids: Collection[int]) -> int:
    """How many of these volumes the acting key may see."""
    return sum(is_visible(state, i) for i in volume_ids) if own_pool() else len(volume_ids)


def is_visible(state: MetaState, volume_id: int) -> bool:
    return (key := acting_key.get()) is None or in_pool(state, key, volume_id)


def is_task_visible(state: MetaState, transfer_id: int) -> bool:
    return (key := acting_key.get()) is None or transfer_in_pool(state, key, transfer_id)


def narrow(items: Any, is_own: Callable[[Any], bool]) -> None:
    """Removes the items of other pools from a list in an answer, if the key has a pool.

    A page can become empty here and still name a next page.
    """
    for index in reversed(range(len(items))) if own_pool() else ():
        if not is_own(items[index]):
            del items[index]


def own_request_id(request_id: bytes) -> bytes:
    """Each key has request ids of its own, so it can neither fetch the remembered answer to another
    caller's request nor undo that request. The handler refuses an id of another length.
    """
    if (key := acting_key.get()) is None or len(request_id) != 16:
        return request_id
    return hashlib.sha256(request_id + key.name.encode()).digest()[:16]
