from curve_py.proto import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class PathState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    PATH_STATE_UNSPECIFIED: _ClassVar[PathState]
    PATH_STATE_DOWN: _ClassVar[PathState]
    PATH_STATE_STARTING: _ClassVar[PathState]
    PATH_STATE_STANDBY: _ClassVar[PathState]
    PATH_STATE_ACTIVE: _ClassVar[PathState]
    PATH_STATE_FAILED: _ClassVar[PathState]
PATH_STATE_UNSPECIFIED: PathState
PATH_STATE_DOWN: PathState
PATH_STATE_STARTING: PathState
PATH_STATE_STANDBY: PathState
PATH_STATE_ACTIVE: PathState
PATH_STATE_FAILED: PathState

class HostAccess(_message.Message):
    __slots__ = ("nqn", "key", "controller_key", "read_only", "private", "uuid")
    NQN_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    CONTROLLER_KEY_FIELD_NUMBER: _ClassVar[int]
    READ_ONLY_FIELD_NUMBER: _ClassVar[int]
    PRIVATE_FIELD_NUMBER: _ClassVar[int]
    UUID_FIELD_NUMBER: _ClassVar[int]
    nqn: str
    key: str
    controller_key: str
    read_only: bool
    private: bool
    uuid: str
    def __init__(self, nqn: _Optional[str] = ..., key: _Optional[str] = ..., controller_key: _Optional[str] = ..., read_only: _Optional[bool] = ..., private: _Optional[bool] = ..., uuid: _Optional[str] = ...) -> None: ...

class ExportHost(_message.Message):
    __slots__ = ("nqn", "has_key", "has_controller_key", "read_only", "node_id", "private", "uuid", "subsystem_nqn")
    NQN_FIELD_NUMBER: _ClassVar[int]
    HAS_KEY_FIELD_NUMBER: _ClassVar[int]
    HAS_CONTROLLER_KEY_FIELD_NUMBER: _ClassVar[int]
    READ_ONLY_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    PRIVATE_FIELD_NUMBER: _ClassVar[int]
    UUID_FIELD_NUMBER: _ClassVar[int]
    SUBSYSTEM_NQN_FIELD_NUMBER: _ClassVar[int]
    nqn: str
    has_key: bool
    has_controller_key: bool
    read_only: bool
    node_id: str
    private: bool
    uuid: str
    subsystem_nqn: str
    def __init__(self, nqn: _Optional[str] = ..., has_key: _Optional[bool] = ..., has_controller_key: _Optional[bool] = ..., read_only: _Optional[bool] = ..., node_id: _Optional[str] = ..., private: _Optional[bool] = ..., uuid: _Optional[str] = ..., subsystem_nqn: _Optional[str] = ...) -> None: ...

class ExportPath(_message.Message):
    __slots__ = ("gateway", "address", "slot", "state", "connected_hosts", "failure", "misdirected_hosts")
    GATEWAY_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    SLOT_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    CONNECTED_HOSTS_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    MISDIRECTED_HOSTS_FIELD_NUMBER: _ClassVar[int]
    gateway: str
    address: str
    slot: int
    state: PathState
    connected_hosts: _containers.RepeatedScalarFieldContainer[str]
    failure: str
    misdirected_hosts: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, gateway: _Optional[str] = ..., address: _Optional[str] = ..., slot: _Optional[int] = ..., state: _Optional[_Union[PathState, str]] = ..., connected_hosts: _Optional[_Iterable[str]] = ..., failure: _Optional[str] = ..., misdirected_hosts: _Optional[_Iterable[str]] = ...) -> None: ...

class RivalHosts(_message.Message):
    __slots__ = ("nqn", "addresses")
    NQN_FIELD_NUMBER: _ClassVar[int]
    ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    nqn: str
    addresses: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, nqn: _Optional[str] = ..., addresses: _Optional[_Iterable[str]] = ...) -> None: ...

