"""Chunkservers as published messages. Thread: the asyncio loop."""

from __future__ import annotations

from collections import Counter

from curve_py.base.disk_faults import describe_fault
from curve_py.proto import common_pb2, meta_pb2
from metaserver.domain.health_view import StoreState
from metaserver.domain.state import MetaState
from metaserver.features.chunkservers.records import Chunkserver, ChunkserverLife
from metaserver.service.health import Health

STATES = {
    StoreState.UNKNOWN: meta_pb2.CHUNKSERVER_STATE_UNSPECIFIED,
    StoreState.UP: meta_pb2.CHUNKSERVER_STATE_UP,
    StoreState.DOWN: meta_pb2.CHUNKSERVER_STATE_DOWN,
    StoreState.GONE: meta_pb2.CHUNKSERVER_STATE_GONE,
    StoreState.FAILED: meta_pb2.CHUNKSERVER_STATE_FAILED,
}
_LIVES = {
    ChunkserverLife.IN_SERVICE: meta_pb2.CHUNKSERVER_LIFE_IN_SERVICE,
    ChunkserverLife.DRAINING: meta_pb2.CHUNKSERVER_LIFE_DRAINING,
    ChunkserverLife.REMOVED: meta_pb2.CHUNKSERVER_LIFE_REMOVED,
}


def count_assigned(state: MetaState) -> Counter[bytes]:
    """Replicas by store, those on their way there included."""
    assigned = Counter(s for copyset in state.copysets.values() for s in copyset.replicas)
    assigned.update(move.target for move in state.moves.values())
    return assigned


def chunkserver_message(
    health: Health, chunkserver: Chunkserver, assigned: int
) -> meta_pb2.Chunkserver:
    message = meta_pb2.Chunkserver(
        store_id=chunkserver.store_id,
        data_address=chunkserver.data_address,
        admin_address=chunkserver.admin_address,
        http_address=chunkserver.http_address,
        zone=chunkserver.zone,
        server=chunkserver.server,
        capacity_bytes=chunkserver.capacity_bytes,
        registered_at_ms=chunkserver.registered_at_ms,
        state=STATES[health.state_of(chunkserver.store_id)],
        heartbeat_age_ms=health.age_ms(chunkserver.store_id),
        life=_LIVES[chunkserver.life],
        assigned_count=assigned,
        disk_class=chunkserver.disk_class,
        maintenance_until_ms=chunkserver.maintenance_until_ms,
        shared_disk=chunkserver.shared_disk,
        endangered_count=len(health.reverted.get(chunkserver.store_id, ())),
        went_on=chunkserver.store_id in health.went_on,
    )
    heartbeat = health.heartbeat(chunkserver.store_id)
    if heartbeat is not None:
        replicas = heartbeat.replicas.values()
        message.usage.CopyFrom(heartbeat.report.usage)
        message.replica_count = len(replicas)
        message.leader_count = sum(
            replica.role == common_pb2.REPLICA_ROLE_LEADER for replica in replicas
        )
        message.incarnation = heartbeat.incarnation
        message.pid = heartbeat.pid
        message.hostname = heartbeat.hostname
        message.failure = heartbeat.report.failure
        message.version = heartbeat.version
        message.copy_on_write_path = heartbeat.report.copy_on_write_path
        message.io_path = heartbeat.report.io_path
        message.features.CopyFrom(heartbeat.report.features)
        message.damaged_count = sum(replica.damaged for replica in replicas)
        message.contradicted_count = sum(replica.contradicted for replica in replicas)
        message.reverted_at_ms = heartbeat.report.reverted_at_ms
        message.growth_obstacle = heartbeat.report.growth_obstacle
        if heartbeat.report.HasField("unfitness"):
            message.unfitness.CopyFrom(heartbeat.report.unfitness)
        if heartbeat.report.HasField("memory"):
            message.memory.CopyFrom(heartbeat.report.memory)
        if heartbeat.report.HasField("scrub_delay"):
            message.scrub_delay.CopyFrom(heartbeat.report.scrub_delay)
        if heartbeat.scrub_findings is not None:
            message.scrub_findings.CopyFrom(heartbeat.scrub_findings)
    if fault := health.live().disk_fault(chunkserver.store_id):
        message.disk_fault.CopyFrom(fault)
        message.failure = describe_fault(fault)
    return message


def chunkserver_messages(state: MetaState, health: Health) -> list[meta_pb2.Chunkserver]:
    assigned = count_assigned(state)
    return [chunkserver_message(health, c, assigned[i]) for i, c in state.chunkservers.items()]
