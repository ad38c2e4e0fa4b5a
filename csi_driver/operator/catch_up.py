"""Tells when every replica has caught up, so that one more server may stop.

A lag of zero never shows under load. So the watch notes each Raft group's commit index when it
first sees all replicas up, and waits until every replica has reached that mark while the
servers stay up. It uses only RPCs of version 0.1.0, since it watches upgrades from it. Blocks.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field

from curve_py.access.credential import Credential
from curve_py.errors import CurveError
from curve_py.proto import common_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import MetaClient

# The metaservers count a chunkserver as up for 5 s after its last heartbeat.
_STEADY_SECONDS = 8.0
_CALL_SECONDS = 10.0
_METASERVERS_GROUP = 0
_VOTING_ROLES = (
    common_pb2.REPLICA_ROLE_FOLLOWER,
    common_pb2.REPLICA_ROLE_CANDIDATE,
    common_pb2.REPLICA_ROLE_LEADER,
)


class NotCaughtUpError(Exception):
    """Its text names the server or the replica that is waited for."""


@dataclass(slots=True)
class View:
    """A cluster whose replicas are all up, at one moment."""

    leading_metaserver: str = ""  # host name, which in Kubernetes is the Pod's name
    copysets_by_host: dict[str, set[int]] = field(default_factory=dict)  # of running chunkservers
    commit_indexes: dict[int, list[int]] = field(default_factory=dict)  # by group, of each replica
    # A copyset has no leader, or its leader does not hear a follower. A large cluster often shows
    # that for a moment, so it delays a restart without starting the wait again.
    is_unsettled: bool = False
    in_maintenance: list[str] = field(default_factory=list)  # host names


def look(client: MetaClient, metaservers: Sequence[str]) -> View:
    """Raises NotCaughtUpError unless every metaserver and every replica is up and votes."""
    view = View()
    try:
        _look_at_metaservers(client, metaservers, view)
        status = client.call("GetClusterStatus", pb.GetClusterStatusRequest(), _CALL_SECONDS)
        hosts = {
            server.store_id: server.hostname
            for server in status.chunkservers
            if server.state == pb.CHUNKSERVER_STATE_UP
        }
        view.in_maintenance = [
            each.hostname or each.server
            for each in status.chunkservers
            if each.maintenance_until_ms
        ]
        view.copysets_by_host = {host: set() for host in hosts.values()}
        for copyset in all_copysets(client, status):
            if not all(can_vote(replica, hosts) for replica in copyset.replicas):
                raise NotCaughtUpError("Some replicas are down or catching up; see `curve status`.")
            view.is_unsettled |= not _is_settled(copyset)
            view.commit_indexes[copyset.id] = [r.report.commit_index for r in copyset.replicas]
            for replica in copyset.replicas:
                view.copysets_by_host[hosts[replica.store_id]].add(copyset.id)
    except CurveError as error:
        raise NotCaughtUpError(error.message) from None
    return view


def _look_at_metaservers(client: MetaClient, addresses: Sequence[str], view: View) -> None:
    nodes = [client.ask(each, "GetNodeStatus", pb.GetNodeStatusRequest()) for each in addresses]
    for address, node in zip(addresses, nodes, strict=True):
        if node.role not in (pb.NODE_ROLE_FOLLOWER, pb.NODE_ROLE_LEADER) or not node.leader_node_id:
            raise NotCaughtUpError(f"The metaserver {address} does not follow a leader.")
        if node.role == pb.NODE_ROLE_LEADER:
            view.leading_metaserver = node.hostname
    view.commit_indexes[_METASERVERS_GROUP] = [node.commit_index for node in nodes]


def all_copysets(client: MetaClient, status: pb.ClusterStatus) -> Iterator[pb.Copyset]:
    for pool in status.pools:
        request = pb.ListCopysetsRequest(pool_id=pool.id)
        yield from client.call("ListCopysets", request, _CALL_SECONDS).copysets


def can_vote(replica: pb.CopysetReplica, hosts: dict[bytes, str]) -> bool:
    report = replica.report
    return replica.store_id in hosts and report.role in _VOTING_ROLES and not report.damaged


def _is_settled(copyset: pb.Copyset) -> bool:
    return bool(copyset.leader_store_id) and all(
        peer.active and not peer.syncing
        for replica in copyset.replicas
        for peer in replica.report.peers
    )


class CatchUp:
    """Asked about once a second. A replica that is down starts the wait again."""

    def __init__(
        self, look_now: Callable[[], View], clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._look = look_now
        self._clock = clock
        self._marks: dict[int, int] | None = None
        self._healthy_since = 0.0

    def reset(self) -> None:
        self._marks = None

    def check(self) -> View:
        """The cluster as it is now. Raises NotCaughtUpError until all replicas have caught up."""
        try:
            view = self._look()
        except NotCaughtUpError:
            self.reset()
            raise
        if self._marks is None:
            self._marks = {group: max(indexes) for group, indexes in view.commit_indexes.items()}
            self._healthy_since = self._clock()
        if self._clock() - self._healthy_since < _STEADY_SECONDS or any(
            min(indexes) < self._marks.get(group, 0)
            for group, indexes in view.commit_indexes.items()
        ):
            raise NotCaughtUpError("All servers are up, and their replicas are catching up.")
        if view.is_unsettled:
            raise NotCaughtUpError("A copyset has no leader, or its leader misses a follower.")
        return view


def wait_until_caught_up(metaservers: Sequence[str], credential: Credential) -> None:
    """Returns when a node with servers may be stopped. Prints what it waits for."""
    said = ""
    with MetaClient(metaservers, credential) as client:
        catch_up = CatchUp(lambda: look(client, metaservers))
        while True:
            try:
                catch_up.check()
                return
            except NotCaughtUpError as waiting:
                if str(waiting) != said:
                    said = str(waiting)
                    print(said, flush=True)
            time.sleep(1)
