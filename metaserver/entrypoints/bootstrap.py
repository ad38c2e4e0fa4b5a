"""Puts a metaserver together from its settings, its adapters and its features. No logic.

Thread: the asyncio loop of the process, which must be running.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from prometheus_client.registry import Collector

from curve_py.access.credential import Credential
from metaserver.adapters import log_version
from metaserver.adapters.child_worker import ChildWorker
from metaserver.adapters.chunkserver_gateway import GrpcChunkserverGateway
from metaserver.adapters.discarded_history import discard_snapshots, is_discarded
from metaserver.adapters.image_copier import ClientImageCopier
from metaserver.adapters.keyring_gateway import deliver
from metaserver.adapters.member_views import ask_members
from metaserver.adapters.raft_node import open_native
from metaserver.adapters.survey_gateway import GrpcSurveyGateway
from metaserver.api.servicer import Servicer
from metaserver.domain.ports import ChunkserverGateway, RaftNode
from metaserver.entrypoints.settings import MetaserverSettings
from metaserver.features.access.join_rpc import JoinCalls
from metaserver.features.access.join_tokens import JoinTokens
from metaserver.features.access.login_rpc import LoginCalls
from metaserver.features.access.revoking import Revoking
from metaserver.features.access.rpc import KeyCalls
from metaserver.features.access.security import Security
from metaserver.features.access.security_rpc import SecurityCalls
from metaserver.features.attachments.attaching import Attachments
from metaserver.features.attachments.fences import Fences
from metaserver.features.attachments.rpc import AttachmentCalls
from metaserver.features.backups.duties import back_up_metadata
from metaserver.features.backups.notes import BackupNotes
from metaserver.features.backups.rpc import BackupCalls
from metaserver.features.chunkservers.foreign_stores import ForeignStores
from metaserver.features.chunkservers.inspections import Inspections
from metaserver.features.chunkservers.maintenance import Maintenance, follow_maintenance
from metaserver.features.chunkservers.marks import StoreMarks
from metaserver.features.chunkservers.peers import Peers
from metaserver.features.chunkservers.rpc import ChunkserverCalls
from metaserver.features.chunkservers.silences import Silences
from metaserver.features.clones.duties import Clones
from metaserver.features.clones.flattening import Flattenings
from metaserver.features.clones.rpc import CloneCalls
from metaserver.features.events.duties import Observer
from metaserver.features.events.rpc import EventCalls
from metaserver.features.gateways.duties import Gateways
from metaserver.features.gateways.metrics import GatewayMetrics
from metaserver.features.gateways.rpc import GatewayCalls
from metaserver.features.members.duties import Membership
from metaserver.features.members.histories import HistoryCalls
from metaserver.features.members.host_orders import HostCalls
from metaserver.features.members.member_list import MemberList
from metaserver.features.members.records import Member
from metaserver.features.members.rpc import MemberCalls
from metaserver.features.mirrors.duties import MirrorUpkeep
from metaserver.features.mirrors.metrics import MirrorMetrics
from metaserver.features.mirrors.rpc import MirrorCalls
from metaserver.features.mirrors.sightings import Sightings
from metaserver.features.mirrors.steps import MirrorStepCalls
from metaserver.features.policies.duties import PolicyKeeper
from metaserver.features.policies.rpc import PolicyCalls
from metaserver.features.pool_moves.commands import AbandonPoolMove
from metaserver.features.pool_moves.duties import PoolMoves
from metaserver.features.pool_moves.rpc import PoolMoveCalls
from metaserver.features.pools.duties import Forming, Pools
from metaserver.features.pools.headroom import Headroom
from metaserver.features.pools.rpc import PoolCalls
from metaserver.features.projects.metrics import QuotaMetrics
from metaserver.features.projects.rpc import ProjectCalls
from metaserver.features.projects.usage import UsageMeter
from metaserver.features.projects.used_quota import UsedQuotas
from metaserver.features.repairs.rpc import RepairCalls
from metaserver.features.replicas.consent import give_up_history
from metaserver.features.replicas.demand import DemandSampler
from metaserver.features.replicas.duties import Recovery
from metaserver.features.replicas.loss_rpc import LossCalls
from metaserver.features.replicas.lost_layers import LostLayers
from metaserver.features.replicas.rpc import ReplicaCalls
from metaserver.features.replicas.write_offs import WriteOffs
from metaserver.features.repositories.rpc import RepositoryCalls
from metaserver.features.restore.copy_keeper import CopyKeeper
from metaserver.features.restore.restoring import MetadataRestore
from metaserver.features.restore.rpc import RestoreCalls
from metaserver.features.restore.sources import StoreCopies
from metaserver.features.restore.surveyor import Surveyor
from metaserver.features.shares.duties import Shares
from metaserver.features.shares.metrics import ShareMetrics
from metaserver.features.shares.rpc import ShareCalls
from metaserver.features.snapshots.copying import ImageCopies
from metaserver.features.snapshots.layer_orders import LayerOrders
from metaserver.features.snapshots.rpc import SnapshotCalls
from metaserver.features.snapshots.scheduling import Schedules
from metaserver.features.snapshots.taking import VolumeSnapshots
from metaserver.features.space.rpc import SpaceCalls
from metaserver.features.status.activity import ActivityMeter
from metaserver.features.status.cluster_metrics import ClusterMetrics
from metaserver.features.status.condition_rpc import ConditionCalls
from metaserver.features.status.device_rpc import DeviceCalls
from metaserver.features.status.evaluation import HealthCalls
from metaserver.features.status.health_metrics import HealthMetrics
from metaserver.features.status.lag_watch import LagWatch
from metaserver.features.status.name_rpc import NameCalls
from metaserver.features.status.operator_rpc import OperatorCalls
from metaserver.features.status.roll_call import RollCall
from metaserver.features.status.rpc import StatusCalls
from metaserver.features.status.transfer_metrics import TransferMetrics
from metaserver.features.status.volume_metrics import VolumeMetrics
from metaserver.features.transfers.admission import Admission
from metaserver.features.transfers.needs import Needs
from metaserver.features.transfers.returning import ReturningSpace
from metaserver.features.transfers.rpc import TransferCalls
from metaserver.features.transfers.workers import Workers
from metaserver.features.trash.duties import TrashKeeper
from metaserver.features.trash.rpc import TrashCalls
from metaserver.features.volumes.deletions import Deletions
from metaserver.features.volumes.pruning import Pruning
from metaserver.features.volumes.rpc import VolumeCalls
from metaserver.service.clocks import Clocks
from metaserver.service.cluster_version import ClusterVersion
from metaserver.service.health import Health
from metaserver.service.metaserver import Metaserver
from metaserver.service.replicator import Duty, Replicator


@dataclass(frozen=True, slots=True)
class Parts:
    node: RaftNode
    replicator: Replicator
    metaserver: Metaserver
    recovery: Recovery
    security: Security
    gateway: GrpcChunkserverGateway
    child_worker: ChildWorker
    status: StatusCalls
    servicer: Servicer
    cluster_metrics: ClusterMetrics
    volume_metrics: VolumeMetrics
    collectors: Sequence[Collector]


def open_node(
    settings: MetaserverSettings, members: Sequence[Member], credential: Credential
) -> RaftNode:
    """The native raft node. Raises CurveError."""
    if is_discarded(settings.data_dir):
        discard_snapshots(settings.data_dir)
        settings = settings.model_copy(update={"rescue": True, "join": False})
    return open_native(
        data_dir=settings.data_dir,
        node_id=settings.node_id,
        listen=settings.peer_listen,
        members=[(member.node_id, member.peer_address) for member in members],
        leaving=[member.node_id for member in members if member.leaving],
        secret=credential.secret(),
        bootstrap=settings.bootstrap or settings.restore or settings.rescue,
        rescue=settings.rescue,
        join=settings.join,
        wal_bytes=settings.wal_bytes,
    )


def basic_duties(replicator: Replicator, gateway: ChunkserverGateway, health: Health) -> list[Duty]:
    """The duties that bring the chunkservers in line with the state, and that end what expires."""
    peers, pruning = Peers(replicator, gateway, health), Pruning(replicator, gateway, health)
    deletions = Deletions(replicator, gateway, health, pruning)
    return [
        health.attention.run,
        health.listening.run,
        peers.be_reached,
        peers.keep_peers,
        Forming(replicator, gateway, peers).run,
        Fences(replicator, gateway, health).run,
        deletions.run,
        deletions.spread,
        pruning.run,
        partial(follow_maintenance, replicator, health),
    ]


def assemble(
    node: RaftNode,
    listed: MemberList,
    credential: Credential,
    settings: MetaserverSettings,
    reopen: Callable[[bool], None],
) -> Parts:
    """Everything above the node, not yet running."""
    replicator = Replicator(node, listed.address_of)
    health = Health(settings.gone_after_seconds, replicator.watches.notify_news)
    marks = StoreMarks(replicator, health, partial(give_up_history, replicator))
    gateway = GrpcSurveyGateway(
        credential, lambda: replicator.state, marks.mark_of, health.process_of
    )
    ask_versions = partial(log_version.ask_members, listed.members, credential)
    version = ClusterVersion(replicator, health, gateway, ask_versions)
    replicator.prepare = version.reach_floor
    failover_seconds = settings.gateway_failover_seconds
    meta = Metaserver(
        replicator,
        health,
        gateway,
        version,
        settings.cluster_id,
        settings.cluster_name,
        failover_seconds,
    )
    staying = listed.staying_addresses
    membership = Membership(replicator, node, listed, partial(ask_members, credential))
    foreign_stores = ForeignStores(health)
    sampler = DemandSampler(
        replicator, health, gateway.take_io_counters, settings.locality_sample_seconds
    )
    recovery = Recovery(replicator, gateway, health, settings.recovery, lambda: sampler.demand)
    write_offs = WriteOffs(replicator, gateway, health, LostLayers(replicator, gateway, gateway))
    pools = Pools(meta, foreign_stores, settings.grow_pools_after_seconds)
    shares = Shares(meta, settings.share_failover_seconds)
    gateways = Gateways(meta, failover_seconds)
    orders = LayerOrders(replicator, gateway, health)
    taker = VolumeSnapshots(meta, orders)
    clones = Clones(meta, orders, taker)
    child_worker = ChildWorker(staying, credential)
    workers = Workers(replicator, health, child_worker.start if settings.start_worker else None)
    returning = ReturningSpace(replicator, health, gateway.ask_for_heartbeat)
    admission = Admission(meta, Needs(meta, orders), workers, returning, AbandonPoolMove)
    notes = BackupNotes(replicator, settings.incarnation())
    sightings = Sightings(replicator, workers, lambda: notes.incarnation().copied_at_ms)
    security = Security(replicator, health, credential, staying, deliver)
    surveyor, identity = Surveyor(gateway), (settings.cluster_id, settings.cluster_name)
    copies = StoreCopies(surveyor, gateway, credential.keyring, *identity)
    restore = MetadataRestore(replicator, surveyor, copies, security, listed)
    copy_keeper = CopyKeeper(replicator, health, gateway, credential.secret)
    activity = ActivityMeter(replicator, health, gateway.take_io_counters)
    usage = UsageMeter(replicator, health, gateway, activity.of_all)
    quota_metrics = QuotaMetrics(replicator, usage)
    replicator.admit = UsedQuotas(replicator, usage).admit
    pool_moves = PoolMoves(meta, orders, taker, activity.load_of)
    cluster_metrics = ClusterMetrics(replicator, health, recovery.journal)
    ask_statuses = partial(log_version.ask_statuses, listed.members, credential)
    clocks = Clocks(replicator, health, ask_statuses)
    trash = TrashKeeper(replicator, clocks)
    policies = PolicyKeeper(replicator)
    lags = LagWatch(health, node)
    operator, devices = OperatorCalls(meta, credential), DeviceCalls(meta, credential)
    heard = gateways.heartbeats, shares.heartbeats
    roll_call = RollCall(replicator, health, gateway.ask_for_heartbeat, heard)
    verdicts = HealthCalls(
        meta, credential, settings.advertised, operator, *heard, roll_call, lambda: servicer
    )
    health_metrics = HealthMetrics(replicator, verdicts.evaluate)
    conditions = ConditionCalls(meta, credential, workers, shares, gateways)
    volume_metrics = VolumeMetrics(replicator, conditions, workers, sightings, notes)
    replicator.duties = [
        meta.found_cluster,  # first, because it empties `health`
        clocks.run,
        *membership.all(),
        version.keep_stores_raised,
        meta.instances.forget_old,
        *basic_duties(replicator, gateway, health),
        Silences(replicator, health).note,
        trash.run,
        usage.run,
        quota_metrics.while_leading,
        marks.commit,
        *recovery.all(),
        sampler.run,
        roll_call.run,
        write_offs.begin_lossless,
        write_offs.carry_on,
        pools.keep_growing,
        shares.supervise,
        gateways.supervise,
        taker.abort_abandoned,
        taker.chains.survey,
        taker.chains.shorten,
        *clones.all(),
        *admission.all(),
        *Flattenings(meta, orders, admission).all(),
        Schedules(replicator, taker, health.attention).run,
        policies.run,
        ImageCopies(meta, taker, ClientImageCopier(staying, credential)).run,
        workers.supervise,
        pool_moves.run,
        MirrorUpkeep(replicator, health, sightings).run,
        partial(back_up_metadata, replicator),
        copy_keeper.run,
        security.lead,
        Observer(replicator, health).run,
        cluster_metrics.while_leading,
        lags.while_leading,
        operator.while_leading,
        devices.while_leading,
        health_metrics.while_leading,
        volume_metrics.while_leading,
    ]
    base = meta, credential
    maintenance = Maintenance(meta, ask_statuses)
    inspections, hear = Inspections(replicator, gateway, health), restore.surveyor.hear
    revoking, tokens = Revoking(meta, shares, copy_keeper.catch_up), JoinTokens(*base)
    exports, tasks, keys = (
        GatewayCalls(*base, gateways),
        TransferCalls(*base, workers),
        KeyCalls(*base, revoking, tokens),
    )
    journal, address = recovery.journal, settings.advertised
    status = StatusCalls(
        *base,
        node,
        listed,
        foreign_stores,
        taker.chains,
        journal,
        workers,
        notes,
        sightings,
        activity,
        address,
        lags,
        trash,
        operator,
        devices,
        settings.recovery.limits,
        copy_trouble=copy_keeper.trouble,
        near_quotas=usage.near_quotas,
    )
    calls = [
        VolumeCalls(*base, shares.check_unmounted, clocks),
        AttachmentCalls(*base, Attachments(meta), exports.publish, exports.check_disconnected),
        ShareCalls(*base, shares, listed.members),
        TrashCalls(*base),
        SpaceCalls(*base, gateway),
        PolicyCalls(*base, policies, workers, sightings, notes),
        conditions,
        PoolMoveCalls(*base, pool_moves, admission),
        SnapshotCalls(*base, taker, orders),
        RepairCalls(*base, taker),
        RepositoryCalls(*base),
        ProjectCalls(*base, usage),
        BackupCalls(*base, tasks, notes),
        CloneCalls(*base, clones, shares, notes, admission),
        MirrorCalls(*base, sightings, taker, shares),
        MirrorStepCalls(*base, sightings, taker, health),
        ChunkserverCalls(
            *base, marks, foreign_stores, maintenance, inspections, hear, pools.narrow
        ),
        PoolCalls(
            *base,
            pools,
            listed.members,
            Headroom(replicator, gateway, health),
            revoking.revoke_keys_of_missing_pool,
        ),
        ReplicaCalls(*base, journal, workers, recovery.ties),
        LossCalls(*base, write_offs),
        SecurityCalls(*base, security),
        JoinCalls(*base, keys, tokens),
        LoginCalls(replicator, keys, settings.kubernetes_audience, settings.kubernetes_accounts),
        MemberCalls(*base, membership, listed, node),
        HistoryCalls(*base, listed, node, reopen),
        HostCalls(*base),
        NameCalls(*base, listed.members),
        EventCalls(*base),
        RestoreCalls(*base, restore),
        operator,
        devices,
    ]
    collectors = [
        ShareMetrics(replicator, shares.heartbeats),
        GatewayMetrics(replicator, gateways.heartbeats),
        MirrorMetrics(replicator, sightings),
        TransferMetrics(replicator, workers, notes, cluster_metrics),
        health_metrics,
        quota_metrics,
    ]
    servicer: Servicer = Servicer(replicator, [*calls, exports, tasks, keys, status, verdicts])
    services = node, replicator, meta, recovery, security, gateway, child_worker
    return Parts(*services, status, servicer, cluster_metrics, volume_metrics, collectors)
