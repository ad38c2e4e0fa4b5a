"""Domain records to published messages and back. Pure; knows both sides. Any thread."""

from __future__ import annotations

from collections import Counter
from dataclasses import asdict
from typing import Any

from curve_py.errors import InvalidError, UnsupportedError
from curve_py.proto import common_pb2, meta_pb2, share_pb2
from curve_py.qos import NO_LIMITS
from curve_py.types import CHUNK_BYTES, PROTOCOL_VERSION, REGION_CHUNKS, volume_uuid
from metaserver.domain import quotas
from metaserver.domain.commands import CreateVolume
from metaserver.domain.entities import (
    Attachment,
    AttachMode,
    Chunkserver,
    ChunkserverLife,
    Copyset,
    FailureDomain,
    Growth,
    Node,
    Pool,
    Volume,
    VolumeContent,
)
from metaserver.domain.growth import advised_count, growth_of, neighbours
from metaserver.domain.health_view import StoreState
from metaserver.domain.limits import QUOTA_BYTES_MAX
from metaserver.domain.placement import Sharing, count_domains, find_sharing
from metaserver.domain.reach import copyset_count
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.entrypoints.convert_snapshots import schedule_message
from metaserver.service.copyset_condition import CopysetCounts
from metaserver.service.health import Health
from metaserver.service.maps import EncodedMap
from metaserver.service.metaserver import ATTACH_SECONDS, DEFAULT_POOL, now_ms

