"""The RPCs about shares, and those of share servers and agents."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from curve_py.access.key import Role
from curve_py.base import clock
from curve_py.errors import ConflictError, InvalidError, NotFoundError
from curve_py.proto import share_pb2 as pb
from curve_py.proto.common_pb2 import Empty
from metaserver.api.conditions import as_own_node, assigned
from metaserver.api.convert import check_reference, request_id_of, seconds_left
from metaserver.api.rpc import PROVISIONERS, VIEWERS, Calls, rpc, to
from metaserver.domain.key_scope import check_not_revoked
from metaserver.domain.state import MetaState
from metaserver.domain.touches import NEW_VOLUME, VOLUME, VOLUME_ID
from metaserver.features.members.records import Member
from metaserver.features.shares.commands.shares import (
    CreateShare,
    CreateShareDirectory,
    DeleteShareDirectory,
    PublishShare,
    ResizeShareDirectory,
    UnpublishShare,
    UpdateShare,
)
from metaserver.features.shares.commands.takeover import TakeShare
from metaserver.features.shares.convert import (
    add_details,
    assignment_message,
    check_node,
    directory_messages,
    floating_address_of,
    networks_of,
    server_messages,
    share_message,
)
from metaserver.features.shares.duties import Shares
from metaserver.features.shares.records import Share, ShareDirectory
from metaserver.features.volumes.rpc import create_volume_command
from metaserver.service.acting_key import visible_among
from metaserver.service.passes import in_slices

_PAGE_BYTES = 1024**2  # a page of ListShares ends with the share that takes it above this size
_DirectoryChange = CreateShareDirectory | ResizeShareDirectory


@dataclass
class ShareCalls(Calls):
    _shares: Shares
    _members: Sequence[Member]

    @rpc(PROVISIONERS, NEW_VOLUME)
    async def CreateShare(self, request: pb.CreateShareRequest, _: Any) -> pb.Share:
        command = CreateShare(
            request_id=request_id_of(request.header),
            volume=create_volume_command(self._state, request, b""),
            floating_address=self._floating_address(request.floating_address),
            allowed_networks=networks_of(request.allowed_networks),
            for_directories=request.for_directories,
        )
        result = await self._meta.change(command)
        return self._detailed(_find(self._state, "", result.volume_id))

    def _floating_address(self, text: str) -> str:
        address = floating_address_of(text)
        if address and (owner := self._known_addresses().get(address)):
            raise ConflictError(
                f"{address} is the address of {owner}, so it cannot move with a share.",
                "Give an unused address of the same subnet.",
            )
        return address

    def _known_addresses(self) -> dict[str, str]:
        """The owners by IP address. A share server that claimed one would cut its owner off."""
        state = self._state
        owners = {m.grpc_address.rpartition(":")[0]: "a metaserver" for m in self._members}
        owners |= {
            s.data_address.rpartition(":")[0]: "a chunkserver" for s in state.chunkservers.values()
        }
        for share in state.shares.values():
            owners |= {client.address: f"node {client.node_id}" for client in share.clients}
        for node_id, heartbeat in self._shares.heartbeats.servers.items():
            for address in (heartbeat.address, *heartbeat.interfaces):
                owners[address.partition("/")[0]] = f"node {node_id}"
        return owners

    @rpc(VIEWERS | to(Role.NODE, when=assigned), VOLUME)
    async def GetShare(self, request: pb.GetShareRequest, _: Any) -> pb.Share:
        check_reference(request.name, request.volume_id)
        share = _find(await self._replicator.read_barrier(), request.name, request.volume_id)
        if not request.directory_id and not request.directory_name:
            return self._detailed(share)
        only = [
            directory
            for directory in share.directories
            if directory.directory_id == request.directory_id
            or directory.name == request.directory_name
        ]
        return self._detailed(share, only)

    def _detailed(self, share: Share, only: Sequence[ShareDirectory] | None = None) -> pb.Share:
        heartbeats = self._shares.heartbeats
        message = share_message(self._state, heartbeats, share)
        add_details(message, heartbeats, share, only)
        return message

    @rpc(VIEWERS)
    async def ListShares(self, request: pb.ListSharesRequest, _: Any) -> pb.ListSharesResponse:
        state, heartbeats = await self._replicator.read_barrier(), self._shares.heartbeats
        answer = pb.ListSharesResponse(servers=server_messages(state, heartbeats))
        size_bytes = 0
        ids = sorted(i for i in visible_among(state, state.shares) if i > request.after_volume_id)
        async for volume_id in in_slices(ids):
            if volume_id not in state.shares:
                continue
            if size_bytes > _PAGE_BYTES:
                answer.next_after_volume_id = answer.shares[-1].volume_id
                break
            message = share_message(state, heartbeats, state.shares[volume_id])
            if request.details:
                add_details(message, heartbeats, state.shares[volume_id])
            answer.shares.append(message)
            size_bytes += message.ByteSize()
        return answer

    @rpc(PROVISIONERS, VOLUME_ID)
    async def UpdateShare(self, request: pb.UpdateShareRequest, _: Any) -> pb.Share:
        command = UpdateShare(
            request_id=request_id_of(request.header),
            volume_id=request.volume_id,
            allow=networks_of(request.allow),
            disallow=networks_of(request.disallow),
            sets_address=request.HasField("floating_address"),
            floating_address=self._floating_address(request.floating_address),
        )
        if both := set(command.allow).intersection(command.disallow):
            raise InvalidError(f"{min(both)} is both allowed and disallowed.", "Do one.")
        share = _find(await self._replicator.read_barrier(), "", request.volume_id)
        await self._shares.check_new_address(share, command.floating_address)
        await self._meta.change(command)
        return self._detailed(_find(self._state, "", request.volume_id))

    async def _need_share(self, volume_id: int) -> None:
        _find(await self._replicator.read_barrier(), "", volume_id)

    async def _is_share(self, volume_id: int) -> bool:
        return volume_id in (await self._replicator.read_barrier()).shares

    @rpc(PROVISIONERS, VOLUME_ID)
    async def PublishShare(self, request: pb.PublishShareRequest, _: Any) -> Empty:
        await self._need_share(request.volume_id)
        check_not_revoked(self._state, request.node_id, request.volume_id)
        await self._meta.change(
            PublishShare(
                request_id=request_id_of(request.header),
                volume_id=request.volume_id,
                directory_id=request.directory_id,
                node_id=request.node_id,
                read_only=request.read_only,
                single_node=request.single_node,
            )
        )
        return Empty()

    @rpc(PROVISIONERS, VOLUME_ID)
    async def UnpublishShare(self, request: pb.UnpublishShareRequest, context: Any) -> Empty:
        request_id, volume_id = request_id_of(request.header), request.volume_id
        command = UnpublishShare(request_id, volume_id, request.directory_id, request.node_id)
        if await self._is_share(request.volume_id):
            if request.unless_in_use:
                await self._shares.check_unmounted_on(volume_id, request.node_id)
            await self._shares.unpublish(command, seconds_left(context))
        return Empty()

    @rpc(PROVISIONERS, VOLUME_ID)
    async def CreateShareDirectory(
        self, request: pb.CreateShareDirectoryRequest, _: Any
    ) -> pb.ShareDirectory:
        return await self._change_directory(
            CreateShareDirectory(
                request_id=request_id_of(request.header),
                volume_id=request.volume_id,
                name=request.name,
                size_bytes=request.size_bytes,
                enforce_size=request.enforce_size,
                keep=request.keep,
                labels=tuple(sorted(request.labels.items())),
            )
        )

    @rpc(PROVISIONERS, VOLUME_ID)
    async def ResizeShareDirectory(
        self, request: pb.ResizeShareDirectoryRequest, _: Any
    ) -> pb.ShareDirectory:
        return await self._change_directory(
            ResizeShareDirectory(
                request_id=request_id_of(request.header),
                volume_id=request.volume_id,
                directory_id=request.directory_id,
                size_bytes=request.size_bytes,
            )
        )

    async def _change_directory(self, command: _DirectoryChange) -> pb.ShareDirectory:
        await self._need_share(command.volume_id)
        result = await self._meta.change(command)
        share = _find(self._state, "", command.volume_id)
        return directory_messages(self._shares.heartbeats, share, [result])[0]

    @rpc(PROVISIONERS, VOLUME_ID)
    async def DeleteShareDirectory(self, request: pb.DeleteShareDirectoryRequest, _: Any) -> Empty:
        request_id = request_id_of(request.header)
        if await self._is_share(request.volume_id):
            await self._meta.change(
                DeleteShareDirectory(request_id, request.volume_id, request.directory_id)
            )
        return Empty()

    @rpc(to(Role.SHARE_SERVER, when=as_own_node))
    async def ShareHeartbeat(
        self, request: pb.ShareHeartbeatRequest, _: Any
    ) -> pb.ShareHeartbeatResponse:
        check_node(request.node_id, request.address)
        shares = await self._shares.poll_assignments(request)
        state, known = self._state, request.known_versions
        return pb.ShareHeartbeatResponse(
            assignments=[
                assignment_message(state, share, known.get(share.volume_id, 0)) for share in shares
            ]
        )

    @rpc(to(Role.SHARE_SERVER, when=as_own_node), VOLUME_ID)
    async def TakeShare(self, request: pb.TakeShareRequest, context: Any) -> pb.TakeShareResponse:
        request_id = request_id_of(request.header)
        await self._need_share(request.volume_id)
        command = TakeShare(request_id, clock.now_ms(), request.volume_id, request.node_id)
        return await self._shares.take(command, seconds_left(context))

    @rpc(to(Role.NODE, when=as_own_node))
    async def FollowShares(
        self, request: pb.FollowSharesRequest, _: Any
    ) -> pb.FollowSharesResponse:
        check_node(request.node_id, request.address)
        return pb.FollowSharesResponse(routes=await self._shares.poll_routes(request))


def _find(state: MetaState, name: str, volume_id: int) -> Share:
    volume = state.find_volume(name, volume_id)
    if volume is None:
        called = f"share '{name}'" if name else f"share with the id {volume_id}"
        raise NotFoundError(f"There is no {called}.", "See: curve share list")
    if volume.volume_id not in state.shares:
        raise NotFoundError(f"Volume '{volume.name}' is not a share.", "See: curve share list")
    return state.shares[volume.volume_id]
