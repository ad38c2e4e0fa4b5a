from curve_py.proto import activity_pb2 as _activity_pb2
from curve_py.proto import common_pb2 as _common_pb2
from curve_py.proto import event_pb2 as _event_pb2
from curve_py.proto import gateway_pb2 as _gateway_pb2
from curve_py.proto import health_pb2 as _health_pb2
from curve_py.proto import host_pb2 as _host_pb2
from curve_py.proto import mirror_pb2 as _mirror_pb2
from curve_py.proto import names_pb2 as _names_pb2
from curve_py.proto import policy_pb2 as _policy_pb2
from curve_py.proto import project_pb2 as _project_pb2
from curve_py.proto import qos_pb2 as _qos_pb2
from curve_py.proto import repository_pb2 as _repository_pb2
from curve_py.proto import restore_pb2 as _restore_pb2
from curve_py.proto import share_pb2 as _share_pb2
from curve_py.proto import snapshot_pb2 as _snapshot_pb2
from curve_py.proto import space_pb2 as _space_pb2
from curve_py.proto import transfer_pb2 as _transfer_pb2
from curve_py.proto import try_limit_pb2 as _try_limit_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class NodeRole(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    NODE_ROLE_UNSPECIFIED: _ClassVar[NodeRole]
    NODE_ROLE_FOLLOWER: _ClassVar[NodeRole]
    NODE_ROLE_CANDIDATE: _ClassVar[NodeRole]
    NODE_ROLE_LEADER: _ClassVar[NodeRole]
    NODE_ROLE_LEARNER: _ClassVar[NodeRole]
    NODE_ROLE_JOINING: _ClassVar[NodeRole]

class MemberState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    MEMBER_STATE_UNSPECIFIED: _ClassVar[MemberState]
    MEMBER_STATE_VOTER: _ClassVar[MemberState]
    MEMBER_STATE_BEING_FILLED: _ClassVar[MemberState]
    MEMBER_STATE_JOINING: _ClassVar[MemberState]
    MEMBER_STATE_LEAVING: _ClassVar[MemberState]

class ChunkserverState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CHUNKSERVER_STATE_UNSPECIFIED: _ClassVar[ChunkserverState]
    CHUNKSERVER_STATE_UP: _ClassVar[ChunkserverState]
    CHUNKSERVER_STATE_DOWN: _ClassVar[ChunkserverState]
    CHUNKSERVER_STATE_GONE: _ClassVar[ChunkserverState]
    CHUNKSERVER_STATE_FAILED: _ClassVar[ChunkserverState]

class ChunkserverLife(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CHUNKSERVER_LIFE_UNSPECIFIED: _ClassVar[ChunkserverLife]
    CHUNKSERVER_LIFE_IN_SERVICE: _ClassVar[ChunkserverLife]
    CHUNKSERVER_LIFE_DRAINING: _ClassVar[ChunkserverLife]
    CHUNKSERVER_LIFE_REMOVED: _ClassVar[ChunkserverLife]

class StopNeed(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    STOP_NEED_UNSPECIFIED: _ClassVar[StopNeed]
    STOP_NEED_IO: _ClassVar[StopNeed]
    STOP_NEED_MAJORITY: _ClassVar[StopNeed]
    STOP_NEED_ALL: _ClassVar[StopNeed]
    STOP_NEED_NONE: _ClassVar[StopNeed]

class PoolState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    POOL_STATE_UNSPECIFIED: _ClassVar[PoolState]
    POOL_STATE_FORMING: _ClassVar[PoolState]
    POOL_STATE_READY: _ClassVar[PoolState]

class MoveReason(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    MOVE_REASON_UNSPECIFIED: _ClassVar[MoveReason]
    MOVE_REASON_REPLACE: _ClassVar[MoveReason]
    MOVE_REASON_DRAIN: _ClassVar[MoveReason]
    MOVE_REASON_SPACE: _ClassVar[MoveReason]
    MOVE_REASON_DOMAIN: _ClassVar[MoveReason]
    MOVE_REASON_BALANCE: _ClassVar[MoveReason]
    MOVE_REASON_CLASS: _ClassVar[MoveReason]
    MOVE_REASON_COUNT: _ClassVar[MoveReason]
    MOVE_REASON_RETURN: _ClassVar[MoveReason]

class MoveStep(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    MOVE_STEP_UNSPECIFIED: _ClassVar[MoveStep]
    MOVE_STEP_JOIN: _ClassVar[MoveStep]
    MOVE_STEP_FILL: _ClassVar[MoveStep]
    MOVE_STEP_REMOVE: _ClassVar[MoveStep]
    MOVE_STEP_CANCEL: _ClassVar[MoveStep]
    MOVE_STEP_DEMOTE: _ClassVar[MoveStep]

class AttachMode(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ATTACH_MODE_UNSPECIFIED: _ClassVar[AttachMode]
    ATTACH_MODE_EXCLUSIVE: _ClassVar[AttachMode]
    ATTACH_MODE_SHARED: _ClassVar[AttachMode]
    ATTACH_MODE_READ_ONLY: _ClassVar[AttachMode]

class AttachState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ATTACH_STATE_UNSPECIFIED: _ClassVar[AttachState]
    ATTACH_STATE_PENDING: _ClassVar[AttachState]
    ATTACH_STATE_ACTIVE: _ClassVar[AttachState]

class VolumeContent(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    VOLUME_CONTENT_UNSPECIFIED: _ClassVar[VolumeContent]
    VOLUME_CONTENT_NEW: _ClassVar[VolumeContent]
    VOLUME_CONTENT_RAW: _ClassVar[VolumeContent]
    VOLUME_CONTENT_EXT4: _ClassVar[VolumeContent]
    VOLUME_CONTENT_XFS: _ClassVar[VolumeContent]

class StallSuspect(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    STALL_SUSPECT_STORE: _ClassVar[StallSuspect]
    STALL_SUSPECT_LINK: _ClassVar[StallSuspect]
    STALL_SUSPECT_OWN_LINK: _ClassVar[StallSuspect]
    STALL_SUSPECT_NO_LEADER: _ClassVar[StallSuspect]
NODE_ROLE_UNSPECIFIED: NodeRole
NODE_ROLE_FOLLOWER: NodeRole
NODE_ROLE_CANDIDATE: NodeRole
NODE_ROLE_LEADER: NodeRole
NODE_ROLE_LEARNER: NodeRole
NODE_ROLE_JOINING: NodeRole
MEMBER_STATE_UNSPECIFIED: MemberState
MEMBER_STATE_VOTER: MemberState
MEMBER_STATE_BEING_FILLED: MemberState
MEMBER_STATE_JOINING: MemberState
MEMBER_STATE_LEAVING: MemberState
CHUNKSERVER_STATE_UNSPECIFIED: ChunkserverState
CHUNKSERVER_STATE_UP: ChunkserverState
CHUNKSERVER_STATE_DOWN: ChunkserverState
CHUNKSERVER_STATE_GONE: ChunkserverState
CHUNKSERVER_STATE_FAILED: ChunkserverState
CHUNKSERVER_LIFE_UNSPECIFIED: ChunkserverLife
CHUNKSERVER_LIFE_IN_SERVICE: ChunkserverLife
CHUNKSERVER_LIFE_DRAINING: ChunkserverLife
CHUNKSERVER_LIFE_REMOVED: ChunkserverLife
STOP_NEED_UNSPECIFIED: StopNeed
STOP_NEED_IO: StopNeed
STOP_NEED_MAJORITY: StopNeed
STOP_NEED_ALL: StopNeed
STOP_NEED_NONE: StopNeed
POOL_STATE_UNSPECIFIED: PoolState
POOL_STATE_FORMING: PoolState
POOL_STATE_READY: PoolState
MOVE_REASON_UNSPECIFIED: MoveReason
MOVE_REASON_REPLACE: MoveReason
MOVE_REASON_DRAIN: MoveReason
MOVE_REASON_SPACE: MoveReason
MOVE_REASON_DOMAIN: MoveReason
MOVE_REASON_BALANCE: MoveReason
MOVE_REASON_CLASS: MoveReason
MOVE_REASON_COUNT: MoveReason
MOVE_REASON_RETURN: MoveReason
MOVE_STEP_UNSPECIFIED: MoveStep
MOVE_STEP_JOIN: MoveStep
MOVE_STEP_FILL: MoveStep
MOVE_STEP_REMOVE: MoveStep
MOVE_STEP_CANCEL: MoveStep
MOVE_STEP_DEMOTE: MoveStep
ATTACH_MODE_UNSPECIFIED: AttachMode
ATTACH_MODE_EXCLUSIVE: AttachMode
ATTACH_MODE_SHARED: AttachMode
ATTACH_MODE_READ_ONLY: AttachMode
ATTACH_STATE_UNSPECIFIED: AttachState
ATTACH_STATE_PENDING: AttachState
ATTACH_STATE_ACTIVE: AttachState
VOLUME_CONTENT_UNSPECIFIED: VolumeContent
VOLUME_CONTENT_NEW: VolumeContent
VOLUME_CONTENT_RAW: VolumeContent
VOLUME_CONTENT_EXT4: VolumeContent
VOLUME_CONTENT_XFS: VolumeContent
STALL_SUSPECT_STORE: StallSuspect
STALL_SUSPECT_LINK: StallSuspect
STALL_SUSPECT_OWN_LINK: StallSuspect
STALL_SUSPECT_NO_LEADER: StallSuspect

class GetNodeStatusRequest(_message.Message):
    __slots__ = ("header",)
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ...) -> None: ...

class NodeStatus(_message.Message):
    __slots__ = ("node_id", "role", "term", "leader_node_id", "leader_address", "cluster_id", "commit_index", "applied_index", "first_index", "last_index", "snapshot_index", "wal_bytes", "volume_count", "pid", "hostname", "grpc_address", "http_address", "members", "log_version", "version", "disk_fault", "snapshot_failure", "helm_release", "crowding", "space", "contradicted", "awaits_restore", "configured_cluster_id")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    LEADER_NODE_ID_FIELD_NUMBER: _ClassVar[int]
    LEADER_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    COMMIT_INDEX_FIELD_NUMBER: _ClassVar[int]
    APPLIED_INDEX_FIELD_NUMBER: _ClassVar[int]
    FIRST_INDEX_FIELD_NUMBER: _ClassVar[int]
    LAST_INDEX_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_INDEX_FIELD_NUMBER: _ClassVar[int]
    WAL_BYTES_FIELD_NUMBER: _ClassVar[int]
    VOLUME_COUNT_FIELD_NUMBER: _ClassVar[int]
    PID_FIELD_NUMBER: _ClassVar[int]
    HOSTNAME_FIELD_NUMBER: _ClassVar[int]
    GRPC_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    HTTP_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    LOG_VERSION_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    DISK_FAULT_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_FAILURE_FIELD_NUMBER: _ClassVar[int]
    HELM_RELEASE_FIELD_NUMBER: _ClassVar[int]
    CROWDING_FIELD_NUMBER: _ClassVar[int]
    SPACE_FIELD_NUMBER: _ClassVar[int]
    CONTRADICTED_FIELD_NUMBER: _ClassVar[int]
    AWAITS_RESTORE_FIELD_NUMBER: _ClassVar[int]
    CONFIGURED_CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    node_id: bytes
    role: NodeRole
    term: int
    leader_node_id: bytes
    leader_address: str
    cluster_id: bytes
    commit_index: int
    applied_index: int
    first_index: int
    last_index: int
    snapshot_index: int
    wal_bytes: int
    volume_count: int
    pid: int
    hostname: str
    grpc_address: str
    http_address: str
    members: _containers.RepeatedCompositeFieldContainer[MetaserverMember]
    log_version: int
    version: str
    disk_fault: _common_pb2.DiskFault
    snapshot_failure: str
    helm_release: str
    crowding: _health_pb2.Crowding
    space: _health_pb2.FileSystemSpace
    contradicted: bool
    awaits_restore: bool
    configured_cluster_id: bytes
    def __init__(self, node_id: _Optional[bytes] = ..., role: _Optional[_Union[NodeRole, str]] = ..., term: _Optional[int] = ..., leader_node_id: _Optional[bytes] = ..., leader_address: _Optional[str] = ..., cluster_id: _Optional[bytes] = ..., commit_index: _Optional[int] = ..., applied_index: _Optional[int] = ..., first_index: _Optional[int] = ..., last_index: _Optional[int] = ..., snapshot_index: _Optional[int] = ..., wal_bytes: _Optional[int] = ..., volume_count: _Optional[int] = ..., pid: _Optional[int] = ..., hostname: _Optional[str] = ..., grpc_address: _Optional[str] = ..., http_address: _Optional[str] = ..., members: _Optional[_Iterable[_Union[MetaserverMember, _Mapping]]] = ..., log_version: _Optional[int] = ..., version: _Optional[str] = ..., disk_fault: _Optional[_Union[_common_pb2.DiskFault, _Mapping]] = ..., snapshot_failure: _Optional[str] = ..., helm_release: _Optional[str] = ..., crowding: _Optional[_Union[_health_pb2.Crowding, _Mapping]] = ..., space: _Optional[_Union[_health_pb2.FileSystemSpace, _Mapping]] = ..., contradicted: _Optional[bool] = ..., awaits_restore: _Optional[bool] = ..., configured_cluster_id: _Optional[bytes] = ...) -> None: ...

class MetaserverMember(_message.Message):
    __slots__ = ("node_id", "grpc_address", "peer_address", "is_leader", "lag_entries", "state", "is_behind", "is_too_old")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    GRPC_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    PEER_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    IS_LEADER_FIELD_NUMBER: _ClassVar[int]
    LAG_ENTRIES_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    IS_BEHIND_FIELD_NUMBER: _ClassVar[int]
    IS_TOO_OLD_FIELD_NUMBER: _ClassVar[int]
    node_id: bytes
    grpc_address: str
    peer_address: str
    is_leader: bool
    lag_entries: int
    state: MemberState
    is_behind: bool
    is_too_old: bool
    def __init__(self, node_id: _Optional[bytes] = ..., grpc_address: _Optional[str] = ..., peer_address: _Optional[str] = ..., is_leader: _Optional[bool] = ..., lag_entries: _Optional[int] = ..., state: _Optional[_Union[MemberState, str]] = ..., is_behind: _Optional[bool] = ..., is_too_old: _Optional[bool] = ...) -> None: ...

class GetClusterInfoRequest(_message.Message):
    __slots__ = ("header",)
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ...) -> None: ...

class ClusterInfo(_message.Message):
    __slots__ = ("cluster_id", "name", "created_at_ms", "metaservers", "copied_at_ms", "evaluates_health")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    METASERVERS_FIELD_NUMBER: _ClassVar[int]
    COPIED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    EVALUATES_HEALTH_FIELD_NUMBER: _ClassVar[int]
    cluster_id: bytes
    name: str
    created_at_ms: int
    metaservers: _containers.RepeatedCompositeFieldContainer[MetaserverMember]
    copied_at_ms: int
    evaluates_health: bool
    def __init__(self, cluster_id: _Optional[bytes] = ..., name: _Optional[str] = ..., created_at_ms: _Optional[int] = ..., metaservers: _Optional[_Iterable[_Union[MetaserverMember, _Mapping]]] = ..., copied_at_ms: _Optional[int] = ..., evaluates_health: _Optional[bool] = ...) -> None: ...

class HoldNameRequest(_message.Message):
    __slots__ = ("header",)
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ...) -> None: ...

class HoldNameResponse(_message.Message):
    __slots__ = ("standing", "refusal", "remedy", "again_ms")
    STANDING_FIELD_NUMBER: _ClassVar[int]
    REFUSAL_FIELD_NUMBER: _ClassVar[int]
    REMEDY_FIELD_NUMBER: _ClassVar[int]
    AGAIN_MS_FIELD_NUMBER: _ClassVar[int]
    standing: _common_pb2.Standing
    refusal: str
    remedy: str
    again_ms: int
    def __init__(self, standing: _Optional[_Union[_common_pb2.Standing, str]] = ..., refusal: _Optional[str] = ..., remedy: _Optional[str] = ..., again_ms: _Optional[int] = ...) -> None: ...

class NearLimit(_message.Message):
    __slots__ = ("kind", "subject", "used", "limit")
    KIND_FIELD_NUMBER: _ClassVar[int]
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    USED_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    kind: str
    subject: str
    used: int
    limit: int
    def __init__(self, kind: _Optional[str] = ..., subject: _Optional[str] = ..., used: _Optional[int] = ..., limit: _Optional[int] = ...) -> None: ...

class ServiceCopy(_message.Message):
    __slots__ = ("name", "refusal", "remedy")
    NAME_FIELD_NUMBER: _ClassVar[int]
    REFUSAL_FIELD_NUMBER: _ClassVar[int]
    REMEDY_FIELD_NUMBER: _ClassVar[int]
    name: str
    refusal: str
    remedy: str
    def __init__(self, name: _Optional[str] = ..., refusal: _Optional[str] = ..., remedy: _Optional[str] = ...) -> None: ...

class EnableFeatureRequest(_message.Message):
    __slots__ = ("header", "name")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class GetClusterStatusRequest(_message.Message):
    __slots__ = ("header",)
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ...) -> None: ...

class ClusterStatus(_message.Message):
    __slots__ = ("cluster", "leader", "chunkservers", "pools", "volume_count", "volume_bytes", "attachment_count", "deletions_pending", "capacity_bytes", "used_bytes", "copysets_total", "copysets_with_leader", "copysets_degraded", "copysets_at_risk", "recovery", "pool_conditions", "share_count", "near_limits", "gateway_count", "export_count", "features_required", "features_enabled", "snapshots", "transfers", "foreign_chunkservers", "metadata_reverted", "copies", "stalls", "long_migrations", "troubled_mirrors", "store_lags", "log_awaits_enable", "clock_doubt", "losses", "operator_report", "policy_troubles", "device_troubles", "silent_exporters", "crash_loops", "former_metaserver_count", "shared_disks", "clock_skews", "unreadable", "metadata_copy_trouble", "data_losses", "one_copies")
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    CHUNKSERVERS_FIELD_NUMBER: _ClassVar[int]
    POOLS_FIELD_NUMBER: _ClassVar[int]
    VOLUME_COUNT_FIELD_NUMBER: _ClassVar[int]
    VOLUME_BYTES_FIELD_NUMBER: _ClassVar[int]
    ATTACHMENT_COUNT_FIELD_NUMBER: _ClassVar[int]
    DELETIONS_PENDING_FIELD_NUMBER: _ClassVar[int]
    CAPACITY_BYTES_FIELD_NUMBER: _ClassVar[int]
    USED_BYTES_FIELD_NUMBER: _ClassVar[int]
    COPYSETS_TOTAL_FIELD_NUMBER: _ClassVar[int]
    COPYSETS_WITH_LEADER_FIELD_NUMBER: _ClassVar[int]
    COPYSETS_DEGRADED_FIELD_NUMBER: _ClassVar[int]
    COPYSETS_AT_RISK_FIELD_NUMBER: _ClassVar[int]
    RECOVERY_FIELD_NUMBER: _ClassVar[int]
    POOL_CONDITIONS_FIELD_NUMBER: _ClassVar[int]
    SHARE_COUNT_FIELD_NUMBER: _ClassVar[int]
    NEAR_LIMITS_FIELD_NUMBER: _ClassVar[int]
    GATEWAY_COUNT_FIELD_NUMBER: _ClassVar[int]
    EXPORT_COUNT_FIELD_NUMBER: _ClassVar[int]
    FEATURES_REQUIRED_FIELD_NUMBER: _ClassVar[int]
    FEATURES_ENABLED_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOTS_FIELD_NUMBER: _ClassVar[int]
    TRANSFERS_FIELD_NUMBER: _ClassVar[int]
    FOREIGN_CHUNKSERVERS_FIELD_NUMBER: _ClassVar[int]
    METADATA_REVERTED_FIELD_NUMBER: _ClassVar[int]
    COPIES_FIELD_NUMBER: _ClassVar[int]
    STALLS_FIELD_NUMBER: _ClassVar[int]
    LONG_MIGRATIONS_FIELD_NUMBER: _ClassVar[int]
    TROUBLED_MIRRORS_FIELD_NUMBER: _ClassVar[int]
    STORE_LAGS_FIELD_NUMBER: _ClassVar[int]
    LOG_AWAITS_ENABLE_FIELD_NUMBER: _ClassVar[int]
    CLOCK_DOUBT_FIELD_NUMBER: _ClassVar[int]
    LOSSES_FIELD_NUMBER: _ClassVar[int]
    OPERATOR_REPORT_FIELD_NUMBER: _ClassVar[int]
    POLICY_TROUBLES_FIELD_NUMBER: _ClassVar[int]
    DEVICE_TROUBLES_FIELD_NUMBER: _ClassVar[int]
    SILENT_EXPORTERS_FIELD_NUMBER: _ClassVar[int]
    CRASH_LOOPS_FIELD_NUMBER: _ClassVar[int]
    FORMER_METASERVER_COUNT_FIELD_NUMBER: _ClassVar[int]
    SHARED_DISKS_FIELD_NUMBER: _ClassVar[int]
    CLOCK_SKEWS_FIELD_NUMBER: _ClassVar[int]
    UNREADABLE_FIELD_NUMBER: _ClassVar[int]
    METADATA_COPY_TROUBLE_FIELD_NUMBER: _ClassVar[int]
    DATA_LOSSES_FIELD_NUMBER: _ClassVar[int]
    ONE_COPIES_FIELD_NUMBER: _ClassVar[int]
    cluster: ClusterInfo
    leader: NodeStatus
    chunkservers: _containers.RepeatedCompositeFieldContainer[Chunkserver]
    pools: _containers.RepeatedCompositeFieldContainer[Pool]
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
    recovery: RecoveryProgress
    pool_conditions: _containers.RepeatedCompositeFieldContainer[PoolCondition]
    share_count: int
    near_limits: _containers.RepeatedCompositeFieldContainer[NearLimit]
    gateway_count: int
    export_count: int
    features_required: int
    features_enabled: int
    snapshots: _snapshot_pb2.SnapshotSummary
    transfers: _transfer_pb2.TransferSummary
    foreign_chunkservers: _containers.RepeatedScalarFieldContainer[str]
    metadata_reverted: bool
    copies: _containers.RepeatedCompositeFieldContainer[ServiceCopy]
    stalls: _containers.RepeatedCompositeFieldContainer[VolumeStall]
    long_migrations: _containers.RepeatedScalarFieldContainer[str]
    troubled_mirrors: _containers.RepeatedCompositeFieldContainer[_mirror_pb2.Mirror]
    store_lags: _containers.RepeatedCompositeFieldContainer[_health_pb2.StoreLag]
    log_awaits_enable: bool
    clock_doubt: str
    losses: LossSummary
    operator_report: _health_pb2.OperatorReport
    policy_troubles: _containers.RepeatedCompositeFieldContainer[_policy_pb2.PolicyTrouble]
    device_troubles: _containers.RepeatedCompositeFieldContainer[_health_pb2.DeviceTrouble]
    silent_exporters: _containers.RepeatedCompositeFieldContainer[_health_pb2.SilentExporter]
    crash_loops: _containers.RepeatedCompositeFieldContainer[_health_pb2.CrashLoop]
    former_metaserver_count: int
    shared_disks: _containers.RepeatedCompositeFieldContainer[SharedDisks]
    clock_skews: _containers.RepeatedCompositeFieldContainer[_health_pb2.ClockSkew]
    unreadable: _containers.RepeatedCompositeFieldContainer[UnreadableSectors]
    metadata_copy_trouble: str
    data_losses: DataLosses
    one_copies: _containers.RepeatedCompositeFieldContainer[_health_pb2.OneCopy]
    def __init__(self, cluster: _Optional[_Union[ClusterInfo, _Mapping]] = ..., leader: _Optional[_Union[NodeStatus, _Mapping]] = ..., chunkservers: _Optional[_Iterable[_Union[Chunkserver, _Mapping]]] = ..., pools: _Optional[_Iterable[_Union[Pool, _Mapping]]] = ..., volume_count: _Optional[int] = ..., volume_bytes: _Optional[int] = ..., attachment_count: _Optional[int] = ..., deletions_pending: _Optional[int] = ..., capacity_bytes: _Optional[int] = ..., used_bytes: _Optional[int] = ..., copysets_total: _Optional[int] = ..., copysets_with_leader: _Optional[int] = ..., copysets_degraded: _Optional[int] = ..., copysets_at_risk: _Optional[int] = ..., recovery: _Optional[_Union[RecoveryProgress, _Mapping]] = ..., pool_conditions: _Optional[_Iterable[_Union[PoolCondition, _Mapping]]] = ..., share_count: _Optional[int] = ..., near_limits: _Optional[_Iterable[_Union[NearLimit, _Mapping]]] = ..., gateway_count: _Optional[int] = ..., export_count: _Optional[int] = ..., features_required: _Optional[int] = ..., features_enabled: _Optional[int] = ..., snapshots: _Optional[_Union[_snapshot_pb2.SnapshotSummary, _Mapping]] = ..., transfers: _Optional[_Union[_transfer_pb2.TransferSummary, _Mapping]] = ..., foreign_chunkservers: _Optional[_Iterable[str]] = ..., metadata_reverted: _Optional[bool] = ..., copies: _Optional[_Iterable[_Union[ServiceCopy, _Mapping]]] = ..., stalls: _Optional[_Iterable[_Union[VolumeStall, _Mapping]]] = ..., long_migrations: _Optional[_Iterable[str]] = ..., troubled_mirrors: _Optional[_Iterable[_Union[_mirror_pb2.Mirror, _Mapping]]] = ..., store_lags: _Optional[_Iterable[_Union[_health_pb2.StoreLag, _Mapping]]] = ..., log_awaits_enable: _Optional[bool] = ..., clock_doubt: _Optional[str] = ..., losses: _Optional[_Union[LossSummary, _Mapping]] = ..., operator_report: _Optional[_Union[_health_pb2.OperatorReport, _Mapping]] = ..., policy_troubles: _Optional[_Iterable[_Union[_policy_pb2.PolicyTrouble, _Mapping]]] = ..., device_troubles: _Optional[_Iterable[_Union[_health_pb2.DeviceTrouble, _Mapping]]] = ..., silent_exporters: _Optional[_Iterable[_Union[_health_pb2.SilentExporter, _Mapping]]] = ..., crash_loops: _Optional[_Iterable[_Union[_health_pb2.CrashLoop, _Mapping]]] = ..., former_metaserver_count: _Optional[int] = ..., shared_disks: _Optional[_Iterable[_Union[SharedDisks, _Mapping]]] = ..., clock_skews: _Optional[_Iterable[_Union[_health_pb2.ClockSkew, _Mapping]]] = ..., unreadable: _Optional[_Iterable[_Union[UnreadableSectors, _Mapping]]] = ..., metadata_copy_trouble: _Optional[str] = ..., data_losses: _Optional[_Union[DataLosses, _Mapping]] = ..., one_copies: _Optional[_Iterable[_Union[_health_pb2.OneCopy, _Mapping]]] = ...) -> None: ...

class DataLosses(_message.Message):
    __slots__ = ("volumes", "count")
    class Entry(_message.Message):
        __slots__ = ("name", "lost_at_ms")
        NAME_FIELD_NUMBER: _ClassVar[int]
        LOST_AT_MS_FIELD_NUMBER: _ClassVar[int]
        name: str
        lost_at_ms: int
        def __init__(self, name: _Optional[str] = ..., lost_at_ms: _Optional[int] = ...) -> None: ...
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    volumes: _containers.RepeatedCompositeFieldContainer[DataLosses.Entry]
    count: int
    def __init__(self, volumes: _Optional[_Iterable[_Union[DataLosses.Entry, _Mapping]]] = ..., count: _Optional[int] = ...) -> None: ...

class UnreadableSectors(_message.Message):
    __slots__ = ("name", "is_snapshot", "is_hidden", "is_trashed", "lost", "ranges", "awaited_store_ids", "heir_id")
    class Range(_message.Message):
        __slots__ = ("offset_bytes", "size_bytes")
        OFFSET_BYTES_FIELD_NUMBER: _ClassVar[int]
        SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
        offset_bytes: int
        size_bytes: int
        def __init__(self, offset_bytes: _Optional[int] = ..., size_bytes: _Optional[int] = ...) -> None: ...
    NAME_FIELD_NUMBER: _ClassVar[int]
    IS_SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    IS_HIDDEN_FIELD_NUMBER: _ClassVar[int]
    IS_TRASHED_FIELD_NUMBER: _ClassVar[int]
    LOST_FIELD_NUMBER: _ClassVar[int]
    RANGES_FIELD_NUMBER: _ClassVar[int]
    AWAITED_STORE_IDS_FIELD_NUMBER: _ClassVar[int]
    HEIR_ID_FIELD_NUMBER: _ClassVar[int]
    name: str
    is_snapshot: bool
    is_hidden: bool
    is_trashed: bool
    lost: bool
    ranges: _containers.RepeatedCompositeFieldContainer[UnreadableSectors.Range]
    awaited_store_ids: _containers.RepeatedScalarFieldContainer[bytes]
    heir_id: int
    def __init__(self, name: _Optional[str] = ..., is_snapshot: _Optional[bool] = ..., is_hidden: _Optional[bool] = ..., is_trashed: _Optional[bool] = ..., lost: _Optional[bool] = ..., ranges: _Optional[_Iterable[_Union[UnreadableSectors.Range, _Mapping]]] = ..., awaited_store_ids: _Optional[_Iterable[bytes]] = ..., heir_id: _Optional[int] = ...) -> None: ...

class SharedDisks(_message.Message):
    __slots__ = ("pool_name", "copyset_count", "disks")
    POOL_NAME_FIELD_NUMBER: _ClassVar[int]
    COPYSET_COUNT_FIELD_NUMBER: _ClassVar[int]
    DISKS_FIELD_NUMBER: _ClassVar[int]
    pool_name: str
    copyset_count: int
    disks: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, pool_name: _Optional[str] = ..., copyset_count: _Optional[int] = ..., disks: _Optional[_Iterable[str]] = ...) -> None: ...

class PoolCondition(_message.Message):
    __slots__ = ("pool_id", "copysets_degraded", "copysets_at_risk", "copysets_without_leader", "rebuild_lack_bytes", "rebuild_domain", "copysets_cut_off")
    POOL_ID_FIELD_NUMBER: _ClassVar[int]
    COPYSETS_DEGRADED_FIELD_NUMBER: _ClassVar[int]
    COPYSETS_AT_RISK_FIELD_NUMBER: _ClassVar[int]
    COPYSETS_WITHOUT_LEADER_FIELD_NUMBER: _ClassVar[int]
    REBUILD_LACK_BYTES_FIELD_NUMBER: _ClassVar[int]
    REBUILD_DOMAIN_FIELD_NUMBER: _ClassVar[int]
    COPYSETS_CUT_OFF_FIELD_NUMBER: _ClassVar[int]
    pool_id: int
    copysets_degraded: int
    copysets_at_risk: int
    copysets_without_leader: int
    rebuild_lack_bytes: int
    rebuild_domain: str
    copysets_cut_off: int
    def __init__(self, pool_id: _Optional[int] = ..., copysets_degraded: _Optional[int] = ..., copysets_at_risk: _Optional[int] = ..., copysets_without_leader: _Optional[int] = ..., rebuild_lack_bytes: _Optional[int] = ..., rebuild_domain: _Optional[str] = ..., copysets_cut_off: _Optional[int] = ...) -> None: ...

class Chunkserver(_message.Message):
    __slots__ = ("store_id", "data_address", "admin_address", "http_address", "zone", "server", "capacity_bytes", "registered_at_ms", "state", "heartbeat_age_ms", "usage", "replica_count", "leader_count", "incarnation", "pid", "hostname", "life", "assigned_count", "failure", "version", "damaged_count", "scrub_findings", "io_path", "features", "disk_class", "maintenance_until_ms", "reverted_at_ms", "contradicted_count", "endangered_count", "memory", "scrub_delay", "unfitness", "growth_obstacle", "shared_disk", "disk_fault", "copy_on_write_path", "went_on", "heard_on_servers", "is_host_heard")
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    DATA_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    ADMIN_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    HTTP_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    ZONE_FIELD_NUMBER: _ClassVar[int]
    SERVER_FIELD_NUMBER: _ClassVar[int]
    CAPACITY_BYTES_FIELD_NUMBER: _ClassVar[int]
    REGISTERED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_AGE_MS_FIELD_NUMBER: _ClassVar[int]
    USAGE_FIELD_NUMBER: _ClassVar[int]
    REPLICA_COUNT_FIELD_NUMBER: _ClassVar[int]
    LEADER_COUNT_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    PID_FIELD_NUMBER: _ClassVar[int]
    HOSTNAME_FIELD_NUMBER: _ClassVar[int]
    LIFE_FIELD_NUMBER: _ClassVar[int]
    ASSIGNED_COUNT_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    DAMAGED_COUNT_FIELD_NUMBER: _ClassVar[int]
    SCRUB_FINDINGS_FIELD_NUMBER: _ClassVar[int]
    IO_PATH_FIELD_NUMBER: _ClassVar[int]
    FEATURES_FIELD_NUMBER: _ClassVar[int]
    DISK_CLASS_FIELD_NUMBER: _ClassVar[int]
    MAINTENANCE_UNTIL_MS_FIELD_NUMBER: _ClassVar[int]
    REVERTED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    CONTRADICTED_COUNT_FIELD_NUMBER: _ClassVar[int]
    ENDANGERED_COUNT_FIELD_NUMBER: _ClassVar[int]
    MEMORY_FIELD_NUMBER: _ClassVar[int]
    SCRUB_DELAY_FIELD_NUMBER: _ClassVar[int]
    UNFITNESS_FIELD_NUMBER: _ClassVar[int]
    GROWTH_OBSTACLE_FIELD_NUMBER: _ClassVar[int]
    SHARED_DISK_FIELD_NUMBER: _ClassVar[int]
    DISK_FAULT_FIELD_NUMBER: _ClassVar[int]
    COPY_ON_WRITE_PATH_FIELD_NUMBER: _ClassVar[int]
    WENT_ON_FIELD_NUMBER: _ClassVar[int]
    HEARD_ON_SERVERS_FIELD_NUMBER: _ClassVar[int]
    IS_HOST_HEARD_FIELD_NUMBER: _ClassVar[int]
    store_id: bytes
    data_address: str
    admin_address: str
    http_address: str
    zone: str
    server: str
    capacity_bytes: int
    registered_at_ms: int
    state: ChunkserverState
    heartbeat_age_ms: int
    usage: _common_pb2.StoreUsage
    replica_count: int
    leader_count: int
    incarnation: int
    pid: int
    hostname: str
    life: ChunkserverLife
    assigned_count: int
    failure: str
    version: str
    damaged_count: int
    scrub_findings: ScrubFindings
    io_path: str
    features: _common_pb2.StoreFeatures
    disk_class: str
    maintenance_until_ms: int
    reverted_at_ms: int
    contradicted_count: int
    endangered_count: int
    memory: _common_pb2.StoreMemory
    scrub_delay: _common_pb2.ScrubDelay
    unfitness: _common_pb2.Unfitness
    growth_obstacle: str
    shared_disk: str
    disk_fault: _common_pb2.DiskFault
    copy_on_write_path: str
    went_on: bool
    heard_on_servers: _containers.RepeatedScalarFieldContainer[str]
    is_host_heard: bool
    def __init__(self, store_id: _Optional[bytes] = ..., data_address: _Optional[str] = ..., admin_address: _Optional[str] = ..., http_address: _Optional[str] = ..., zone: _Optional[str] = ..., server: _Optional[str] = ..., capacity_bytes: _Optional[int] = ..., registered_at_ms: _Optional[int] = ..., state: _Optional[_Union[ChunkserverState, str]] = ..., heartbeat_age_ms: _Optional[int] = ..., usage: _Optional[_Union[_common_pb2.StoreUsage, _Mapping]] = ..., replica_count: _Optional[int] = ..., leader_count: _Optional[int] = ..., incarnation: _Optional[int] = ..., pid: _Optional[int] = ..., hostname: _Optional[str] = ..., life: _Optional[_Union[ChunkserverLife, str]] = ..., assigned_count: _Optional[int] = ..., failure: _Optional[str] = ..., version: _Optional[str] = ..., damaged_count: _Optional[int] = ..., scrub_findings: _Optional[_Union[ScrubFindings, _Mapping]] = ..., io_path: _Optional[str] = ..., features: _Optional[_Union[_common_pb2.StoreFeatures, _Mapping]] = ..., disk_class: _Optional[str] = ..., maintenance_until_ms: _Optional[int] = ..., reverted_at_ms: _Optional[int] = ..., contradicted_count: _Optional[int] = ..., endangered_count: _Optional[int] = ..., memory: _Optional[_Union[_common_pb2.StoreMemory, _Mapping]] = ..., scrub_delay: _Optional[_Union[_common_pb2.ScrubDelay, _Mapping]] = ..., unfitness: _Optional[_Union[_common_pb2.Unfitness, _Mapping]] = ..., growth_obstacle: _Optional[str] = ..., shared_disk: _Optional[str] = ..., disk_fault: _Optional[_Union[_common_pb2.DiskFault, _Mapping]] = ..., copy_on_write_path: _Optional[str] = ..., went_on: _Optional[bool] = ..., heard_on_servers: _Optional[_Iterable[str]] = ..., is_host_heard: _Optional[bool] = ...) -> None: ...

class Servers(_message.Message):
    __slots__ = ("store_ids", "metaservers")
    STORE_IDS_FIELD_NUMBER: _ClassVar[int]
    METASERVERS_FIELD_NUMBER: _ClassVar[int]
    store_ids: _containers.RepeatedScalarFieldContainer[bytes]
    metaservers: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, store_ids: _Optional[_Iterable[bytes]] = ..., metaservers: _Optional[_Iterable[str]] = ...) -> None: ...

class RequestStopRequest(_message.Message):
    __slots__ = ("header", "need", "stopping", "leaving", "holder", "hand_over", "stays_open")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NEED_FIELD_NUMBER: _ClassVar[int]
    STOPPING_FIELD_NUMBER: _ClassVar[int]
    LEAVING_FIELD_NUMBER: _ClassVar[int]
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    HAND_OVER_FIELD_NUMBER: _ClassVar[int]
    STAYS_OPEN_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    need: StopNeed
    stopping: Servers
    leaving: Servers
    holder: str
    hand_over: bool
    stays_open: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., need: _Optional[_Union[StopNeed, str]] = ..., stopping: _Optional[_Union[Servers, _Mapping]] = ..., leaving: _Optional[_Union[Servers, _Mapping]] = ..., holder: _Optional[str] = ..., hand_over: _Optional[bool] = ..., stays_open: _Optional[bool] = ...) -> None: ...

class RequestStopResponse(_message.Message):
    __slots__ = ("leader_count",)
    LEADER_COUNT_FIELD_NUMBER: _ClassVar[int]
    leader_count: int
    def __init__(self, leader_count: _Optional[int] = ...) -> None: ...

class EndTurnRequest(_message.Message):
    __slots__ = ("header", "holder")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    holder: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., holder: _Optional[str] = ...) -> None: ...

