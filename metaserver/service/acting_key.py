"""The key for which the present task works. It follows a handler into the tasks that it starts."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Collection, Sequence
from contextvars import ContextVar
from typing import Any

from metaserver.domain.command import Command, declarations
from metaserver.domain.events import Entry, Recorded, Signed
from metaserver.domain.key_scope import in_scope, may_use_pool, policy_in_scope, transfer_in_scope
from metaserver.domain.projects import first_pool, project_of
from metaserver.domain.snapshot_index import By, common_ids
from metaserver.domain.state import MetaState
from metaserver.features.access.records import KeyRecord
from metaserver.features.policies.records import Policy
from metaserver.features.pools.records import DEFAULT_POOL, Pool
from metaserver.features.projects.records import Project
from metaserver.features.transfers.records import Owner

_BY_PREFIX = {
    By.POOL_VOLUME: By.PREFIX_VOLUME,
    By.POOL_SNAPSHOT: By.PREFIX_SNAPSHOT,
    By.POOL_TRASH: By.PREFIX_TRASH,
}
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


def own_project() -> str:
    return key.project if (key := acting_key.get()) else ""


def is_limited() -> bool:
    """Whether the acting key is limited to a pool or a project."""
    return bool(own_pool() or own_project())


def default_pool(state: MetaState, volume_name: str) -> str:
    """The pool of a new volume whose request names none. Raises RefusedError."""
    project = project_of(state, volume_name)
    if project and project.settings.pools and not own_pool():
        return first_pool(state, project)
    return own_pool() or DEFAULT_POOL


def is_pool_visible(state: MetaState, pool_name: str) -> bool:
    return (key := acting_key.get()) is None or may_use_pool(state, key, pool_name)


def visible_pools(state: MetaState) -> list[Pool]:
    return [each for each in state.pools.values() if is_pool_visible(state, each.name)]


def visible_projects(state: MetaState) -> list[Project]:
    if not is_limited():
        return list(state.projects.values())
    return [own] if (own := state.projects.get(own_project())) else []


def visible_ids(state: MetaState, by: By = By.POOL_VOLUME, pool_name: str = "") -> Sequence[int]:
    """The sorted ids of the volumes, snapshots or trash that the acting key may see, in one pool or
    in all. It costs no more than the key's own records. A key's pool replaces `pool_name`.
    """
    index, pool_name = state.snapshots, own_pool() or pool_name
    found = [state.ids_in_pool(by, pool_name)] if pool_name else []
    if own_project():
        found.append(index.find(_BY_PREFIX[by], own_project()))
    if found:
        return common_ids(*found)
    if by is By.POOL_TRASH:
        return sorted(state.trash)
    return state.plain_ids if by is By.POOL_VOLUME else index.listed_ids


def provisioned_bytes(state: MetaState, pool: Pool) -> int:
    """The sizes of the pool's volumes that the acting key may see."""
    if project := own_project():
        return state.prefix_bytes[project, pool.pool_id]
    return state.provisioned_bytes[pool.pool_id]


def visible_among(state: MetaState, volume_ids: Collection[int]) -> Collection[int]:
    """Takes a table of plain volumes by their ids, such as that of the shares."""
    return [i for i in visible_ids(state) if i in volume_ids] if is_limited() else volume_ids


def is_policy_visible(policy: Policy) -> bool:
    return (key := acting_key.get()) is None or policy_in_scope(key, policy)


def is_visible(state: MetaState, volume_id: int) -> bool:
    return (key := acting_key.get()) is None or in_scope(state, key, volume_id)


def is_task_visible(state: MetaState, transfer_id: int) -> bool:
    return (key := acting_key.get()) is None or transfer_in_scope(state, key, transfer_id)


def narrow(items: Any, is_own: Callable[[Any], bool]) -> None:
    """Removes the items of others from a list in an answer, if the key is limited.

    A page can become empty here and still name a next page.
    """
    for index in reversed(range(len(items))) if is_limited() else ():
        if not is_own(items[index]):
            del items[index]


def own_request_id(request_id: bytes) -> bytes:
    """Each key has request ids of its own, so it can neither fetch the remembered answer to another
    caller's request nor undo that request. The handler refuses an id of another length.
    """
    if (key := acting_key.get()) is None or len(request_id) != 16:
        return request_id
    return hashlib.sha256(request_id + key.name.encode()).digest()[:16]
