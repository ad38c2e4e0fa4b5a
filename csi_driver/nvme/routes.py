"""Asks the metaservers how this node reaches a volume, and which volume has a given UUID.

Addresses and rights come from the export's record and never from a request's context, because
Kubernetes keeps a context unchanged while gateways come and go. Thread: the asyncio loop.
"""

from __future__ import annotations

import ipaddress

from csi_driver.handle import Handle, Transport
from csi_driver.nvme.paths import Gateway, Route
from curve_py.errors import NotFoundError
from curve_py.proto import gateway_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient
from curve_py.volume_map import split_address


class Routes:
    """Every method raises CurveError."""

    def __init__(self, node_id: str, client: AsyncMetaClient) -> None:
        self._node_id = node_id
        self._client = client
        self._handles: dict[str, Handle | None] = {}  # by UUID; None: no export of this cluster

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
        self._handles[handle.uuid] = handle
        paths = sorted(export.paths, key=lambda path: path.gateway != export.active)
        gateways = tuple(map(_gateway, paths))
        return Route(host.nqn, host.read_only, export.size_bytes, gateways, export.problem)

    async def handles(self, connected: set[str]) -> dict[str, Handle]:
        """The volumes among the UUIDs of all connected subsystems, which is all that sysfs tells a
        restarted driver. The others may belong to the driver of another cluster.
        """
        exported = await self._exported() if connected - self._handles.keys() else {}
        self._handles = {uuid: self._handles.get(uuid) or exported.get(uuid) for uuid in connected}
        return {uuid: handle for uuid, handle in self._handles.items() if handle}

    async def _exported(self) -> dict[str, Handle]:
        found = {}
        after_volume_id = 0
        while True:
            request = pb.ListExportsRequest(after_volume_id=after_volume_id)
            page: pb.ListExportsResponse = await self._client.call("ListExports", request)
            for export in page.exports:
                found[export.uuid] = Handle(export.volume_id, export.uuid, Transport.NVME_TCP)
            if not (after_volume_id := page.next_after_volume_id):
                return found


def _gateway(path: pb.ExportPath) -> Gateway:
    host, port = split_address(path.address)
    return Gateway(str(ipaddress.ip_address(host)), port, path.state != pb.PATH_STATE_DOWN)