class SetMaintenanceRequest(_message.Message):
    __slots__ = ("header", "store_ids", "off", "seconds")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_IDS_FIELD_NUMBER: _ClassVar[int]
    OFF_FIELD_NUMBER: _ClassVar[int]
    SECONDS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_ids: _containers.RepeatedScalarFieldContainer[bytes]
    off: bool
    seconds: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_ids: _Optional[_Iterable[bytes]] = ..., off: _Optional[bool] = ..., seconds: _Optional[int] = ...) -> None: ...

class ScrubFindings(_message.Message):
    __slots__ = ("damaged_sectors", "repairs_failed", "damaged_pages", "chunks_differ")
    DAMAGED_SECTORS_FIELD_NUMBER: _ClassVar[int]
    REPAIRS_FAILED_FIELD_NUMBER: _ClassVar[int]
    DAMAGED_PAGES_FIELD_NUMBER: _ClassVar[int]
    CHUNKS_DIFFER_FIELD_NUMBER: _ClassVar[int]
    damaged_sectors: int
    repairs_failed: int
    damaged_pages: int
    chunks_differ: int
    def __init__(self, damaged_sectors: _Optional[int] = ..., repairs_failed: _Optional[int] = ..., damaged_pages: _Optional[int] = ..., chunks_differ: _Optional[int] = ...) -> None: ...

