"""The RPCs about gateways and their exports."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

from curve_py.access.key import Role
from curve_py.base.command_text import command_text
from curve_py.errors import InvalidError, NotFoundError
from curve_py.proto import gateway_pb2 as pb
from curve_py.proto.common_pb2 import Empty
from curve_py.records.nvme import parse_host_nqn
from metaserver.api.conditions import assigned
from metaserver.api.convert import request_id_of, seconds_left
from metaserver.api.rpc import CLUSTER_ADMINS, PROVISIONERS, VIEWERS, Calls, rpc, to
from metaserver.domain.key_scope import check_not_revoked, forbid
from metaserver.domain.results import Done
from metaserver.domain.state import MetaState
from metaserver.domain.touches import VOLUME
from metaserver.features.access.records import KeyRecord
from metaserver.features.attachments.commands.publications import PUBLICATIONS_MAX, PublishVolume
from metaserver.features.attachments.consent import check_raw
from metaserver.features.gateways.commands.exports import (
    CreateExport,
    DeleteExport,
    PublishExport,
    UpdateExport,
)
from metaserver.features.gateways.commands.gateways import RemoveGateway
from metaserver.features.gateways.convert import (
    PAGE_BYTES,
    check_heartbeat,
    export_message,
    gateway_messages,
    heartbeat_answer,
    host_of,
    hosts_of,
    names_of,
)
from metaserver.features.gateways.duties import Gateways
from metaserver.features.gateways.records import Export
from metaserver.features.volumes.records import Volume
from metaserver.service.acting_key import visible_among
from metaserver.service.passes import in_slices

_WAIT_SECONDS_MAX = 3.0  # well within one try of a client


def as_own_gateway(_: MetaState, key: KeyRecord, request: Any) -> None:
    if request.name != key.subject:
        forbid(key, f"act as gateway {request.name!r:.80}", "Give the gateway its key's name.")


@dataclass
class GatewayCalls(Calls):
    _gateways: Gateways

    @rpc(PROVISIONERS, VOLUME)
    async def CreateExport(self, request: pb.CreateExportRequest, _: Any) -> pb.Export:
        volume = await self._volume_of(request)
        check_raw(self._state, volume, raw=request.raw)
        await self._meta.change(
            CreateExport(
                request_id=request_id_of(request.header),
                volume_id=volume.volume_id,
                hosts=self._gateways.servable(hosts_of(request.hosts)),
                any_host=request.any_host,
                read_only=request.read_only,
                gateways=names_of(request.gateways),
                up=self._candidates(volume),
            )
        )
        return self._export_message(volume)

    async def publish(self, command: PublishVolume, host: pb.HostAccess, seconds: float) -> None:
        volume = await self._meta.get_volume("", command.volume_id)
        check_not_revoked(self._state, command.node_id, volume.volume_id)
        await self._meta.change(
            PublishExport(
                request_id=command.request_id,
                publication=replace(command, request_id=b"", publications_max=PUBLICATIONS_MAX),
                host=self._gateways.servable((host_of(host),))[0],
                up=self._candidates(volume),
            )
        )
        await self._meta.shut_out(volume.volume_id, seconds)  # it may have replaced a host

    async def check_disconnected(self, volume_id: int, node_id: str) -> None:
        """Raises ConflictError while that node, or without one any, uses its NVMe publication."""
        export = self._state.exports.get(volume_id)
        if export is not None and export.published:
            nqns = {each.nqn for each in export.hosts if node_id in ("", each.node_id)}
            name = self._state.volumes[volume_id].name
            await self._gateways.check_disconnected(export, name, nqns)

    def _candidates(self, volume: Volume) -> tuple[str, ...]:
        if volume.volume_id in self._state.exports:
            return self._gateways.heartbeats.up()  # in case it ends before the command is applied
        return self._gateways.candidates()

    @rpc(VIEWERS | to(Role.NODE, when=assigned), VOLUME)
    async def GetExport(self, request: pb.GetExportRequest, context: Any) -> pb.Export:
        volume = await self._volume_of(request)
        seconds = min(request.wait_ms / 1000, _WAIT_SECONDS_MAX, seconds_left(context))
        await self._gateways.wait_ready(volume.volume_id, seconds)
        return self._export_message(volume)

    @rpc(VIEWERS)
    async def ListExports(self, request: pb.ListExportsRequest, _: Any) -> pb.ListExportsResponse:
        state, heartbeats = await self._replicator.read_barrier(), self._gateways.heartbeats
        gateways = gateway_messages(state, heartbeats)
        answer, size_bytes = pb.ListExportsResponse(gateways=gateways), 0
        ids = sorted(i for i in visible_among(state, state.exports) if i > request.after_volume_id)
        async for volume_id in in_slices(ids):
            if volume_id not in state.exports:
                continue
            if size_bytes > PAGE_BYTES:
                answer.next_after_volume_id = answer.exports[-1].volume_id
                break
            answer.exports.append(self._export_message(state.volumes[volume_id]))
            size_bytes += answer.exports[-1].ByteSize()
        return answer

    @rpc(PROVISIONERS, VOLUME)
    async def UpdateExport(self, request: pb.UpdateExportRequest, context: Any) -> pb.Export:
        volume = await self._volume_of(request)
        command = UpdateExport(
            request_id=request_id_of(request.header),
            volume_id=self._export_of(volume).volume_id,
            allow=self._gateways.servable(hosts_of(request.allow)),
            disallow=tuple(map(parse_host_nqn, request.disallow)),
            sets_any_host=request.HasField("any_host"),
            any_host=request.any_host,
            gateways=names_of(request.gateways),
        )
        if both := {host.nqn for host in command.allow}.intersection(command.disallow):
            raise InvalidError(f"{min(both)} is both allowed and disallowed.", "Do one.")
        if request.replace and not command.allow:
            raise InvalidError("--replace applies to named hosts.", "Name them, or leave it out.")
        keeps_omitted = bool(command.allow) and not request.replace
        await self._meta.change(replace(command, keeps_omitted=keeps_omitted))
        await self._meta.shut_out(volume.volume_id, seconds_left(context))
        return self._export_message(volume)

    @rpc(PROVISIONERS, VOLUME)
    async def DeleteExport(
        self, request: pb.DeleteExportRequest, context: Any
    ) -> pb.DeleteExportResponse:
        volume = await self._volume_of(request)
        command = DeleteExport(request_id_of(request.header), volume.volume_id)
        state, was_exported = self._state, False
        export = state.exports.get(volume.volume_id)
        if export is not None and not (request.force or export.published):
            await self._gateways.check_disconnected(export, volume.name)
        if export is not None or command.request_id in state.remembered:
            was_exported = await self._meta.change(command) == Done(changed=True)
        await self._meta.shut_out(volume.volume_id, seconds_left(context))
        return pb.DeleteExportResponse(was_exported=was_exported)

    def _export_of(self, volume: Volume) -> Export:
        export = self._state.exports.get(volume.volume_id)
        if export is None:
            raise NotFoundError(
                f"Volume '{volume.name}' is not exported on gateways.",
                command_text("Export it with: curve gateway export {}", volume.name),
            )
        return export

    def _export_message(self, volume: Volume) -> pb.Export:
        return export_message(self._state, self._gateways.heartbeats, self._export_of(volume))

    @rpc(CLUSTER_ADMINS)
    async def RemoveGateway(self, request: pb.RemoveGatewayRequest, _: Any) -> Empty:
        request_id = request_id_of(request.header)
        await self._gateways.remove(RemoveGateway(request_id, request.name))
        return Empty()

    @rpc(to(Role.GATEWAY, when=as_own_gateway))
    async def GatewayHeartbeat(
        self, request: pb.GatewayHeartbeatRequest, _: Any
    ) -> pb.GatewayHeartbeatResponse:
        check_heartbeat(request)
        await self._replicator.read_barrier()
        exports = await self._gateways.poll(request)
        return heartbeat_answer(self._state, exports, request.reports)
