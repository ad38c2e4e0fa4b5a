"""The routes for tasks: moving replicas, backups and loads. Thread: the asyncio loop."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated

from fastapi import Path

from curve_py.client.replicas import operations as replica_operations
from curve_py.client.transfers import operations as transfer_operations
from curve_py.errors import InvalidError
from curve_py.proto.transfer_pb2 import ListTransfersRequest, TransferPage
from curve_py.records.replicas import TaskList, task_list
from curve_py.records.transfers import TransferInfo
from metaserver.api.rest import shapes
from metaserver.api.rest.backend import Cluster
from metaserver.api.rest.identity import OfVolume
from metaserver.api.rest.permissions import needs
from metaserver.api.rest.routers import api_router
from metaserver.api.rest.shapes import PAGE_MAX, After, Limit

router = api_router("/tasks", tag="tasks")

TaskId = Annotated[int, Path(ge=1, lt=shapes.ID_END)]


@dataclass(frozen=True)
class TaskPage(shapes.Page, TaskList):
    pass


@router.get("")
@needs("ListTasks")
async def list_tasks(
    cluster: Cluster,
    volume: shapes.Filter = "",
    volume_id: OfVolume = 0,
    after: After = 0,
    limit: Limit = PAGE_MAX,
) -> TaskPage:
    """The moves of replicas, and a page of the backups, loads, moves between pools and flattenings
    (`transfers`) of one volume or of all.
    """
    if volume and volume_id:
        raise InvalidError("`volume` and `volume_id` exclude each other.", "Give one.")
    page = await cluster.run(replica_operations.task_page(after, 1 if volume_id else limit, volume))
    if volume_id:
        part = TransferPage(after_id=after, limit=limit)
        request = ListTransfersRequest(volume_id=volume_id, page=part)
        own = await cluster.client.call("ListTransfers", request)
        del page.transfers[:]
        page.transfers.extend(own.transfers)
        page.next_after_id = own.next_after_id
    return shapes.extended(TaskPage, task_list(page), next=page.next_after_id or None)


@router.get("/{task_id}")
@needs("ListTransfers")
async def get_task(cluster: Cluster, task_id: TaskId) -> TransferInfo:
    """One backup, load, move between pools or flattening."""
    return await cluster.run(transfer_operations.get(task_id))


@router.post("/{task_id}/cancel")
@needs("CancelTransfer")
async def cancel_task(cluster: Cluster, task_id: TaskId) -> TransferInfo:
    return await cluster.run(transfer_operations.cancel(task_id))
