"""The RPCs about the metaservers, and the one that completes an upgrade."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from curve_py.base.features import NEWEST_LOG, PURPOSES
from curve_py.base.version import VERSION
from curve_py.client.discovery.host_layout import SERVER_PORTS
from curve_py.errors import InvalidError
from curve_py.parsing.addresses import (
    check_numeric_address,
    is_loopback,
    parse_address,
    split_address,
)
from curve_py.proto import membership_pb2 as pb
from curve_py.proto import meta_pb2
from curve_py.proto.common_pb2 import Empty
from curve_py.service.reaching import connection_failures
from metaserver.adapters import log_version
from metaserver.api.rpc import ALL, CLUSTER_ADMINS, VIEWERS, Calls, rpc
from metaserver.domain.cluster import CompleteUpgrade
from metaserver.domain.event_texts import Text
from metaserver.domain.log_version import NEWEST
from metaserver.domain.ports import NodeView, RaftNode
from metaserver.features.members.duties import Membership
from metaserver.features.members.member_list import MemberList
from metaserver.features.members.records import Member, staying_ids
from metaserver.service.audit import record_change


@dataclass
class MemberCalls(Calls):
    _membership: Membership
    _listed: MemberList
    _node: RaftNode

    @rpc(ALL, on_followers=True)
    async def GetMemberView(self, request: pb.GetMemberViewRequest, _: Any) -> pb.MemberView:
        self._replicator.require_disk()  # the leader counts every metaserver that answers as up
        listed = self._listed
        staying_first = sorted(listed.members, key=lambda member: member.leaving)
        return pb.MemberView(
            node_id=listed.node_id,
            log_version=log_version.LOG_VERSION,
            roster_version=listed.roster.version if listed.roster else 0,
            grpc_addresses=[member.grpc_address for member in staying_first],
            configured_ids=staying_ids(listed.configured),
            contradicted=self._node.status().contradicted,
        )

    @rpc(VIEWERS)
    async def ListMetaservers(
        self, request: pb.ListMetaserversRequest, _: Any
    ) -> pb.MetaserverList:
        return self._list(await self._membership.find_up())

    @rpc(CLUSTER_ADMINS)
    async def ChangeMetaservers(
        self, request: pb.ChangeMetaserversRequest, _: Any
    ) -> pb.MetaserverList:
        if hosts := dict(request.moved_hosts):
            for host in (*hosts, *hosts.values()):
                check_numeric_address(parse_address(f"{host}:1"))
            return self._list(await self._membership.move(hosts))
        for node_id in filter(None, (request.add_id, request.remove_id)):
            if len(node_id) != 16 or not any(node_id):
                raise InvalidError("A node id has 16 bytes, which are not all zero.")
        new = self._new_member(request) if request.add_id else None
        return self._list(await self._membership.change(new, request.remove_id))

    @rpc(CLUSTER_ADMINS)
    async def TryConnections(
        self, request: pb.TryConnectionsRequest, _: Any
    ) -> pb.TriedConnections:
        if not (ports := set(request.ports)) <= SERVER_PORTS:
            raise InvalidError("Only the ports of a host's servers can be tried.")
        addresses = [parse_address(f"{request.ip_address}:{port}") for port in ports]
        for address in addresses:
            check_numeric_address(address)
        return pb.TriedConnections(failures=await connection_failures(addresses))

    def _new_member(self, request: pb.ChangeMetaserversRequest) -> Member:
        peer, grpc = parse_address(request.peer_address), parse_address(request.grpc_address)
        check_numeric_address(peer)
        if peer == grpc:
            raise InvalidError(f"The gRPC and peer addresses are both {peer}.", "Give two ports.")
        is_local = any(is_loopback(member.peer_address) for member in self._listed.members)
        for address in (grpc, peer):
            host, port = split_address(address)
            if not port or host in ("0.0.0.0", "::") or (is_loopback(address) and not is_local):
                raise InvalidError(
                    f"Other hosts cannot reach a metaserver at {address}.",
                    "Give its host's own address and a port, like 10.0.0.4:7101.",
                )
        return Member(request.add_id, peer, grpc)

    def _list(self, up: set[bytes]) -> pb.MetaserverList:
        view, listed = self._node.status(), self._listed
        in_group = view.voters + view.learners
        # Files may keep a member that has left, or omit one that has not left yet.
        members = {
            member.node_id: member
            for member in listed.members
            if listed.roster or not member.leaving or member.node_id in in_group
        }
        for node_id in in_group:
            members.setdefault(node_id, Member(node_id, "", "", leaving=True))
        return pb.MetaserverList(
            members=[
                pb.ListedMetaserver(
                    node_id=member.node_id,
                    grpc_address=member.grpc_address,
                    peer_address=member.peer_address,
                    state=standing(member, view),
                    is_leader=member.node_id == view.leader_id,
                    is_up=member.node_id in up,
                )
                for member in members.values()
            ],
            ignored_edit=self._membership.ignored_edit,
        )

    @rpc(CLUSTER_ADMINS)
    async def EnableFeature(self, request: meta_pb2.EnableFeatureRequest, _: Any) -> Empty:
        """A name of a store's format only waits for the stores, which are raised anyway."""
        name = request.name if request.HasField("name") else NEWEST_LOG
        if name not in (*PURPOSES, NEWEST_LOG):
            raise InvalidError(f"The metaservers know no feature {name!r:.40}.", "Give no name.")
        state = await self._replicator.read_barrier()
        await self._meta.version.require_stores()
        if name == NEWEST_LOG and state.log_version < NEWEST:
            await self._meta.version.require_metaservers()
            await self._replicator.submit(CompleteUpgrade(NEWEST))
            await record_change(self._replicator, Text("upgrade.complete", VERSION))
        return Empty()


def standing(member: Member, view: NodeView) -> str:
    if member.leaving:
        return "leaving"
    if member.node_id in view.learners:
        return "learner"
    return "voter" if member.node_id in view.voters else "joining"
