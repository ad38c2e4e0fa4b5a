"""Finds and cancels the tasks that back up a snapshot.

The metaservers keep every unfinished task, but only the most recent of the others. Every coroutine
raises CurveError. Thread: the asyncio loop.
"""

from __future__ import annotations

import contextlib

from csi_driver.controller.snapshots.records import LABEL_BACKUP
from curve_py.errors import NotFoundError
from curve_py.proto import snapshot_pb2
from curve_py.proto import transfer_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient

_ENDED = ("done", "cancelled")


async def list_backups(client: AsyncMetaClient, snapshot_id: int = 0) -> list[pb.Transfer]:
    """The backups of one snapshot, or of all snapshots for the id 0. The oldest comes first."""
    answer = await client.call("ListTransfers", pb.ListTransfersRequest(volume_id=snapshot_id))
    return [each for each in answer.transfers if each.kind == "backup"]


async def unfinished(
    client: AsyncMetaClient, snapshot: snapshot_pb2.Snapshot, url: str
) -> pb.Transfer | None:
    found = await list_backups(client, snapshot.id)
    return next((each for each in found if each.url == url and each.state not in _ENDED), None)


async def cancel(client: AsyncMetaClient, snapshot: snapshot_pb2.Snapshot) -> bool:
    """Cancels the backup that the snapshot's class has ordered, but none that a user has. Returns
    whether there was one.
    """
    url = snapshot.labels.get(LABEL_BACKUP)
    for each in await list_backups(client, snapshot.id):
        if each.state not in _ENDED and (each.schedule or each.url == url):
            with contextlib.suppress(NotFoundError):
                await client.call("CancelTransfer", pb.ChangeTransferRequest(transfer_id=each.id))
            return True
    return False
