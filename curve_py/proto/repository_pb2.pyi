from curve_py.proto import common_pb2 as _common_pb2
from curve_py.proto import transfer_pb2 as _transfer_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class NamedRepository(_message.Message):
    __slots__ = ("name", "url", "pool", "recipient", "has_credentials", "has_private_key", "managed_by", "changed_at_ms", "users", "user_count", "needed_backups", "needed_mirrors")
    NAME_FIELD_NUMBER: _ClassVar[int]
    URL_FIELD_NUMBER: _ClassVar[int]
    POOL_FIELD_NUMBER: _ClassVar[int]
    RECIPIENT_FIELD_NUMBER: _ClassVar[int]
    HAS_CREDENTIALS_FIELD_NUMBER: _ClassVar[int]
    HAS_PRIVATE_KEY_FIELD_NUMBER: _ClassVar[int]
    MANAGED_BY_FIELD_NUMBER: _ClassVar[int]
    CHANGED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    USERS_FIELD_NUMBER: _ClassVar[int]
    USER_COUNT_FIELD_NUMBER: _ClassVar[int]
    NEEDED_BACKUPS_FIELD_NUMBER: _ClassVar[int]
    NEEDED_MIRRORS_FIELD_NUMBER: _ClassVar[int]
    name: str
    url: str
    pool: str
    recipient: str
    has_credentials: bool
    has_private_key: bool
    managed_by: str
    changed_at_ms: int
    users: _containers.RepeatedScalarFieldContainer[str]
    user_count: int
    needed_backups: _containers.RepeatedScalarFieldContainer[str]
    needed_mirrors: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, name: _Optional[str] = ..., url: _Optional[str] = ..., pool: _Optional[str] = ..., recipient: _Optional[str] = ..., has_credentials: _Optional[bool] = ..., has_private_key: _Optional[bool] = ..., managed_by: _Optional[str] = ..., changed_at_ms: _Optional[int] = ..., users: _Optional[_Iterable[str]] = ..., user_count: _Optional[int] = ..., needed_backups: _Optional[_Iterable[str]] = ..., needed_mirrors: _Optional[_Iterable[str]] = ...) -> None: ...

class RepositoryRequest(_message.Message):
    __slots__ = ("header", "name", "with_users", "url")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    WITH_USERS_FIELD_NUMBER: _ClassVar[int]
    URL_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    with_users: bool
    url: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., with_users: _Optional[bool] = ..., url: _Optional[str] = ...) -> None: ...

class ListRepositoriesRequest(_message.Message):
    __slots__ = ("header",)
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ...) -> None: ...

class RepositoryList(_message.Message):
    __slots__ = ("repositories",)
    REPOSITORIES_FIELD_NUMBER: _ClassVar[int]
    repositories: _containers.RepeatedCompositeFieldContainer[NamedRepository]
    def __init__(self, repositories: _Optional[_Iterable[_Union[NamedRepository, _Mapping]]] = ...) -> None: ...

class PutRepositoryRequest(_message.Message):
    __slots__ = ("header", "name", "create", "url", "secrets", "key", "pool", "managed_by")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    CREATE_FIELD_NUMBER: _ClassVar[int]
    URL_FIELD_NUMBER: _ClassVar[int]
    SECRETS_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    POOL_FIELD_NUMBER: _ClassVar[int]
    MANAGED_BY_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    create: bool
    url: str
    secrets: _transfer_pb2.TransferSecrets
    key: str
    pool: str
    managed_by: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., create: _Optional[bool] = ..., url: _Optional[str] = ..., secrets: _Optional[_Union[_transfer_pb2.TransferSecrets, _Mapping]] = ..., key: _Optional[str] = ..., pool: _Optional[str] = ..., managed_by: _Optional[str] = ...) -> None: ...

class UseRepositoryRequest(_message.Message):
    __slots__ = ("header", "name", "url", "action", "key", "continuation", "data", "after")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    URL_FIELD_NUMBER: _ClassVar[int]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    CONTINUATION_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    url: str
    action: str
    key: str
    continuation: str
    data: bytes
    after: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., url: _Optional[str] = ..., action: _Optional[str] = ..., key: _Optional[str] = ..., continuation: _Optional[str] = ..., data: _Optional[bytes] = ..., after: _Optional[str] = ...) -> None: ...

class SignedRequest(_message.Message):
    __slots__ = ("url",)
    URL_FIELD_NUMBER: _ClassVar[int]
    url: str
    def __init__(self, url: _Optional[str] = ...) -> None: ...

class UnwrapDataKeyRequest(_message.Message):
    __slots__ = ("header", "name", "wrapped_key")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    WRAPPED_KEY_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    wrapped_key: bytes
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., wrapped_key: _Optional[bytes] = ...) -> None: ...

class DataKey(_message.Message):
    __slots__ = ("identity",)
    IDENTITY_FIELD_NUMBER: _ClassVar[int]
    identity: str
    def __init__(self, identity: _Optional[str] = ...) -> None: ...