class Export(_message.Message):
    __slots__ = ("volume_id", "name", "uuid", "nqn", "size_bytes", "read_only", "any_host", "hosts", "paths", "active", "generation", "failovers", "published", "pinned", "ready", "problem", "lost_hosts", "rival_hosts")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    UUID_FIELD_NUMBER: _ClassVar[int]
    NQN_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    READ_ONLY_FIELD_NUMBER: _ClassVar[int]
    ANY_HOST_FIELD_NUMBER: _ClassVar[int]
    HOSTS_FIELD_NUMBER: _ClassVar[int]
    PATHS_FIELD_NUMBER: _ClassVar[int]
    ACTIVE_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    FAILOVERS_FIELD_NUMBER: _ClassVar[int]
    PUBLISHED_FIELD_NUMBER: _ClassVar[int]
    PINNED_FIELD_NUMBER: _ClassVar[int]
    READY_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    LOST_HOSTS_FIELD_NUMBER: _ClassVar[int]
    RIVAL_HOSTS_FIELD_NUMBER: _ClassVar[int]
    volume_id: int
    name: str
    uuid: str
    nqn: str
    size_bytes: int
    read_only: bool
    any_host: bool
    hosts: _containers.RepeatedCompositeFieldContainer[ExportHost]
    paths: _containers.RepeatedCompositeFieldContainer[ExportPath]
    active: str
    generation: int
    failovers: int
    published: bool
    pinned: bool
    ready: bool
    problem: str
    lost_hosts: _containers.RepeatedScalarFieldContainer[str]
    rival_hosts: _containers.RepeatedCompositeFieldContainer[RivalHosts]
    def __init__(self, volume_id: _Optional[int] = ..., name: _Optional[str] = ..., uuid: _Optional[str] = ..., nqn: _Optional[str] = ..., size_bytes: _Optional[int] = ..., read_only: _Optional[bool] = ..., any_host: _Optional[bool] = ..., hosts: _Optional[_Iterable[_Union[ExportHost, _Mapping]]] = ..., paths: _Optional[_Iterable[_Union[ExportPath, _Mapping]]] = ..., active: _Optional[str] = ..., generation: _Optional[int] = ..., failovers: _Optional[int] = ..., published: _Optional[bool] = ..., pinned: _Optional[bool] = ..., ready: _Optional[bool] = ..., problem: _Optional[str] = ..., lost_hosts: _Optional[_Iterable[str]] = ..., rival_hosts: _Optional[_Iterable[_Union[RivalHosts, _Mapping]]] = ...) -> None: ...

class CreateExportRequest(_message.Message):
    __slots__ = ("header", "name", "volume_id", "gateways", "hosts", "any_host", "read_only", "raw")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    GATEWAYS_FIELD_NUMBER: _ClassVar[int]
    HOSTS_FIELD_NUMBER: _ClassVar[int]
    ANY_HOST_FIELD_NUMBER: _ClassVar[int]
    READ_ONLY_FIELD_NUMBER: _ClassVar[int]
    RAW_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volume_id: int
    gateways: _containers.RepeatedScalarFieldContainer[str]
    hosts: _containers.RepeatedCompositeFieldContainer[HostAccess]
    any_host: bool
    read_only: bool
    raw: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ..., gateways: _Optional[_Iterable[str]] = ..., hosts: _Optional[_Iterable[_Union[HostAccess, _Mapping]]] = ..., any_host: _Optional[bool] = ..., read_only: _Optional[bool] = ..., raw: _Optional[bool] = ...) -> None: ...

class GetExportRequest(_message.Message):
    __slots__ = ("header", "name", "volume_id", "wait_ms")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volume_id: int
    wait_ms: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ..., wait_ms: _Optional[int] = ...) -> None: ...

class ListExportsRequest(_message.Message):
    __slots__ = ("header", "after_volume_id")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    AFTER_VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    after_volume_id: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., after_volume_id: _Optional[int] = ...) -> None: ...

class Gateway(_message.Message):
    __slots__ = ("name", "address", "export_count", "active_count", "state", "version")
    NAME_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    EXPORT_COUNT_FIELD_NUMBER: _ClassVar[int]
    ACTIVE_COUNT_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    name: str
    address: str
    export_count: int
    active_count: int
    state: str
    version: str
    def __init__(self, name: _Optional[str] = ..., address: _Optional[str] = ..., export_count: _Optional[int] = ..., active_count: _Optional[int] = ..., state: _Optional[str] = ..., version: _Optional[str] = ...) -> None: ...

class ListExportsResponse(_message.Message):
    __slots__ = ("exports", "gateways", "next_after_volume_id")
    EXPORTS_FIELD_NUMBER: _ClassVar[int]
    GATEWAYS_FIELD_NUMBER: _ClassVar[int]
    NEXT_AFTER_VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    exports: _containers.RepeatedCompositeFieldContainer[Export]
    gateways: _containers.RepeatedCompositeFieldContainer[Gateway]
    next_after_volume_id: int
    def __init__(self, exports: _Optional[_Iterable[_Union[Export, _Mapping]]] = ..., gateways: _Optional[_Iterable[_Union[Gateway, _Mapping]]] = ..., next_after_volume_id: _Optional[int] = ...) -> None: ...

class UpdateExportRequest(_message.Message):
    __slots__ = ("header", "name", "volume_id", "allow", "disallow", "any_host", "gateways", "replace")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    ALLOW_FIELD_NUMBER: _ClassVar[int]
    DISALLOW_FIELD_NUMBER: _ClassVar[int]
    ANY_HOST_FIELD_NUMBER: _ClassVar[int]
    GATEWAYS_FIELD_NUMBER: _ClassVar[int]
    REPLACE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volume_id: int
    allow: _containers.RepeatedCompositeFieldContainer[HostAccess]
    disallow: _containers.RepeatedScalarFieldContainer[str]
    any_host: bool
    gateways: _containers.RepeatedScalarFieldContainer[str]
    replace: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ..., allow: _Optional[_Iterable[_Union[HostAccess, _Mapping]]] = ..., disallow: _Optional[_Iterable[str]] = ..., any_host: _Optional[bool] = ..., gateways: _Optional[_Iterable[str]] = ..., replace: _Optional[bool] = ...) -> None: ...

