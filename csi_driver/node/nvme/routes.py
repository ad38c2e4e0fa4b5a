"""Asks the metaservers how this node reaches a volume, and which volume has a given UUID.

Addresses and rights come from the export's record and never from a request's context, because
Kubernetes keeps a context unchanged while gateways come and go. Thread: the asyncio loop.
"""

from __future__ import annotations

import ipaddress
from collections import OrderedDict

from csi_driver.node.nvme.paths import Gateway, Route
from csi_driver.request.handle import Handle, Transport
from curve_py.errors import NotFoundError
from curve_py.parsing.addresses import split_address
from curve_py.proto import gateway_pb2 as pb
from curve_py.proto import meta_pb2
from curve_py.service.meta_client import AsyncMetaClient

_REMEMBERED_MAX = 16_384


class Routes:
    """Every method raises CurveError."""

    def __init__(self, node_id: str, client: AsyncMetaClient) -> None:
        self._node_id = node_id
        self._client = client
        # By UUID, the most recently used last. None: no volume of this cluster.
        self._handles: OrderedDict[str, Handle | None] = OrderedDict()

    async def find(self, handle: Handle) -> Route | None:
        """None if the volume is not published to this node through gateways."""
        request = pb.GetExportRequest(volume_id=handle.volume_id)
        try:
            export: pb.Export = await self._client.call("GetExport", request)
        except NotFoundError:
            return None
        host = next((each for each in export.hosts if each.node_id == self._node_id), None)
        if host is None or export.uuid != handle.uuid:
            return None
        self._remember(handle.uuid, handle)
        paths = sorted(export.paths, key=lambda path: path.gateway != export.active)
        gateways = tuple(map(_gateway, paths))
        return Route(host.nqn, host.read_only, export.size_bytes, gateways, export.problem)

    async def handles(self, connected: set[str]) -> dict[str, Handle]:
        """The volumes among the UUIDs of all connected subsystems, which is all that sysfs tells a
        restarted driver. The others may belong to the driver of another cluster.
        """
        listed = await self._volumes() if connected - self._handles.keys() else {}
        found = {uuid: self._handles.get(uuid) or listed.get(uuid) for uuid in connected}
        for uuid, handle in found.items():
            self._remember(uuid, handle)
        return {uuid: handle for uuid, handle in found.items() if handle}

    def _remember(self, uuid: str, handle: Handle | None) -> None:
        """A volume is not forgotten for being absent from one reading of sysfs, because it may
        have been connected since.
        """
        self._handles[uuid] = handle
        self._handles.move_to_end(uuid)
        if len(self._handles) > _REMEMBERED_MAX:
            self._handles.popitem(last=False)

    async def _volumes(self) -> dict[str, Handle]:
        """Includes volumes without an export, because that of a fenced node's volume may have
        ended.
        """
        found = {}
        after_volume_id = 0
        while True:
            request = meta_pb2.ListVolumesRequest(after_volume_id=after_volume_id)
            page: meta_pb2.ListVolumesResponse = await self._client.call("ListVolumes", request)
            for volume in page.volumes:
                found[volume.uuid] = Handle(volume.id, volume.uuid, Transport.NVME_TCP)
            if not (after_volume_id := page.next_after_volume_id):
                return found


def _gateway(path: pb.ExportPath) -> Gateway:
    host, port = split_address(path.address)
    return Gateway(str(ipaddress.ip_address(host)), port, path.state != pb.PATH_STATE_DOWN)
