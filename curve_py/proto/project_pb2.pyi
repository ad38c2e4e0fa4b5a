from curve_py.proto import common_pb2 as _common_pb2
from curve_py.proto import qos_pb2 as _qos_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class PoolNames(_message.Message):
    __slots__ = ("names",)
    NAMES_FIELD_NUMBER: _ClassVar[int]
    names: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, names: _Optional[_Iterable[str]] = ...) -> None: ...

class ProjectSettings(_message.Message):
    __slots__ = ("pools", "quota_bytes", "used_quota_bytes", "volume_quota", "default_qos", "max_qos")
    POOLS_FIELD_NUMBER: _ClassVar[int]
    QUOTA_BYTES_FIELD_NUMBER: _ClassVar[int]
    USED_QUOTA_BYTES_FIELD_NUMBER: _ClassVar[int]
    VOLUME_QUOTA_FIELD_NUMBER: _ClassVar[int]
    DEFAULT_QOS_FIELD_NUMBER: _ClassVar[int]
    MAX_QOS_FIELD_NUMBER: _ClassVar[int]
    pools: PoolNames
    quota_bytes: int
    used_quota_bytes: int
    volume_quota: int
    default_qos: _qos_pb2.QosLimits
    max_qos: _qos_pb2.QosLimits
    def __init__(self, pools: _Optional[_Union[PoolNames, _Mapping]] = ..., quota_bytes: _Optional[int] = ..., used_quota_bytes: _Optional[int] = ..., volume_quota: _Optional[int] = ..., default_qos: _Optional[_Union[_qos_pb2.QosLimits, _Mapping]] = ..., max_qos: _Optional[_Union[_qos_pb2.QosLimits, _Mapping]] = ...) -> None: ...

class ProjectUse(_message.Message):
    __slots__ = ("pool_name", "volume_count", "provisioned_bytes", "used_bytes", "read_iops", "write_iops", "read_bytes_per_second", "write_bytes_per_second")
    POOL_NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_COUNT_FIELD_NUMBER: _ClassVar[int]
    PROVISIONED_BYTES_FIELD_NUMBER: _ClassVar[int]
    USED_BYTES_FIELD_NUMBER: _ClassVar[int]
    READ_IOPS_FIELD_NUMBER: _ClassVar[int]
    WRITE_IOPS_FIELD_NUMBER: _ClassVar[int]
    READ_BYTES_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    WRITE_BYTES_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    pool_name: str
    volume_count: int
    provisioned_bytes: int
    used_bytes: int
    read_iops: float
    write_iops: float
    read_bytes_per_second: float
    write_bytes_per_second: float
    def __init__(self, pool_name: _Optional[str] = ..., volume_count: _Optional[int] = ..., provisioned_bytes: _Optional[int] = ..., used_bytes: _Optional[int] = ..., read_iops: _Optional[float] = ..., write_iops: _Optional[float] = ..., read_bytes_per_second: _Optional[float] = ..., write_bytes_per_second: _Optional[float] = ...) -> None: ...

class Project(_message.Message):
    __slots__ = ("name", "created_at_ms", "settings", "use")
    NAME_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    USE_FIELD_NUMBER: _ClassVar[int]
    name: str
    created_at_ms: int
    settings: ProjectSettings
    use: _containers.RepeatedCompositeFieldContainer[ProjectUse]
    def __init__(self, name: _Optional[str] = ..., created_at_ms: _Optional[int] = ..., settings: _Optional[_Union[ProjectSettings, _Mapping]] = ..., use: _Optional[_Iterable[_Union[ProjectUse, _Mapping]]] = ...) -> None: ...

class PutProjectRequest(_message.Message):
    __slots__ = ("header", "name", "create", "settings", "adopt")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    CREATE_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    ADOPT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    create: bool
    settings: ProjectSettings
    adopt: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., create: _Optional[bool] = ..., settings: _Optional[_Union[ProjectSettings, _Mapping]] = ..., adopt: _Optional[bool] = ...) -> None: ...

class ProjectRequest(_message.Message):
    __slots__ = ("header", "name")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class ListProjectsRequest(_message.Message):
    __slots__ = ("header",)
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ...) -> None: ...

class ProjectList(_message.Message):
    __slots__ = ("projects",)
    PROJECTS_FIELD_NUMBER: _ClassVar[int]
    projects: _containers.RepeatedCompositeFieldContainer[Project]
    def __init__(self, projects: _Optional[_Iterable[_Union[Project, _Mapping]]] = ...) -> None: ...