class DrainChunkserverRequest(_message.Message):
    __slots__ = ("header", "store_id", "undrain", "accept_risk")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    UNDRAIN_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_RISK_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    undrain: bool
    accept_risk: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., undrain: _Optional[bool] = ..., accept_risk: _Optional[bool] = ...) -> None: ...

class RemoveChunkserverRequest(_message.Message):
    __slots__ = ("header", "store_id", "lost", "accept_loss")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    LOST_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_LOSS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    lost: bool
    accept_loss: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., lost: _Optional[bool] = ..., accept_loss: _Optional[bool] = ...) -> None: ...

class RegisterChunkserverRequest(_message.Message):
    __slots__ = ("header", "cluster_id", "store_id", "data_address", "admin_address", "http_address", "zone", "server", "capacity_bytes", "version", "features", "disk_class", "copyset_ids", "reverted", "metadata_progress", "shared_disk", "went_on")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    DATA_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    ADMIN_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    HTTP_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    ZONE_FIELD_NUMBER: _ClassVar[int]
    SERVER_FIELD_NUMBER: _ClassVar[int]
    CAPACITY_BYTES_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    FEATURES_FIELD_NUMBER: _ClassVar[int]
    DISK_CLASS_FIELD_NUMBER: _ClassVar[int]
    COPYSET_IDS_FIELD_NUMBER: _ClassVar[int]
    REVERTED_FIELD_NUMBER: _ClassVar[int]
    METADATA_PROGRESS_FIELD_NUMBER: _ClassVar[int]
    SHARED_DISK_FIELD_NUMBER: _ClassVar[int]
    WENT_ON_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    cluster_id: bytes
    store_id: bytes
    data_address: str
    admin_address: str
    http_address: str
    zone: str
    server: str
    capacity_bytes: int
    version: str
    features: _common_pb2.StoreFeatures
    disk_class: str
    copyset_ids: _containers.RepeatedScalarFieldContainer[int]
    reverted: bool
    metadata_progress: bytes
    shared_disk: str
    went_on: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., cluster_id: _Optional[bytes] = ..., store_id: _Optional[bytes] = ..., data_address: _Optional[str] = ..., admin_address: _Optional[str] = ..., http_address: _Optional[str] = ..., zone: _Optional[str] = ..., server: _Optional[str] = ..., capacity_bytes: _Optional[int] = ..., version: _Optional[str] = ..., features: _Optional[_Union[_common_pb2.StoreFeatures, _Mapping]] = ..., disk_class: _Optional[str] = ..., copyset_ids: _Optional[_Iterable[int]] = ..., reverted: _Optional[bool] = ..., metadata_progress: _Optional[bytes] = ..., shared_disk: _Optional[str] = ..., went_on: _Optional[bool] = ...) -> None: ...

