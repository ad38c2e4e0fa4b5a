"""The summary of a cluster and of its metaservers."""

from __future__ import annotations

from dataclasses import dataclass

from curve_py.base.features import feature_names
from curve_py.base.types import uuid_text
from curve_py.proto import meta_pb2 as pb
from curve_py.records.by_name import record_from
from curve_py.records.chunkservers import ChunkserverInfo, chunkserver_info
from curve_py.records.replicas import RecoveryInfo, recovery_info


@dataclass(frozen=True, slots=True)
class MetaserverInfo:
    node_id: str
    grpc_address: str  # "": a member that is not in the leader's list
    state: str  # leader, follower, being filled, joining, leaving
    lag_entries: int


@dataclass(frozen=True, slots=True)
class ClusterStatus:
    cluster_id: str
    name: str
    leader_address: str
    metaservers: tuple[MetaserverInfo, ...]
    chunkservers: tuple[ChunkserverInfo, ...]
    pools: tuple[str, ...]
    volume_count: int
    volume_bytes: int
    attachment_count: int
    deletions_pending: int
    capacity_bytes: int
    used_bytes: int
    copysets_total: int
    copysets_with_leader: int
    copysets_degraded: int
    copysets_at_risk: int
    recovery: RecoveryInfo
    share_count: int = 0
    gateway_count: int = 0
    export_count: int = 0
    features_enabled: tuple[str, ...] = ()  # such as "layers", which snapshots need


_MEMBER_STATES = {
    pb.MEMBER_STATE_BEING_FILLED: "being filled",
    pb.MEMBER_STATE_JOINING: "joining",
    pb.MEMBER_STATE_LEAVING: "leaving",
}


def metaserver_info(message: pb.MetaserverMember) -> MetaserverInfo:
    voter = "leader" if message.is_leader else "follower"
    return MetaserverInfo(
        node_id=uuid_text(message.node_id),
        grpc_address=message.grpc_address,
        state=_MEMBER_STATES.get(message.state, voter),
        lag_entries=message.lag_entries,
    )


def cluster_status(message: pb.ClusterStatus) -> ClusterStatus:
    leader = message.leader.leader_address or message.leader.grpc_address
    return record_from(
        ClusterStatus,
        message,
        cluster_id=uuid_text(message.cluster.cluster_id),
        name=message.cluster.name,
        leader_address=leader,
        metaservers=tuple(metaserver_info(member) for member in message.leader.members),
        chunkservers=tuple(chunkserver_info(c) for c in message.chunkservers),
        pools=tuple(pool.name for pool in message.pools),
        recovery=recovery_info(message.recovery),
        features_enabled=feature_names(message.features_enabled),
    )