_MODES = {
    AttachMode.EXCLUSIVE: meta_pb2.ATTACH_MODE_EXCLUSIVE,
    AttachMode.SHARED: meta_pb2.ATTACH_MODE_SHARED,
    AttachMode.READ_ONLY: meta_pb2.ATTACH_MODE_READ_ONLY,
}
_MODE_OF = {value: mode for mode, value in _MODES.items()}
_CONTENTS = {
    VolumeContent.UNKNOWN: meta_pb2.VOLUME_CONTENT_UNSPECIFIED,
    VolumeContent.NEW: meta_pb2.VOLUME_CONTENT_NEW,
    VolumeContent.RAW: meta_pb2.VOLUME_CONTENT_RAW,
    VolumeContent.EXT4: meta_pb2.VOLUME_CONTENT_EXT4,
    VolumeContent.XFS: meta_pb2.VOLUME_CONTENT_XFS,
}
_CONTENT_OF = {value: content for content, value in _CONTENTS.items()}
_STATES = {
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


def check_header(header: common_pb2.RequestHeader) -> None:
    """Raises UnsupportedError for a version that this server does not speak."""
    if header.protocol_version > PROTOCOL_VERSION:
        raise UnsupportedError(
            f"The request has protocol version {header.protocol_version}; this metaserver speaks "
            f"{PROTOCOL_VERSION}.",
            "Update the metaservers first.",
        )


def request_id_of(header: common_pb2.RequestHeader) -> bytes:
    """Of a request that changes something (R16). Raises InvalidError."""
    check_header(header)
    if len(header.request_id) != 16:
        raise InvalidError("A request that changes something needs a request id of 16 bytes.")
    return header.request_id


def mode_of(value: meta_pb2.AttachMode) -> AttachMode:
    mode = _MODE_OF.get(value)
    if mode is None:
        raise InvalidError("An attach says whether it is exclusive, shared or read-only.")
    return mode


def any_content_of(value: meta_pb2.VolumeContent) -> VolumeContent:
    return _CONTENT_OF.get(value, VolumeContent.UNKNOWN)


def content_of(value: meta_pb2.VolumeContent) -> VolumeContent:
    content = any_content_of(value)
    if content in (VolumeContent.UNKNOWN, VolumeContent.NEW):
        raise InvalidError("A volume is marked as raw, ext4 or xfs.")
    return content


def failure_domain_of(text: str) -> FailureDomain | None:
    if not text:
        return None
    try:
        return FailureDomain(text)
    except ValueError:
        raise InvalidError(f"'{text}' is no failure domain: zone, server or chunkserver.") from None


def attachment_message(volume: Volume, attachment: Attachment) -> meta_pb2.Attachment:
    active = volume.is_active(attachment)
    return meta_pb2.Attachment(
        id=attachment.attachment_id,
        volume_id=attachment.volume_id,
        epoch=attachment.epoch,
        mode=_MODES[attachment.mode],
        state=meta_pb2.ATTACH_STATE_ACTIVE if active else meta_pb2.ATTACH_STATE_PENDING,
        holder=attachment.holder,
        attached_at_ms=attachment.attached_at_ms,
        node_id=attachment.node_id,
    )


def node_message(node: Node) -> meta_pb2.Node:
    return meta_pb2.Node(
        node_id=node.node_id,
        zone=node.zone,
        registered_at_ms=node.registered_at_ms,
        volumes_max=node.volumes_max,
    )


def volume_message(state: MetaState, volume: Volume) -> meta_pb2.Volume:
    export = state.exports.get(volume.volume_id)
    host_nqns = {host.node_id: host.nqn for host in export.hosts} if export else {}
    return meta_pb2.Volume(
        id=volume.volume_id,
        name=volume.name,
        pool_id=volume.pool_id,
        pool_name=state.pools[volume.pool_id].name,
        size_bytes=volume.size_bytes,
        stripe_unit_bytes=volume.stripe_unit_bytes,
        stripe_count=volume.stripe_count,
        region_chunks=volume.region_chunks,
        placement_id=volume.placement_id,
        created_at_ms=volume.created_at_ms,
        version=volume.version,
        attachments=[attachment_message(volume, a) for a in volume.attachments],
        uuid=volume_uuid(state.cluster.cluster_id, volume.volume_id) if state.cluster else "",
        labels=dict(volume.labels),
        content=_CONTENTS[volume.content],
        publications=[
            meta_pb2.Publication(
                node_id=publication.node_id,
                mode=_MODES[publication.mode],
                single_node=publication.single_node,
                published_at_ms=publication.published_at_ms,
                host_nqn=host_nqns.get(publication.node_id, ""),
            )
            for publication in volume.publications
        ],
        is_share=volume.volume_id in state.shares,
        is_exported=export is not None,
        is_snapshot=volume.snapshot is not None,
        source_name=volume.source_name,
        source_id=volume.source_id,
        flattening=volume.flattening,
        load_id=load.transfer_id if (load := state.load_of(volume.volume_id)) else 0,
        snapshot_count=len(state.snapshots.find(By.VOLUME_ID, volume.volume_id)),
        schedules=[schedule_message(state, each) for each in volume.schedules],
        qos=None if volume.qos == NO_LIMITS else asdict(volume.qos),
        copyset_count=copyset_count(state.pools[volume.pool_id], volume),
    )


def map_message(encoded: EncodedMap) -> meta_pb2.VolumeMap:
    return meta_pb2.VolumeMap(
        volume_id=encoded.volume_id,
        map_version=encoded.map_version,
        encoded=encoded.encoded,
        qos=asdict(encoded.qos) if encoded.qos else None,
        ticket=asdict(encoded.ticket) if encoded.ticket else None,
        exclusive=encoded.exclusive,
    )


def pool_message(state: MetaState, pool: Pool) -> meta_pb2.Pool:
    held = Counter(store for c in state.copysets_of(pool) for store in state.members_of(c))
    forming = meta_pb2.POOL_STATE_READY if pool.is_ready else meta_pb2.POOL_STATE_FORMING
    chunkservers = state.chunkservers
    servers = find_sharing(state.copysets_of(pool), chunkservers, FailureDomain.SERVER)
    zones = Sharing()
    if pool.failure_domain is FailureDomain.ZONE:
        zones = find_sharing(state.copysets_of(pool), chunkservers, FailureDomain.ZONE)
    disks = state.disks_for(pool)
    others = neighbours(state, pool.settings, pool.pool_id)
    trash = [v for i in state.trash if (v := state.volumes[i]).pool_id == pool.pool_id]
    provisionable = quotas.provisionable_bytes(state, pool)
    return meta_pb2.Pool(
        id=pool.pool_id,
        name=pool.name,
        copyset_count=pool.copyset_count,
        replica_count=pool.replica_count,
        state=forming,
        created_at_ms=pool.created_at_ms,
        volume_count=state.volume_count(pool.pool_id),
        store_ids=sorted(held),
        failure_domain=pool.failure_domain.value,
        copysets_sharing_server=servers.copyset_count,
        copysets_sharing_zone=zones.copyset_count,
        shared_servers=servers.domain_names,
        shared_zones=zones.domain_names,
        server_count=count_domains(disks, FailureDomain.SERVER),
        zone_count=count_domains(disks, FailureDomain.ZONE),
        auto_grow=growth_of(pool) is Growth.AUTOMATIC,
        copysets_forming=pool.copyset_count - pool.usable_count,
        advised_copyset_count=advised_count(disks, pool.replica_count, others),
        settings=asdict(pool.settings),
        provisioned_bytes=min(state.provisioned_bytes[pool.pool_id], QUOTA_BYTES_MAX),
        capacity_bytes=quotas.capacity_bytes(state, pool),
        provisionable_bytes=provisionable and min(provisionable, QUOTA_BYTES_MAX),
        trash_count=len(trash),
        trash_bytes=min(sum(volume.size_bytes for volume in trash), QUOTA_BYTES_MAX),
        replicas_misplaced=sum(
            n for i, n in held.items() if not pool.settings.accepts(chunkservers[i])
        ),
    )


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
        state=_STATES[health.state_of(chunkserver.store_id)],
        heartbeat_age_ms=health.age_ms(chunkserver.store_id),
        life=_LIVES[chunkserver.life],
        assigned_count=assigned,
        disk_class=health.disk_classes.get(chunkserver.store_id, chunkserver.disk_class),
        maintenance_until_ms=chunkserver.maintenance_until_ms,
        endangered_count=len(health.reverted.get(chunkserver.store_id, ())),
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
        message.io_path = heartbeat.report.io_path
        message.features.CopyFrom(heartbeat.report.features)
        message.damaged_count = sum(replica.damaged for replica in replicas)
        message.contradicted_count = sum(replica.contradicted for replica in replicas)
        message.reverted_at_ms = heartbeat.report.reverted_at_ms
        if heartbeat.scrub_findings is not None:
            message.scrub_findings.CopyFrom(heartbeat.scrub_findings)
    return message


def copyset_message(state: MetaState, health: Health, copyset: Copyset) -> meta_pb2.Copyset:
    message = meta_pb2.Copyset(
        id=copyset.copyset_id,
        pool_id=copyset.copyset_id >> 32,
        preferred_leader=copyset.preferred_leader,
        version=copyset.version,
    )
    leader = health.leader_of(copyset.copyset_id)
    lags: dict[bytes, int] = {}
    if leader is not None:
        message.term, message.leader_store_id = leader
        heartbeat = health.heartbeat(leader[1])
        report = heartbeat.replicas.get(copyset.copyset_id) if heartbeat else None
        lags = {peer.store_id: peer.lag_entries for peer in report.peers} if report else {}
    for store_id in state.members_of(copyset):
        chunkserver = state.chunkservers[store_id]
        replica = message.replicas.add(
            store_id=store_id,
            data_address=chunkserver.data_address,
            state=_STATES[health.state_of(store_id)],
            lag_entries=lags.get(store_id, 0),
        )
        heartbeat = health.heartbeat(store_id)
        report = heartbeat.replicas.get(copyset.copyset_id) if heartbeat else None
        if report is not None:
            replica.report.CopyFrom(report)
    return message


def pool_condition_message(pool_id: int, counts: CopysetCounts) -> meta_pb2.PoolCondition:
    return meta_pb2.PoolCondition(
        pool_id=pool_id,
        copysets_degraded=counts.degraded,
        copysets_at_risk=counts.at_risk,
        copysets_without_leader=counts.without_leader,
    )


def check_reference(name: str, volume_id: int) -> None:
    if not name and not volume_id:
        raise InvalidError("The request names no volume.")


def seconds_left(context: Any) -> float:
    """A little less than the caller waits, so that it gets an answer and not a deadline."""
    left = context.time_remaining()
    return ATTACH_SECONDS if left is None else max(0.05, left - 0.1)


def create_volume_command(
    request: meta_pb2.CreateVolumeRequest | share_pb2.CreateShareRequest, request_id: bytes
) -> CreateVolume:
    return CreateVolume(
        request_id=request_id,
        at_ms=now_ms(),
        name=request.name,
        pool_name=request.pool_name or DEFAULT_POOL,
        size_bytes=request.size_bytes,
        stripe_unit_bytes=request.stripe_unit_bytes or CHUNK_BYTES,
        stripe_count=request.stripe_count or 1,
        labels=tuple(sorted(request.labels.items())),
        content=VolumeContent.NEW,
        region_chunks=REGION_CHUNKS,
    )
