from curve_py.proto import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class TransferSecrets(_message.Message):
    __slots__ = ("access_key_id", "secret_access_key", "session_token", "data_key", "url")
    ACCESS_KEY_ID_FIELD_NUMBER: _ClassVar[int]
    SECRET_ACCESS_KEY_FIELD_NUMBER: _ClassVar[int]
    SESSION_TOKEN_FIELD_NUMBER: _ClassVar[int]
    DATA_KEY_FIELD_NUMBER: _ClassVar[int]
    URL_FIELD_NUMBER: _ClassVar[int]
    access_key_id: str
    secret_access_key: str
    session_token: str
    data_key: str
    url: str
    def __init__(self, access_key_id: _Optional[str] = ..., secret_access_key: _Optional[str] = ..., session_token: _Optional[str] = ..., data_key: _Optional[str] = ..., url: _Optional[str] = ...) -> None: ...

class BackupTarget(_message.Message):
    __slots__ = ("url", "secrets", "recipient", "bytes_per_second", "keep", "owner", "paused")
    URL_FIELD_NUMBER: _ClassVar[int]
    SECRETS_FIELD_NUMBER: _ClassVar[int]
    RECIPIENT_FIELD_NUMBER: _ClassVar[int]
    BYTES_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    KEEP_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    PAUSED_FIELD_NUMBER: _ClassVar[int]
    url: str
    secrets: TransferSecrets
    recipient: str
    bytes_per_second: int
    keep: int
    owner: str
    paused: bool
    def __init__(self, url: _Optional[str] = ..., secrets: _Optional[_Union[TransferSecrets, _Mapping]] = ..., recipient: _Optional[str] = ..., bytes_per_second: _Optional[int] = ..., keep: _Optional[int] = ..., owner: _Optional[str] = ..., paused: _Optional[bool] = ...) -> None: ...

class BackupOrder(_message.Message):
    __slots__ = ("volume", "schedule", "task_id", "url", "key", "paused")
    VOLUME_FIELD_NUMBER: _ClassVar[int]
    SCHEDULE_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    URL_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    PAUSED_FIELD_NUMBER: _ClassVar[int]
    volume: str
    schedule: str
    task_id: int
    url: str
    key: str
    paused: bool
    def __init__(self, volume: _Optional[str] = ..., schedule: _Optional[str] = ..., task_id: _Optional[int] = ..., url: _Optional[str] = ..., key: _Optional[str] = ..., paused: _Optional[bool] = ...) -> None: ...

class BackupOrders(_message.Message):
    __slots__ = ("orders", "omitted_count")
    ORDERS_FIELD_NUMBER: _ClassVar[int]
    OMITTED_COUNT_FIELD_NUMBER: _ClassVar[int]
    orders: _containers.RepeatedCompositeFieldContainer[BackupOrder]
    omitted_count: int
    def __init__(self, orders: _Optional[_Iterable[_Union[BackupOrder, _Mapping]]] = ..., omitted_count: _Optional[int] = ...) -> None: ...

class LoadSource(_message.Message):
    __slots__ = ("url", "format", "version", "size_bytes", "local", "secrets", "bytes_per_second", "sector_bytes")
    URL_FIELD_NUMBER: _ClassVar[int]
    FORMAT_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    LOCAL_FIELD_NUMBER: _ClassVar[int]
    SECRETS_FIELD_NUMBER: _ClassVar[int]
    BYTES_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    SECTOR_BYTES_FIELD_NUMBER: _ClassVar[int]
    url: str
    format: str
    version: str
    size_bytes: int
    local: bool
    secrets: TransferSecrets
    bytes_per_second: int
    sector_bytes: int
    def __init__(self, url: _Optional[str] = ..., format: _Optional[str] = ..., version: _Optional[str] = ..., size_bytes: _Optional[int] = ..., local: _Optional[bool] = ..., secrets: _Optional[_Union[TransferSecrets, _Mapping]] = ..., bytes_per_second: _Optional[int] = ..., sector_bytes: _Optional[int] = ...) -> None: ...