class RegisterChunkserverResponse(_message.Message):
    __slots__ = ("chunkserver", "mark")
    CHUNKSERVER_FIELD_NUMBER: _ClassVar[int]
    MARK_FIELD_NUMBER: _ClassVar[int]
    chunkserver: Chunkserver
    mark: bytes
    def __init__(self, chunkserver: _Optional[_Union[Chunkserver, _Mapping]] = ..., mark: _Optional[bytes] = ...) -> None: ...

class HeartbeatRequest(_message.Message):
    __slots__ = ("header", "cluster_id", "store_id", "incarnation", "topology_version", "report", "pid", "hostname", "report_number", "report_since", "gone_copyset_ids", "version", "scrub_findings", "disk_class", "refusals", "mark", "checked_mark")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    TOPOLOGY_VERSION_FIELD_NUMBER: _ClassVar[int]
    REPORT_FIELD_NUMBER: _ClassVar[int]
    PID_FIELD_NUMBER: _ClassVar[int]
    HOSTNAME_FIELD_NUMBER: _ClassVar[int]
    REPORT_NUMBER_FIELD_NUMBER: _ClassVar[int]
    REPORT_SINCE_FIELD_NUMBER: _ClassVar[int]
    GONE_COPYSET_IDS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    SCRUB_FINDINGS_FIELD_NUMBER: _ClassVar[int]
    DISK_CLASS_FIELD_NUMBER: _ClassVar[int]
    REFUSALS_FIELD_NUMBER: _ClassVar[int]
    MARK_FIELD_NUMBER: _ClassVar[int]
    CHECKED_MARK_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    cluster_id: bytes
    store_id: bytes
    incarnation: int
    topology_version: int
    report: _common_pb2.StoreReport
    pid: int
    hostname: str
    report_number: int
    report_since: int
    gone_copyset_ids: _containers.RepeatedScalarFieldContainer[int]
    version: str
    scrub_findings: ScrubFindings
    disk_class: str
    refusals: DataRefusals
    mark: bytes
    checked_mark: bytes
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., cluster_id: _Optional[bytes] = ..., store_id: _Optional[bytes] = ..., incarnation: _Optional[int] = ..., topology_version: _Optional[int] = ..., report: _Optional[_Union[_common_pb2.StoreReport, _Mapping]] = ..., pid: _Optional[int] = ..., hostname: _Optional[str] = ..., report_number: _Optional[int] = ..., report_since: _Optional[int] = ..., gone_copyset_ids: _Optional[_Iterable[int]] = ..., version: _Optional[str] = ..., scrub_findings: _Optional[_Union[ScrubFindings, _Mapping]] = ..., disk_class: _Optional[str] = ..., refusals: _Optional[_Union[DataRefusals, _Mapping]] = ..., mark: _Optional[bytes] = ..., checked_mark: _Optional[bytes] = ...) -> None: ...

class ReportDiskFaultRequest(_message.Message):
    __slots__ = ("header", "cluster_id", "store_id", "pid", "hostname", "fault")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    PID_FIELD_NUMBER: _ClassVar[int]
    HOSTNAME_FIELD_NUMBER: _ClassVar[int]
    FAULT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    cluster_id: bytes
    store_id: bytes
    pid: int
    hostname: str
    fault: _common_pb2.DiskFault
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., cluster_id: _Optional[bytes] = ..., store_id: _Optional[bytes] = ..., pid: _Optional[int] = ..., hostname: _Optional[str] = ..., fault: _Optional[_Union[_common_pb2.DiskFault, _Mapping]] = ...) -> None: ...

class DataRefusals(_message.Message):
    __slots__ = ("count", "peer", "reason", "volume_id", "epoch")
    COUNT_FIELD_NUMBER: _ClassVar[int]
    PEER_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    count: int
    peer: str
    reason: str
    volume_id: int
    epoch: int
    def __init__(self, count: _Optional[int] = ..., peer: _Optional[str] = ..., reason: _Optional[str] = ..., volume_id: _Optional[int] = ..., epoch: _Optional[int] = ...) -> None: ...

class HeartbeatResponse(_message.Message):
    __slots__ = ("topology_version", "report_known", "hand_overs", "crowded", "mark", "metadata_progress", "expects_space", "tie_pool_ids")
    TOPOLOGY_VERSION_FIELD_NUMBER: _ClassVar[int]
    REPORT_KNOWN_FIELD_NUMBER: _ClassVar[int]
    HAND_OVERS_FIELD_NUMBER: _ClassVar[int]
    CROWDED_FIELD_NUMBER: _ClassVar[int]
    MARK_FIELD_NUMBER: _ClassVar[int]
    METADATA_PROGRESS_FIELD_NUMBER: _ClassVar[int]
    EXPECTS_SPACE_FIELD_NUMBER: _ClassVar[int]
    TIE_POOL_IDS_FIELD_NUMBER: _ClassVar[int]
    topology_version: int
    report_known: int
    hand_overs: _containers.RepeatedCompositeFieldContainer[HandOver]
    crowded: bool
    mark: bytes
    metadata_progress: bytes
    expects_space: bool
    tie_pool_ids: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, topology_version: _Optional[int] = ..., report_known: _Optional[int] = ..., hand_overs: _Optional[_Iterable[_Union[HandOver, _Mapping]]] = ..., crowded: _Optional[bool] = ..., mark: _Optional[bytes] = ..., metadata_progress: _Optional[bytes] = ..., expects_space: _Optional[bool] = ..., tie_pool_ids: _Optional[_Iterable[int]] = ...) -> None: ...

class BreakTiesRequest(_message.Message):
    __slots__ = ("header", "cluster_id", "store_id", "ties")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    TIES_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    cluster_id: bytes
    store_id: bytes
    ties: _containers.RepeatedCompositeFieldContainer[_common_pb2.Tie]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., cluster_id: _Optional[bytes] = ..., store_id: _Optional[bytes] = ..., ties: _Optional[_Iterable[_Union[_common_pb2.Tie, _Mapping]]] = ...) -> None: ...

class HandOver(_message.Message):
    __slots__ = ("copyset_id", "to_store_id")
    COPYSET_ID_FIELD_NUMBER: _ClassVar[int]
    TO_STORE_ID_FIELD_NUMBER: _ClassVar[int]
    copyset_id: int
    to_store_id: bytes
    def __init__(self, copyset_id: _Optional[int] = ..., to_store_id: _Optional[bytes] = ...) -> None: ...

class ListChunkserversRequest(_message.Message):
    __slots__ = ("header",)
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ...) -> None: ...

class ListChunkserversResponse(_message.Message):
    __slots__ = ("chunkservers",)
    CHUNKSERVERS_FIELD_NUMBER: _ClassVar[int]
    chunkservers: _containers.RepeatedCompositeFieldContainer[Chunkserver]
    def __init__(self, chunkservers: _Optional[_Iterable[_Union[Chunkserver, _Mapping]]] = ...) -> None: ...

class Pool(_message.Message):
    __slots__ = ("id", "name", "copyset_count", "replica_count", "state", "created_at_ms", "volume_count", "store_ids", "failure_domain", "copysets_sharing_server", "copysets_sharing_zone", "shared_servers", "shared_zones", "server_count", "zone_count", "auto_grow", "copysets_forming", "advised_copyset_count", "settings", "provisioned_bytes", "capacity_bytes", "provisionable_bytes", "trash_count", "trash_bytes", "replicas_misplaced", "replicas_fewest", "replicas_most", "locality", "used_bytes", "free_bytes", "disk_free_bytes", "raw_bytes_per_usable_byte")
    ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    COPYSET_COUNT_FIELD_NUMBER: _ClassVar[int]
    REPLICA_COUNT_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    VOLUME_COUNT_FIELD_NUMBER: _ClassVar[int]
    STORE_IDS_FIELD_NUMBER: _ClassVar[int]
    FAILURE_DOMAIN_FIELD_NUMBER: _ClassVar[int]
    COPYSETS_SHARING_SERVER_FIELD_NUMBER: _ClassVar[int]
    COPYSETS_SHARING_ZONE_FIELD_NUMBER: _ClassVar[int]
    SHARED_SERVERS_FIELD_NUMBER: _ClassVar[int]
    SHARED_ZONES_FIELD_NUMBER: _ClassVar[int]
    SERVER_COUNT_FIELD_NUMBER: _ClassVar[int]
    ZONE_COUNT_FIELD_NUMBER: _ClassVar[int]
    AUTO_GROW_FIELD_NUMBER: _ClassVar[int]
    COPYSETS_FORMING_FIELD_NUMBER: _ClassVar[int]
    ADVISED_COPYSET_COUNT_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    PROVISIONED_BYTES_FIELD_NUMBER: _ClassVar[int]
    CAPACITY_BYTES_FIELD_NUMBER: _ClassVar[int]
    PROVISIONABLE_BYTES_FIELD_NUMBER: _ClassVar[int]
    TRASH_COUNT_FIELD_NUMBER: _ClassVar[int]
    TRASH_BYTES_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_MISPLACED_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FEWEST_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_MOST_FIELD_NUMBER: _ClassVar[int]
    LOCALITY_FIELD_NUMBER: _ClassVar[int]
    USED_BYTES_FIELD_NUMBER: _ClassVar[int]
    FREE_BYTES_FIELD_NUMBER: _ClassVar[int]
    DISK_FREE_BYTES_FIELD_NUMBER: _ClassVar[int]
    RAW_BYTES_PER_USABLE_BYTE_FIELD_NUMBER: _ClassVar[int]
    id: int
    name: str
    copyset_count: int
    replica_count: int
    state: PoolState
    created_at_ms: int
    volume_count: int
    store_ids: _containers.RepeatedScalarFieldContainer[bytes]
    failure_domain: str
    copysets_sharing_server: int
    copysets_sharing_zone: int
    shared_servers: _containers.RepeatedScalarFieldContainer[str]
    shared_zones: _containers.RepeatedScalarFieldContainer[str]
    server_count: int
    zone_count: int
    auto_grow: bool
    copysets_forming: int
    advised_copyset_count: int
    settings: PoolSettings
    provisioned_bytes: int
    capacity_bytes: int
    provisionable_bytes: int
    trash_count: int
    trash_bytes: int
    replicas_misplaced: int
    replicas_fewest: int
    replicas_most: int
    locality: str
    used_bytes: int
    free_bytes: int
    disk_free_bytes: int
    raw_bytes_per_usable_byte: float
    def __init__(self, id: _Optional[int] = ..., name: _Optional[str] = ..., copyset_count: _Optional[int] = ..., replica_count: _Optional[int] = ..., state: _Optional[_Union[PoolState, str]] = ..., created_at_ms: _Optional[int] = ..., volume_count: _Optional[int] = ..., store_ids: _Optional[_Iterable[bytes]] = ..., failure_domain: _Optional[str] = ..., copysets_sharing_server: _Optional[int] = ..., copysets_sharing_zone: _Optional[int] = ..., shared_servers: _Optional[_Iterable[str]] = ..., shared_zones: _Optional[_Iterable[str]] = ..., server_count: _Optional[int] = ..., zone_count: _Optional[int] = ..., auto_grow: _Optional[bool] = ..., copysets_forming: _Optional[int] = ..., advised_copyset_count: _Optional[int] = ..., settings: _Optional[_Union[PoolSettings, _Mapping]] = ..., provisioned_bytes: _Optional[int] = ..., capacity_bytes: _Optional[int] = ..., provisionable_bytes: _Optional[int] = ..., trash_count: _Optional[int] = ..., trash_bytes: _Optional[int] = ..., replicas_misplaced: _Optional[int] = ..., replicas_fewest: _Optional[int] = ..., replicas_most: _Optional[int] = ..., locality: _Optional[str] = ..., used_bytes: _Optional[int] = ..., free_bytes: _Optional[int] = ..., disk_free_bytes: _Optional[int] = ..., raw_bytes_per_usable_byte: _Optional[float] = ...) -> None: ...

