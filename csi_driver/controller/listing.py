"""ListVolumes: volumes, shares and the directories of shares, as pages of CSI entries.

A token names the last entry of its page, so it stays right however many volumes come and go. It is
`VOLUME` after a volume, or after a share with all its directories. It is `VOLUME-DIRECTORY` within
a share, where directory 0 is the share's own entry. Thread: the asyncio loop.
"""

from __future__ import annotations

import re

from csi_driver.failures import aborted
from csi_driver.proto import csi_pb2 as csi
from csi_driver.request.handle import Handle, ShareHandle, Transport
from csi_driver.request.parameters import parse_transport
from csi_driver.request.volume_request import content_source_of, context_of
from csi_driver.share_records import describe_share, find_share
from curve_py.linux.luks.header import LABEL, LABEL_VALUE
from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient

ENTRIES_MAX = 1000
_TOKEN = re.compile(r"([0-9]{1,19})(?:-([0-9]{1,19}))?")


def describe_volume(volume: pb.Volume, encrypted: bool = False) -> csi.ListVolumesResponse.Entry:
    """`encrypted`: the caller knows that it is, even if it lacks the label."""
    context = context_of(volume)
    transport = parse_transport(context)
    if volume.publications:  # a static PersistentVolume may have chosen the other transport
        transport = Transport.NVME_TCP if volume.publications[0].host_nqn else Transport.AGENT
    encrypted |= volume.labels.get(LABEL) == LABEL_VALUE
    handle = Handle(volume.id, volume.uuid, transport, encrypted)
    return csi.ListVolumesResponse.Entry(
        volume=csi.Volume(
            volume_id=str(handle),
            capacity_bytes=max(0, volume.size_bytes - handle.header_bytes),
            volume_context=context,
            content_source=content_source_of(volume),
        ),
        status=csi.ListVolumesResponse.VolumeStatus(
            published_node_ids=[publication.node_id for publication in volume.publications]
        ),
    )


async def list_volumes(
    client: AsyncMetaClient, token: str, entries_max: int
) -> csi.ListVolumesResponse:
    """One page; `entries_max` 0 is as many as possible. Raises CsiError (ABORTED), CurveError."""
    limit = min(entries_max or ENTRIES_MAX, ENTRIES_MAX)
    after_volume_id, last_listed = _parse_token(token)
    page = await client.call(
        "ListVolumes", pb.ListVolumesRequest(after_volume_id=after_volume_id, limit=limit)
    )
    response = csi.ListVolumesResponse()
    for volume in page.volumes:
        if len(response.entries) == limit:
            response.next_token = str(after_volume_id)
            return response
        entries = await _entries_of(client, volume)
        left = [each for each in entries if (volume.id, each) > last_listed]
        fitting = left[: limit - len(response.entries)]
        response.entries.extend(entries[each] for each in fitting)
        if fitting != left:
            response.next_token = f"{volume.id}-{fitting[-1]}"
            return response
        after_volume_id = volume.id
    if page.next_after_volume_id:
        response.next_token = str(page.next_after_volume_id)
    return response


def _parse_token(token: str) -> tuple[int, tuple[int, int]]:
    """The last volume that was listed in full, and the volume and directory of the last entry."""
    found = _TOKEN.fullmatch(token or "0")
    if found is None or int(found[1]) >= 1 << 63:
        raise aborted(f"'{token}' is no token of an earlier page.")
    volume_id = int(found[1])
    if found[2] is None:
        return volume_id, (volume_id, 0)
    return max(0, volume_id - 1), (volume_id, int(found[2]))


async def _entries_of(
    client: AsyncMetaClient, volume: pb.Volume
) -> dict[int, csi.ListVolumesResponse.Entry]:
    """The volume's entries by directory id, in rising order. The volume itself has the id 0."""
    if not volume.is_share:
        return {0: describe_volume(volume)}
    share = await find_share(client, ShareHandle(volume.id, volume.uuid))
    return {} if share is None else describe_share(share)
