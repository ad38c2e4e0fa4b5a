"""The RPCs about attachments, publications, nodes and volume maps (R12)."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import asdict, dataclass, replace
from typing import Any

from curve_py.access.key import Role
from curve_py.access.keyring import Adoption, Keyring
from curve_py.base import clock
from curve_py.base.types import NODE_CHARACTERS_MAX
from curve_py.errors import FencedError, InvalidError, NotFoundError
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.common_pb2 import Empty
from curve_py.proto.gateway_pb2 import HostAccess
from curve_py.rules.holders import is_exporter
from curve_py.service.callers import caller
from metaserver.api.conditions import as_own_node
from metaserver.api.convert import (
    any_content_of,
    attachment_message,
    check_header,
    check_reference,
    mode_of,
    request_id_of,
    seconds_left,
)
from metaserver.api.rpc import (
    ADMINS,
    CLIENTS,
    MOUNTERS,
    PROVISIONERS,
    Calls,
    check_role,
    rpc,
    to,
)
from metaserver.domain import key_scope, mirrors
from metaserver.domain.key_scope import check_writer, forbid, holds
from metaserver.domain.log_version import LOG_0_7
from metaserver.domain.state import MetaState
from metaserver.domain.touches import VOLUME, VOLUME_ID
from metaserver.features.access.records import KeyRecord
from metaserver.features.attachments.attaching import Attachments
from metaserver.features.attachments.commands.attaching import (
    AttachVolume,
    DetachVolume,
    check_attach,
    check_detach,
)
from metaserver.features.attachments.commands.encryption import MarkEncrypted
from metaserver.features.attachments.commands.publications import (
    PublishVolume,
    RegisterNode,
    SetVolumeContent,
    UnpublishVolume,
    node_characters_max,
    node_to_forget,
    outdated_nodes,
)
from metaserver.features.attachments.consent import check_raw, check_raw_attach
from metaserver.features.attachments.maps import EncodedMap
from metaserver.features.attachments.places import place_of
from metaserver.features.attachments.records import Attachment, AttachMode, Node
from metaserver.features.attachments.users import check_unused, end_predecessors
from metaserver.features.volumes.records import VolumeContent
from metaserver.service.acting_key import acting_key, own_pool, own_request_id
from metaserver.service.cluster_version import too_old

_HOLDER_CHARACTERS_MAX = 256


def _ticket_issuer(keyring: Keyring) -> Keyring | None:
    """None if this call gets no ticket. A ticket is a secret, so it travels only over TLS."""
    who = caller.get()
    return keyring if keyring.access >= Adoption.USED and who and who.tls else None


def own_attachment(state: MetaState, key: KeyRecord, request: Any) -> None:
    found = key_scope.named_attachment(state, request)
    if found and not holds(state, key, found):
        forbid(key, "get the map of another client's attachment")


def _stalled(state: MetaState, request: pb.ReportStallRequest) -> Attachment | None:
    volume = state.volumes.get(request.volume_id)
    attachments = volume.attachments if volume else ()
    return next((each for each in attachments if each.epoch == request.epoch), None)


def own_stall(state: MetaState, key: KeyRecord, request: Any) -> None:
    found = _stalled(state, request)
    if found and not holds(state, key, found):
        forbid(key, "report for another client's attachment")


def _node_of(key: KeyRecord | None, request: pb.AttachVolumeRequest) -> str:
    """An export that has a node's key acts as that node."""
    if key and key.role is Role.NODE and is_exporter(request.holder):
        return request.node_id or key.subject
    return request.node_id


def attachable(state: MetaState, key: KeyRecord, request: Any) -> None:
    command = AttachVolume(
        request_id=b"",
        at_ms=0,
        name=request.name,
        volume_id=request.volume_id,
        mode=mode_of(request.mode),
        holder=request.holder,
        refuse_when_attached=not request.steal,
        node_id=_node_of(key, request) if state.log_version >= LOG_0_7 else request.node_id,
        continues=request.continues_attachment_id,
        gateway=request.gateway,
        migrate=request.migrate,
    )
    check_attach(state, key, command)