class Transfer(_message.Message):
    __slots__ = ("id", "kind", "state", "name", "volume_id", "url", "schedule", "started_at_ms", "ended_at_ms", "size_bytes", "done_bytes", "stored_bytes", "worker", "error", "error_kind", "remedy", "base", "restores", "imports", "throttling")
    ID_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    URL_FIELD_NUMBER: _ClassVar[int]
    SCHEDULE_FIELD_NUMBER: _ClassVar[int]
    STARTED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    ENDED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    DONE_BYTES_FIELD_NUMBER: _ClassVar[int]
    STORED_BYTES_FIELD_NUMBER: _ClassVar[int]
    WORKER_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    ERROR_KIND_FIELD_NUMBER: _ClassVar[int]
    REMEDY_FIELD_NUMBER: _ClassVar[int]
    BASE_FIELD_NUMBER: _ClassVar[int]
    RESTORES_FIELD_NUMBER: _ClassVar[int]
    IMPORTS_FIELD_NUMBER: _ClassVar[int]
    THROTTLING_FIELD_NUMBER: _ClassVar[int]
    id: int
    kind: str
    state: str
    name: str
    volume_id: int
    url: str
    schedule: str
    started_at_ms: int
    ended_at_ms: int
    size_bytes: int
    done_bytes: int
    stored_bytes: int
    worker: str
    error: str
    error_kind: str
    remedy: str
    base: str
    restores: str
    imports: str
    throttling: str
    def __init__(self, id: _Optional[int] = ..., kind: _Optional[str] = ..., state: _Optional[str] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ..., url: _Optional[str] = ..., schedule: _Optional[str] = ..., started_at_ms: _Optional[int] = ..., ended_at_ms: _Optional[int] = ..., size_bytes: _Optional[int] = ..., done_bytes: _Optional[int] = ..., stored_bytes: _Optional[int] = ..., worker: _Optional[str] = ..., error: _Optional[str] = ..., error_kind: _Optional[str] = ..., remedy: _Optional[str] = ..., base: _Optional[str] = ..., restores: _Optional[str] = ..., imports: _Optional[str] = ..., throttling: _Optional[str] = ...) -> None: ...

class CreateBackupRequest(_message.Message):
    __slots__ = ("header", "name", "snapshot_id", "target", "full")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_ID_FIELD_NUMBER: _ClassVar[int]
    TARGET_FIELD_NUMBER: _ClassVar[int]
    FULL_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    snapshot_id: int
    target: BackupTarget
    full: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., snapshot_id: _Optional[int] = ..., target: _Optional[_Union[BackupTarget, _Mapping]] = ..., full: _Optional[bool] = ...) -> None: ...

class MoveVolumeRequest(_message.Message):
    __slots__ = ("header", "name", "volume_id", "pool_name", "accept_risk")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    POOL_NAME_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_RISK_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volume_id: int
    pool_name: str
    accept_risk: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ..., pool_name: _Optional[str] = ..., accept_risk: _Optional[bool] = ...) -> None: ...

class ListTransfersRequest(_message.Message):
    __slots__ = ("header", "transfer_id", "volume_id", "page")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    TRANSFER_ID_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    PAGE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    transfer_id: int
    volume_id: int
    page: TransferPage
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., transfer_id: _Optional[int] = ..., volume_id: _Optional[int] = ..., page: _Optional[_Union[TransferPage, _Mapping]] = ...) -> None: ...

class TransferPage(_message.Message):
    __slots__ = ("after_id", "limit", "volume_name")
    AFTER_ID_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    VOLUME_NAME_FIELD_NUMBER: _ClassVar[int]
    after_id: int
    limit: int
    volume_name: str
    def __init__(self, after_id: _Optional[int] = ..., limit: _Optional[int] = ..., volume_name: _Optional[str] = ...) -> None: ...

