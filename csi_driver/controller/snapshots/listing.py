"""ListSnapshots, and the description of snapshots whose volume the request does not name.

The list has every snapshot of the cluster, also those taken by hand or by a schedule. A token is
the number of the last snapshot of its page, so it stays right while snapshots come and go. Every
coroutine raises CsiError and CurveError. Thread: the asyncio loop.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from csi_driver.controller.listing import ENTRIES_MAX, describe_volume
from csi_driver.controller.snapshots.records import (
    describe_snapshot,
    find_snapshot,
)
from csi_driver.controller.snapshots.sources import LABEL_ENCRYPTED, by_labels
from csi_driver.failures import aborted, invalid
from csi_driver.proto import csi_pb2 as csi
from csi_driver.request.handle import Handle, ShareHandle, parse_handle, parse_share_handle
from curve_py.proto import meta_pb2
from curve_py.proto import snapshot_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient


async def list_page(
    client: AsyncMetaClient, request: csi.ListSnapshotsRequest
) -> csi.ListSnapshotsResponse:
    if request.max_entries < 0:
        raise invalid("max_entries cannot be negative.")
    token = request.starting_token or "0"
    if not re.fullmatch(r"[0-9]{1,19}", token) or int(token) >= 1 << 63:
        raise aborted(f"'{token}' is no token of an earlier page.")
    response, source = csi.ListSnapshotsResponse(), request.source_volume_id
    share = parse_share_handle(source)
    volume = share or parse_handle(source)
    if (source and volume is None) or (share and share.directory_id):
        return response
    if request.snapshot_id:
        snapshot = await find_snapshot(client, request.snapshot_id)
        page = pb.SnapshotList(snapshots=[snapshot] if snapshot else [])
    else:
        question = pb.ListSnapshotsRequest(
            volume_id=volume.volume_id if volume else 0,
            after_id=int(token),
            limit=min(request.max_entries, ENTRIES_MAX),
        )
        page = await client.call("ListSnapshots", question)
    if volume is None:
        found = await describe_snapshots(client, page.snapshots)
    else:
        ours = (each for each in page.snapshots if each.volume_uuid == volume.uuid)
        found = [describe_snapshot(each, source) for each in ours]
    for described in found:
        response.entries.add(snapshot=described)
    if page.more and found:
        response.next_token = str(page.snapshots[-1].id)
    return response


async def describe_snapshots(
    client: AsyncMetaClient, snapshots: Sequence[pb.Snapshot]
) -> list[csi.Snapshot]:
    one_of_each = {snapshot.volume_id: snapshot for snapshot in snapshots}
    one_of_each |= {each.volume_id: each for each in snapshots if LABEL_ENCRYPTED in each.labels}
    wanted = [i for i, each in one_of_each.items() if not (each.of_share or each.volume_deleted)]
    known = await _volumes_by_id(client, wanted)
    sources = {i: _source_id(each, known.get(i)) for i, each in one_of_each.items()}
    return [describe_snapshot(each, sources[each.volume_id]) for each in snapshots]


async def _volumes_by_id(client: AsyncMetaClient, ids: list[int]) -> dict[int, meta_pb2.Volume]:
    if not ids:
        return {}
    request = meta_pb2.ListVolumesRequest(limit=len(ids), volume_ids=ids)
    return {each.id: each for each in (await client.call("ListVolumes", request)).volumes}


def _source_id(snapshot: pb.Snapshot, volume: meta_pb2.Volume | None) -> str:
    """The id that ListVolumes gives the snapshot's volume, which includes its transport."""
    if snapshot.of_share:
        return str(ShareHandle(snapshot.volume_id, snapshot.volume_uuid))
    is_encrypted = bool(by_labels(snapshot.labels, snapshot.volume_id))
    handle = Handle(snapshot.volume_id, snapshot.volume_uuid, encrypted=is_encrypted)
    return str(handle) if volume is None else describe_volume(volume, is_encrypted).volume.volume_id
