from curve_py.proto import common_pb2 as _common_pb2
from curve_py.proto import transfer_pb2 as _transfer_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Snapshot(_message.Message):
    __slots__ = ("id", "name", "volume_id", "volume_deleted", "uuid", "pool_name", "size_bytes", "created_at_ms", "labels", "group", "schedule", "of_share", "clone_count", "attachment_count", "damaged", "freed_bytes", "volume_uuid", "nonce", "lost_at_ms", "offered_to")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    VOLUME_DELETED_FIELD_NUMBER: _ClassVar[int]
    UUID_FIELD_NUMBER: _ClassVar[int]
    POOL_NAME_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    SCHEDULE_FIELD_NUMBER: _ClassVar[int]
    OF_SHARE_FIELD_NUMBER: _ClassVar[int]
    CLONE_COUNT_FIELD_NUMBER: _ClassVar[int]
    ATTACHMENT_COUNT_FIELD_NUMBER: _ClassVar[int]
    DAMAGED_FIELD_NUMBER: _ClassVar[int]
    FREED_BYTES_FIELD_NUMBER: _ClassVar[int]
    VOLUME_UUID_FIELD_NUMBER: _ClassVar[int]
    NONCE_FIELD_NUMBER: _ClassVar[int]
    LOST_AT_MS_FIELD_NUMBER: _ClassVar[int]
    OFFERED_TO_FIELD_NUMBER: _ClassVar[int]
    id: int
    name: str
    volume_id: int
    volume_deleted: bool
    uuid: str
    pool_name: str
    size_bytes: int
    created_at_ms: int
    labels: _containers.ScalarMap[str, str]
    group: str
    schedule: str
    of_share: bool
    clone_count: int
    attachment_count: int
    damaged: bool
    freed_bytes: int
    volume_uuid: str
    nonce: int
    lost_at_ms: int
    offered_to: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, id: _Optional[int] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ..., volume_deleted: _Optional[bool] = ..., uuid: _Optional[str] = ..., pool_name: _Optional[str] = ..., size_bytes: _Optional[int] = ..., created_at_ms: _Optional[int] = ..., labels: _Optional[_Mapping[str, str]] = ..., group: _Optional[str] = ..., schedule: _Optional[str] = ..., of_share: _Optional[bool] = ..., clone_count: _Optional[int] = ..., attachment_count: _Optional[int] = ..., damaged: _Optional[bool] = ..., freed_bytes: _Optional[int] = ..., volume_uuid: _Optional[str] = ..., nonce: _Optional[int] = ..., lost_at_ms: _Optional[int] = ..., offered_to: _Optional[_Iterable[str]] = ...) -> None: ...

class NewSnapshot(_message.Message):
    __slots__ = ("volume_name", "volume_id", "name")
    VOLUME_NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    volume_name: str
    volume_id: int
    name: str
    def __init__(self, volume_name: _Optional[str] = ..., volume_id: _Optional[int] = ..., name: _Optional[str] = ...) -> None: ...

class CreateSnapshotsRequest(_message.Message):
    __slots__ = ("header", "snapshots", "labels", "group")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    HEADER_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOTS_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    snapshots: _containers.RepeatedCompositeFieldContainer[NewSnapshot]
    labels: _containers.ScalarMap[str, str]
    group: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., snapshots: _Optional[_Iterable[_Union[NewSnapshot, _Mapping]]] = ..., labels: _Optional[_Mapping[str, str]] = ..., group: _Optional[str] = ...) -> None: ...

class GetSnapshotRequest(_message.Message):
    __slots__ = ("header", "name", "snapshot_id", "with_space")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_ID_FIELD_NUMBER: _ClassVar[int]
    WITH_SPACE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    snapshot_id: int
    with_space: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., snapshot_id: _Optional[int] = ..., with_space: _Optional[bool] = ...) -> None: ...

class ListSnapshotsRequest(_message.Message):
    __slots__ = ("header", "volume_name", "volume_id", "short_name", "group", "with_space", "after_id", "limit", "only_attached")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    SHORT_NAME_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    WITH_SPACE_FIELD_NUMBER: _ClassVar[int]
    AFTER_ID_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    ONLY_ATTACHED_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    volume_name: str
    volume_id: int
    short_name: str
    group: str
    with_space: bool
    after_id: int
    limit: int
    only_attached: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., volume_name: _Optional[str] = ..., volume_id: _Optional[int] = ..., short_name: _Optional[str] = ..., group: _Optional[str] = ..., with_space: _Optional[bool] = ..., after_id: _Optional[int] = ..., limit: _Optional[int] = ..., only_attached: _Optional[bool] = ...) -> None: ...

