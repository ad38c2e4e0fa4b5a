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

from importlib import import_module
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from curve_py.client.access.api import Keys, Security
    from curve_py.client.access.async_api import AsyncKeys, AsyncSecurity
    from curve_py.client.access.keys import KeyInfo, RevokedKey
    from curve_py.client.async_cluster import AsyncCluster
    from curve_py.client.backups.api import Backups
    from curve_py.client.backups.async_api import AsyncBackups
    from curve_py.client.cluster import Cluster
    from curve_py.client.core.async_volume import AsyncVolume
    from curve_py.client.core.volume import Volume
    from curve_py.client.events.operations import Event, EventList
    from curve_py.client.gateways.api import Gateways
    from curve_py.client.gateways.async_api import AsyncGateways
    from curve_py.client.members.api import Metaservers
    from curve_py.client.members.async_api import AsyncMetaservers
    from curve_py.client.members.histories import HistoryChoice
    from curve_py.client.members.operations import ListedMetaserver, MetaserverList
    from curve_py.client.mirrors.api import Mirrors
    from curve_py.client.mirrors.async_api import AsyncMirrors
    from curve_py.client.policies.api import Policies
    from curve_py.client.policies.async_api import AsyncPolicies
    from curve_py.client.replicas.losses import Loss
    from curve_py.client.repositories.api import Repositories
    from curve_py.client.repositories.async_api import AsyncRepositories
    from curve_py.client.shares.api import Shares
    from curve_py.client.shares.async_api import AsyncShares
    from curve_py.client.snapshots.api import Snapshots
    from curve_py.client.snapshots.async_api import AsyncSnapshots
    from curve_py.client.status.activity import Activity, IoRates, StoreActivity, VolumeActivity
    from curve_py.client.transfers.api import Transfers
    from curve_py.client.transfers.async_api import AsyncTransfers
    from curve_py.client.trash.api import Trash
    from curve_py.client.trash.async_api import AsyncTrash
    from curve_py.client.trash.operations import TrashedVolume
    from curve_py.client.volumes.api import Volumes
    from curve_py.client.volumes.async_api import AsyncVolumes
    from curve_py.client.volumes.conditions import VolumeCondition
    from curve_py.nvme import NvmeHost
    from curve_py.qos import QosLimits
    from curve_py.records.chunkservers import ChunkserverInfo
    from curve_py.records.gateways import (
        ExportHostInfo,
        ExportInfo,
        ExportPathInfo,
        GatewayInfo,
        GatewayList,
        RivalHostsInfo,
    )
    from curve_py.records.mirrors import MirrorClones, MirrorInfo, MirrorVolumeInfo
    from curve_py.records.policies import PolicyInfo, PolicyTrouble, VolumeProtection
    from curve_py.records.pools import PoolInfo
    from curve_py.records.replicas import (
        CopysetInfo,
        LostMajority,
        PassInfo,
        RecoveryInfo,
        ReplicaInfo,
        TaskInfo,
        TaskList,
    )
    from curve_py.records.repositories import RepositoryInfo
    from curve_py.records.security import SecurityStatus
    from curve_py.records.shares import (
        ShareClientInfo,
        ShareDirectoryInfo,
        ShareInfo,
        ShareList,
        ShareServerInfo,
        ShareUsage,
    )
    from curve_py.records.snapshots import ScheduleInfo, SnapshotInfo
    from curve_py.records.status import ClusterStatus
    from curve_py.records.transfers import (
        BackupOrder,
        BackupOrders,
        BackupPlan,
        Deletions,
        TransferInfo,
    )
    from curve_py.records.volumes import AttachmentInfo, AttachMode, VolumeInfo, VolumeUsage
    from curve_py.rules.health.features import AwaitedServer, FeatureState
    from curve_py.rules.health.findings import Finding, HealthReport, Severity
    from curve_py.rules.health.remedies import Remedy, RemedyStep
else:

    def __getattr__(name: str) -> type:
        """Imports each name on first use, because most programs need few of them."""
        for module, names in _NAMES_BY_MODULE.items():
            if name in names:
                return getattr(import_module(f"curve_py.{module}"), name)
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")

    def __dir__() -> list[str]:
        return sorted({*globals(), *__all__})