class TransferList(_message.Message):
    __slots__ = ("transfers", "metadata_schedule", "next_after_id")
    TRANSFERS_FIELD_NUMBER: _ClassVar[int]
    METADATA_SCHEDULE_FIELD_NUMBER: _ClassVar[int]
    NEXT_AFTER_ID_FIELD_NUMBER: _ClassVar[int]
    transfers: _containers.RepeatedCompositeFieldContainer[Transfer]
    metadata_schedule: MetadataSchedule
    next_after_id: int
    def __init__(self, transfers: _Optional[_Iterable[_Union[Transfer, _Mapping]]] = ..., metadata_schedule: _Optional[_Union[MetadataSchedule, _Mapping]] = ..., next_after_id: _Optional[int] = ...) -> None: ...

class ChangeTransferRequest(_message.Message):
    __slots__ = ("header", "transfer_id", "secrets")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    TRANSFER_ID_FIELD_NUMBER: _ClassVar[int]
    SECRETS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    transfer_id: int
    secrets: TransferSecrets
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., transfer_id: _Optional[int] = ..., secrets: _Optional[_Union[TransferSecrets, _Mapping]] = ...) -> None: ...

class Deletions(_message.Message):
    __slots__ = ("snapshot_count", "backup_count_max", "volume_count", "uncounted_volume_count", "warning")
    SNAPSHOT_COUNT_FIELD_NUMBER: _ClassVar[int]
    BACKUP_COUNT_MAX_FIELD_NUMBER: _ClassVar[int]
    VOLUME_COUNT_FIELD_NUMBER: _ClassVar[int]
    UNCOUNTED_VOLUME_COUNT_FIELD_NUMBER: _ClassVar[int]
    WARNING_FIELD_NUMBER: _ClassVar[int]
    snapshot_count: int
    backup_count_max: int
    volume_count: int
    uncounted_volume_count: int
    warning: str
    def __init__(self, snapshot_count: _Optional[int] = ..., backup_count_max: _Optional[int] = ..., volume_count: _Optional[int] = ..., uncounted_volume_count: _Optional[int] = ..., warning: _Optional[str] = ...) -> None: ...

class MetadataSchedule(_message.Message):
    __slots__ = ("every_seconds", "target", "next_at_ms", "backed_up_at_ms", "deletions")
    EVERY_SECONDS_FIELD_NUMBER: _ClassVar[int]
    TARGET_FIELD_NUMBER: _ClassVar[int]
    NEXT_AT_MS_FIELD_NUMBER: _ClassVar[int]
    BACKED_UP_AT_MS_FIELD_NUMBER: _ClassVar[int]
    DELETIONS_FIELD_NUMBER: _ClassVar[int]
    every_seconds: int
    target: BackupTarget
    next_at_ms: int
    backed_up_at_ms: int
    deletions: Deletions
    def __init__(self, every_seconds: _Optional[int] = ..., target: _Optional[_Union[BackupTarget, _Mapping]] = ..., next_at_ms: _Optional[int] = ..., backed_up_at_ms: _Optional[int] = ..., deletions: _Optional[_Union[Deletions, _Mapping]] = ...) -> None: ...

class ScheduleMetadataRequest(_message.Message):
    __slots__ = ("header", "schedule", "no_encryption")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    SCHEDULE_FIELD_NUMBER: _ClassVar[int]
    NO_ENCRYPTION_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    schedule: MetadataSchedule
    no_encryption: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., schedule: _Optional[_Union[MetadataSchedule, _Mapping]] = ..., no_encryption: _Optional[bool] = ...) -> None: ...

class ReadMetadataRequest(_message.Message):
    __slots__ = ("header", "capture_id", "offset_bytes")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    CAPTURE_ID_FIELD_NUMBER: _ClassVar[int]
    OFFSET_BYTES_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    capture_id: int
    offset_bytes: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., capture_id: _Optional[int] = ..., offset_bytes: _Optional[int] = ...) -> None: ...