class SnapshotList(_message.Message):
    __slots__ = ("snapshots", "more")
    SNAPSHOTS_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    snapshots: _containers.RepeatedCompositeFieldContainer[Snapshot]
    more: bool
    def __init__(self, snapshots: _Optional[_Iterable[_Union[Snapshot, _Mapping]]] = ..., more: _Optional[bool] = ...) -> None: ...

class DeleteSnapshotRequest(_message.Message):
    __slots__ = ("header", "name", "snapshot_id", "force")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_ID_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    snapshot_id: int
    force: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., snapshot_id: _Optional[int] = ..., force: _Optional[bool] = ...) -> None: ...

class UpdateOffersRequest(_message.Message):
    __slots__ = ("header", "name", "snapshot_id", "projects", "withdraw")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_ID_FIELD_NUMBER: _ClassVar[int]
    PROJECTS_FIELD_NUMBER: _ClassVar[int]
    WITHDRAW_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    snapshot_id: int
    projects: _containers.RepeatedScalarFieldContainer[str]
    withdraw: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., snapshot_id: _Optional[int] = ..., projects: _Optional[_Iterable[str]] = ..., withdraw: _Optional[bool] = ...) -> None: ...

class ListOffersRequest(_message.Message):
    __slots__ = ("header", "project", "only", "after_id", "limit")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    PROJECT_FIELD_NUMBER: _ClassVar[int]
    ONLY_FIELD_NUMBER: _ClassVar[int]
    AFTER_ID_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    project: str
    only: str
    after_id: int
    limit: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., project: _Optional[str] = ..., only: _Optional[str] = ..., after_id: _Optional[int] = ..., limit: _Optional[int] = ...) -> None: ...

class OfferedSnapshot(_message.Message):
    __slots__ = ("id", "name", "pool_name", "size_bytes", "created_at_ms")
    ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    POOL_NAME_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    id: int
    name: str
    pool_name: str
    size_bytes: int
    created_at_ms: int
    def __init__(self, id: _Optional[int] = ..., name: _Optional[str] = ..., pool_name: _Optional[str] = ..., size_bytes: _Optional[int] = ..., created_at_ms: _Optional[int] = ...) -> None: ...

class OfferList(_message.Message):
    __slots__ = ("offers", "more")
    OFFERS_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    offers: _containers.RepeatedCompositeFieldContainer[OfferedSnapshot]
    more: bool
    def __init__(self, offers: _Optional[_Iterable[_Union[OfferedSnapshot, _Mapping]]] = ..., more: _Optional[bool] = ...) -> None: ...

class RollbackVolumeRequest(_message.Message):
    __slots__ = ("header", "name", "snapshot_id")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_ID_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    snapshot_id: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., snapshot_id: _Optional[int] = ...) -> None: ...

class SnapshotSchedule(_message.Message):
    __slots__ = ("name", "every_seconds", "keep", "backup", "next_at_ms", "failure", "backed_up_at_ms", "deletions")
    NAME_FIELD_NUMBER: _ClassVar[int]
    EVERY_SECONDS_FIELD_NUMBER: _ClassVar[int]
    KEEP_FIELD_NUMBER: _ClassVar[int]
    BACKUP_FIELD_NUMBER: _ClassVar[int]
    NEXT_AT_MS_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    BACKED_UP_AT_MS_FIELD_NUMBER: _ClassVar[int]
    DELETIONS_FIELD_NUMBER: _ClassVar[int]
    name: str
    every_seconds: int
    keep: int
    backup: _transfer_pb2.BackupTarget
    next_at_ms: int
    failure: str
    backed_up_at_ms: int
    deletions: _transfer_pb2.Deletions
    def __init__(self, name: _Optional[str] = ..., every_seconds: _Optional[int] = ..., keep: _Optional[int] = ..., backup: _Optional[_Union[_transfer_pb2.BackupTarget, _Mapping]] = ..., next_at_ms: _Optional[int] = ..., failure: _Optional[str] = ..., backed_up_at_ms: _Optional[int] = ..., deletions: _Optional[_Union[_transfer_pb2.Deletions, _Mapping]] = ...) -> None: ...

