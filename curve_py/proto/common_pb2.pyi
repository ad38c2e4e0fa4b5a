from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ErrorCode(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ERROR_CODE_UNSPECIFIED: _ClassVar[ErrorCode]
    ERROR_CODE_NOT_LEADER: _ClassVar[ErrorCode]
    ERROR_CODE_UNAVAILABLE: _ClassVar[ErrorCode]
    ERROR_CODE_BUSY: _ClassVar[ErrorCode]
    ERROR_CODE_NOT_FOUND: _ClassVar[ErrorCode]
    ERROR_CODE_EXISTS: _ClassVar[ErrorCode]
    ERROR_CODE_INVALID: _ClassVar[ErrorCode]
    ERROR_CODE_CONFLICT: _ClassVar[ErrorCode]
    ERROR_CODE_FENCED: _ClassVar[ErrorCode]
    ERROR_CODE_NO_PLACEMENT: _ClassVar[ErrorCode]
    ERROR_CODE_UNAUTHENTICATED: _ClassVar[ErrorCode]
    ERROR_CODE_TIMEOUT: _ClassVar[ErrorCode]
    ERROR_CODE_UNSUPPORTED: _ClassVar[ErrorCode]
    ERROR_CODE_INTERNAL: _ClassVar[ErrorCode]
    ERROR_CODE_NO_SPACE: _ClassVar[ErrorCode]
    ERROR_CODE_FORBIDDEN: _ClassVar[ErrorCode]

class Standing(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    STANDING_UNSPECIFIED: _ClassVar[Standing]
    STANDING_HOLDER: _ClassVar[Standing]
    STANDING_REBOOTED: _ClassVar[Standing]
    STANDING_MOVED: _ClassVar[Standing]
    STANDING_COPY: _ClassVar[Standing]

class ReplicaRole(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    REPLICA_ROLE_UNSPECIFIED: _ClassVar[ReplicaRole]
    REPLICA_ROLE_FOLLOWER: _ClassVar[ReplicaRole]
    REPLICA_ROLE_CANDIDATE: _ClassVar[ReplicaRole]
    REPLICA_ROLE_LEADER: _ClassVar[ReplicaRole]
    REPLICA_ROLE_LEARNER: _ClassVar[ReplicaRole]
    REPLICA_ROLE_SYNCING: _ClassVar[ReplicaRole]

class MemberRole(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    MEMBER_ROLE_UNSPECIFIED: _ClassVar[MemberRole]
    MEMBER_ROLE_VOTER: _ClassVar[MemberRole]
    MEMBER_ROLE_LEARNER: _ClassVar[MemberRole]
ERROR_CODE_UNSPECIFIED: ErrorCode
ERROR_CODE_NOT_LEADER: ErrorCode
ERROR_CODE_UNAVAILABLE: ErrorCode
ERROR_CODE_BUSY: ErrorCode
ERROR_CODE_NOT_FOUND: ErrorCode
ERROR_CODE_EXISTS: ErrorCode
ERROR_CODE_INVALID: ErrorCode
ERROR_CODE_CONFLICT: ErrorCode
ERROR_CODE_FENCED: ErrorCode
ERROR_CODE_NO_PLACEMENT: ErrorCode
ERROR_CODE_UNAUTHENTICATED: ErrorCode
ERROR_CODE_TIMEOUT: ErrorCode
ERROR_CODE_UNSUPPORTED: ErrorCode
ERROR_CODE_INTERNAL: ErrorCode
ERROR_CODE_NO_SPACE: ErrorCode
ERROR_CODE_FORBIDDEN: ErrorCode
STANDING_UNSPECIFIED: Standing
STANDING_HOLDER: Standing
STANDING_REBOOTED: Standing
STANDING_MOVED: Standing
STANDING_COPY: Standing
REPLICA_ROLE_UNSPECIFIED: ReplicaRole
REPLICA_ROLE_FOLLOWER: ReplicaRole
REPLICA_ROLE_CANDIDATE: ReplicaRole
REPLICA_ROLE_LEADER: ReplicaRole
REPLICA_ROLE_LEARNER: ReplicaRole
REPLICA_ROLE_SYNCING: ReplicaRole
MEMBER_ROLE_UNSPECIFIED: MemberRole
MEMBER_ROLE_VOTER: MemberRole
MEMBER_ROLE_LEARNER: MemberRole

class ErrorDetail(_message.Message):
    __slots__ = ("code", "message", "remedy", "leader_address", "retry_after_ms")
    CODE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    REMEDY_FIELD_NUMBER: _ClassVar[int]
    LEADER_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    RETRY_AFTER_MS_FIELD_NUMBER: _ClassVar[int]
    code: ErrorCode
    message: str
    remedy: str
    leader_address: str
    retry_after_ms: int
    def __init__(self, code: _Optional[_Union[ErrorCode, str]] = ..., message: _Optional[str] = ..., remedy: _Optional[str] = ..., leader_address: _Optional[str] = ..., retry_after_ms: _Optional[int] = ...) -> None: ...

class RequestHeader(_message.Message):
    __slots__ = ("protocol_version", "request_id", "for_key", "instance", "premises")
    PROTOCOL_VERSION_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    FOR_KEY_FIELD_NUMBER: _ClassVar[int]
    INSTANCE_FIELD_NUMBER: _ClassVar[int]
    PREMISES_FIELD_NUMBER: _ClassVar[int]
    protocol_version: int
    request_id: bytes
    for_key: str
    instance: ServiceInstance
    premises: _containers.RepeatedCompositeFieldContainer[Premise]
    def __init__(self, protocol_version: _Optional[int] = ..., request_id: _Optional[bytes] = ..., for_key: _Optional[str] = ..., instance: _Optional[_Union[ServiceInstance, _Mapping]] = ..., premises: _Optional[_Iterable[_Union[Premise, _Mapping]]] = ...) -> None: ...

class Premise(_message.Message):
    __slots__ = ("kind", "name", "facts")
    class FactsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    KIND_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    FACTS_FIELD_NUMBER: _ClassVar[int]
    kind: str
    name: str
    facts: _containers.ScalarMap[str, str]
    def __init__(self, kind: _Optional[str] = ..., name: _Optional[str] = ..., facts: _Optional[_Mapping[str, str]] = ...) -> None: ...

class ServiceInstance(_message.Message):
    __slots__ = ("service", "name", "agent_id", "boot_id", "place", "standing", "process_id", "hostname", "pid", "crash_count", "exit_error", "log_version")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    AGENT_ID_FIELD_NUMBER: _ClassVar[int]
    BOOT_ID_FIELD_NUMBER: _ClassVar[int]
    PLACE_FIELD_NUMBER: _ClassVar[int]
    STANDING_FIELD_NUMBER: _ClassVar[int]
    PROCESS_ID_FIELD_NUMBER: _ClassVar[int]
    HOSTNAME_FIELD_NUMBER: _ClassVar[int]
    PID_FIELD_NUMBER: _ClassVar[int]
    CRASH_COUNT_FIELD_NUMBER: _ClassVar[int]
    EXIT_ERROR_FIELD_NUMBER: _ClassVar[int]
    LOG_VERSION_FIELD_NUMBER: _ClassVar[int]
    service: str
    name: str
    agent_id: str
    boot_id: str
    place: str
    standing: Standing
    process_id: bytes
    hostname: str
    pid: int
    crash_count: int
    exit_error: str
    log_version: int
    def __init__(self, service: _Optional[str] = ..., name: _Optional[str] = ..., agent_id: _Optional[str] = ..., boot_id: _Optional[str] = ..., place: _Optional[str] = ..., standing: _Optional[_Union[Standing, str]] = ..., process_id: _Optional[bytes] = ..., hostname: _Optional[str] = ..., pid: _Optional[int] = ..., crash_count: _Optional[int] = ..., exit_error: _Optional[str] = ..., log_version: _Optional[int] = ...) -> None: ...

class Empty(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class StoreUsage(_message.Message):
    __slots__ = ("capacity_bytes", "used_bytes", "wal_capacity_bytes", "wal_used_bytes", "reserved_bytes", "full", "headroom_bytes", "record_bytes", "record_bytes_max")
    CAPACITY_BYTES_FIELD_NUMBER: _ClassVar[int]
    USED_BYTES_FIELD_NUMBER: _ClassVar[int]
    WAL_CAPACITY_BYTES_FIELD_NUMBER: _ClassVar[int]
    WAL_USED_BYTES_FIELD_NUMBER: _ClassVar[int]
    RESERVED_BYTES_FIELD_NUMBER: _ClassVar[int]
    FULL_FIELD_NUMBER: _ClassVar[int]
    HEADROOM_BYTES_FIELD_NUMBER: _ClassVar[int]
    RECORD_BYTES_FIELD_NUMBER: _ClassVar[int]
    RECORD_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    capacity_bytes: int
    used_bytes: int
    wal_capacity_bytes: int
    wal_used_bytes: int
    reserved_bytes: int
    full: bool
    headroom_bytes: int
    record_bytes: int
    record_bytes_max: int
    def __init__(self, capacity_bytes: _Optional[int] = ..., used_bytes: _Optional[int] = ..., wal_capacity_bytes: _Optional[int] = ..., wal_used_bytes: _Optional[int] = ..., reserved_bytes: _Optional[int] = ..., full: _Optional[bool] = ..., headroom_bytes: _Optional[int] = ..., record_bytes: _Optional[int] = ..., record_bytes_max: _Optional[int] = ...) -> None: ...

class PeerLag(_message.Message):
    __slots__ = ("store_id", "lag_entries", "role", "active", "syncing")
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    LAG_ENTRIES_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    ACTIVE_FIELD_NUMBER: _ClassVar[int]
    SYNCING_FIELD_NUMBER: _ClassVar[int]
    store_id: bytes
    lag_entries: int
    role: MemberRole
    active: bool
    syncing: bool
    def __init__(self, store_id: _Optional[bytes] = ..., lag_entries: _Optional[int] = ..., role: _Optional[_Union[MemberRole, str]] = ..., active: _Optional[bool] = ..., syncing: _Optional[bool] = ...) -> None: ...

class Tie(_message.Message):
    __slots__ = ("copyset_id", "term", "other_store_id")
    COPYSET_ID_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    OTHER_STORE_ID_FIELD_NUMBER: _ClassVar[int]
    copyset_id: int
    term: int
    other_store_id: bytes
    def __init__(self, copyset_id: _Optional[int] = ..., term: _Optional[int] = ..., other_store_id: _Optional[bytes] = ...) -> None: ...

class ReplicaReport(_message.Message):
    __slots__ = ("copyset_id", "role", "term", "leader_store_id", "commit_index", "applied_index", "last_index", "peers", "config_index", "config_committed", "damaged", "used_bytes", "sync_bytes_done", "sync_bytes_total", "contradicted", "blocked_ms")
    COPYSET_ID_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    LEADER_STORE_ID_FIELD_NUMBER: _ClassVar[int]
    COMMIT_INDEX_FIELD_NUMBER: _ClassVar[int]
    APPLIED_INDEX_FIELD_NUMBER: _ClassVar[int]
    LAST_INDEX_FIELD_NUMBER: _ClassVar[int]
    PEERS_FIELD_NUMBER: _ClassVar[int]
    CONFIG_INDEX_FIELD_NUMBER: _ClassVar[int]
    CONFIG_COMMITTED_FIELD_NUMBER: _ClassVar[int]
    DAMAGED_FIELD_NUMBER: _ClassVar[int]
    USED_BYTES_FIELD_NUMBER: _ClassVar[int]
    SYNC_BYTES_DONE_FIELD_NUMBER: _ClassVar[int]
    SYNC_BYTES_TOTAL_FIELD_NUMBER: _ClassVar[int]
    CONTRADICTED_FIELD_NUMBER: _ClassVar[int]
    BLOCKED_MS_FIELD_NUMBER: _ClassVar[int]
    copyset_id: int
    role: ReplicaRole
    term: int
    leader_store_id: bytes
    commit_index: int
    applied_index: int
    last_index: int
    peers: _containers.RepeatedCompositeFieldContainer[PeerLag]
    config_index: int
    config_committed: bool
    damaged: bool
    used_bytes: int
    sync_bytes_done: int
    sync_bytes_total: int
    contradicted: bool
    blocked_ms: int
    def __init__(self, copyset_id: _Optional[int] = ..., role: _Optional[_Union[ReplicaRole, str]] = ..., term: _Optional[int] = ..., leader_store_id: _Optional[bytes] = ..., commit_index: _Optional[int] = ..., applied_index: _Optional[int] = ..., last_index: _Optional[int] = ..., peers: _Optional[_Iterable[_Union[PeerLag, _Mapping]]] = ..., config_index: _Optional[int] = ..., config_committed: _Optional[bool] = ..., damaged: _Optional[bool] = ..., used_bytes: _Optional[int] = ..., sync_bytes_done: _Optional[int] = ..., sync_bytes_total: _Optional[int] = ..., contradicted: _Optional[bool] = ..., blocked_ms: _Optional[int] = ...) -> None: ...

class StoreFeatures(_message.Message):
    __slots__ = ("supported", "enabled")
    SUPPORTED_FIELD_NUMBER: _ClassVar[int]
    ENABLED_FIELD_NUMBER: _ClassVar[int]
    supported: int
    enabled: int
    def __init__(self, supported: _Optional[int] = ..., enabled: _Optional[int] = ...) -> None: ...

class StoreReport(_message.Message):
    __slots__ = ("usage", "replicas", "status_json", "failure", "io_path", "copy_on_write_path", "features", "reverted_at_ms", "memory", "scrub_delay", "unfitness", "disk", "growth_obstacle", "unreadable", "annex_bytes")
    USAGE_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    STATUS_JSON_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    IO_PATH_FIELD_NUMBER: _ClassVar[int]
    COPY_ON_WRITE_PATH_FIELD_NUMBER: _ClassVar[int]
    FEATURES_FIELD_NUMBER: _ClassVar[int]
    REVERTED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    MEMORY_FIELD_NUMBER: _ClassVar[int]
    SCRUB_DELAY_FIELD_NUMBER: _ClassVar[int]
    UNFITNESS_FIELD_NUMBER: _ClassVar[int]
    DISK_FIELD_NUMBER: _ClassVar[int]
    GROWTH_OBSTACLE_FIELD_NUMBER: _ClassVar[int]
    UNREADABLE_FIELD_NUMBER: _ClassVar[int]
    ANNEX_BYTES_FIELD_NUMBER: _ClassVar[int]
    usage: StoreUsage
    replicas: _containers.RepeatedCompositeFieldContainer[ReplicaReport]
    status_json: str
    failure: str
    io_path: str
    copy_on_write_path: str
    features: StoreFeatures
    reverted_at_ms: int
    memory: StoreMemory
    scrub_delay: ScrubDelay
    unfitness: Unfitness
    disk: str
    growth_obstacle: str
    unreadable: _containers.RepeatedCompositeFieldContainer[UnreadableRange]
    annex_bytes: int
    def __init__(self, usage: _Optional[_Union[StoreUsage, _Mapping]] = ..., replicas: _Optional[_Iterable[_Union[ReplicaReport, _Mapping]]] = ..., status_json: _Optional[str] = ..., failure: _Optional[str] = ..., io_path: _Optional[str] = ..., copy_on_write_path: _Optional[str] = ..., features: _Optional[_Union[StoreFeatures, _Mapping]] = ..., reverted_at_ms: _Optional[int] = ..., memory: _Optional[_Union[StoreMemory, _Mapping]] = ..., scrub_delay: _Optional[_Union[ScrubDelay, _Mapping]] = ..., unfitness: _Optional[_Union[Unfitness, _Mapping]] = ..., disk: _Optional[str] = ..., growth_obstacle: _Optional[str] = ..., unreadable: _Optional[_Iterable[_Union[UnreadableRange, _Mapping]]] = ..., annex_bytes: _Optional[int] = ...) -> None: ...

class UnreadableRange(_message.Message):
    __slots__ = ("volume_id", "chunk", "offset_bytes", "size_bytes", "lost", "inherited", "awaited_store_ids", "copyset_id")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    CHUNK_FIELD_NUMBER: _ClassVar[int]
    OFFSET_BYTES_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    LOST_FIELD_NUMBER: _ClassVar[int]
    INHERITED_FIELD_NUMBER: _ClassVar[int]
    AWAITED_STORE_IDS_FIELD_NUMBER: _ClassVar[int]
    COPYSET_ID_FIELD_NUMBER: _ClassVar[int]
    volume_id: int
    chunk: int
    offset_bytes: int
    size_bytes: int
    lost: bool
    inherited: bool
    awaited_store_ids: _containers.RepeatedScalarFieldContainer[bytes]
    copyset_id: int
    def __init__(self, volume_id: _Optional[int] = ..., chunk: _Optional[int] = ..., offset_bytes: _Optional[int] = ..., size_bytes: _Optional[int] = ..., lost: _Optional[bool] = ..., inherited: _Optional[bool] = ..., awaited_store_ids: _Optional[_Iterable[bytes]] = ..., copyset_id: _Optional[int] = ...) -> None: ...

class DiskFault(_message.Message):
    __slots__ = ("kind", "path", "error", "reopen_error", "attempts", "given_up")
    class Kind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        KIND_UNSPECIFIED: _ClassVar[DiskFault.Kind]
        KIND_HUNG: _ClassVar[DiskFault.Kind]
        KIND_ERROR: _ClassVar[DiskFault.Kind]
        KIND_MISSING: _ClassVar[DiskFault.Kind]
    KIND_UNSPECIFIED: DiskFault.Kind
    KIND_HUNG: DiskFault.Kind
    KIND_ERROR: DiskFault.Kind
    KIND_MISSING: DiskFault.Kind
    KIND_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    REOPEN_ERROR_FIELD_NUMBER: _ClassVar[int]
    ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    GIVEN_UP_FIELD_NUMBER: _ClassVar[int]
    kind: DiskFault.Kind
    path: str
    error: str
    reopen_error: str
    attempts: int
    given_up: bool
    def __init__(self, kind: _Optional[_Union[DiskFault.Kind, str]] = ..., path: _Optional[str] = ..., error: _Optional[str] = ..., reopen_error: _Optional[str] = ..., attempts: _Optional[int] = ..., given_up: _Optional[bool] = ...) -> None: ...

class Unfitness(_message.Message):
    __slots__ = ("cause", "volume_id", "read_us", "peer_read_us")
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    READ_US_FIELD_NUMBER: _ClassVar[int]
    PEER_READ_US_FIELD_NUMBER: _ClassVar[int]
    cause: str
    volume_id: int
    read_us: int
    peer_read_us: int
    def __init__(self, cause: _Optional[str] = ..., volume_id: _Optional[int] = ..., read_us: _Optional[int] = ..., peer_read_us: _Optional[int] = ...) -> None: ...

class StoreMemory(_message.Message):
    __slots__ = ("used_bytes", "needed_bytes", "needed_full_bytes", "limits")
    USED_BYTES_FIELD_NUMBER: _ClassVar[int]
    NEEDED_BYTES_FIELD_NUMBER: _ClassVar[int]
    NEEDED_FULL_BYTES_FIELD_NUMBER: _ClassVar[int]
    LIMITS_FIELD_NUMBER: _ClassVar[int]
    used_bytes: int
    needed_bytes: int
    needed_full_bytes: int
    limits: _containers.RepeatedCompositeFieldContainer[MemoryLimit]
    def __init__(self, used_bytes: _Optional[int] = ..., needed_bytes: _Optional[int] = ..., needed_full_bytes: _Optional[int] = ..., limits: _Optional[_Iterable[_Union[MemoryLimit, _Mapping]]] = ...) -> None: ...

class MemoryLimit(_message.Message):
    __slots__ = ("id", "is_cgroup", "free_bytes")
    ID_FIELD_NUMBER: _ClassVar[int]
    IS_CGROUP_FIELD_NUMBER: _ClassVar[int]
    FREE_BYTES_FIELD_NUMBER: _ClassVar[int]
    id: int
    is_cgroup: bool
    free_bytes: int
    def __init__(self, id: _Optional[int] = ..., is_cgroup: _Optional[bool] = ..., free_bytes: _Optional[int] = ...) -> None: ...

class ScrubDelay(_message.Message):
    __slots__ = ("overdue_seconds", "interval_seconds", "running")
    OVERDUE_SECONDS_FIELD_NUMBER: _ClassVar[int]
    INTERVAL_SECONDS_FIELD_NUMBER: _ClassVar[int]
    RUNNING_FIELD_NUMBER: _ClassVar[int]
    overdue_seconds: int
    interval_seconds: int
    running: bool
    def __init__(self, overdue_seconds: _Optional[int] = ..., interval_seconds: _Optional[int] = ..., running: _Optional[bool] = ...) -> None: ...

class TraceStage(_message.Message):
    __slots__ = ("name", "count", "sum_ns", "max_ns", "bucket_ns", "bucket_counts")
    NAME_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    SUM_NS_FIELD_NUMBER: _ClassVar[int]
    MAX_NS_FIELD_NUMBER: _ClassVar[int]
    BUCKET_NS_FIELD_NUMBER: _ClassVar[int]
    BUCKET_COUNTS_FIELD_NUMBER: _ClassVar[int]
    name: str
    count: int
    sum_ns: int
    max_ns: int
    bucket_ns: _containers.RepeatedScalarFieldContainer[int]
    bucket_counts: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, name: _Optional[str] = ..., count: _Optional[int] = ..., sum_ns: _Optional[int] = ..., max_ns: _Optional[int] = ..., bucket_ns: _Optional[_Iterable[int]] = ..., bucket_counts: _Optional[_Iterable[int]] = ...) -> None: ...

class StoreTrace(_message.Message):
    __slots__ = ("store_id", "writes", "whole", "stages")
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    WRITES_FIELD_NUMBER: _ClassVar[int]
    WHOLE_FIELD_NUMBER: _ClassVar[int]
    STAGES_FIELD_NUMBER: _ClassVar[int]
    store_id: bytes
    writes: int
    whole: int
    stages: _containers.RepeatedCompositeFieldContainer[TraceStage]
    def __init__(self, store_id: _Optional[bytes] = ..., writes: _Optional[int] = ..., whole: _Optional[int] = ..., stages: _Optional[_Iterable[_Union[TraceStage, _Mapping]]] = ...) -> None: ...

class ScrubStatus(_message.Message):
    __slots__ = ("store_id", "running", "bytes_per_second", "passes", "started_at_ms", "finished_at_ms", "blocks_done", "blocks_total", "damaged_blocks", "damaged_pages", "chunks_compared", "chunks_differ", "damaged_sectors", "repaired_sectors", "repairs_failed")
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    RUNNING_FIELD_NUMBER: _ClassVar[int]
    BYTES_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    PASSES_FIELD_NUMBER: _ClassVar[int]
    STARTED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    FINISHED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    BLOCKS_DONE_FIELD_NUMBER: _ClassVar[int]
    BLOCKS_TOTAL_FIELD_NUMBER: _ClassVar[int]
    DAMAGED_BLOCKS_FIELD_NUMBER: _ClassVar[int]
    DAMAGED_PAGES_FIELD_NUMBER: _ClassVar[int]
    CHUNKS_COMPARED_FIELD_NUMBER: _ClassVar[int]
    CHUNKS_DIFFER_FIELD_NUMBER: _ClassVar[int]
    DAMAGED_SECTORS_FIELD_NUMBER: _ClassVar[int]
    REPAIRED_SECTORS_FIELD_NUMBER: _ClassVar[int]
    REPAIRS_FAILED_FIELD_NUMBER: _ClassVar[int]
    store_id: bytes
    running: bool
    bytes_per_second: int
    passes: int
    started_at_ms: int
    finished_at_ms: int
    blocks_done: int
    blocks_total: int
    damaged_blocks: int
    damaged_pages: int
    chunks_compared: int
    chunks_differ: int
    damaged_sectors: int
    repaired_sectors: int
    repairs_failed: int
    def __init__(self, store_id: _Optional[bytes] = ..., running: _Optional[bool] = ..., bytes_per_second: _Optional[int] = ..., passes: _Optional[int] = ..., started_at_ms: _Optional[int] = ..., finished_at_ms: _Optional[int] = ..., blocks_done: _Optional[int] = ..., blocks_total: _Optional[int] = ..., damaged_blocks: _Optional[int] = ..., damaged_pages: _Optional[int] = ..., chunks_compared: _Optional[int] = ..., chunks_differ: _Optional[int] = ..., damaged_sectors: _Optional[int] = ..., repaired_sectors: _Optional[int] = ..., repairs_failed: _Optional[int] = ...) -> None: ...

class ReplicaDifference(_message.Message):
    __slots__ = ("store_id", "chunk", "missing", "blocks", "damaged_blocks")
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    CHUNK_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    BLOCKS_FIELD_NUMBER: _ClassVar[int]
    DAMAGED_BLOCKS_FIELD_NUMBER: _ClassVar[int]
    store_id: bytes
    chunk: int
    missing: bool
    blocks: int
    damaged_blocks: int
    def __init__(self, store_id: _Optional[bytes] = ..., chunk: _Optional[int] = ..., missing: _Optional[bool] = ..., blocks: _Optional[int] = ..., damaged_blocks: _Optional[int] = ...) -> None: ...
