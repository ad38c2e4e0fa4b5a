"""The calls of curve.v1.MetaService that concern shares; meta_servicer.py adds all the others.

Each parses its request, calls the service and converts the result. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from curve_py.access.credential import Credential
from curve_py.errors import ConflictError, NotFoundError
from curve_py.proto import share_pb2 as pb
from curve_py.proto.common_pb2 import Empty
from metaserver.bootstrap import Member
from metaserver.domain import commands as cmd
from metaserver.domain.entities import Share, ShareDirectory, Volume
from metaserver.domain.state import MetaState
from metaserver.entrypoints import convert, convert_shares
from metaserver.entrypoints.servicer_base import ServicerBase
from metaserver.service.metaserver import Metaserver, now_ms
from metaserver.service.shares import Shares

_PAGE_BYTES = 1024**2  # a page of ListShares ends with the share that takes it above this size


class ShareServicer(ServicerBase):
    def __init__(
        self,
        metaserver: Metaserver,
        shares: Shares,
        members: Sequence[Member],
        credential: Credential,
    ) -> None:
        ServicerBase.__init__(self, metaserver, members, credential)
        self._shares = shares

    # --- Shares ---------------------------------------------------------------------------------

    async def CreateShare(self, request: pb.CreateShareRequest, _: Any) -> pb.Share:
        command = cmd.CreateShare(
            request_id=convert.request_id_of(request.header),
            volume=convert.create_volume_command(request, b""),
            floating_address=self._floating_address(request.floating_address),
            allowed_networks=convert_shares.networks_of(request.allowed_networks),
            for_directories=request.for_directories,
        )
        result = await self._meta.change(command)
        assert isinstance(result, Volume)
        return self._detailed(_find(self._replicator.state, "", result.volume_id))

    def _floating_address(self, text: str) -> str:
        address = convert_shares.floating_address_of(text)
        if address and (owner := self._known_addresses().get(address)):
            raise ConflictError(
                f"{address} is the address of {owner}, so it cannot move with a share.",
                "Give an unused address of the same subnet.",
            )
        return address

    def _known_addresses(self) -> dict[str, str]:
        """The owners by IP address. A share server that claimed one would cut its owner off."""
        state = self._replicator.state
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

    async def GetShare(self, request: pb.GetShareRequest, _: Any) -> pb.Share:
        convert.check_header(request.header)
        convert.check_reference(request.name, request.volume_id)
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
        message = convert_shares.share_message(self._replicator.state, heartbeats, share)
        convert_shares.add_details(message, heartbeats, share, only)
        return message

    async def ListShares(self, request: pb.ListSharesRequest, _: Any) -> pb.ListSharesResponse:
        convert.check_header(request.header)
        state, heartbeats = await self._replicator.read_barrier(), self._shares.heartbeats
        answer = pb.ListSharesResponse(servers=convert_shares.server_messages(state, heartbeats))
        size_bytes = 0
        for volume_id in sorted(i for i in state.shares if i > request.after_volume_id):
            if size_bytes > _PAGE_BYTES:
                answer.next_after_volume_id = answer.shares[-1].volume_id
                break
            message = convert_shares.share_message(state, heartbeats, state.shares[volume_id])
            if request.details:
                convert_shares.add_details(message, heartbeats, state.shares[volume_id])
            answer.shares.append(message)
            size_bytes += message.ByteSize()
        return answer

    async def UpdateShare(self, request: pb.UpdateShareRequest, _: Any) -> pb.Share:
        command = cmd.UpdateShare(
            request_id=convert.request_id_of(request.header),
            volume_id=request.volume_id,
            allow=convert_shares.networks_of(request.allow),
            disallow=convert_shares.networks_of(request.disallow),
            sets_address=request.HasField("floating_address"),
            floating_address=self._floating_address(request.floating_address),
        )
        share = _find(await self._replicator.read_barrier(), "", request.volume_id)
        await self._shares.check_new_address(share, command.floating_address)
        await self._meta.change(command)
        return self._detailed(_find(self._replicator.state, "", request.volume_id))

    async def _need_share(self, volume_id: int) -> None:
        """A wrong id must not raise the version of the log, which rules out a downgrade."""
        _find(await self._replicator.read_barrier(), "", volume_id)

    async def _is_share(self, volume_id: int) -> bool:
        return volume_id in (await self._replicator.read_barrier()).shares

    # --- Clients and directories ----------------------------------------------------------------

    async def PublishShare(self, request: pb.PublishShareRequest, _: Any) -> Empty:
        await self._need_share(request.volume_id)
        await self._meta.change(
            cmd.PublishShare(
                request_id=convert.request_id_of(request.header),
                volume_id=request.volume_id,
                directory_id=request.directory_id,
                node_id=request.node_id,
                read_only=request.read_only,
                single_node=request.single_node,
            )
        )
        return Empty()

    async def UnpublishShare(self, request: pb.UnpublishShareRequest, context: Any) -> Empty:
        command = cmd.UnpublishShare(
            request_id=convert.request_id_of(request.header),
            volume_id=request.volume_id,
            directory_id=request.directory_id,
            node_id=request.node_id,
        )
        if await self._is_share(request.volume_id):
            await self._shares.unpublish(command, convert.seconds_left(context))
        return Empty()

    async def CreateShareDirectory(
        self, request: pb.CreateShareDirectoryRequest, _: Any
    ) -> pb.ShareDirectory:
        return await self._change_directory(
            cmd.CreateShareDirectory(
                request_id=convert.request_id_of(request.header),
                volume_id=request.volume_id,
                name=request.name,
                size_bytes=request.size_bytes,
                enforce_size=request.enforce_size,
                keep=request.keep,
                labels=tuple(sorted(request.labels.items())),
            )
        )

    async def ResizeShareDirectory(
        self, request: pb.ResizeShareDirectoryRequest, _: Any
    ) -> pb.ShareDirectory:
        return await self._change_directory(
            cmd.ResizeShareDirectory(
                request_id=convert.request_id_of(request.header),
                volume_id=request.volume_id,
                directory_id=request.directory_id,
                size_bytes=request.size_bytes,
            )
        )

    async def _change_directory(
        self, command: cmd.CreateShareDirectory | cmd.ResizeShareDirectory
    ) -> pb.ShareDirectory:
        await self._need_share(command.volume_id)
        result = await self._meta.change(command)
        assert isinstance(result, ShareDirectory)
        share = _find(self._replicator.state, "", command.volume_id)
        return convert_shares.directory_messages(self._shares.heartbeats, share, [result])[0]

    async def DeleteShareDirectory(self, request: pb.DeleteShareDirectoryRequest, _: Any) -> Empty:
        request_id = convert.request_id_of(request.header)
        if await self._is_share(request.volume_id):
            await self._meta.change(
                cmd.DeleteShareDirectory(request_id, request.volume_id, request.directory_id)
            )
        return Empty()

    # --- Share servers and agents ---------------------------------------------------------------

    async def ShareHeartbeat(
        self, request: pb.ShareHeartbeatRequest, _: Any
    ) -> pb.ShareHeartbeatResponse:
        convert.check_header(request.header)
        convert_shares.check_node(request.node_id, request.address)
        shares = await self._shares.poll_assignments(request)
        state, known = self._replicator.state, request.known_versions
        return pb.ShareHeartbeatResponse(
            assignments=[
                convert_shares.assignment_message(state, share, known.get(share.volume_id, 0))
                for share in shares
            ]
        )

    async def TakeShare(self, request: pb.TakeShareRequest, context: Any) -> pb.TakeShareResponse:
        request_id = convert.request_id_of(request.header)
        await self._need_share(request.volume_id)
        command = cmd.TakeShare(request_id, now_ms(), request.volume_id, request.node_id)
        return await self._shares.take(command, convert.seconds_left(context))

    async def FollowShares(
        self, request: pb.FollowSharesRequest, _: Any
    ) -> pb.FollowSharesResponse:
        convert.check_header(request.header)
        convert_shares.check_node(request.node_id, request.address)
        return pb.FollowSharesResponse(routes=await self._shares.poll_routes(request))


def _find(state: MetaState, name: str, volume_id: int) -> Share:
    volume = state.find_volume(name, volume_id)
    if volume is None:
        called = f"share '{name}'" if name else f"share with the id {volume_id}"
        raise NotFoundError(f"There is no {called}.", "See: curve share list")
    if volume.volume_id not in state.shares:
        raise NotFoundError(f"Volume '{volume.name}' is not a share.", "See: curve share list")
    return state.shares[volume.volume_id]