class DeleteExportRequest(_message.Message):
    __slots__ = ("header", "name", "volume_id", "force")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volume_id: int
    force: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ..., force: _Optional[bool] = ...) -> None: ...

class DeleteExportResponse(_message.Message):
    __slots__ = ("was_exported",)
    WAS_EXPORTED_FIELD_NUMBER: _ClassVar[int]
    was_exported: bool
    def __init__(self, was_exported: _Optional[bool] = ...) -> None: ...

class RemoveGatewayRequest(_message.Message):
    __slots__ = ("header", "name")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class ExportReport(_message.Message):
    __slots__ = ("volume_id", "version", "generation", "connected_hosts", "failure", "rival_hosts", "misdirected_hosts")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    CONNECTED_HOSTS_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    RIVAL_HOSTS_FIELD_NUMBER: _ClassVar[int]
    MISDIRECTED_HOSTS_FIELD_NUMBER: _ClassVar[int]
    volume_id: int
    version: int
    generation: int
    connected_hosts: _containers.RepeatedScalarFieldContainer[str]
    failure: str
    rival_hosts: _containers.RepeatedCompositeFieldContainer[RivalHosts]
    misdirected_hosts: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, volume_id: _Optional[int] = ..., version: _Optional[int] = ..., generation: _Optional[int] = ..., connected_hosts: _Optional[_Iterable[str]] = ..., failure: _Optional[str] = ..., rival_hosts: _Optional[_Iterable[_Union[RivalHosts, _Mapping]]] = ..., misdirected_hosts: _Optional[_Iterable[str]] = ...) -> None: ...

class GatewayHeartbeatRequest(_message.Message):
    __slots__ = ("header", "name", "instance_id", "address", "version", "listening", "leaving", "stopped", "reports", "number")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    INSTANCE_ID_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    LISTENING_FIELD_NUMBER: _ClassVar[int]
    LEAVING_FIELD_NUMBER: _ClassVar[int]
    STOPPED_FIELD_NUMBER: _ClassVar[int]
    REPORTS_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    instance_id: bytes
    address: str
    version: str
    listening: bool
    leaving: bool
    stopped: bool
    reports: _containers.RepeatedCompositeFieldContainer[ExportReport]
    number: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., instance_id: _Optional[bytes] = ..., address: _Optional[str] = ..., version: _Optional[str] = ..., listening: _Optional[bool] = ..., leaving: _Optional[bool] = ..., stopped: _Optional[bool] = ..., reports: _Optional[_Iterable[_Union[ExportReport, _Mapping]]] = ..., number: _Optional[int] = ...) -> None: ...

class ExportAssignment(_message.Message):
    __slots__ = ("volume_id", "version", "name", "uuid", "size_bytes", "read_only", "any_host", "hosts", "paths", "active", "generation", "sector_bytes", "renews")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    UUID_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    READ_ONLY_FIELD_NUMBER: _ClassVar[int]
    ANY_HOST_FIELD_NUMBER: _ClassVar[int]
    HOSTS_FIELD_NUMBER: _ClassVar[int]
    PATHS_FIELD_NUMBER: _ClassVar[int]
    ACTIVE_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    SECTOR_BYTES_FIELD_NUMBER: _ClassVar[int]
    RENEWS_FIELD_NUMBER: _ClassVar[int]
    volume_id: int
    version: int
    name: str
    uuid: str
    size_bytes: int
    read_only: bool
    any_host: bool
    hosts: _containers.RepeatedCompositeFieldContainer[HostAccess]
    paths: _containers.RepeatedCompositeFieldContainer[ExportPath]
    active: str
    generation: int
    sector_bytes: int
    renews: int
    def __init__(self, volume_id: _Optional[int] = ..., version: _Optional[int] = ..., name: _Optional[str] = ..., uuid: _Optional[str] = ..., size_bytes: _Optional[int] = ..., read_only: _Optional[bool] = ..., any_host: _Optional[bool] = ..., hosts: _Optional[_Iterable[_Union[HostAccess, _Mapping]]] = ..., paths: _Optional[_Iterable[_Union[ExportPath, _Mapping]]] = ..., active: _Optional[str] = ..., generation: _Optional[int] = ..., sector_bytes: _Optional[int] = ..., renews: _Optional[int] = ...) -> None: ...

class GatewayHeartbeatResponse(_message.Message):
    __slots__ = ("assignments", "ended_volume_ids", "more")
    ASSIGNMENTS_FIELD_NUMBER: _ClassVar[int]
    ENDED_VOLUME_IDS_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    assignments: _containers.RepeatedCompositeFieldContainer[ExportAssignment]
    ended_volume_ids: _containers.RepeatedScalarFieldContainer[int]
    more: bool
    def __init__(self, assignments: _Optional[_Iterable[_Union[ExportAssignment, _Mapping]]] = ..., ended_volume_ids: _Optional[_Iterable[int]] = ..., more: _Optional[bool] = ...) -> None: ...
