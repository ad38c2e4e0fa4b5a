from curve_py.proto import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class StatedStripes(_message.Message):
    __slots__ = ("volume_id", "unit_bytes", "count")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    UNIT_BYTES_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    volume_id: int
    unit_bytes: int
    count: int
    def __init__(self, volume_id: _Optional[int] = ..., unit_bytes: _Optional[int] = ..., count: _Optional[int] = ...) -> None: ...

class RestoreMetadataRequest(_message.Message):
    __slots__ = ("header", "backup", "stripes", "wait_seconds", "dry_run", "allow_missing", "skip_unknown", "placements")
    class PlacementsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: int
        value: int
        def __init__(self, key: _Optional[int] = ..., value: _Optional[int] = ...) -> None: ...
    HEADER_FIELD_NUMBER: _ClassVar[int]
    BACKUP_FIELD_NUMBER: _ClassVar[int]
    STRIPES_FIELD_NUMBER: _ClassVar[int]
    WAIT_SECONDS_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    ALLOW_MISSING_FIELD_NUMBER: _ClassVar[int]
    SKIP_UNKNOWN_FIELD_NUMBER: _ClassVar[int]
    PLACEMENTS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    backup: bytes
    stripes: _containers.RepeatedCompositeFieldContainer[StatedStripes]
    wait_seconds: int
    dry_run: bool
    allow_missing: bool
    skip_unknown: bool
    placements: _containers.ScalarMap[int, int]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., backup: _Optional[bytes] = ..., stripes: _Optional[_Iterable[_Union[StatedStripes, _Mapping]]] = ..., wait_seconds: _Optional[int] = ..., dry_run: _Optional[bool] = ..., allow_missing: _Optional[bool] = ..., skip_unknown: _Optional[bool] = ..., placements: _Optional[_Mapping[int, int]] = ...) -> None: ...

class RestoreDifference(_message.Message):
    __slots__ = ("kind", "subject", "text", "remedy")
    KIND_FIELD_NUMBER: _ClassVar[int]
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    REMEDY_FIELD_NUMBER: _ClassVar[int]
    kind: str
    subject: str
    text: str
    remedy: str
    def __init__(self, kind: _Optional[str] = ..., subject: _Optional[str] = ..., text: _Optional[str] = ..., remedy: _Optional[str] = ...) -> None: ...

class RestoreReport(_message.Message):
    __slots__ = ("differences", "omitted_count", "restored_at_ms", "already_restored")
    DIFFERENCES_FIELD_NUMBER: _ClassVar[int]
    OMITTED_COUNT_FIELD_NUMBER: _ClassVar[int]
    RESTORED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    ALREADY_RESTORED_FIELD_NUMBER: _ClassVar[int]
    differences: _containers.RepeatedCompositeFieldContainer[RestoreDifference]
    omitted_count: int
    restored_at_ms: int
    already_restored: bool
    def __init__(self, differences: _Optional[_Iterable[_Union[RestoreDifference, _Mapping]]] = ..., omitted_count: _Optional[int] = ..., restored_at_ms: _Optional[int] = ..., already_restored: _Optional[bool] = ...) -> None: ...