class PoolSettings(_message.Message):
    __slots__ = ("disk_class", "quota_bytes", "overcommit_percent", "trash_seconds", "used_quota_bytes", "volume_quota", "default_qos", "max_qos", "min_replicas")
    DISK_CLASS_FIELD_NUMBER: _ClassVar[int]
    QUOTA_BYTES_FIELD_NUMBER: _ClassVar[int]
    OVERCOMMIT_PERCENT_FIELD_NUMBER: _ClassVar[int]
    TRASH_SECONDS_FIELD_NUMBER: _ClassVar[int]
    USED_QUOTA_BYTES_FIELD_NUMBER: _ClassVar[int]
    VOLUME_QUOTA_FIELD_NUMBER: _ClassVar[int]
    DEFAULT_QOS_FIELD_NUMBER: _ClassVar[int]
    MAX_QOS_FIELD_NUMBER: _ClassVar[int]
    MIN_REPLICAS_FIELD_NUMBER: _ClassVar[int]
    disk_class: str
    quota_bytes: int
    overcommit_percent: int
    trash_seconds: int
    used_quota_bytes: int
    volume_quota: int
    default_qos: _qos_pb2.QosLimits
    max_qos: _qos_pb2.QosLimits
    min_replicas: int
    def __init__(self, disk_class: _Optional[str] = ..., quota_bytes: _Optional[int] = ..., overcommit_percent: _Optional[int] = ..., trash_seconds: _Optional[int] = ..., used_quota_bytes: _Optional[int] = ..., volume_quota: _Optional[int] = ..., default_qos: _Optional[_Union[_qos_pb2.QosLimits, _Mapping]] = ..., max_qos: _Optional[_Union[_qos_pb2.QosLimits, _Mapping]] = ..., min_replicas: _Optional[int] = ...) -> None: ...

class UpdatePoolRequest(_message.Message):
    __slots__ = ("header", "name", "settings", "replica_count", "failure_domain", "accept_risk", "locality")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    REPLICA_COUNT_FIELD_NUMBER: _ClassVar[int]
    FAILURE_DOMAIN_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_RISK_FIELD_NUMBER: _ClassVar[int]
    LOCALITY_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    settings: PoolSettings
    replica_count: int
    failure_domain: str
    accept_risk: bool
    locality: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., settings: _Optional[_Union[PoolSettings, _Mapping]] = ..., replica_count: _Optional[int] = ..., failure_domain: _Optional[str] = ..., accept_risk: _Optional[bool] = ..., locality: _Optional[str] = ...) -> None: ...

class DeletePoolRequest(_message.Message):
    __slots__ = ("header", "name")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class DeletePoolResponse(_message.Message):
    __slots__ = ("pool_id",)
    POOL_ID_FIELD_NUMBER: _ClassVar[int]
    pool_id: int
    def __init__(self, pool_id: _Optional[int] = ...) -> None: ...

class CreatePoolRequest(_message.Message):
    __slots__ = ("header", "name", "copyset_count", "replica_count", "failure_domain", "auto_grow", "settings", "locality", "accept_risk")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    COPYSET_COUNT_FIELD_NUMBER: _ClassVar[int]
    REPLICA_COUNT_FIELD_NUMBER: _ClassVar[int]
    FAILURE_DOMAIN_FIELD_NUMBER: _ClassVar[int]
    AUTO_GROW_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    LOCALITY_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_RISK_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    copyset_count: int
    replica_count: int
    failure_domain: str
    auto_grow: bool
    settings: PoolSettings
    locality: str
    accept_risk: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., copyset_count: _Optional[int] = ..., replica_count: _Optional[int] = ..., failure_domain: _Optional[str] = ..., auto_grow: _Optional[bool] = ..., settings: _Optional[_Union[PoolSettings, _Mapping]] = ..., locality: _Optional[str] = ..., accept_risk: _Optional[bool] = ...) -> None: ...

class GrowPoolRequest(_message.Message):
    __slots__ = ("header", "name", "copyset_count", "auto_grow")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    COPYSET_COUNT_FIELD_NUMBER: _ClassVar[int]
    AUTO_GROW_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    copyset_count: int
    auto_grow: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., copyset_count: _Optional[int] = ..., auto_grow: _Optional[bool] = ...) -> None: ...

class ListPoolsRequest(_message.Message):
    __slots__ = ("header",)
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ...) -> None: ...

class ListPoolsResponse(_message.Message):
    __slots__ = ("pools",)
    POOLS_FIELD_NUMBER: _ClassVar[int]
    pools: _containers.RepeatedCompositeFieldContainer[Pool]
    def __init__(self, pools: _Optional[_Iterable[_Union[Pool, _Mapping]]] = ...) -> None: ...

class CopysetReplica(_message.Message):
    __slots__ = ("store_id", "data_address", "state", "report", "lag_entries")
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    DATA_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    REPORT_FIELD_NUMBER: _ClassVar[int]
    LAG_ENTRIES_FIELD_NUMBER: _ClassVar[int]
    store_id: bytes
    data_address: str
    state: ChunkserverState
    report: _common_pb2.ReplicaReport
    lag_entries: int
    def __init__(self, store_id: _Optional[bytes] = ..., data_address: _Optional[str] = ..., state: _Optional[_Union[ChunkserverState, str]] = ..., report: _Optional[_Union[_common_pb2.ReplicaReport, _Mapping]] = ..., lag_entries: _Optional[int] = ...) -> None: ...

class Copyset(_message.Message):
    __slots__ = ("id", "pool_id", "replicas", "preferred_leader", "leader_store_id", "term", "version")
    ID_FIELD_NUMBER: _ClassVar[int]
    POOL_ID_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    PREFERRED_LEADER_FIELD_NUMBER: _ClassVar[int]
    LEADER_STORE_ID_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    id: int
    pool_id: int
    replicas: _containers.RepeatedCompositeFieldContainer[CopysetReplica]
    preferred_leader: bytes
    leader_store_id: bytes
    term: int
    version: int
    def __init__(self, id: _Optional[int] = ..., pool_id: _Optional[int] = ..., replicas: _Optional[_Iterable[_Union[CopysetReplica, _Mapping]]] = ..., preferred_leader: _Optional[bytes] = ..., leader_store_id: _Optional[bytes] = ..., term: _Optional[int] = ..., version: _Optional[int] = ...) -> None: ...

class ListCopysetsRequest(_message.Message):
    __slots__ = ("header", "pool_id", "copyset_id", "volume_id")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    POOL_ID_FIELD_NUMBER: _ClassVar[int]
    COPYSET_ID_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    pool_id: int
    copyset_id: int
    volume_id: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., pool_id: _Optional[int] = ..., copyset_id: _Optional[int] = ..., volume_id: _Optional[int] = ...) -> None: ...

class ListCopysetsResponse(_message.Message):
    __slots__ = ("copysets",)
    COPYSETS_FIELD_NUMBER: _ClassVar[int]
    copysets: _containers.RepeatedCompositeFieldContainer[Copyset]
    def __init__(self, copysets: _Optional[_Iterable[_Union[Copyset, _Mapping]]] = ...) -> None: ...

class RecoverCopysetsRequest(_message.Message):
    __slots__ = ("header", "copyset_ids", "accept_loss", "keep_store_id")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    COPYSET_IDS_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_LOSS_FIELD_NUMBER: _ClassVar[int]
    KEEP_STORE_ID_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    copyset_ids: _containers.RepeatedScalarFieldContainer[int]
    accept_loss: bool
    keep_store_id: bytes
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., copyset_ids: _Optional[_Iterable[int]] = ..., accept_loss: _Optional[bool] = ..., keep_store_id: _Optional[bytes] = ...) -> None: ...

class AssessLossRequest(_message.Message):
    __slots__ = ("header", "store_ids", "copyset_ids")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_IDS_FIELD_NUMBER: _ClassVar[int]
    COPYSET_IDS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_ids: _containers.RepeatedScalarFieldContainer[bytes]
    copyset_ids: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_ids: _Optional[_Iterable[bytes]] = ..., copyset_ids: _Optional[_Iterable[int]] = ...) -> None: ...

class Loss(_message.Message):
    __slots__ = ("copyset_count", "volumes", "volume_count", "snapshots", "snapshot_count", "trashed", "shares")
    COPYSET_COUNT_FIELD_NUMBER: _ClassVar[int]
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    VOLUME_COUNT_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOTS_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_COUNT_FIELD_NUMBER: _ClassVar[int]
    TRASHED_FIELD_NUMBER: _ClassVar[int]
    SHARES_FIELD_NUMBER: _ClassVar[int]
    copyset_count: int
    volumes: _containers.RepeatedScalarFieldContainer[str]
    volume_count: int
    snapshots: _containers.RepeatedScalarFieldContainer[str]
    snapshot_count: int
    trashed: _containers.RepeatedScalarFieldContainer[str]
    shares: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, copyset_count: _Optional[int] = ..., volumes: _Optional[_Iterable[str]] = ..., volume_count: _Optional[int] = ..., snapshots: _Optional[_Iterable[str]] = ..., snapshot_count: _Optional[int] = ..., trashed: _Optional[_Iterable[str]] = ..., shares: _Optional[_Iterable[str]] = ...) -> None: ...

class LossSummary(_message.Message):
    __slots__ = ("lost", "irreplaceable_store_ids", "awaited_store_ids", "blocked")
    class LostCopysets(_message.Message):
        __slots__ = ("pool_id", "copyset_count", "store_ids")
        POOL_ID_FIELD_NUMBER: _ClassVar[int]
        COPYSET_COUNT_FIELD_NUMBER: _ClassVar[int]
        STORE_IDS_FIELD_NUMBER: _ClassVar[int]
        pool_id: int
        copyset_count: int
        store_ids: _containers.RepeatedScalarFieldContainer[bytes]
        def __init__(self, pool_id: _Optional[int] = ..., copyset_count: _Optional[int] = ..., store_ids: _Optional[_Iterable[bytes]] = ...) -> None: ...
    class BlockedCopysets(_message.Message):
        __slots__ = ("pool_id", "copyset_count", "full_store_ids", "silent_store_ids", "needs_order")
        POOL_ID_FIELD_NUMBER: _ClassVar[int]
        COPYSET_COUNT_FIELD_NUMBER: _ClassVar[int]
        FULL_STORE_IDS_FIELD_NUMBER: _ClassVar[int]
        SILENT_STORE_IDS_FIELD_NUMBER: _ClassVar[int]
        NEEDS_ORDER_FIELD_NUMBER: _ClassVar[int]
        pool_id: int
        copyset_count: int
        full_store_ids: _containers.RepeatedScalarFieldContainer[bytes]
        silent_store_ids: _containers.RepeatedScalarFieldContainer[bytes]
        needs_order: bool
        def __init__(self, pool_id: _Optional[int] = ..., copyset_count: _Optional[int] = ..., full_store_ids: _Optional[_Iterable[bytes]] = ..., silent_store_ids: _Optional[_Iterable[bytes]] = ..., needs_order: _Optional[bool] = ...) -> None: ...
    LOST_FIELD_NUMBER: _ClassVar[int]
    IRREPLACEABLE_STORE_IDS_FIELD_NUMBER: _ClassVar[int]
    AWAITED_STORE_IDS_FIELD_NUMBER: _ClassVar[int]
    BLOCKED_FIELD_NUMBER: _ClassVar[int]
    lost: _containers.RepeatedCompositeFieldContainer[LossSummary.LostCopysets]
    irreplaceable_store_ids: _containers.RepeatedScalarFieldContainer[bytes]
    awaited_store_ids: _containers.RepeatedScalarFieldContainer[bytes]
    blocked: _containers.RepeatedCompositeFieldContainer[LossSummary.BlockedCopysets]
    def __init__(self, lost: _Optional[_Iterable[_Union[LossSummary.LostCopysets, _Mapping]]] = ..., irreplaceable_store_ids: _Optional[_Iterable[bytes]] = ..., awaited_store_ids: _Optional[_Iterable[bytes]] = ..., blocked: _Optional[_Iterable[_Union[LossSummary.BlockedCopysets, _Mapping]]] = ...) -> None: ...

class LostMajority(_message.Message):
    __slots__ = ("copyset_id", "lost_store_ids", "left_store_ids", "under_way", "waits_for")
    COPYSET_ID_FIELD_NUMBER: _ClassVar[int]
    LOST_STORE_IDS_FIELD_NUMBER: _ClassVar[int]
    LEFT_STORE_IDS_FIELD_NUMBER: _ClassVar[int]
    UNDER_WAY_FIELD_NUMBER: _ClassVar[int]
    WAITS_FOR_FIELD_NUMBER: _ClassVar[int]
    copyset_id: int
    lost_store_ids: _containers.RepeatedScalarFieldContainer[bytes]
    left_store_ids: _containers.RepeatedScalarFieldContainer[bytes]
    under_way: bool
    waits_for: str
    def __init__(self, copyset_id: _Optional[int] = ..., lost_store_ids: _Optional[_Iterable[bytes]] = ..., left_store_ids: _Optional[_Iterable[bytes]] = ..., under_way: _Optional[bool] = ..., waits_for: _Optional[str] = ...) -> None: ...

class RecoverCopysetsResponse(_message.Message):
    __slots__ = ("copysets",)
    COPYSETS_FIELD_NUMBER: _ClassVar[int]
    copysets: _containers.RepeatedCompositeFieldContainer[LostMajority]
    def __init__(self, copysets: _Optional[_Iterable[_Union[LostMajority, _Mapping]]] = ...) -> None: ...