class CloneVolumeRequest(_message.Message):
    __slots__ = ("header", "source_name", "source_id", "name", "size_bytes", "labels", "schedules", "pool_name", "exact_size_bytes")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    HEADER_FIELD_NUMBER: _ClassVar[int]
    SOURCE_NAME_FIELD_NUMBER: _ClassVar[int]
    SOURCE_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    SCHEDULES_FIELD_NUMBER: _ClassVar[int]
    POOL_NAME_FIELD_NUMBER: _ClassVar[int]
    EXACT_SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    source_name: str
    source_id: int
    name: str
    size_bytes: int
    labels: _containers.ScalarMap[str, str]
    schedules: _containers.RepeatedCompositeFieldContainer[SnapshotSchedule]
    pool_name: str
    exact_size_bytes: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., source_name: _Optional[str] = ..., source_id: _Optional[int] = ..., name: _Optional[str] = ..., size_bytes: _Optional[int] = ..., labels: _Optional[_Mapping[str, str]] = ..., schedules: _Optional[_Iterable[_Union[SnapshotSchedule, _Mapping]]] = ..., pool_name: _Optional[str] = ..., exact_size_bytes: _Optional[int] = ...) -> None: ...

class FlattenVolumeRequest(_message.Message):
    __slots__ = ("header", "name", "volume_id")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volume_id: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ...) -> None: ...

class UpdateSchedulesRequest(_message.Message):
    __slots__ = ("header", "name", "volume_id", "set", "remove", "no_backup", "no_encryption", "keeps_rate", "only_new", "refuse_deletions")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    SET_FIELD_NUMBER: _ClassVar[int]
    REMOVE_FIELD_NUMBER: _ClassVar[int]
    NO_BACKUP_FIELD_NUMBER: _ClassVar[int]
    NO_ENCRYPTION_FIELD_NUMBER: _ClassVar[int]
    KEEPS_RATE_FIELD_NUMBER: _ClassVar[int]
    ONLY_NEW_FIELD_NUMBER: _ClassVar[int]
    REFUSE_DELETIONS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volume_id: int
    set: _containers.RepeatedCompositeFieldContainer[SnapshotSchedule]
    remove: _containers.RepeatedScalarFieldContainer[str]
    no_backup: bool
    no_encryption: bool
    keeps_rate: bool
    only_new: bool
    refuse_deletions: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ..., set: _Optional[_Iterable[_Union[SnapshotSchedule, _Mapping]]] = ..., remove: _Optional[_Iterable[str]] = ..., no_backup: _Optional[bool] = ..., no_encryption: _Optional[bool] = ..., keeps_rate: _Optional[bool] = ..., only_new: _Optional[bool] = ..., refuse_deletions: _Optional[bool] = ...) -> None: ...

class FailedSchedule(_message.Message):
    __slots__ = ("volume_name", "schedule")
    VOLUME_NAME_FIELD_NUMBER: _ClassVar[int]
    SCHEDULE_FIELD_NUMBER: _ClassVar[int]
    volume_name: str
    schedule: SnapshotSchedule
    def __init__(self, volume_name: _Optional[str] = ..., schedule: _Optional[_Union[SnapshotSchedule, _Mapping]] = ...) -> None: ...

class SnapshotSummary(_message.Message):
    __slots__ = ("snapshot_count", "damaged_count", "damaged_names", "failed_schedules")
    SNAPSHOT_COUNT_FIELD_NUMBER: _ClassVar[int]
    DAMAGED_COUNT_FIELD_NUMBER: _ClassVar[int]
    DAMAGED_NAMES_FIELD_NUMBER: _ClassVar[int]
    FAILED_SCHEDULES_FIELD_NUMBER: _ClassVar[int]
    snapshot_count: int
    damaged_count: int
    damaged_names: _containers.RepeatedScalarFieldContainer[str]
    failed_schedules: _containers.RepeatedCompositeFieldContainer[FailedSchedule]
    def __init__(self, snapshot_count: _Optional[int] = ..., damaged_count: _Optional[int] = ..., damaged_names: _Optional[_Iterable[str]] = ..., failed_schedules: _Optional[_Iterable[_Union[FailedSchedule, _Mapping]]] = ...) -> None: ...
