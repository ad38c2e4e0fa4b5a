"""Removes from an answer what its key may not see. Thread: the asyncio loop.

A page can become empty here and still name a next page. ListSnapshots and GetActivity have no such
field, so their handlers filter before they apply their limits.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from curve_py.access.key import Role
from curve_py.proto import meta_pb2 as pb
from metaserver.domain.key_records import KeyRecord
from metaserver.domain.key_scope import in_pool, transfer_in_pool
from metaserver.domain.state import MetaState
from metaserver.entrypoints.authorization.conditions import is_assigned


def narrow(state: MetaState, key: KeyRecord, method: str, answer: Any) -> None:
    if key.pool:
        _narrow_to_pool(state, key, method, answer)
    if key.role is Role.NODE and method == "ListVolumes":
        # A fenced node needs the ids of other volumes, to recognize its stale NVMe connections.
        for listed in answer.volumes:
            volume = state.volumes.get(listed.id)
            if volume is None or not is_assigned(state, key, volume):
                listed.CopyFrom(pb.Volume(id=listed.id, uuid=listed.uuid))


def _narrow_to_pool(state: MetaState, key: KeyRecord, method: str, answer: Any) -> None:
    def is_own_name(name: str) -> bool:
        volume = state.find_volume(name, 0)
        return volume is not None and in_pool(state, key, volume.volume_id)

    def is_own_volume(item: Any) -> bool:
        return in_pool(state, key, item.volume_id)

    def is_own_task(item: Any) -> bool:
        return transfer_in_pool(state, key, item.id)

    match method:
        case "ListVolumes" | "ListTrash":
            _keep(answer.volumes, lambda each: each.pool_name == key.pool)
        case "ListPools":
            _keep(answer.pools, lambda each: each.name == key.pool)
        case "ListShares":
            _keep(answer.shares, is_own_volume)
        case "ListExports":
            _keep(answer.exports, is_own_volume)
        case "ListTasks":
            _keep(answer.transfers, is_own_task)
        case "ListTransfers":
            _keep(answer.transfers, is_own_task)
            answer.ClearField("metadata_schedule")
        case "GetClusterStatus":
            _keep(answer.snapshots.damaged_names, is_own_name)
            _keep(answer.snapshots.failed_schedules, lambda each: is_own_name(each.volume_name))
            _keep(answer.transfers.overdue, lambda each: is_own_name(each.volume_name))
            _keep(answer.transfers.orphaned.orders, lambda each: is_own_name(each.volume))
            answer.transfers.orphaned.omitted_count = 0
            _keep(answer.transfers.troubled, is_own_task)


def _keep(items: Any, is_wanted: Callable[[Any], bool]) -> None:
    for index in reversed(range(len(items))):
        if not is_wanted(items[index]):
            del items[index]