class MetadataPiece(_message.Message):
    __slots__ = ("capture_id", "data", "more")
    CAPTURE_ID_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    capture_id: int
    data: bytes
    more: bool
    def __init__(self, capture_id: _Optional[int] = ..., data: _Optional[bytes] = ..., more: _Optional[bool] = ...) -> None: ...

class OverdueBackup(_message.Message):
    __slots__ = ("volume_name", "schedule", "backed_up_at_ms")
    VOLUME_NAME_FIELD_NUMBER: _ClassVar[int]
    SCHEDULE_FIELD_NUMBER: _ClassVar[int]
    BACKED_UP_AT_MS_FIELD_NUMBER: _ClassVar[int]
    volume_name: str
    schedule: str
    backed_up_at_ms: int
    def __init__(self, volume_name: _Optional[str] = ..., schedule: _Optional[str] = ..., backed_up_at_ms: _Optional[int] = ...) -> None: ...

class DamagedBackup(_message.Message):
    __slots__ = ("backup", "name", "url", "marked", "chain")
    BACKUP_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    URL_FIELD_NUMBER: _ClassVar[int]
    MARKED_FIELD_NUMBER: _ClassVar[int]
    CHAIN_FIELD_NUMBER: _ClassVar[int]
    backup: str
    name: str
    url: str
    marked: bool
    chain: str
    def __init__(self, backup: _Optional[str] = ..., name: _Optional[str] = ..., url: _Optional[str] = ..., marked: _Optional[bool] = ..., chain: _Optional[str] = ...) -> None: ...

class BackupRestore(_message.Message):
    __slots__ = ("backup", "reader", "ended")
    BACKUP_FIELD_NUMBER: _ClassVar[int]
    READER_FIELD_NUMBER: _ClassVar[int]
    ENDED_FIELD_NUMBER: _ClassVar[int]
    backup: str
    reader: str
    ended: bool
    def __init__(self, backup: _Optional[str] = ..., reader: _Optional[str] = ..., ended: _Optional[bool] = ...) -> None: ...

class BackupNotes(_message.Message):
    __slots__ = ("damaged", "restores", "incarnation", "has_all_restores")
    DAMAGED_FIELD_NUMBER: _ClassVar[int]
    RESTORES_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    HAS_ALL_RESTORES_FIELD_NUMBER: _ClassVar[int]
    damaged: _containers.RepeatedCompositeFieldContainer[DamagedBackup]
    restores: _containers.RepeatedCompositeFieldContainer[BackupRestore]
    incarnation: str
    has_all_restores: bool
    def __init__(self, damaged: _Optional[_Iterable[_Union[DamagedBackup, _Mapping]]] = ..., restores: _Optional[_Iterable[_Union[BackupRestore, _Mapping]]] = ..., incarnation: _Optional[str] = ..., has_all_restores: _Optional[bool] = ...) -> None: ...

class GetBackupNotesRequest(_message.Message):
    __slots__ = ("header", "backups_of")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    BACKUPS_OF_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    backups_of: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., backups_of: _Optional[str] = ...) -> None: ...

