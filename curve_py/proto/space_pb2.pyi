from curve_py.proto import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class GetPoolSpaceRequest(_message.Message):
    __slots__ = ("header", "pool_name", "skip", "limit")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    POOL_NAME_FIELD_NUMBER: _ClassVar[int]
    SKIP_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    pool_name: str
    skip: int
    limit: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., pool_name: _Optional[str] = ..., skip: _Optional[int] = ..., limit: _Optional[int] = ...) -> None: ...

class SpacePart(_message.Message):
    __slots__ = ("kind", "name", "volume_id", "used_bytes", "freed_bytes", "note")
    KIND_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    USED_BYTES_FIELD_NUMBER: _ClassVar[int]
    FREED_BYTES_FIELD_NUMBER: _ClassVar[int]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    kind: str
    name: str
    volume_id: int
    used_bytes: int
    freed_bytes: int
    note: str
    def __init__(self, kind: _Optional[str] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ..., used_bytes: _Optional[int] = ..., freed_bytes: _Optional[int] = ..., note: _Optional[str] = ...) -> None: ...

class PoolSpace(_message.Message):
    __slots__ = ("used_bytes", "is_estimate", "counted_at_ms", "bytes_by_kind", "part_count", "parts")
    class BytesByKindEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    USED_BYTES_FIELD_NUMBER: _ClassVar[int]
    IS_ESTIMATE_FIELD_NUMBER: _ClassVar[int]
    COUNTED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    BYTES_BY_KIND_FIELD_NUMBER: _ClassVar[int]
    PART_COUNT_FIELD_NUMBER: _ClassVar[int]
    PARTS_FIELD_NUMBER: _ClassVar[int]
    used_bytes: int
    is_estimate: bool
    counted_at_ms: int
    bytes_by_kind: _containers.ScalarMap[str, int]
    part_count: int
    parts: _containers.RepeatedCompositeFieldContainer[SpacePart]
    def __init__(self, used_bytes: _Optional[int] = ..., is_estimate: _Optional[bool] = ..., counted_at_ms: _Optional[int] = ..., bytes_by_kind: _Optional[_Mapping[str, int]] = ..., part_count: _Optional[int] = ..., parts: _Optional[_Iterable[_Union[SpacePart, _Mapping]]] = ...) -> None: ...
