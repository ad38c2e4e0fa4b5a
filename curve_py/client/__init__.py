"""The library: clusters and volumes, blocking and for asyncio.

    with Cluster.connect() as cluster:
        cluster.volumes().create("data", "10GiB")
        with cluster.volumes().open("data") as volume:
            volume.write(0, b"x" * 4096)
            volume.flush()

An acknowledged write is durable on a majority of its replicas, and survives a crash of any or all
servers. I/O waits through failures. After another client has taken over an exclusive attachment,
all further I/O of that attachment raises FencedError.
"""

import ast
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING

# This is the only list of the library's names. `X as X` tells type checkers that X is public.
if TYPE_CHECKING:
    from curve_py.client.access.api import Keys as Keys
    from curve_py.client.access.api import Security as Security
    from curve_py.client.access.async_api import AsyncKeys as AsyncKeys
    from curve_py.client.access.async_api import AsyncSecurity as AsyncSecurity
    from curve_py.client.access.keys import KeyInfo as KeyInfo
    from curve_py.client.access.keys import RevokedKey as RevokedKey
    from curve_py.client.async_cluster import AsyncCluster as AsyncCluster
    from curve_py.client.backups.api import Backups as Backups
    from curve_py.client.backups.async_api import AsyncBackups as AsyncBackups
    from curve_py.client.cluster import Cluster as Cluster
    from curve_py.client.core.async_volume import AsyncVolume as AsyncVolume
    from curve_py.client.core.volume import Volume as Volume
    from curve_py.client.events.operations import Event as Event
    from curve_py.client.events.operations import EventList as EventList
    from curve_py.client.gateways.api import Gateways as Gateways
    from curve_py.client.gateways.async_api import AsyncGateways as AsyncGateways
    from curve_py.client.members.api import Metaservers as Metaservers
    from curve_py.client.members.async_api import AsyncMetaservers as AsyncMetaservers
    from curve_py.client.members.histories import HistoryChoice as HistoryChoice
    from curve_py.client.members.operations import ListedMetaserver as ListedMetaserver
    from curve_py.client.members.operations import MetaserverList as MetaserverList
    from curve_py.client.mirrors.api import Mirrors as Mirrors
    from curve_py.client.mirrors.async_api import AsyncMirrors as AsyncMirrors
    from curve_py.client.policies.api import Policies as Policies
    from curve_py.client.policies.async_api import AsyncPolicies as AsyncPolicies
    from curve_py.client.projects.api import Projects as Projects
    from curve_py.client.projects.async_api import AsyncProjects as AsyncProjects
    from curve_py.client.replicas.losses import Loss as Loss
    from curve_py.client.repositories.api import Repositories as Repositories
    from curve_py.client.repositories.async_api import AsyncRepositories as AsyncRepositories
    from curve_py.client.shares.api import Shares as Shares
    from curve_py.client.shares.async_api import AsyncShares as AsyncShares
    from curve_py.client.snapshots.api import Snapshots as Snapshots
    from curve_py.client.snapshots.async_api import AsyncSnapshots as AsyncSnapshots
    from curve_py.client.status.activity import Activity as Activity
    from curve_py.client.status.activity import IoRates as IoRates
    from curve_py.client.status.activity import StoreActivity as StoreActivity
    from curve_py.client.status.activity import VolumeActivity as VolumeActivity
    from curve_py.client.transfers.api import Transfers as Transfers
    from curve_py.client.transfers.async_api import AsyncTransfers as AsyncTransfers
    from curve_py.client.trash.api import Trash as Trash
    from curve_py.client.trash.async_api import AsyncTrash as AsyncTrash
    from curve_py.client.trash.operations import TrashedVolume as TrashedVolume
    from curve_py.client.volumes.api import Volumes as Volumes
    from curve_py.client.volumes.async_api import AsyncVolumes as AsyncVolumes
    from curve_py.client.volumes.conditions import VolumeCondition as VolumeCondition
    from curve_py.records.chunkservers import ChunkserverInfo as ChunkserverInfo
    from curve_py.records.gateways import ExportHostInfo as ExportHostInfo
    from curve_py.records.gateways import ExportInfo as ExportInfo
    from curve_py.records.gateways import ExportPathInfo as ExportPathInfo
    from curve_py.records.gateways import GatewayInfo as GatewayInfo
    from curve_py.records.gateways import GatewayList as GatewayList
    from curve_py.records.gateways import RivalHostsInfo as RivalHostsInfo
    from curve_py.records.mirrors import MirrorClones as MirrorClones
    from curve_py.records.mirrors import MirrorInfo as MirrorInfo
    from curve_py.records.mirrors import MirrorVolumeInfo as MirrorVolumeInfo
    from curve_py.records.nvme import NvmeHost as NvmeHost
    from curve_py.records.policies import PolicyInfo as PolicyInfo
    from curve_py.records.policies import PolicyTrouble as PolicyTrouble
    from curve_py.records.policies import VolumeProtection as VolumeProtection
    from curve_py.records.pools import PoolInfo as PoolInfo
    from curve_py.records.projects import ProjectInfo as ProjectInfo
    from curve_py.records.projects import ProjectUse as ProjectUse
    from curve_py.records.qos import QosLimits as QosLimits
    from curve_py.records.replicas import CopysetInfo as CopysetInfo
    from curve_py.records.replicas import LostMajority as LostMajority
    from curve_py.records.replicas import PassInfo as PassInfo
    from curve_py.records.replicas import RecoveryInfo as RecoveryInfo
    from curve_py.records.replicas import ReplicaInfo as ReplicaInfo
    from curve_py.records.replicas import TaskInfo as TaskInfo
    from curve_py.records.replicas import TaskList as TaskList
    from curve_py.records.repositories import RepositoryInfo as RepositoryInfo
    from curve_py.records.security import SecurityStatus as SecurityStatus
    from curve_py.records.shares import ShareClientInfo as ShareClientInfo
    from curve_py.records.shares import ShareDirectoryInfo as ShareDirectoryInfo
    from curve_py.records.shares import ShareInfo as ShareInfo
    from curve_py.records.shares import ShareList as ShareList
    from curve_py.records.shares import ShareServerInfo as ShareServerInfo
    from curve_py.records.shares import ShareUsage as ShareUsage
    from curve_py.records.snapshots import OfferInfo as OfferInfo
    from curve_py.records.snapshots import ScheduleInfo as ScheduleInfo
    from curve_py.records.snapshots import SnapshotInfo as SnapshotInfo
    from curve_py.records.space import PoolSpace as PoolSpace
    from curve_py.records.space import SpacePart as SpacePart
    from curve_py.records.status import ClusterStatus as ClusterStatus
    from curve_py.records.transfers import BackupOrder as BackupOrder
    from curve_py.records.transfers import BackupOrders as BackupOrders
    from curve_py.records.transfers import BackupPlan as BackupPlan
    from curve_py.records.transfers import Deletions as Deletions
    from curve_py.records.transfers import TransferInfo as TransferInfo
    from curve_py.records.volumes import AttachmentInfo as AttachmentInfo
    from curve_py.records.volumes import AttachMode as AttachMode
    from curve_py.records.volumes import OriginInfo as OriginInfo
    from curve_py.records.volumes import VolumeInfo as VolumeInfo
    from curve_py.records.volumes import VolumeUsage as VolumeUsage
    from curve_py.rules.health.features import AwaitedServer as AwaitedServer
    from curve_py.rules.health.features import FeatureState as FeatureState
    from curve_py.rules.health.findings import Finding as Finding
    from curve_py.rules.health.findings import HealthReport as HealthReport
    from curve_py.rules.health.findings import Severity as Severity
    from curve_py.rules.health.remedies import Remedy as Remedy
    from curve_py.rules.health.remedies import RemedyStep as RemedyStep
else:
    _MODULE_BY_NAME = {
        alias.name: node.module
        for node in ast.walk(ast.parse(Path(__file__).read_bytes()))
        if isinstance(node, ast.ImportFrom)
        for alias in node.names
        if alias.asname
    }
    __all__ = sorted(_MODULE_BY_NAME)

    def __getattr__(name: str) -> type:
        """Imports each name on first use, because most programs need few of them."""
        if name not in _MODULE_BY_NAME:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(_MODULE_BY_NAME[name]), name)

    def __dir__() -> list[str]:
        return sorted({*globals(), *__all__})
