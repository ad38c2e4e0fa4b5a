from curve_py.proto import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class IssueJoinTokenRequest(_message.Message):
    __slots__ = ("header", "valid_seconds", "node_only", "services")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VALID_SECONDS_FIELD_NUMBER: _ClassVar[int]
    NODE_ONLY_FIELD_NUMBER: _ClassVar[int]
    SERVICES_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    valid_seconds: int
    node_only: bool
    services: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., valid_seconds: _Optional[int] = ..., node_only: _Optional[bool] = ..., services: _Optional[_Iterable[str]] = ...) -> None: ...

class IssuedJoinToken(_message.Message):
    __slots__ = ("token_id", "key")
    TOKEN_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    token_id: str
    key: bytes
    def __init__(self, token_id: _Optional[str] = ..., key: _Optional[bytes] = ...) -> None: ...

class AdmitNodeRequest(_message.Message):
    __slots__ = ("header", "node_id", "public_key", "check_only", "node_only", "gets_secret", "service_keys", "token_id")
    class ServiceKeysEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: bytes
        def __init__(self, key: _Optional[str] = ..., value: _Optional[bytes] = ...) -> None: ...
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    PUBLIC_KEY_FIELD_NUMBER: _ClassVar[int]
    CHECK_ONLY_FIELD_NUMBER: _ClassVar[int]
    NODE_ONLY_FIELD_NUMBER: _ClassVar[int]
    GETS_SECRET_FIELD_NUMBER: _ClassVar[int]
    SERVICE_KEYS_FIELD_NUMBER: _ClassVar[int]
    TOKEN_ID_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    node_id: str
    public_key: bytes
    check_only: bool
    node_only: bool
    gets_secret: bool
    service_keys: _containers.ScalarMap[str, bytes]
    token_id: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., node_id: _Optional[str] = ..., public_key: _Optional[bytes] = ..., check_only: _Optional[bool] = ..., node_only: _Optional[bool] = ..., gets_secret: _Optional[bool] = ..., service_keys: _Optional[_Mapping[str, bytes]] = ..., token_id: _Optional[str] = ...) -> None: ...

class AdmittedNode(_message.Message):
    __slots__ = ("cluster_id", "key_name", "services")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_NAME_FIELD_NUMBER: _ClassVar[int]
    SERVICES_FIELD_NUMBER: _ClassVar[int]
    cluster_id: bytes
    key_name: str
    services: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, cluster_id: _Optional[bytes] = ..., key_name: _Optional[str] = ..., services: _Optional[_Iterable[str]] = ...) -> None: ...
