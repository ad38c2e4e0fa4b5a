"""The calls of curve.v1.MetaService that concern gateways; meta_servicer.py adds the others.

Each parses its request, calls the service and converts the result. A command about an export
enters the log only after a gateway has registered, so that a mistyped request does not rule out a
downgrade. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from curve_py.access.credential import Credential
from curve_py.errors import NotFoundError
from curve_py.nvme import parse_host_nqn
from curve_py.proto import gateway_pb2 as pb
from curve_py.proto.common_pb2 import Empty
from metaserver.bootstrap import Member
from metaserver.domain import commands as cmd
from metaserver.domain.entities import Done, Export, Volume
from metaserver.domain.publications import PUBLICATIONS_MAX
from metaserver.entrypoints import convert, convert_gateways
from metaserver.entrypoints.servicer_base import ServicerBase
from metaserver.service.gateways import Gateways
from metaserver.service.metaserver import Metaserver

_WAIT_SECONDS_MAX = 3.0  # well within one try of a client


class GatewayServicer(ServicerBase):
    def __init__(
        self,
        metaserver: Metaserver,
        gateways: Gateways,
        members: Sequence[Member],
        credential: Credential,
    ) -> None:
        ServicerBase.__init__(self, metaserver, members, credential)
        self._gateways = gateways

    # --- Exports --------------------------------------------------------------------------------

    async def CreateExport(self, request: pb.CreateExportRequest, _: Any) -> pb.Export:
        volume = await self._volume_of(request)
        await self._meta.change(
            cmd.CreateExport(
                request_id=convert.request_id_of(request.header),
                volume_id=volume.volume_id,
                hosts=tuple(map(convert_gateways.host_of, request.hosts)),
                any_host=request.any_host,
                read_only=request.read_only,
                gateways=convert_gateways.names_of(request.gateways),
                up=self._candidates(volume),
            )
        )
        return self._export_message(volume)

    async def _publish_export(
        self, command: cmd.PublishVolume, host: pb.HostAccess, seconds: float
    ) -> None:
        volume = await self._meta.get_volume("", command.volume_id)
        await self._meta.change(
            cmd.PublishExport(
                request_id=command.request_id,
                publication=replace(command, request_id=b"", publications_max=PUBLICATIONS_MAX),
                host=convert_gateways.host_of(host),
                up=self._candidates(volume),
            )
        )
        await self._meta.shut_out(volume.volume_id, seconds)  # it may have replaced a host

    def _candidates(self, volume: Volume) -> tuple[str, ...]:
        if volume.volume_id in self._replicator.state.exports:
            return self._gateways.heartbeats.up()  # in case it ends before the command is applied
        return self._gateways.candidates()

    async def GetExport(self, request: pb.GetExportRequest, context: Any) -> pb.Export:
        volume = await self._volume_of(request)
        seconds = min(request.wait_ms / 1000, _WAIT_SECONDS_MAX, convert.seconds_left(context))
        await self._gateways.wait_ready(volume.volume_id, seconds)
        return self._export_message(volume)

    async def ListExports(self, request: pb.ListExportsRequest, _: Any) -> pb.ListExportsResponse:
        convert.check_header(request.header)
        state, heartbeats = await self._replicator.read_barrier(), self._gateways.heartbeats
        gateways = convert_gateways.gateway_messages(state, heartbeats)
        answer, size_bytes = pb.ListExportsResponse(gateways=gateways), 0
        for volume_id in sorted(i for i in state.exports if i > request.after_volume_id):
            if size_bytes > convert_gateways.PAGE_BYTES:
                answer.next_after_volume_id = answer.exports[-1].volume_id
                break
            answer.exports.append(self._export_message(state.volumes[volume_id]))
            size_bytes += answer.exports[-1].ByteSize()
        return answer

    async def UpdateExport(self, request: pb.UpdateExportRequest, context: Any) -> pb.Export:
        volume = await self._volume_of(request)
        await self._meta.change(
            cmd.UpdateExport(
                request_id=convert.request_id_of(request.header),
                volume_id=self._export_of(volume).volume_id,
                allow=tuple(map(convert_gateways.host_of, request.allow)),
                disallow=tuple(map(parse_host_nqn, request.disallow)),
                sets_any_host=request.HasField("any_host"),
                any_host=request.any_host,
                gateways=convert_gateways.names_of(request.gateways),
            )
        )
        await self._meta.shut_out(volume.volume_id, convert.seconds_left(context))
        return self._export_message(volume)

    async def DeleteExport(
        self, request: pb.DeleteExportRequest, context: Any
    ) -> pb.DeleteExportResponse:
        volume = await self._volume_of(request)
        command = cmd.DeleteExport(convert.request_id_of(request.header), volume.volume_id)
        state, was_exported = self._replicator.state, False
        export = state.exports.get(volume.volume_id)
        if export is not None and not (request.force or export.published):
            await self._gateways.check_disconnected(export, volume.name)
        if export is not None or command.request_id in state.remembered:
            was_exported = await self._meta.change(command) == Done(changed=True)
        await self._meta.shut_out(volume.volume_id, convert.seconds_left(context))
        return pb.DeleteExportResponse(was_exported=was_exported)

    async def _volume_of(self, request: Any) -> Volume:
        convert.check_header(request.header)
        convert.check_reference(request.name, request.volume_id)
        return await self._meta.get_volume(request.name, request.volume_id)

    def _export_of(self, volume: Volume) -> Export:
        export = self._replicator.state.exports.get(volume.volume_id)
        if export is None:
            raise NotFoundError(
                f"Volume '{volume.name}' is not exported on gateways.",
                f"Export it with: curve gateway export {volume.name}",
            )
        return export

    def _export_message(self, volume: Volume) -> pb.Export:
        return convert_gateways.export_message(
            self._replicator.state, self._gateways.heartbeats, self._export_of(volume)
        )

    # --- Gateways -------------------------------------------------------------------------------

    async def RemoveGateway(self, request: pb.RemoveGatewayRequest, _: Any) -> Empty:
        request_id = convert.request_id_of(request.header)
        await self._gateways.remove(cmd.RemoveGateway(request_id, request.name))
        return Empty()

    async def GatewayHeartbeat(
        self, request: pb.GatewayHeartbeatRequest, _: Any
    ) -> pb.GatewayHeartbeatResponse:
        convert.check_header(request.header)
        convert_gateways.check_heartbeat(request)
        await self._replicator.read_barrier()
        exports = await self._gateways.poll(request)
        return convert_gateways.heartbeat_answer(self._replicator.state, exports, request.reports)