class Task(_message.Message):
    __slots__ = ("id", "copyset_id", "source", "target", "source_address", "target_address", "reason", "why", "step", "size_bytes", "done_bytes", "started_at_ms", "ended_at_ms", "cancelled", "seconds_left", "waits_for")
    ID_FIELD_NUMBER: _ClassVar[int]
    COPYSET_ID_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    TARGET_FIELD_NUMBER: _ClassVar[int]
    SOURCE_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    TARGET_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    WHY_FIELD_NUMBER: _ClassVar[int]
    STEP_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    DONE_BYTES_FIELD_NUMBER: _ClassVar[int]
    STARTED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    ENDED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    CANCELLED_FIELD_NUMBER: _ClassVar[int]
    SECONDS_LEFT_FIELD_NUMBER: _ClassVar[int]
    WAITS_FOR_FIELD_NUMBER: _ClassVar[int]
    id: int
    copyset_id: int
    source: bytes
    target: bytes
    source_address: str
    target_address: str
    reason: MoveReason
    why: str
    step: MoveStep
    size_bytes: int
    done_bytes: int
    started_at_ms: int
    ended_at_ms: int
    cancelled: str
    seconds_left: int
    waits_for: str
    def __init__(self, id: _Optional[int] = ..., copyset_id: _Optional[int] = ..., source: _Optional[bytes] = ..., target: _Optional[bytes] = ..., source_address: _Optional[str] = ..., target_address: _Optional[str] = ..., reason: _Optional[_Union[MoveReason, str]] = ..., why: _Optional[str] = ..., step: _Optional[_Union[MoveStep, str]] = ..., size_bytes: _Optional[int] = ..., done_bytes: _Optional[int] = ..., started_at_ms: _Optional[int] = ..., ended_at_ms: _Optional[int] = ..., cancelled: _Optional[str] = ..., seconds_left: _Optional[int] = ..., waits_for: _Optional[str] = ...) -> None: ...

class SchedulerPass(_message.Message):
    __slots__ = ("at_ms", "decisions", "notes")
    AT_MS_FIELD_NUMBER: _ClassVar[int]
    DECISIONS_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    at_ms: int
    decisions: _containers.RepeatedScalarFieldContainer[str]
    notes: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, at_ms: _Optional[int] = ..., decisions: _Optional[_Iterable[str]] = ..., notes: _Optional[_Iterable[str]] = ...) -> None: ...

class RecoveryProgress(_message.Message):
    __slots__ = ("running", "queued", "left_bytes", "bytes_per_second", "seconds_left", "notes", "needs")
    RUNNING_FIELD_NUMBER: _ClassVar[int]
    QUEUED_FIELD_NUMBER: _ClassVar[int]
    LEFT_BYTES_FIELD_NUMBER: _ClassVar[int]
    BYTES_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    SECONDS_LEFT_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    NEEDS_FIELD_NUMBER: _ClassVar[int]
    running: int
    queued: int
    left_bytes: int
    bytes_per_second: int
    seconds_left: int
    notes: _containers.RepeatedScalarFieldContainer[str]
    needs: _containers.RepeatedCompositeFieldContainer[_health_pb2.RecoveryNeed]
    def __init__(self, running: _Optional[int] = ..., queued: _Optional[int] = ..., left_bytes: _Optional[int] = ..., bytes_per_second: _Optional[int] = ..., seconds_left: _Optional[int] = ..., notes: _Optional[_Iterable[str]] = ..., needs: _Optional[_Iterable[_Union[_health_pb2.RecoveryNeed, _Mapping]]] = ...) -> None: ...

class ListTasksRequest(_message.Message):
    __slots__ = ("header", "page")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    PAGE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    page: _transfer_pb2.TransferPage
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., page: _Optional[_Union[_transfer_pb2.TransferPage, _Mapping]] = ...) -> None: ...

class ListTasksResponse(_message.Message):
    __slots__ = ("running", "ended", "passes", "progress", "transfers", "next_after_id")
    RUNNING_FIELD_NUMBER: _ClassVar[int]
    ENDED_FIELD_NUMBER: _ClassVar[int]
    PASSES_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    TRANSFERS_FIELD_NUMBER: _ClassVar[int]
    NEXT_AFTER_ID_FIELD_NUMBER: _ClassVar[int]
    running: _containers.RepeatedCompositeFieldContainer[Task]
    ended: _containers.RepeatedCompositeFieldContainer[Task]
    passes: _containers.RepeatedCompositeFieldContainer[SchedulerPass]
    progress: RecoveryProgress
    transfers: _containers.RepeatedCompositeFieldContainer[_transfer_pb2.Transfer]
    next_after_id: int
    def __init__(self, running: _Optional[_Iterable[_Union[Task, _Mapping]]] = ..., ended: _Optional[_Iterable[_Union[Task, _Mapping]]] = ..., passes: _Optional[_Iterable[_Union[SchedulerPass, _Mapping]]] = ..., progress: _Optional[_Union[RecoveryProgress, _Mapping]] = ..., transfers: _Optional[_Iterable[_Union[_transfer_pb2.Transfer, _Mapping]]] = ..., next_after_id: _Optional[int] = ...) -> None: ...

class ScrubStoresRequest(_message.Message):
    __slots__ = ("header", "store_ids", "start", "bytes_per_second")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_IDS_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    BYTES_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_ids: _containers.RepeatedScalarFieldContainer[bytes]
    start: bool
    bytes_per_second: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_ids: _Optional[_Iterable[bytes]] = ..., start: _Optional[bool] = ..., bytes_per_second: _Optional[int] = ...) -> None: ...

class UnreachableStore(_message.Message):
    __slots__ = ("store_id", "data_address", "message")
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    DATA_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    store_id: bytes
    data_address: str
    message: str
    def __init__(self, store_id: _Optional[bytes] = ..., data_address: _Optional[str] = ..., message: _Optional[str] = ...) -> None: ...

class ScrubStoresResponse(_message.Message):
    __slots__ = ("stores", "unreachable")
    STORES_FIELD_NUMBER: _ClassVar[int]
    UNREACHABLE_FIELD_NUMBER: _ClassVar[int]
    stores: _containers.RepeatedCompositeFieldContainer[_common_pb2.ScrubStatus]
    unreachable: _containers.RepeatedCompositeFieldContainer[UnreachableStore]
    def __init__(self, stores: _Optional[_Iterable[_Union[_common_pb2.ScrubStatus, _Mapping]]] = ..., unreachable: _Optional[_Iterable[_Union[UnreachableStore, _Mapping]]] = ...) -> None: ...

class CheckCopysetRequest(_message.Message):
    __slots__ = ("header", "name", "volume_id", "copyset_id")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    COPYSET_ID_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volume_id: int
    copyset_id: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ..., copyset_id: _Optional[int] = ...) -> None: ...

class TraceVolumeRequest(_message.Message):
    __slots__ = ("header", "name", "volume_id", "duration_ms")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    DURATION_MS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volume_id: int
    duration_ms: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ..., duration_ms: _Optional[int] = ...) -> None: ...

class VolumeTrace(_message.Message):
    __slots__ = ("stores", "unreachable")
    STORES_FIELD_NUMBER: _ClassVar[int]
    UNREACHABLE_FIELD_NUMBER: _ClassVar[int]
    stores: _containers.RepeatedCompositeFieldContainer[_common_pb2.StoreTrace]
    unreachable: _containers.RepeatedCompositeFieldContainer[UnreachableStore]
    def __init__(self, stores: _Optional[_Iterable[_Union[_common_pb2.StoreTrace, _Mapping]]] = ..., unreachable: _Optional[_Iterable[_Union[UnreachableStore, _Mapping]]] = ...) -> None: ...

class CopysetCheck(_message.Message):
    __slots__ = ("copyset_id", "chunks", "replicas", "differences", "error")
    COPYSET_ID_FIELD_NUMBER: _ClassVar[int]
    CHUNKS_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    DIFFERENCES_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    copyset_id: int
    chunks: int
    replicas: int
    differences: _containers.RepeatedCompositeFieldContainer[_common_pb2.ReplicaDifference]
    error: str
    def __init__(self, copyset_id: _Optional[int] = ..., chunks: _Optional[int] = ..., replicas: _Optional[int] = ..., differences: _Optional[_Iterable[_Union[_common_pb2.ReplicaDifference, _Mapping]]] = ..., error: _Optional[str] = ...) -> None: ...

class Attachment(_message.Message):
    __slots__ = ("id", "volume_id", "epoch", "mode", "state", "holder", "attached_at_ms", "node_id", "host", "zone", "pid")
    ID_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    ATTACHED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    ZONE_FIELD_NUMBER: _ClassVar[int]
    PID_FIELD_NUMBER: _ClassVar[int]
    id: int
    volume_id: int
    epoch: int
    mode: AttachMode
    state: AttachState
    holder: str
    attached_at_ms: int
    node_id: str
    host: str
    zone: str
    pid: int
    def __init__(self, id: _Optional[int] = ..., volume_id: _Optional[int] = ..., epoch: _Optional[int] = ..., mode: _Optional[_Union[AttachMode, str]] = ..., state: _Optional[_Union[AttachState, str]] = ..., holder: _Optional[str] = ..., attached_at_ms: _Optional[int] = ..., node_id: _Optional[str] = ..., host: _Optional[str] = ..., zone: _Optional[str] = ..., pid: _Optional[int] = ...) -> None: ...

class Publication(_message.Message):
    __slots__ = ("node_id", "mode", "single_node", "published_at_ms", "host_nqn")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    SINGLE_NODE_FIELD_NUMBER: _ClassVar[int]
    PUBLISHED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    HOST_NQN_FIELD_NUMBER: _ClassVar[int]
    node_id: str
    mode: AttachMode
    single_node: bool
    published_at_ms: int
    host_nqn: str
    def __init__(self, node_id: _Optional[str] = ..., mode: _Optional[_Union[AttachMode, str]] = ..., single_node: _Optional[bool] = ..., published_at_ms: _Optional[int] = ..., host_nqn: _Optional[str] = ...) -> None: ...

class Volume(_message.Message):
    __slots__ = ("id", "name", "pool_id", "pool_name", "size_bytes", "stripe_unit_bytes", "stripe_count", "placement_id", "created_at_ms", "version", "attachments", "uuid", "labels", "content", "publications", "region_chunks", "is_share", "is_exported", "is_snapshot", "source_name", "source_id", "flattening", "snapshot_count", "schedules", "load_id", "qos", "effective_qos", "copyset_count", "sector_bytes", "mirror", "is_standby", "was_loaded", "move_id", "moving_to", "move_effects", "flatten_id", "lost_at_ms", "policy_schedules", "origin", "trash_name")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    POOL_ID_FIELD_NUMBER: _ClassVar[int]
    POOL_NAME_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    STRIPE_UNIT_BYTES_FIELD_NUMBER: _ClassVar[int]
    STRIPE_COUNT_FIELD_NUMBER: _ClassVar[int]
    PLACEMENT_ID_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    ATTACHMENTS_FIELD_NUMBER: _ClassVar[int]
    UUID_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    CONTENT_FIELD_NUMBER: _ClassVar[int]
    PUBLICATIONS_FIELD_NUMBER: _ClassVar[int]
    REGION_CHUNKS_FIELD_NUMBER: _ClassVar[int]
    IS_SHARE_FIELD_NUMBER: _ClassVar[int]
    IS_EXPORTED_FIELD_NUMBER: _ClassVar[int]
    IS_SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    SOURCE_NAME_FIELD_NUMBER: _ClassVar[int]
    SOURCE_ID_FIELD_NUMBER: _ClassVar[int]
    FLATTENING_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_COUNT_FIELD_NUMBER: _ClassVar[int]
    SCHEDULES_FIELD_NUMBER: _ClassVar[int]
    LOAD_ID_FIELD_NUMBER: _ClassVar[int]
    QOS_FIELD_NUMBER: _ClassVar[int]
    EFFECTIVE_QOS_FIELD_NUMBER: _ClassVar[int]
    COPYSET_COUNT_FIELD_NUMBER: _ClassVar[int]
    SECTOR_BYTES_FIELD_NUMBER: _ClassVar[int]
    MIRROR_FIELD_NUMBER: _ClassVar[int]
    IS_STANDBY_FIELD_NUMBER: _ClassVar[int]
    WAS_LOADED_FIELD_NUMBER: _ClassVar[int]
    MOVE_ID_FIELD_NUMBER: _ClassVar[int]
    MOVING_TO_FIELD_NUMBER: _ClassVar[int]
    MOVE_EFFECTS_FIELD_NUMBER: _ClassVar[int]
    FLATTEN_ID_FIELD_NUMBER: _ClassVar[int]
    LOST_AT_MS_FIELD_NUMBER: _ClassVar[int]
    POLICY_SCHEDULES_FIELD_NUMBER: _ClassVar[int]
    ORIGIN_FIELD_NUMBER: _ClassVar[int]
    TRASH_NAME_FIELD_NUMBER: _ClassVar[int]
    id: int
    name: str
    pool_id: int
    pool_name: str
    size_bytes: int
    stripe_unit_bytes: int
    stripe_count: int
    placement_id: int
    created_at_ms: int
    version: int
    attachments: _containers.RepeatedCompositeFieldContainer[Attachment]
    uuid: str
    labels: _containers.ScalarMap[str, str]
    content: VolumeContent
    publications: _containers.RepeatedCompositeFieldContainer[Publication]
    region_chunks: int
    is_share: bool
    is_exported: bool
    is_snapshot: bool
    source_name: str
    source_id: int
    flattening: bool
    snapshot_count: int
    schedules: _containers.RepeatedCompositeFieldContainer[_snapshot_pb2.SnapshotSchedule]
    load_id: int
    qos: _qos_pb2.QosLimits
    effective_qos: _qos_pb2.QosLimits
    copyset_count: int
    sector_bytes: int
    mirror: str
    is_standby: bool
    was_loaded: bool
    move_id: int
    moving_to: str
    move_effects: _containers.RepeatedScalarFieldContainer[str]
    flatten_id: int
    lost_at_ms: int
    policy_schedules: _containers.RepeatedCompositeFieldContainer[_snapshot_pb2.SnapshotSchedule]
    origin: VolumeOrigin
    trash_name: str
    def __init__(self, id: _Optional[int] = ..., name: _Optional[str] = ..., pool_id: _Optional[int] = ..., pool_name: _Optional[str] = ..., size_bytes: _Optional[int] = ..., stripe_unit_bytes: _Optional[int] = ..., stripe_count: _Optional[int] = ..., placement_id: _Optional[int] = ..., created_at_ms: _Optional[int] = ..., version: _Optional[int] = ..., attachments: _Optional[_Iterable[_Union[Attachment, _Mapping]]] = ..., uuid: _Optional[str] = ..., labels: _Optional[_Mapping[str, str]] = ..., content: _Optional[_Union[VolumeContent, str]] = ..., publications: _Optional[_Iterable[_Union[Publication, _Mapping]]] = ..., region_chunks: _Optional[int] = ..., is_share: _Optional[bool] = ..., is_exported: _Optional[bool] = ..., is_snapshot: _Optional[bool] = ..., source_name: _Optional[str] = ..., source_id: _Optional[int] = ..., flattening: _Optional[bool] = ..., snapshot_count: _Optional[int] = ..., schedules: _Optional[_Iterable[_Union[_snapshot_pb2.SnapshotSchedule, _Mapping]]] = ..., load_id: _Optional[int] = ..., qos: _Optional[_Union[_qos_pb2.QosLimits, _Mapping]] = ..., effective_qos: _Optional[_Union[_qos_pb2.QosLimits, _Mapping]] = ..., copyset_count: _Optional[int] = ..., sector_bytes: _Optional[int] = ..., mirror: _Optional[str] = ..., is_standby: _Optional[bool] = ..., was_loaded: _Optional[bool] = ..., move_id: _Optional[int] = ..., moving_to: _Optional[str] = ..., move_effects: _Optional[_Iterable[str]] = ..., flatten_id: _Optional[int] = ..., lost_at_ms: _Optional[int] = ..., policy_schedules: _Optional[_Iterable[_Union[_snapshot_pb2.SnapshotSchedule, _Mapping]]] = ..., origin: _Optional[_Union[VolumeOrigin, _Mapping]] = ..., trash_name: _Optional[str] = ...) -> None: ...

