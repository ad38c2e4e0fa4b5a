"""The controller's part of the transport nvme-tcp: admits a node to a volume's export.

The metaservers create the export with the first publication, and UnpublishVolume ends it with the
last one. Invariant: a repeated call keeps the publication's host NQN, because a new one would fence
the node. Thread: the asyncio loop.
"""

from __future__ import annotations

import time

from csi_driver.failures import unavailable
from csi_driver.nvme_host import new_host_nqn
from curve_py.errors import NoPlacementError
from curve_py.proto import gateway_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient

_WAIT_SECONDS = 25  # well within the sidecars' 60 s
_HELD_MS = 2000  # the metaserver holds each answer this long, unless the export gets ready


async def publish_through_gateways(
    client: AsyncMetaClient, volume: pb.Volume, request: pb.PublishVolumeRequest
) -> None:
    """Adds the host to `request`, and returns when it can connect. Raises CsiError, CurveError."""
    request.nvme_host.nqn = _host_nqn(volume, request.node_id) or new_host_nqn(request.node_id)
    try:
        volume = await client.call("PublishVolume", request)
    except NoPlacementError as error:  # RESOURCE_EXHAUSTED would say that the node is full
        raise unavailable(f"{error} With the Helm chart, set gateways.enabled.") from None
    question = gateway_pb2.GetExportRequest(volume_id=volume.id, wait_ms=_HELD_MS)
    deadline = time.monotonic() + _WAIT_SECONDS
    while not (export := await client.call("GetExport", question)).ready:
        if time.monotonic() > deadline:
            cause = export.problem or "They are still at work."
            raise unavailable(f"The gateways do not serve volume '{volume.name}' yet. {cause}")


def _host_nqn(volume: pb.Volume, node_id: str) -> str:
    return next((each.host_nqn for each in volume.publications if each.node_id == node_id), "")
