"""Puts a metaserver together from its settings: adapters below, service above. No logic.

Thread: the asyncio loop of the process, which must be running.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from curve_py.access.credential import Credential
from metaserver.adapters import log_version
from metaserver.adapters.child_worker import ChildWorker
from metaserver.adapters.chunkserver_gateway import GrpcChunkserverGateway
from metaserver.adapters.image_copier import ClientImageCopier
from metaserver.adapters.keyring_gateway import deliver
from metaserver.adapters.member_views import ask_members
from metaserver.adapters.raft_node import open_native
from metaserver.adapters.survey_gateway import GrpcSurveyGateway
from metaserver.domain.ports import RaftNode
from metaserver.domain.roster import Member as Member
from metaserver.service.activity import ActivityMeter
from metaserver.service.clones import Clones
from metaserver.service.duties import Duties
from metaserver.service.features import Features
from metaserver.service.gateways import Gateways
from metaserver.service.headroom import Headroom
from metaserver.service.health import Health
from metaserver.service.image_copies import ImageCopies
from metaserver.service.inspections import Inspections
from metaserver.service.layer_orders import LayerOrders
from metaserver.service.lost_layers import LostLayers
from metaserver.service.member_list import MemberList
from metaserver.service.membership import Membership
from metaserver.service.metadata_restore import MetadataRestore
from metaserver.service.metaserver import Metaserver
from metaserver.service.observer import Observer
from metaserver.service.pools import Pools
from metaserver.service.recovery import Recovery, RecoverySettings
from metaserver.service.replicator import Replicator
from metaserver.service.schedules import Schedules
from metaserver.service.security import Security
from metaserver.service.shares import Shares
from metaserver.service.silences import Silences
from metaserver.service.surveyor import Surveyor
from metaserver.service.volume_snapshots import VolumeSnapshots
from metaserver.service.workers import Workers
from metaserver.service.write_offs import WriteOffs


@dataclass(frozen=True, slots=True)
class SnapshotParts:
    orders: LayerOrders
    taker: VolumeSnapshots
    clones: Clones


@dataclass(frozen=True, slots=True)
class Parts:
    node: RaftNode
    replicator: Replicator
    metaserver: Metaserver
    recovery: Recovery
    write_offs: WriteOffs
    inspections: Inspections
    headroom: Headroom
    pools: Pools
    shares: Shares
    nvme_gateways: Gateways
    gateway: GrpcChunkserverGateway
    snapshots: SnapshotParts
    workers: Workers
    child_worker: ChildWorker
    activity: ActivityMeter
    restore: MetadataRestore
    membership: Membership
    security: Security


def open_node(
    *,
    data_dir: Path,
    node_id: bytes,
    peer_listen: str,
    members: Sequence[Member],
    credential: Credential,
    bootstrap: bool,
    rescue: bool = False,
    join: bool = False,
    wal_bytes: int,
) -> RaftNode:
    """The native raft node. Raises CurveError."""
    return open_native(
        data_dir=data_dir,
        node_id=node_id,
        listen=peer_listen,
        members=[(member.node_id, member.peer_address) for member in members],
        leaving=[member.node_id for member in members if member.leaving],
        secret=credential.secret(),
        bootstrap=bootstrap or rescue,
        rescue=rescue,
        join=join,
        wal_bytes=wal_bytes,
    )


def assemble(
    node: RaftNode,
    listed: MemberList,
    credential: Credential,
    cluster_id: bytes,
    cluster_name: str,
    gone_after_seconds: float,
    recovery_settings: RecoverySettings,
    share_failover_seconds: float,
    gateway_failover_seconds: float,
    grow_pools_after_seconds: float,
    start_worker: bool,
) -> Parts:
    """Everything above the node, not yet running."""
    ask_log_versions = partial(log_version.ask_members, listed.members, credential)
    replicator = Replicator(node, listed.address_of, ask_log_versions)
    membership = Membership(replicator, node, listed, partial(ask_members, credential))
    health = Health(gone_after_seconds=gone_after_seconds, on_news=replicator.watches.notify_news)
    gateway = GrpcSurveyGateway(credential, lambda: replicator.state.agreement.required)
    features = Features(replicator, health, gateway)
    metaserver = Metaserver(
        replicator, health, gateway, features, cluster_id, cluster_name, gateway_failover_seconds
    )
    recovery = Recovery(replicator, gateway, health, recovery_settings)
    write_offs = WriteOffs(replicator, gateway, health, LostLayers(replicator, gateway, gateway))
    staying = listed.staying_addresses
    pools = Pools(metaserver, grow_pools_after_seconds)
    shares = Shares(metaserver, share_failover_seconds)
    nvme_gateways = Gateways(metaserver, gateway_failover_seconds)
    orders = LayerOrders(replicator, gateway, health)
    taker = VolumeSnapshots(metaserver, orders)
    snapshots = SnapshotParts(orders, taker, Clones(metaserver, orders, taker))
    copier = ClientImageCopier(staying, credential)
    child_worker = ChildWorker(staying, credential)
    workers = Workers(replicator, health, child_worker.start if start_worker else None)
    security = Security(replicator, health, credential, staying, deliver)
    replicator.duties = [
        metaserver.found_cluster,
        *membership.all(),
        *features.all(),
        metaserver.instances.listen,
        *Duties(replicator, gateway, health).all(),
        *Silences(replicator, health).all(),
        metaserver.marks.commit,
        *recovery.all(),
        *write_offs.all(),
        pools.keep_growing,
        shares.supervise,
        nvme_gateways.supervise,
        taker.abort_abandoned,
        *snapshots.clones.all(),
        Schedules(replicator, taker).run,
        ImageCopies(metaserver, taker, copier).run,
        workers.supervise,
        security.lead,
        Observer(replicator, health).run,
    ]
    inspections = Inspections(replicator, gateway, health)
    headroom = Headroom(replicator, gateway, health)
    return Parts(
        node,
        replicator,
        metaserver,
        recovery,
        write_offs,
        inspections,
        headroom,
        pools,
        shares,
        nvme_gateways,
        gateway,
        snapshots,
        workers,
        child_worker,
        ActivityMeter(replicator, health, gateway.take_io_counters),
        MetadataRestore(replicator, Surveyor(gateway), security),
        membership,
        security,
    )
