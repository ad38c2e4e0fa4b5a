"""The library: clusters and volumes, plain and for asyncio.

    with Cluster.connect() as cluster:
        cluster.volumes().create("data", "10GiB")
        with cluster.volumes().open("data") as volume:
            volume.write(0, b"x" * 4096)
            volume.flush()

What an open volume promises: an acknowledged write is durable on a majority of its replicas and
survives any crash of a minority, and of all at once. I/O waits through failures, it does not fail.
An exclusive attachment that was taken over raises FencedError, for good.
"""

from curve_py.client.activity import Activity, IoRates, StoreActivity, VolumeActivity
from curve_py.client.async_cluster import AsyncCluster, AsyncVolumes
from curve_py.client.async_volume import AsyncVolume
from curve_py.client.backups import AsyncBackups, Backups
from curve_py.client.cluster import Cluster, Volumes
from curve_py.client.conditions import VolumeCondition
from curve_py.client.events import Event, EventList
from curve_py.client.gateway_records import (
    ExportHostInfo,
    ExportInfo,
    ExportPathInfo,
    GatewayInfo,
    GatewayList,
)
from curve_py.client.gateways import AsyncGateways, Gateways
from curve_py.client.histories import HistoryChoice
from curve_py.client.keys import AsyncKeys, KeyInfo, Keys, RevokedKey
from curve_py.client.losses import Loss
from curve_py.client.metaservers import (
    AsyncMetaservers,
    ListedMetaserver,
    MetaserverList,
    Metaservers,
)
from curve_py.client.mirror_records import MirrorClones, MirrorInfo, MirrorVolumeInfo
from curve_py.client.mirrors import AsyncMirrors, Mirrors
from curve_py.client.records import (
    AttachmentInfo,
    AttachMode,
    ChunkserverInfo,
    ClusterStatus,
    CopysetInfo,
    LostMajority,
    PassInfo,
    PoolInfo,
    RecoveryInfo,
    ReplicaInfo,
    TaskInfo,
    TaskList,
    VolumeInfo,
    VolumeUsage,
)
from curve_py.client.security import AsyncSecurity, Security
from curve_py.client.security_operations import SecurityStatus
from curve_py.client.share_records import (
    ShareClientInfo,
    ShareDirectoryInfo,
    ShareInfo,
    ShareList,
    ShareServerInfo,
    ShareUsage,
)
from curve_py.client.shares import AsyncShares, Shares
from curve_py.client.snapshot_records import ScheduleInfo, SnapshotInfo
from curve_py.client.snapshots import AsyncSnapshots, Snapshots
from curve_py.client.transfer_records import BackupOrder, BackupOrders, BackupPlan, TransferInfo
from curve_py.client.transfers import AsyncTransfers, Transfers
from curve_py.client.trash import AsyncTrash, Trash, TrashedVolume
from curve_py.client.volume import Volume
from curve_py.nvme import NvmeHost
from curve_py.qos import QosLimits
from curve_py.rules.health.features import AwaitedServer, FeatureState
from curve_py.rules.health.findings import Finding, HealthReport, Severity
from curve_py.rules.health.remedies import Remedy, RemedyStep

__all__ = [
    "Activity",
    "AsyncBackups",
    "AsyncCluster",
    "AsyncGateways",
    "AsyncKeys",
    "AsyncMetaservers",
    "AsyncMirrors",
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
    "PoolInfo",
    "QosLimits",
    "RecoveryInfo",
    "Remedy",
    "RemedyStep",
    "ReplicaInfo",
    "RevokedKey",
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
    "VolumeUsage",
    "Volumes",
]