class UpdateBackupNotesRequest(_message.Message):
    __slots__ = ("header", "url", "damaged", "intact", "deleting", "spared", "deleted", "deleted_name", "remaining", "reading")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    URL_FIELD_NUMBER: _ClassVar[int]
    DAMAGED_FIELD_NUMBER: _ClassVar[int]
    INTACT_FIELD_NUMBER: _ClassVar[int]
    DELETING_FIELD_NUMBER: _ClassVar[int]
    SPARED_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    DELETED_NAME_FIELD_NUMBER: _ClassVar[int]
    REMAINING_FIELD_NUMBER: _ClassVar[int]
    READING_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    url: str
    damaged: _containers.RepeatedCompositeFieldContainer[DamagedBackup]
    intact: _containers.RepeatedScalarFieldContainer[str]
    deleting: _containers.RepeatedScalarFieldContainer[str]
    spared: _containers.RepeatedScalarFieldContainer[str]
    deleted: _containers.RepeatedScalarFieldContainer[str]
    deleted_name: str
    remaining: _containers.RepeatedCompositeFieldContainer[RemainingBackup]
    reading: BackupRestore
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., url: _Optional[str] = ..., damaged: _Optional[_Iterable[_Union[DamagedBackup, _Mapping]]] = ..., intact: _Optional[_Iterable[str]] = ..., deleting: _Optional[_Iterable[str]] = ..., spared: _Optional[_Iterable[str]] = ..., deleted: _Optional[_Iterable[str]] = ..., deleted_name: _Optional[str] = ..., remaining: _Optional[_Iterable[_Union[RemainingBackup, _Mapping]]] = ..., reading: _Optional[_Union[BackupRestore, _Mapping]] = ...) -> None: ...

class RemainingBackup(_message.Message):
    __slots__ = ("backup", "taken_at_ms", "volume_uuid", "copied_at_ms")
    BACKUP_FIELD_NUMBER: _ClassVar[int]
    TAKEN_AT_MS_FIELD_NUMBER: _ClassVar[int]
    VOLUME_UUID_FIELD_NUMBER: _ClassVar[int]
    COPIED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    backup: str
    taken_at_ms: int
    volume_uuid: str
    copied_at_ms: int
    def __init__(self, backup: _Optional[str] = ..., taken_at_ms: _Optional[int] = ..., volume_uuid: _Optional[str] = ..., copied_at_ms: _Optional[int] = ...) -> None: ...

class RenewBackupClaimRequest(_message.Message):
    __slots__ = ("header", "transfer_id", "place", "found_tokens")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    TRANSFER_ID_FIELD_NUMBER: _ClassVar[int]
    PLACE_FIELD_NUMBER: _ClassVar[int]
    FOUND_TOKENS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    transfer_id: int
    place: str
    found_tokens: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., transfer_id: _Optional[int] = ..., place: _Optional[str] = ..., found_tokens: _Optional[_Iterable[str]] = ...) -> None: ...

class BackupClaim(_message.Message):
    __slots__ = ("token", "own_tokens", "restored_at_ms", "every_seconds", "backed_up_at_ms")
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    OWN_TOKENS_FIELD_NUMBER: _ClassVar[int]
    RESTORED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    EVERY_SECONDS_FIELD_NUMBER: _ClassVar[int]
    BACKED_UP_AT_MS_FIELD_NUMBER: _ClassVar[int]
    token: str
    own_tokens: _containers.RepeatedScalarFieldContainer[str]
    restored_at_ms: int
    every_seconds: int
    backed_up_at_ms: int
    def __init__(self, token: _Optional[str] = ..., own_tokens: _Optional[_Iterable[str]] = ..., restored_at_ms: _Optional[int] = ..., every_seconds: _Optional[int] = ..., backed_up_at_ms: _Optional[int] = ...) -> None: ...

class TransferSummary(_message.Message):
    __slots__ = ("troubled", "overdue", "orphaned", "damaged")
    TROUBLED_FIELD_NUMBER: _ClassVar[int]
    OVERDUE_FIELD_NUMBER: _ClassVar[int]
    ORPHANED_FIELD_NUMBER: _ClassVar[int]
    DAMAGED_FIELD_NUMBER: _ClassVar[int]
    troubled: _containers.RepeatedCompositeFieldContainer[Transfer]
    overdue: _containers.RepeatedCompositeFieldContainer[OverdueBackup]
    orphaned: BackupOrders
    damaged: _containers.RepeatedCompositeFieldContainer[DamagedBackup]
    def __init__(self, troubled: _Optional[_Iterable[_Union[Transfer, _Mapping]]] = ..., overdue: _Optional[_Iterable[_Union[OverdueBackup, _Mapping]]] = ..., orphaned: _Optional[_Union[BackupOrders, _Mapping]] = ..., damaged: _Optional[_Iterable[_Union[DamagedBackup, _Mapping]]] = ...) -> None: ...