_NAMES_BY_MODULE = {
    "client.access.api": ("Keys", "Security"),
    "client.access.async_api": ("AsyncKeys", "AsyncSecurity"),
    "client.access.keys": ("KeyInfo", "RevokedKey"),
    "client.async_cluster": ("AsyncCluster",),
    "client.backups.api": ("Backups",),
    "client.backups.async_api": ("AsyncBackups",),
    "client.cluster": ("Cluster",),
    "client.core.async_volume": ("AsyncVolume",),
    "client.core.volume": ("Volume",),
    "client.events.operations": ("Event", "EventList"),
    "client.gateways.api": ("Gateways",),
    "client.gateways.async_api": ("AsyncGateways",),
    "client.members.api": ("Metaservers",),
    "client.members.async_api": ("AsyncMetaservers",),
    "client.members.histories": ("HistoryChoice",),
    "client.members.operations": ("ListedMetaserver", "MetaserverList"),
    "client.mirrors.api": ("Mirrors",),
    "client.mirrors.async_api": ("AsyncMirrors",),
    "client.policies.api": ("Policies",),
    "client.policies.async_api": ("AsyncPolicies",),
    "client.replicas.losses": ("Loss",),
    "client.repositories.api": ("Repositories",),
    "client.repositories.async_api": ("AsyncRepositories",),
    "client.shares.api": ("Shares",),
    "client.shares.async_api": ("AsyncShares",),
    "client.snapshots.api": ("Snapshots",),
    "client.snapshots.async_api": ("AsyncSnapshots",),
    "client.status.activity": ("Activity", "IoRates", "StoreActivity", "VolumeActivity"),
    "client.transfers.api": ("Transfers",),
    "client.transfers.async_api": ("AsyncTransfers",),
    "client.trash.api": ("Trash",),
    "client.trash.async_api": ("AsyncTrash",),
    "client.trash.operations": ("TrashedVolume",),
    "client.volumes.api": ("Volumes",),
    "client.volumes.async_api": ("AsyncVolumes",),
    "client.volumes.conditions": ("VolumeCondition",),
    "nvme": ("NvmeHost",),
    "qos": ("QosLimits",),
    "records.chunkservers": ("ChunkserverInfo",),
    "records.gateways": (
        "ExportHostInfo",
        "ExportInfo",
        "ExportPathInfo",
        "GatewayInfo",
        "GatewayList",
        "RivalHostsInfo",
    ),
    "records.mirrors": ("MirrorClones", "MirrorInfo", "MirrorVolumeInfo"),
    "records.policies": ("PolicyInfo", "PolicyTrouble", "VolumeProtection"),
    "records.pools": ("PoolInfo",),
    "records.replicas": (
        "CopysetInfo",
        "LostMajority",
        "PassInfo",
        "RecoveryInfo",
        "ReplicaInfo",
        "TaskInfo",
        "TaskList",
    ),
    "records.repositories": ("RepositoryInfo",),
    "records.security": ("SecurityStatus",),
    "records.shares": (
        "ShareClientInfo",
        "ShareDirectoryInfo",
        "ShareInfo",
        "ShareList",
        "ShareServerInfo",
        "ShareUsage",
    ),
    "records.snapshots": ("ScheduleInfo", "SnapshotInfo"),
    "records.status": ("ClusterStatus",),
    "records.transfers": ("BackupOrder", "BackupOrders", "BackupPlan", "Deletions", "TransferInfo"),
    "records.volumes": ("AttachmentInfo", "AttachMode", "VolumeInfo", "VolumeUsage"),
    "rules.health.features": ("AwaitedServer", "FeatureState"),
    "rules.health.findings": ("Finding", "HealthReport", "Severity"),
    "rules.health.remedies": ("Remedy", "RemedyStep"),
}

__all__ = [
    "Activity",
    "AsyncBackups",
    "AsyncCluster",
    "AsyncGateways",
    "AsyncKeys",
    "AsyncMetaservers",
    "AsyncMirrors",
    "AsyncPolicies",
    "AsyncRepositories",
    "AsyncSecurity",
    "AsyncShares",
    "AsyncSnapshots",
    "AsyncTransfers",
    "AsyncTrash",
    "AsyncVolume",
    "AsyncVolumes",
    "AttachMode",
    "AttachmentInfo",
    "AwaitedServer",
    "BackupOrder",
    "BackupOrders",
    "BackupPlan",
    "Backups",
    "ChunkserverInfo",
    "Cluster",
    "ClusterStatus",
    "CopysetInfo",
    "Deletions",
    "Event",
    "EventList",
    "ExportHostInfo",
    "ExportInfo",
    "ExportPathInfo",
    "FeatureState",
    "Finding",
    "GatewayInfo",
    "GatewayList",
    "Gateways",
    "HealthReport",
    "HistoryChoice",
    "IoRates",
    "KeyInfo",
    "Keys",
    "ListedMetaserver",
    "Loss",
    "LostMajority",
    "MetaserverList",
    "Metaservers",
    "MirrorClones",
    "MirrorInfo",
    "MirrorVolumeInfo",
    "Mirrors",
    "NvmeHost",
    "PassInfo",
    "Policies",
    "PolicyInfo",
    "PolicyTrouble",
    "PoolInfo",
    "QosLimits",
    "RecoveryInfo",
    "Remedy",
    "RemedyStep",
    "ReplicaInfo",
    "Repositories",
    "RepositoryInfo",
    "RevokedKey",
    "RivalHostsInfo",
    "ScheduleInfo",
    "Security",
    "SecurityStatus",
    "Severity",
    "ShareClientInfo",
    "ShareDirectoryInfo",
    "ShareInfo",
    "ShareList",
    "ShareServerInfo",
    "ShareUsage",
    "Shares",
    "SnapshotInfo",
    "Snapshots",
    "StoreActivity",
    "TaskInfo",
    "TaskList",
    "TransferInfo",
    "Transfers",
    "Trash",
    "TrashedVolume",
    "Volume",
    "VolumeActivity",
    "VolumeCondition",
    "VolumeInfo",
    "VolumeProtection",
    "VolumeUsage",
    "Volumes",
]
