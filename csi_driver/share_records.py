"""Reads the metaservers' record of a share, for the controller and for the node.

Invariant: a share is returned for a CSI id only if its UUID matches, so an id of another cluster
finds nothing. An error about a share that is not being served includes the metaservers' reason,
because a claim's or Pod's events are where the user looks. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable

from csi_driver.failures import not_found, unavailable
from csi_driver.proto import csi_pb2 as csi
from csi_driver.request.handle import ShareHandle
from csi_driver.request.volume_request import content_source_of, context_of
from curve_py.errors import InvalidError, NotFoundError
from curve_py.proto import share_pb2 as pb
from curve_py.service.meta_client import DEFAULT_TIMEOUT_SECONDS, AsyncMetaClient

_WAIT_SECONDS = 25.0  # a call may wait twice within the sidecars' 60 s
_UNASSIGNED_SECONDS = 3.0  # a running share server gets a share sooner than this
_POLL_SECONDS = 0.1


async def find_share(
    client: AsyncMetaClient, handle: ShareHandle, seconds: float = DEFAULT_TIMEOUT_SECONDS
) -> pb.Share | None:
    """None if the share or the directory is gone. For a directory, the record has only that one."""
    request = pb.GetShareRequest(volume_id=handle.volume_id, directory_id=handle.directory_id)
    try:
        share: pb.Share = await client.call("GetShare", request, seconds)
    except (NotFoundError, InvalidError):
        return None
    if handle.directory_id and all(directory.deleting for directory in share.directories):
        return None
    return share if share.uuid == handle.uuid else None


async def need_share(client: AsyncMetaClient, handle: ShareHandle) -> pb.Share:
    """As `find_share`. Raises CsiError (NOT_FOUND)."""
    share = await find_share(client, handle)
    if share is None:
        raise not_found(f"There is no volume {handle} in this cluster.")
    return share


async def wait_for_share(
    client: AsyncMetaClient, handle: ShareHandle, is_done: Callable[[pb.Share], bool], what: str
) -> pb.Share:
    """Polls until `is_done`. `what` completes "Share NAME has not ... yet" in the error.

    Raises CsiError (UNAVAILABLE, on which Kubernetes asks again).
    """
    began = time.monotonic()
    while not is_done(share := await need_share(client, handle)):
        if time.monotonic() - began > (_WAIT_SECONDS if share.server else _UNASSIGNED_SECONDS):
            cause = share.problem or share.report.warning or "Its server is still at work."
            raise unavailable(f"Share '{share.name}' has not {what} yet. {cause}")
        await asyncio.sleep(_POLL_SECONDS)
    return share


def is_served(share: pb.Share) -> bool:
    return share.report.serving and not share.problem


def publication_of(share: pb.Share, handle: ShareHandle, node_id: str) -> pb.ShareClient | None:
    wanted = (node_id, handle.directory_id)
    return next((c for c in share.clients if (c.node_id, c.directory_id) == wanted), None)


def describe_share(share: pb.Share) -> dict[int, csi.ListVolumesResponse.Entry]:
    """The share and the directories in its record, by directory id in rising order."""
    sizes = {0: share.size_bytes} | {
        d.id: d.size_bytes for d in share.directories if not d.deleting
    }
    entries = {
        directory_id: csi.ListVolumesResponse.Entry(
            volume=csi.Volume(
                volume_id=str(ShareHandle(share.volume_id, share.uuid, directory_id)),
                capacity_bytes=size_bytes,
                content_source=None if directory_id else content_source_of(share),
            ),
            status=csi.ListVolumesResponse.VolumeStatus(),
        )
        for directory_id, size_bytes in sorted(sizes.items())
    }
    entries[0].volume.volume_context.update(context_of(share))
    for client in share.clients:
        entries[client.directory_id].status.published_node_ids.append(client.node_id)
    return entries