class Miss(_message.Message):
    __slots__ = ("base_id", "chunk", "offset_bytes", "size_bytes")
    BASE_ID_FIELD_NUMBER: _ClassVar[int]
    CHUNK_FIELD_NUMBER: _ClassVar[int]
    OFFSET_BYTES_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    base_id: int
    chunk: int
    offset_bytes: int
    size_bytes: int
    def __init__(self, base_id: _Optional[int] = ..., chunk: _Optional[int] = ..., offset_bytes: _Optional[int] = ..., size_bytes: _Optional[int] = ...) -> None: ...

class ReportMissesRequest(_message.Message):
    __slots__ = ("header", "misses")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    MISSES_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    misses: _containers.RepeatedCompositeFieldContainer[Miss]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., misses: _Optional[_Iterable[_Union[Miss, _Mapping]]] = ...) -> None: ...

class ReportMissesResponse(_message.Message):
    __slots__ = ("failed_base_ids",)
    FAILED_BASE_IDS_FIELD_NUMBER: _ClassVar[int]
    failed_base_ids: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, failed_base_ids: _Optional[_Iterable[int]] = ...) -> None: ...

class TransferReport(_message.Message):
    __slots__ = ("transfer_id", "run", "size_bytes", "done_bytes", "stored_bytes", "loaded_bytes", "ended", "error", "error_kind", "remedy", "base", "backup", "verdict")
    TRANSFER_ID_FIELD_NUMBER: _ClassVar[int]
    RUN_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    DONE_BYTES_FIELD_NUMBER: _ClassVar[int]
    STORED_BYTES_FIELD_NUMBER: _ClassVar[int]
    LOADED_BYTES_FIELD_NUMBER: _ClassVar[int]
    ENDED_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    ERROR_KIND_FIELD_NUMBER: _ClassVar[int]
    REMEDY_FIELD_NUMBER: _ClassVar[int]
    BASE_FIELD_NUMBER: _ClassVar[int]
    BACKUP_FIELD_NUMBER: _ClassVar[int]
    VERDICT_FIELD_NUMBER: _ClassVar[int]
    transfer_id: int
    run: int
    size_bytes: int
    done_bytes: int
    stored_bytes: int
    loaded_bytes: int
    ended: bool
    error: str
    error_kind: str
    remedy: str
    base: str
    backup: str
    verdict: str
    def __init__(self, transfer_id: _Optional[int] = ..., run: _Optional[int] = ..., size_bytes: _Optional[int] = ..., done_bytes: _Optional[int] = ..., stored_bytes: _Optional[int] = ..., loaded_bytes: _Optional[int] = ..., ended: _Optional[bool] = ..., error: _Optional[str] = ..., error_kind: _Optional[str] = ..., remedy: _Optional[str] = ..., base: _Optional[str] = ..., backup: _Optional[str] = ..., verdict: _Optional[str] = ...) -> None: ...

class PrepareWorkerRequest(_message.Message):
    __slots__ = ("header",)
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ...) -> None: ...

class WorkerHeartbeatRequest(_message.Message):
    __slots__ = ("header", "worker", "reports", "backups_max", "local_transfer_id", "leaving", "moves_max")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    WORKER_FIELD_NUMBER: _ClassVar[int]
    REPORTS_FIELD_NUMBER: _ClassVar[int]
    BACKUPS_MAX_FIELD_NUMBER: _ClassVar[int]
    LOCAL_TRANSFER_ID_FIELD_NUMBER: _ClassVar[int]
    LEAVING_FIELD_NUMBER: _ClassVar[int]
    MOVES_MAX_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    worker: str
    reports: _containers.RepeatedCompositeFieldContainer[TransferReport]
    backups_max: int
    local_transfer_id: int
    leaving: bool
    moves_max: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., worker: _Optional[str] = ..., reports: _Optional[_Iterable[_Union[TransferReport, _Mapping]]] = ..., backups_max: _Optional[int] = ..., local_transfer_id: _Optional[int] = ..., leaving: _Optional[bool] = ..., moves_max: _Optional[int] = ...) -> None: ...