def _check_place(request: pb.AttachVolumeRequest | pb.WatchVolumeMapRequest) -> None:
    if max(len(request.host), len(request.zone)) > NODE_CHARACTERS_MAX:
        raise InvalidError(
            f"A client's host and zone have at most {NODE_CHARACTERS_MAX} characters.",
            "Set CURVE_HOST and CURVE_ZONE to names that `curve chunkserver list` shows.",
        )


def _check_hand_over(request: pb.PublishVolumeRequest) -> None:
    if request.migrate and request.steal:
        raise InvalidError("A migration takes the volume from nobody.", "Leave out `steal`.")
    if request.migrate and mode_of(request.mode) is not AttachMode.EXCLUSIVE:
        raise InvalidError("Only an exclusive publication can migrate.", "Leave out `migrate`.")
    if (request.migrate or request.steal) and request.HasField("nvme_host"):
        raise InvalidError("An NVMe host cannot migrate or steal a volume.", "Unpublish it first.")


def map_message(encoded: EncodedMap) -> pb.VolumeMap:
    return pb.VolumeMap(
        volume_id=encoded.volume_id,
        map_version=encoded.map_version,
        encoded=encoded.encoded,
        qos=asdict(encoded.qos) if encoded.qos else None,
        ticket=asdict(encoded.ticket) if encoded.ticket else None,
        exclusive=encoded.exclusive,
        distances=encoded.distances,
        moving=encoded.moving,
    )


def node_message(node: Node) -> pb.Node:
    return pb.Node(
        node_id=node.node_id,
        zone=node.zone,
        registered_at_ms=node.registered_at_ms,
        volumes_max=node.volumes_max,
    )


def content_of(value: pb.VolumeContent) -> VolumeContent:
    content = any_content_of(value)
    if content in (VolumeContent.UNKNOWN, VolumeContent.NEW):
        raise InvalidError("A volume is marked as raw, ext4 or xfs.")
    return content