class VolumeOrigin(_message.Message):
    __slots__ = ("kind", "source", "source_id", "version", "format", "repository")
    KIND_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    SOURCE_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    FORMAT_FIELD_NUMBER: _ClassVar[int]
    REPOSITORY_FIELD_NUMBER: _ClassVar[int]
    kind: str
    source: str
    source_id: int
    version: str
    format: str
    repository: str
    def __init__(self, kind: _Optional[str] = ..., source: _Optional[str] = ..., source_id: _Optional[int] = ..., version: _Optional[str] = ..., format: _Optional[str] = ..., repository: _Optional[str] = ...) -> None: ...

class LabelVolumeRequest(_message.Message):
    __slots__ = ("header", "name", "volume_id", "labels", "remove")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    REMOVE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volume_id: int
    labels: _containers.ScalarMap[str, str]
    remove: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ..., labels: _Optional[_Mapping[str, str]] = ..., remove: _Optional[_Iterable[str]] = ...) -> None: ...

class RequestRepairRequest(_message.Message):
    __slots__ = ("header", "name", "volume_id")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volume_id: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ...) -> None: ...

class BeginRepairRequest(_message.Message):
    __slots__ = ("header", "volume_id")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    volume_id: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., volume_id: _Optional[int] = ...) -> None: ...

class EndRepairRequest(_message.Message):
    __slots__ = ("header", "volume_id", "failure", "output")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    OUTPUT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    volume_id: int
    failure: str
    output: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., volume_id: _Optional[int] = ..., failure: _Optional[str] = ..., output: _Optional[str] = ...) -> None: ...

class SetSectorSizeRequest(_message.Message):
    __slots__ = ("header", "name", "volume_id", "sector_bytes")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    SECTOR_BYTES_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volume_id: int
    sector_bytes: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ..., sector_bytes: _Optional[int] = ...) -> None: ...

class CreateVolumeRequest(_message.Message):
    __slots__ = ("header", "name", "size_bytes", "pool_name", "stripe_unit_bytes", "stripe_count", "labels", "schedules", "sector_bytes", "exact_size_bytes", "encrypted")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    POOL_NAME_FIELD_NUMBER: _ClassVar[int]
    STRIPE_UNIT_BYTES_FIELD_NUMBER: _ClassVar[int]
    STRIPE_COUNT_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    SCHEDULES_FIELD_NUMBER: _ClassVar[int]
    SECTOR_BYTES_FIELD_NUMBER: _ClassVar[int]
    EXACT_SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    ENCRYPTED_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    size_bytes: int
    pool_name: str
    stripe_unit_bytes: int
    stripe_count: int
    labels: _containers.ScalarMap[str, str]
    schedules: _containers.RepeatedCompositeFieldContainer[_snapshot_pb2.SnapshotSchedule]
    sector_bytes: int
    exact_size_bytes: int
    encrypted: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., size_bytes: _Optional[int] = ..., pool_name: _Optional[str] = ..., stripe_unit_bytes: _Optional[int] = ..., stripe_count: _Optional[int] = ..., labels: _Optional[_Mapping[str, str]] = ..., schedules: _Optional[_Iterable[_Union[_snapshot_pb2.SnapshotSchedule, _Mapping]]] = ..., sector_bytes: _Optional[int] = ..., exact_size_bytes: _Optional[int] = ..., encrypted: _Optional[bool] = ...) -> None: ...

class LoadVolumeRequest(_message.Message):
    __slots__ = ("header", "volume", "source", "content", "share", "data_bytes")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    CONTENT_FIELD_NUMBER: _ClassVar[int]
    SHARE_FIELD_NUMBER: _ClassVar[int]
    DATA_BYTES_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    volume: CreateVolumeRequest
    source: _transfer_pb2.LoadSource
    content: VolumeContent
    share: bool
    data_bytes: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., volume: _Optional[_Union[CreateVolumeRequest, _Mapping]] = ..., source: _Optional[_Union[_transfer_pb2.LoadSource, _Mapping]] = ..., content: _Optional[_Union[VolumeContent, str]] = ..., share: _Optional[bool] = ..., data_bytes: _Optional[int] = ...) -> None: ...

class GetVolumeRequest(_message.Message):
    __slots__ = ("header", "name", "volume_id")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volume_id: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ...) -> None: ...

class OpenHeadroomRequest(_message.Message):
    __slots__ = ("header", "name", "volume_id", "seconds", "automatic")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    SECONDS_FIELD_NUMBER: _ClassVar[int]
    AUTOMATIC_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volume_id: int
    seconds: int
    automatic: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ..., seconds: _Optional[int] = ..., automatic: _Optional[bool] = ...) -> None: ...

class VolumeHeadroom(_message.Message):
    __slots__ = ("pool", "usable_bytes", "unreachable", "full")
    POOL_FIELD_NUMBER: _ClassVar[int]
    USABLE_BYTES_FIELD_NUMBER: _ClassVar[int]
    UNREACHABLE_FIELD_NUMBER: _ClassVar[int]
    FULL_FIELD_NUMBER: _ClassVar[int]
    pool: str
    usable_bytes: int
    unreachable: _containers.RepeatedCompositeFieldContainer[UnreachableStore]
    full: bool
    def __init__(self, pool: _Optional[str] = ..., usable_bytes: _Optional[int] = ..., unreachable: _Optional[_Iterable[_Union[UnreachableStore, _Mapping]]] = ..., full: _Optional[bool] = ...) -> None: ...

class ListVolumesRequest(_message.Message):
    __slots__ = ("header", "after_volume_id", "limit", "node_id", "volume_ids")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    AFTER_VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    VOLUME_IDS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    after_volume_id: int
    limit: int
    node_id: str
    volume_ids: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., after_volume_id: _Optional[int] = ..., limit: _Optional[int] = ..., node_id: _Optional[str] = ..., volume_ids: _Optional[_Iterable[int]] = ...) -> None: ...

class ListVolumesResponse(_message.Message):
    __slots__ = ("volumes", "next_after_volume_id")
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    NEXT_AFTER_VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    volumes: _containers.RepeatedCompositeFieldContainer[Volume]
    next_after_volume_id: int
    def __init__(self, volumes: _Optional[_Iterable[_Union[Volume, _Mapping]]] = ..., next_after_volume_id: _Optional[int] = ...) -> None: ...

class ResizeVolumeRequest(_message.Message):
    __slots__ = ("header", "name", "volume_id", "size_bytes", "exact_size_bytes")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    EXACT_SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volume_id: int
    size_bytes: int
    exact_size_bytes: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ..., size_bytes: _Optional[int] = ..., exact_size_bytes: _Optional[int] = ...) -> None: ...

class DeleteVolumeRequest(_message.Message):
    __slots__ = ("header", "name", "volume_id", "force", "skip_trash")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    SKIP_TRASH_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volume_id: int
    force: bool
    skip_trash: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ..., force: _Optional[bool] = ..., skip_trash: _Optional[bool] = ...) -> None: ...

class DeleteVolumeResponse(_message.Message):
    __slots__ = ("volume_id", "trash_expires_at_ms")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    TRASH_EXPIRES_AT_MS_FIELD_NUMBER: _ClassVar[int]
    volume_id: int
    trash_expires_at_ms: int
    def __init__(self, volume_id: _Optional[int] = ..., trash_expires_at_ms: _Optional[int] = ...) -> None: ...

class RenameVolumeRequest(_message.Message):
    __slots__ = ("header", "name", "volume_id", "new_name")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    NEW_NAME_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volume_id: int
    new_name: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ..., new_name: _Optional[str] = ...) -> None: ...

class AcknowledgeLossRequest(_message.Message):
    __slots__ = ("header", "name", "volume_id", "lost_at_ms")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    LOST_AT_MS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volume_id: int
    lost_at_ms: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ..., lost_at_ms: _Optional[int] = ...) -> None: ...

class TrashedVolume(_message.Message):
    __slots__ = ("volume_id", "name", "pool_name", "size_bytes", "deleted_at_ms", "expires_at_ms", "is_share", "labels")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    POOL_NAME_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    DELETED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_MS_FIELD_NUMBER: _ClassVar[int]
    IS_SHARE_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    volume_id: int
    name: str
    pool_name: str
    size_bytes: int
    deleted_at_ms: int
    expires_at_ms: int
    is_share: bool
    labels: _containers.ScalarMap[str, str]
    def __init__(self, volume_id: _Optional[int] = ..., name: _Optional[str] = ..., pool_name: _Optional[str] = ..., size_bytes: _Optional[int] = ..., deleted_at_ms: _Optional[int] = ..., expires_at_ms: _Optional[int] = ..., is_share: _Optional[bool] = ..., labels: _Optional[_Mapping[str, str]] = ...) -> None: ...

class ListTrashRequest(_message.Message):
    __slots__ = ("header", "after_volume_id", "limit", "pool_name", "name")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    AFTER_VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    POOL_NAME_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    after_volume_id: int
    limit: int
    pool_name: str
    name: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., after_volume_id: _Optional[int] = ..., limit: _Optional[int] = ..., pool_name: _Optional[str] = ..., name: _Optional[str] = ...) -> None: ...

class ListTrashResponse(_message.Message):
    __slots__ = ("volumes", "next_after_volume_id")
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    NEXT_AFTER_VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    volumes: _containers.RepeatedCompositeFieldContainer[TrashedVolume]
    next_after_volume_id: int
    def __init__(self, volumes: _Optional[_Iterable[_Union[TrashedVolume, _Mapping]]] = ..., next_after_volume_id: _Optional[int] = ...) -> None: ...

class RestoreVolumeRequest(_message.Message):
    __slots__ = ("header", "name", "volume_id", "new_name")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    NEW_NAME_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volume_id: int
    new_name: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ..., new_name: _Optional[str] = ...) -> None: ...

class PurgeVolumeRequest(_message.Message):
    __slots__ = ("header", "name", "volume_id")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volume_id: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ...) -> None: ...

class GetVolumeUsageRequest(_message.Message):
    __slots__ = ("header", "name", "volume_id")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volume_id: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ...) -> None: ...

class StoreSpace(_message.Message):
    __slots__ = ("store_id", "allocated_bytes", "unreachable")
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    ALLOCATED_BYTES_FIELD_NUMBER: _ClassVar[int]
    UNREACHABLE_FIELD_NUMBER: _ClassVar[int]
    store_id: bytes
    allocated_bytes: int
    unreachable: bool
    def __init__(self, store_id: _Optional[bytes] = ..., allocated_bytes: _Optional[int] = ..., unreachable: _Optional[bool] = ...) -> None: ...

class VolumeUsage(_message.Message):
    __slots__ = ("volume_id", "size_bytes", "allocated_bytes", "stores")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    ALLOCATED_BYTES_FIELD_NUMBER: _ClassVar[int]
    STORES_FIELD_NUMBER: _ClassVar[int]
    volume_id: int
    size_bytes: int
    allocated_bytes: int
    stores: _containers.RepeatedCompositeFieldContainer[StoreSpace]
    def __init__(self, volume_id: _Optional[int] = ..., size_bytes: _Optional[int] = ..., allocated_bytes: _Optional[int] = ..., stores: _Optional[_Iterable[_Union[StoreSpace, _Mapping]]] = ...) -> None: ...

class GetVolumeConditionsRequest(_message.Message):
    __slots__ = ("header", "volume_ids", "without_space", "without_healthy")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_IDS_FIELD_NUMBER: _ClassVar[int]
    WITHOUT_SPACE_FIELD_NUMBER: _ClassVar[int]
    WITHOUT_HEALTHY_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    volume_ids: _containers.RepeatedScalarFieldContainer[int]
    without_space: bool
    without_healthy: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., volume_ids: _Optional[_Iterable[int]] = ..., without_space: _Optional[bool] = ..., without_healthy: _Optional[bool] = ...) -> None: ...