class StepMoveRequest(_message.Message):
    __slots__ = ("header", "transfer_id", "attachment_id", "snapshot_id", "offset_bytes", "copied_bytes", "busy_ms", "size_bytes")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    TRANSFER_ID_FIELD_NUMBER: _ClassVar[int]
    ATTACHMENT_ID_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_ID_FIELD_NUMBER: _ClassVar[int]
    OFFSET_BYTES_FIELD_NUMBER: _ClassVar[int]
    COPIED_BYTES_FIELD_NUMBER: _ClassVar[int]
    BUSY_MS_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    transfer_id: int
    attachment_id: int
    snapshot_id: int
    offset_bytes: int
    copied_bytes: int
    busy_ms: int
    size_bytes: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., transfer_id: _Optional[int] = ..., attachment_id: _Optional[int] = ..., snapshot_id: _Optional[int] = ..., offset_bytes: _Optional[int] = ..., copied_bytes: _Optional[int] = ..., busy_ms: _Optional[int] = ..., size_bytes: _Optional[int] = ...) -> None: ...

class LaterCopy(_message.Message):
    __slots__ = ("snapshot_name", "snapshot_id", "base_id", "base_size_bytes", "is_head")
    SNAPSHOT_NAME_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_ID_FIELD_NUMBER: _ClassVar[int]
    BASE_ID_FIELD_NUMBER: _ClassVar[int]
    BASE_SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    IS_HEAD_FIELD_NUMBER: _ClassVar[int]
    snapshot_name: str
    snapshot_id: int
    base_id: int
    base_size_bytes: int
    is_head: bool
    def __init__(self, snapshot_name: _Optional[str] = ..., snapshot_id: _Optional[int] = ..., base_id: _Optional[int] = ..., base_size_bytes: _Optional[int] = ..., is_head: _Optional[bool] = ...) -> None: ...

class MoveWork(_message.Message):
    __slots__ = ("target_name", "snapshot_name", "snapshot_id", "base_id", "base_size_bytes", "offset_bytes", "copied_bytes", "load", "is_last", "error", "error_kind", "remedy", "is_round", "is_flat", "later")
    TARGET_NAME_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_NAME_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_ID_FIELD_NUMBER: _ClassVar[int]
    BASE_ID_FIELD_NUMBER: _ClassVar[int]
    BASE_SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    OFFSET_BYTES_FIELD_NUMBER: _ClassVar[int]
    COPIED_BYTES_FIELD_NUMBER: _ClassVar[int]
    LOAD_FIELD_NUMBER: _ClassVar[int]
    IS_LAST_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    ERROR_KIND_FIELD_NUMBER: _ClassVar[int]
    REMEDY_FIELD_NUMBER: _ClassVar[int]
    IS_ROUND_FIELD_NUMBER: _ClassVar[int]
    IS_FLAT_FIELD_NUMBER: _ClassVar[int]
    LATER_FIELD_NUMBER: _ClassVar[int]
    target_name: str
    snapshot_name: str
    snapshot_id: int
    base_id: int
    base_size_bytes: int
    offset_bytes: int
    copied_bytes: int
    load: float
    is_last: bool
    error: str
    error_kind: str
    remedy: str
    is_round: bool
    is_flat: bool
    later: _containers.RepeatedCompositeFieldContainer[LaterCopy]
    def __init__(self, target_name: _Optional[str] = ..., snapshot_name: _Optional[str] = ..., snapshot_id: _Optional[int] = ..., base_id: _Optional[int] = ..., base_size_bytes: _Optional[int] = ..., offset_bytes: _Optional[int] = ..., copied_bytes: _Optional[int] = ..., load: _Optional[float] = ..., is_last: _Optional[bool] = ..., error: _Optional[str] = ..., error_kind: _Optional[str] = ..., remedy: _Optional[str] = ..., is_round: _Optional[bool] = ..., is_flat: _Optional[bool] = ..., later: _Optional[_Iterable[_Union[LaterCopy, _Mapping]]] = ...) -> None: ...

