from curve_py.proto import common_pb2 as _common_pb2
from curve_py.proto import event_pb2 as _event_pb2
from curve_py.proto import transfer_pb2 as _transfer_pb2
from curve_py.proto import try_limit_pb2 as _try_limit_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class KeyInfo(_message.Message):
    __slots__ = ("name", "role", "pool", "subject", "created_at_ms", "revoked_at_ms", "backups", "expires_at_ms", "made_by", "project")
    NAME_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    POOL_FIELD_NUMBER: _ClassVar[int]
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    REVOKED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    BACKUPS_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_MS_FIELD_NUMBER: _ClassVar[int]
    MADE_BY_FIELD_NUMBER: _ClassVar[int]
    PROJECT_FIELD_NUMBER: _ClassVar[int]
    name: str
    role: str
    pool: str
    subject: str
    created_at_ms: int
    revoked_at_ms: int
    backups: _transfer_pb2.BackupOrders
    expires_at_ms: int
    made_by: str
    project: str
    def __init__(self, name: _Optional[str] = ..., role: _Optional[str] = ..., pool: _Optional[str] = ..., subject: _Optional[str] = ..., created_at_ms: _Optional[int] = ..., revoked_at_ms: _Optional[int] = ..., backups: _Optional[_Union[_transfer_pb2.BackupOrders, _Mapping]] = ..., expires_at_ms: _Optional[int] = ..., made_by: _Optional[str] = ..., project: _Optional[str] = ...) -> None: ...

class CreateKeyRequest(_message.Message):
    __slots__ = ("header", "name", "role", "pool", "subject", "public_key", "enrol", "project")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    POOL_FIELD_NUMBER: _ClassVar[int]
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    PUBLIC_KEY_FIELD_NUMBER: _ClassVar[int]
    ENROL_FIELD_NUMBER: _ClassVar[int]
    PROJECT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    role: str
    pool: str
    subject: str
    public_key: bytes
    enrol: bool
    project: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., role: _Optional[str] = ..., pool: _Optional[str] = ..., subject: _Optional[str] = ..., public_key: _Optional[bytes] = ..., enrol: _Optional[bool] = ..., project: _Optional[str] = ...) -> None: ...

class ListKeysRequest(_message.Message):
    __slots__ = ("header", "after_name")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    AFTER_NAME_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    after_name: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., after_name: _Optional[str] = ...) -> None: ...

class KeyList(_message.Message):
    __slots__ = ("keys", "more")
    KEYS_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    keys: _containers.RepeatedCompositeFieldContainer[KeyInfo]
    more: bool
    def __init__(self, keys: _Optional[_Iterable[_Union[KeyInfo, _Mapping]]] = ..., more: _Optional[bool] = ...) -> None: ...

class RevokeKeyRequest(_message.Message):
    __slots__ = ("header", "name", "forget", "adopt")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    FORGET_FIELD_NUMBER: _ClassVar[int]
    ADOPT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    forget: bool
    adopt: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., forget: _Optional[bool] = ..., adopt: _Optional[bool] = ...) -> None: ...

class AdoptBackupsRequest(_message.Message):
    __slots__ = ("header", "volume_name", "key", "metadata", "unowned")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_NAME_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    UNOWNED_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    volume_name: str
    key: str
    metadata: bool
    unowned: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., volume_name: _Optional[str] = ..., key: _Optional[str] = ..., metadata: _Optional[bool] = ..., unowned: _Optional[bool] = ...) -> None: ...

class GetOwnKeyRequest(_message.Message):
    __slots__ = ("header",)
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ...) -> None: ...

class RecordRefusalRequest(_message.Message):
    __slots__ = ("header", "event")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    EVENT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    event: _event_pb2.Event
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., event: _Optional[_Union[_event_pb2.Event, _Mapping]] = ...) -> None: ...

class EndTokenRequest(_message.Message):
    __slots__ = ("header", "digest", "expires_at_ms")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_MS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    digest: bytes
    expires_at_ms: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., digest: _Optional[bytes] = ..., expires_at_ms: _Optional[int] = ...) -> None: ...