class VolumeCondition(_message.Message):
    __slots__ = ("volume_id", "health", "problem", "used_bytes", "is_estimate", "one_copy_since_ms")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    HEALTH_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    USED_BYTES_FIELD_NUMBER: _ClassVar[int]
    IS_ESTIMATE_FIELD_NUMBER: _ClassVar[int]
    ONE_COPY_SINCE_MS_FIELD_NUMBER: _ClassVar[int]
    volume_id: int
    health: str
    problem: str
    used_bytes: int
    is_estimate: bool
    one_copy_since_ms: int
    def __init__(self, volume_id: _Optional[int] = ..., health: _Optional[str] = ..., problem: _Optional[str] = ..., used_bytes: _Optional[int] = ..., is_estimate: _Optional[bool] = ..., one_copy_since_ms: _Optional[int] = ...) -> None: ...

class VolumeConditions(_message.Message):
    __slots__ = ("volumes",)
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    volumes: _containers.RepeatedCompositeFieldContainer[VolumeCondition]
    def __init__(self, volumes: _Optional[_Iterable[_Union[VolumeCondition, _Mapping]]] = ...) -> None: ...

class AttachVolumeRequest(_message.Message):
    __slots__ = ("header", "name", "volume_id", "mode", "holder", "node_id", "published", "continues_attachment_id", "continues_epoch", "gateway", "gateway_generation", "migrate", "knows_exact_size", "host", "zone", "steal", "raw", "ended_attachment_ids", "follows_moves", "pid")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    PUBLISHED_FIELD_NUMBER: _ClassVar[int]
    CONTINUES_ATTACHMENT_ID_FIELD_NUMBER: _ClassVar[int]
    CONTINUES_EPOCH_FIELD_NUMBER: _ClassVar[int]
    GATEWAY_FIELD_NUMBER: _ClassVar[int]
    GATEWAY_GENERATION_FIELD_NUMBER: _ClassVar[int]
    MIGRATE_FIELD_NUMBER: _ClassVar[int]
    KNOWS_EXACT_SIZE_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    ZONE_FIELD_NUMBER: _ClassVar[int]
    STEAL_FIELD_NUMBER: _ClassVar[int]
    RAW_FIELD_NUMBER: _ClassVar[int]
    ENDED_ATTACHMENT_IDS_FIELD_NUMBER: _ClassVar[int]
    FOLLOWS_MOVES_FIELD_NUMBER: _ClassVar[int]
    PID_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volume_id: int
    mode: AttachMode
    holder: str
    node_id: str
    published: bool
    continues_attachment_id: int
    continues_epoch: int
    gateway: str
    gateway_generation: int
    migrate: bool
    knows_exact_size: bool
    host: str
    zone: str
    steal: bool
    raw: bool
    ended_attachment_ids: _containers.RepeatedScalarFieldContainer[int]
    follows_moves: bool
    pid: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ..., mode: _Optional[_Union[AttachMode, str]] = ..., holder: _Optional[str] = ..., node_id: _Optional[str] = ..., published: _Optional[bool] = ..., continues_attachment_id: _Optional[int] = ..., continues_epoch: _Optional[int] = ..., gateway: _Optional[str] = ..., gateway_generation: _Optional[int] = ..., migrate: _Optional[bool] = ..., knows_exact_size: _Optional[bool] = ..., host: _Optional[str] = ..., zone: _Optional[str] = ..., steal: _Optional[bool] = ..., raw: _Optional[bool] = ..., ended_attachment_ids: _Optional[_Iterable[int]] = ..., follows_moves: _Optional[bool] = ..., pid: _Optional[int] = ...) -> None: ...

class AttachVolumeResponse(_message.Message):
    __slots__ = ("attachment", "map", "fenced", "sector_bytes")
    ATTACHMENT_FIELD_NUMBER: _ClassVar[int]
    MAP_FIELD_NUMBER: _ClassVar[int]
    FENCED_FIELD_NUMBER: _ClassVar[int]
    SECTOR_BYTES_FIELD_NUMBER: _ClassVar[int]
    attachment: Attachment
    map: VolumeMap
    fenced: _containers.RepeatedCompositeFieldContainer[Attachment]
    sector_bytes: int
    def __init__(self, attachment: _Optional[_Union[Attachment, _Mapping]] = ..., map: _Optional[_Union[VolumeMap, _Mapping]] = ..., fenced: _Optional[_Iterable[_Union[Attachment, _Mapping]]] = ..., sector_bytes: _Optional[int] = ...) -> None: ...

class DetachVolumeRequest(_message.Message):
    __slots__ = ("header", "volume_id", "attachment_id", "wait_fenced", "attach_request_id", "unless_in_use")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    ATTACHMENT_ID_FIELD_NUMBER: _ClassVar[int]
    WAIT_FENCED_FIELD_NUMBER: _ClassVar[int]
    ATTACH_REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    UNLESS_IN_USE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    volume_id: int
    attachment_id: int
    wait_fenced: bool
    attach_request_id: bytes
    unless_in_use: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., volume_id: _Optional[int] = ..., attachment_id: _Optional[int] = ..., wait_fenced: _Optional[bool] = ..., attach_request_id: _Optional[bytes] = ..., unless_in_use: _Optional[bool] = ...) -> None: ...

class DetachVolumeResponse(_message.Message):
    __slots__ = ("was_attached",)
    WAS_ATTACHED_FIELD_NUMBER: _ClassVar[int]
    was_attached: bool
    def __init__(self, was_attached: _Optional[bool] = ...) -> None: ...

class Node(_message.Message):
    __slots__ = ("node_id", "zone", "registered_at_ms", "volumes_max")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    ZONE_FIELD_NUMBER: _ClassVar[int]
    REGISTERED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    VOLUMES_MAX_FIELD_NUMBER: _ClassVar[int]
    node_id: str
    zone: str
    registered_at_ms: int
    volumes_max: int
    def __init__(self, node_id: _Optional[str] = ..., zone: _Optional[str] = ..., registered_at_ms: _Optional[int] = ..., volumes_max: _Optional[int] = ...) -> None: ...

class RegisterNodeRequest(_message.Message):
    __slots__ = ("header", "node_id", "zone", "volumes_max")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    ZONE_FIELD_NUMBER: _ClassVar[int]
    VOLUMES_MAX_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    node_id: str
    zone: str
    volumes_max: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., node_id: _Optional[str] = ..., zone: _Optional[str] = ..., volumes_max: _Optional[int] = ...) -> None: ...

class PublishVolumeRequest(_message.Message):
    __slots__ = ("header", "volume_id", "node_id", "mode", "single_node", "nvme_host", "raw", "migrate", "steal")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    SINGLE_NODE_FIELD_NUMBER: _ClassVar[int]
    NVME_HOST_FIELD_NUMBER: _ClassVar[int]
    RAW_FIELD_NUMBER: _ClassVar[int]
    MIGRATE_FIELD_NUMBER: _ClassVar[int]
    STEAL_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    volume_id: int
    node_id: str
    mode: AttachMode
    single_node: bool
    nvme_host: _gateway_pb2.HostAccess
    raw: bool
    migrate: bool
    steal: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., volume_id: _Optional[int] = ..., node_id: _Optional[str] = ..., mode: _Optional[_Union[AttachMode, str]] = ..., single_node: _Optional[bool] = ..., nvme_host: _Optional[_Union[_gateway_pb2.HostAccess, _Mapping]] = ..., raw: _Optional[bool] = ..., migrate: _Optional[bool] = ..., steal: _Optional[bool] = ...) -> None: ...

class UnpublishVolumeRequest(_message.Message):
    __slots__ = ("header", "volume_id", "node_id", "unless_in_use")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    UNLESS_IN_USE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    volume_id: int
    node_id: str
    unless_in_use: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., volume_id: _Optional[int] = ..., node_id: _Optional[str] = ..., unless_in_use: _Optional[bool] = ...) -> None: ...

class UnpublishVolumeResponse(_message.Message):
    __slots__ = ("was_published",)
    WAS_PUBLISHED_FIELD_NUMBER: _ClassVar[int]
    was_published: bool
    def __init__(self, was_published: _Optional[bool] = ...) -> None: ...

class SetVolumeContentRequest(_message.Message):
    __slots__ = ("header", "volume_id", "content", "encrypted")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    CONTENT_FIELD_NUMBER: _ClassVar[int]
    ENCRYPTED_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    volume_id: int
    content: VolumeContent
    encrypted: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., volume_id: _Optional[int] = ..., content: _Optional[_Union[VolumeContent, str]] = ..., encrypted: _Optional[bool] = ...) -> None: ...

class VolumeMap(_message.Message):
    __slots__ = ("volume_id", "map_version", "encoded", "qos", "ticket", "exclusive", "distances", "moving")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    MAP_VERSION_FIELD_NUMBER: _ClassVar[int]
    ENCODED_FIELD_NUMBER: _ClassVar[int]
    QOS_FIELD_NUMBER: _ClassVar[int]
    TICKET_FIELD_NUMBER: _ClassVar[int]
    EXCLUSIVE_FIELD_NUMBER: _ClassVar[int]
    DISTANCES_FIELD_NUMBER: _ClassVar[int]
    MOVING_FIELD_NUMBER: _ClassVar[int]
    volume_id: int
    map_version: int
    encoded: bytes
    qos: _qos_pb2.AttachmentQos
    ticket: Ticket
    exclusive: bool
    distances: bytes
    moving: bool
    def __init__(self, volume_id: _Optional[int] = ..., map_version: _Optional[int] = ..., encoded: _Optional[bytes] = ..., qos: _Optional[_Union[_qos_pb2.AttachmentQos, _Mapping]] = ..., ticket: _Optional[_Union[Ticket, _Mapping]] = ..., exclusive: _Optional[bool] = ..., distances: _Optional[bytes] = ..., moving: _Optional[bool] = ...) -> None: ...

class Ticket(_message.Message):
    __slots__ = ("claims", "key", "generation", "tls")
    CLAIMS_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    TLS_FIELD_NUMBER: _ClassVar[int]
    claims: bytes
    key: bytes
    generation: int
    tls: bool
    def __init__(self, claims: _Optional[bytes] = ..., key: _Optional[bytes] = ..., generation: _Optional[int] = ..., tls: _Optional[bool] = ...) -> None: ...

class GetVolumeMapRequest(_message.Message):
    __slots__ = ("header", "volume_id", "attachment_id", "epoch")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    ATTACHMENT_ID_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    volume_id: int
    attachment_id: int
    epoch: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., volume_id: _Optional[int] = ..., attachment_id: _Optional[int] = ..., epoch: _Optional[int] = ...) -> None: ...

class WatchVolumeMapRequest(_message.Message):
    __slots__ = ("header", "volume_id", "attachment_id", "known_map_version", "epoch", "known_ticket_generation", "host", "zone", "follows_moves")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    ATTACHMENT_ID_FIELD_NUMBER: _ClassVar[int]
    KNOWN_MAP_VERSION_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    KNOWN_TICKET_GENERATION_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    ZONE_FIELD_NUMBER: _ClassVar[int]
    FOLLOWS_MOVES_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    volume_id: int
    attachment_id: int
    known_map_version: int
    epoch: int
    known_ticket_generation: int
    host: str
    zone: str
    follows_moves: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., volume_id: _Optional[int] = ..., attachment_id: _Optional[int] = ..., known_map_version: _Optional[int] = ..., epoch: _Optional[int] = ..., known_ticket_generation: _Optional[int] = ..., host: _Optional[str] = ..., zone: _Optional[str] = ..., follows_moves: _Optional[bool] = ...) -> None: ...

class TakeSyncOrdersRequest(_message.Message):
    __slots__ = ("header", "node_id", "finished_batch")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    FINISHED_BATCH_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    node_id: str
    finished_batch: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., node_id: _Optional[str] = ..., finished_batch: _Optional[int] = ...) -> None: ...

class SyncOrders(_message.Message):
    __slots__ = ("batch", "volume_ids")
    BATCH_FIELD_NUMBER: _ClassVar[int]
    VOLUME_IDS_FIELD_NUMBER: _ClassVar[int]
    batch: int
    volume_ids: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, batch: _Optional[int] = ..., volume_ids: _Optional[_Iterable[int]] = ...) -> None: ...

class Stall(_message.Message):
    __slots__ = ("waited_ms", "copyset_id", "store_id", "suspect")
    WAITED_MS_FIELD_NUMBER: _ClassVar[int]
    COPYSET_ID_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    SUSPECT_FIELD_NUMBER: _ClassVar[int]
    waited_ms: int
    copyset_id: int
    store_id: bytes
    suspect: StallSuspect
    def __init__(self, waited_ms: _Optional[int] = ..., copyset_id: _Optional[int] = ..., store_id: _Optional[bytes] = ..., suspect: _Optional[_Union[StallSuspect, str]] = ...) -> None: ...

class ReportStallRequest(_message.Message):
    __slots__ = ("header", "volume_id", "epoch", "stall")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    STALL_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    volume_id: int
    epoch: int
    stall: Stall
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., volume_id: _Optional[int] = ..., epoch: _Optional[int] = ..., stall: _Optional[_Union[Stall, _Mapping]] = ...) -> None: ...

class VolumeStall(_message.Message):
    __slots__ = ("volume_name", "holder", "stall")
    VOLUME_NAME_FIELD_NUMBER: _ClassVar[int]
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    STALL_FIELD_NUMBER: _ClassVar[int]
    volume_name: str
    holder: str
    stall: Stall
    def __init__(self, volume_name: _Optional[str] = ..., holder: _Optional[str] = ..., stall: _Optional[_Union[Stall, _Mapping]] = ...) -> None: ...

class AttachmentLost(_message.Message):
    __slots__ = ("reason",)
    REASON_FIELD_NUMBER: _ClassVar[int]
    reason: str
    def __init__(self, reason: _Optional[str] = ...) -> None: ...

class VolumeMapEvent(_message.Message):
    __slots__ = ("map", "lost")
    MAP_FIELD_NUMBER: _ClassVar[int]
    LOST_FIELD_NUMBER: _ClassVar[int]
    map: VolumeMap
    lost: AttachmentLost
    def __init__(self, map: _Optional[_Union[VolumeMap, _Mapping]] = ..., lost: _Optional[_Union[AttachmentLost, _Mapping]] = ...) -> None: ...