@dataclass
class AttachmentCalls(Calls):
    _attachments: Attachments
    _publish_export: Callable[[PublishVolume, HostAccess, float], Awaitable[None]]
    _check_disconnected: Callable[[int, str], Awaitable[None]]  # of a volume's id and a node

    @rpc(ADMINS | to(*CLIENTS, when=attachable), VOLUME)
    async def AttachVolume(
        self, request: pb.AttachVolumeRequest, context: Any
    ) -> pb.AttachVolumeResponse:
        check_reference(request.name, request.volume_id)
        if not request.holder or len(request.holder) > _HOLDER_CHARACTERS_MAX:
            raise InvalidError(
                f"An attach names its holder in 1 to {_HOLDER_CHARACTERS_MAX} characters."
            )
        key = acting_key.get()
        if key and mirrors.is_worker(request.holder):  # whose attachments make no events
            check_role(key, "StepMirror")
        state = await self._replicator.read_barrier()
        if not request.HasField("steal"):  # before version 0.6.0
            raise too_old("This client")
        check_raw_attach(state, request)
        command = AttachVolume(
            request_id=request_id_of(request.header),
            at_ms=clock.now_ms(),
            name=request.name,
            volume_id=request.volume_id,
            mode=mode_of(request.mode),
            holder=request.holder,
            refuse_when_attached=not request.steal,
            node_id=_node_of(key, request),
            published=request.published,
            continues=request.continues_attachment_id,
            gateway=request.gateway,
            gateway_generation=request.gateway_generation if request.gateway else 0,
            migrate=request.migrate and not request.continues_attachment_id,
            knows_exact_size=True,
        )
        _check_place(request)
        host, zone = place_of(self._state, request)
        pid = request.pid if self._state.log_version >= LOG_0_7 else 0
        command = replace(command, host=host, zone=zone, pid=pid)
        if command.migrate and (command.mode is not AttachMode.EXCLUSIVE or command.gateway):
            raise InvalidError("Only an exclusive attachment can migrate.")
        has_other_rule = command.migrate or command.continues or command.gateway or command.node_id
        if not (request.steal or has_other_rule):
            await end_predecessors(self._meta, command, request.ended_attachment_ids)
        answer = await self._attachments.attach(
            command, seconds_left(context), request.continues_epoch
        )
        issuer = _ticket_issuer(self._credential.keyring())
        return pb.AttachVolumeResponse(
            attachment=attachment_message(answer.volume, answer.attachment),
            map=map_message(self._attachments.encode_map(answer.volume, answer.attachment, issuer)),
            fenced=[attachment_message(answer.volume, a) for a in answer.fenced],
            sector_bytes=answer.volume.sector_bytes,
        )

    @rpc(ADMINS | to(*CLIENTS, when=check_detach), VOLUME_ID)
    async def DetachVolume(
        self, request: pb.DetachVolumeRequest, context: Any
    ) -> pb.DetachVolumeResponse:
        if len(request.attach_request_id) not in (0, 16):
            raise InvalidError("A request id has 16 bytes.")
        if request.unless_in_use:
            volume = await self._meta.get_volume("", request.volume_id)
            named = [a for a in volume.attachments if a.attachment_id == request.attachment_id]
            if volume.volume_id not in self._state.exports:  # which the command refuses anyway
                await check_unused(self._meta, volume.name, named)
        result = await self._meta.change(
            DetachVolume(
                request_id=request_id_of(request.header),
                volume_id=request.volume_id,
                attachment_id=request.attachment_id,
                attach_request_id=own_request_id(request.attach_request_id),
            )
        )
        if request.wait_fenced:
            await self._meta.shut_out(result.volume_id, seconds_left(context))
        return pb.DetachVolumeResponse(was_attached=result.was_attached)

    @rpc(to(Role.NODE, when=as_own_node))
    async def RegisterNode(self, request: pb.RegisterNodeRequest, _: Any) -> pb.Node:
        request_id, node_id = request_id_of(request.header), request.node_id
        command = RegisterNode(
            request_id, clock.now_ms(), node_id, request.zone, request.volumes_max
        )
        state = await self._replicator.read_barrier()
        node = state.nodes.get(command.node_id)
        if node is None or (node.zone, node.volumes_max) != (command.zone, command.volumes_max):
            command = replace(command, characters_max=node_characters_max(command))
            node = await self._meta.change(replace(command, instead_of=node_to_forget(state)))
        return node_message(node)

    @rpc(to(Role.NODE, when=as_own_node))
    async def TakeSyncOrders(self, request: pb.TakeSyncOrdersRequest, _: Any) -> pb.SyncOrders:
        check_header(request.header)
        if request.node_id not in (await self._replicator.read_barrier()).nodes:
            raise NotFoundError("The node is not registered.")
        batch, volume_ids = await self._meta.health.sync_orders.take(
            request.node_id, request.finished_batch, self._replicator.require_leader
        )
        return pb.SyncOrders(batch=batch, volume_ids=sorted(volume_ids))

    @rpc(PROVISIONERS, VOLUME_ID)
    async def PublishVolume(self, request: pb.PublishVolumeRequest, context: Any) -> pb.Volume:
        check_reference("", request.volume_id)
        command = PublishVolume(
            request_id=request_id_of(request.header),
            at_ms=clock.now_ms(),
            volume_id=request.volume_id,
            node_id=request.node_id,
            mode=mode_of(request.mode),
            single_node=request.single_node,
            migrate=request.migrate,
            steal=request.steal,
        )
        _check_hand_over(request)
        if self._state.restoration:
            for node_id in outdated_nodes(await self._replicator.read_barrier(), command):
                ending = UnpublishVolume(b"", request.volume_id, node_id)
                await self._replicator.submit(ending, "It was older than the metadata's restore.")
        if request.HasField("nvme_host"):
            volume = await self._meta.get_volume("", request.volume_id)
            check_raw(self._state, volume, raw=request.raw)
            await self._publish_export(command, request.nvme_host, seconds_left(context))
        else:
            await self._attachments.publish(command)
        if command.steal:
            await self._meta.shut_out(command.volume_id, seconds_left(context))
        volume = await self._meta.get_volume("", request.volume_id)
        return self._volume_message(volume)

    @rpc(PROVISIONERS, VOLUME_ID)
    async def UnpublishVolume(
        self, request: pb.UnpublishVolumeRequest, context: Any
    ) -> pb.UnpublishVolumeResponse:
        check_reference("", request.volume_id)
        if request.unless_in_use:
            volume = await self._meta.get_volume("", request.volume_id)
            nodes = {p.node_id for p in volume.publications if request.node_id in ("", p.node_id)}
            await self._check_disconnected(volume.volume_id, request.node_id)
            named = [each for each in volume.attachments if each.node_id in nodes]
            await check_unused(self._meta, volume.name, named)
        command = UnpublishVolume(request_id_of(request.header), request.volume_id, request.node_id)
        result = await self._attachments.unpublish(command, seconds_left(context))
        return pb.UnpublishVolumeResponse(was_published=result.was_published)

    @rpc(PROVISIONERS | to(*MOUNTERS, when=check_writer), VOLUME_ID)
    async def SetVolumeContent(self, request: pb.SetVolumeContentRequest, _: Any) -> pb.Volume:
        check_reference("", request.volume_id)
        request_id = request_id_of(request.header)
        if request.encrypted:
            return await self._change_volume(MarkEncrypted(request_id, request.volume_id))
        content = content_of(request.content)
        return await self._change_volume(SetVolumeContent(request_id, request.volume_id, content))

    @rpc(to(Role.ADMIN, *CLIENTS, when=own_attachment), VOLUME_ID)
    async def GetVolumeMap(self, request: pb.GetVolumeMapRequest, _: Any) -> pb.VolumeMap:
        issuer = _ticket_issuer(self._credential.keyring())
        return map_message(
            await self._attachments.volume_map(
                request.volume_id, request.attachment_id, request.epoch, issuer
            )
        )

    @rpc(to(Role.ADMIN, *CLIENTS, when=own_stall), VOLUME_ID)
    async def ReportStall(self, request: pb.ReportStallRequest, _: Any) -> Empty:
        self._replicator.require_leader()
        report = None
        if (attachment := _stalled(self._state, request)) and request.HasField("stall"):
            if len(request.stall.store_id) not in (0, 16):
                raise InvalidError("A store id has 16 bytes.")
            request.stall.DiscardUnknownFields()
            name = self._state.volumes[request.volume_id].name
            report = pb.VolumeStall(volume_name=name, holder=attachment.holder, stall=request.stall)
        self._meta.health.stalls.note(request.volume_id, request.epoch, report)
        return Empty()

    @rpc(to(Role.ADMIN, *CLIENTS, when=own_attachment), VOLUME_ID)
    async def WatchVolumeMap(
        self, request: pb.WatchVolumeMapRequest, _: Any
    ) -> AsyncIterator[pb.VolumeMapEvent]:
        check_header(request.header)
        _check_place(request)
        # The stream ends with this keyring, so that the caller must be admitted under the next one
        # before it gets a ticket of that one.
        keyring = self._credential.keyring()
        maps = self._attachments.watch_map(
            request.volume_id,
            request.attachment_id,
            request.epoch,
            request.known_map_version,
            _ticket_issuer(keyring),
            request.known_ticket_generation,
            lambda: self._credential.held() is keyring,
            (request.host, request.zone),
            request.follows_moves and not own_pool(),  # such a key gets no map of another pool
        )
        try:
            async for encoded in maps:
                yield pb.VolumeMapEvent(map=map_message(encoded))
        except FencedError as error:
            yield pb.VolumeMapEvent(lost=pb.AttachmentLost(reason=error.message))