class TransferAssignment(_message.Message):
    __slots__ = ("transfer", "run", "holder", "target", "full", "source", "base_name", "loaded_bytes", "stored_bytes", "verify", "tag_key")
    TRANSFER_FIELD_NUMBER: _ClassVar[int]
    RUN_FIELD_NUMBER: _ClassVar[int]
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    TARGET_FIELD_NUMBER: _ClassVar[int]
    FULL_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    BASE_NAME_FIELD_NUMBER: _ClassVar[int]
    LOADED_BYTES_FIELD_NUMBER: _ClassVar[int]
    STORED_BYTES_FIELD_NUMBER: _ClassVar[int]
    VERIFY_FIELD_NUMBER: _ClassVar[int]
    TAG_KEY_FIELD_NUMBER: _ClassVar[int]
    transfer: Transfer
    run: int
    holder: str
    target: BackupTarget
    full: bool
    source: LoadSource
    base_name: str
    loaded_bytes: int
    stored_bytes: int
    verify: bool
    tag_key: bytes
    def __init__(self, transfer: _Optional[_Union[Transfer, _Mapping]] = ..., run: _Optional[int] = ..., holder: _Optional[str] = ..., target: _Optional[_Union[BackupTarget, _Mapping]] = ..., full: _Optional[bool] = ..., source: _Optional[_Union[LoadSource, _Mapping]] = ..., base_name: _Optional[str] = ..., loaded_bytes: _Optional[int] = ..., stored_bytes: _Optional[int] = ..., verify: _Optional[bool] = ..., tag_key: _Optional[bytes] = ...) -> None: ...

class WantedRange(_message.Message):
    __slots__ = ("transfer_id", "offset_bytes", "size_bytes")
    TRANSFER_ID_FIELD_NUMBER: _ClassVar[int]
    OFFSET_BYTES_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    transfer_id: int
    offset_bytes: int
    size_bytes: int
    def __init__(self, transfer_id: _Optional[int] = ..., offset_bytes: _Optional[int] = ..., size_bytes: _Optional[int] = ...) -> None: ...

class WorkerHeartbeatResponse(_message.Message):
    __slots__ = ("start", "stop_ids", "cancelled_ids", "wanted", "room_bytes")
    class RoomBytesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: int
        value: int
        def __init__(self, key: _Optional[int] = ..., value: _Optional[int] = ...) -> None: ...
    START_FIELD_NUMBER: _ClassVar[int]
    STOP_IDS_FIELD_NUMBER: _ClassVar[int]
    CANCELLED_IDS_FIELD_NUMBER: _ClassVar[int]
    WANTED_FIELD_NUMBER: _ClassVar[int]
    ROOM_BYTES_FIELD_NUMBER: _ClassVar[int]
    start: _containers.RepeatedCompositeFieldContainer[TransferAssignment]
    stop_ids: _containers.RepeatedScalarFieldContainer[int]
    cancelled_ids: _containers.RepeatedScalarFieldContainer[int]
    wanted: _containers.RepeatedCompositeFieldContainer[WantedRange]
    room_bytes: _containers.ScalarMap[int, int]
    def __init__(self, start: _Optional[_Iterable[_Union[TransferAssignment, _Mapping]]] = ..., stop_ids: _Optional[_Iterable[int]] = ..., cancelled_ids: _Optional[_Iterable[int]] = ..., wanted: _Optional[_Iterable[_Union[WantedRange, _Mapping]]] = ..., room_bytes: _Optional[_Mapping[int, int]] = ...) -> None: ...
