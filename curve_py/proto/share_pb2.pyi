from curve_py.proto import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ShareState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    SHARE_STATE_UNSPECIFIED: _ClassVar[ShareState]
    SHARE_STATE_UNASSIGNED: _ClassVar[ShareState]
    SHARE_STATE_ASSIGNED: _ClassVar[ShareState]
    SHARE_STATE_STARTING: _ClassVar[ShareState]
    SHARE_STATE_SERVING: _ClassVar[ShareState]
SHARE_STATE_UNSPECIFIED: ShareState
SHARE_STATE_UNASSIGNED: ShareState
SHARE_STATE_ASSIGNED: ShareState
SHARE_STATE_STARTING: ShareState
SHARE_STATE_SERVING: ShareState

class ShareDirectory(_message.Message):
    __slots__ = ("id", "name", "size_bytes", "enforce_size", "keep", "deleting", "labels", "ready")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    ENFORCE_SIZE_FIELD_NUMBER: _ClassVar[int]
    KEEP_FIELD_NUMBER: _ClassVar[int]
    DELETING_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    READY_FIELD_NUMBER: _ClassVar[int]
    id: int
    name: str
    size_bytes: int
    enforce_size: bool
    keep: bool
    deleting: bool
    labels: _containers.ScalarMap[str, str]
    ready: bool
    def __init__(self, id: _Optional[int] = ..., name: _Optional[str] = ..., size_bytes: _Optional[int] = ..., enforce_size: _Optional[bool] = ..., keep: _Optional[bool] = ..., deleting: _Optional[bool] = ..., labels: _Optional[_Mapping[str, str]] = ..., ready: _Optional[bool] = ...) -> None: ...

class ShareClient(_message.Message):
    __slots__ = ("node_id", "directory_id", "read_only", "single_node", "address")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    DIRECTORY_ID_FIELD_NUMBER: _ClassVar[int]
    READ_ONLY_FIELD_NUMBER: _ClassVar[int]
    SINGLE_NODE_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    node_id: str
    directory_id: int
    read_only: bool
    single_node: bool
    address: str
    def __init__(self, node_id: _Optional[str] = ..., directory_id: _Optional[int] = ..., read_only: _Optional[bool] = ..., single_node: _Optional[bool] = ..., address: _Optional[str] = ...) -> None: ...

class DirectoryUsage(_message.Message):
    __slots__ = ("directory_id", "used_bytes", "used_inodes", "total_inodes")
    DIRECTORY_ID_FIELD_NUMBER: _ClassVar[int]
    USED_BYTES_FIELD_NUMBER: _ClassVar[int]
    USED_INODES_FIELD_NUMBER: _ClassVar[int]
    TOTAL_INODES_FIELD_NUMBER: _ClassVar[int]
    directory_id: int
    used_bytes: int
    used_inodes: int
    total_inodes: int
    def __init__(self, directory_id: _Optional[int] = ..., used_bytes: _Optional[int] = ..., used_inodes: _Optional[int] = ..., total_inodes: _Optional[int] = ...) -> None: ...

class ShareReport(_message.Message):
    __slots__ = ("volume_id", "generation", "serving", "applied_version", "failure", "filled_bytes", "total_bytes", "used_bytes", "available_bytes", "total_inodes", "used_inodes", "enforces_sizes", "directories", "removed_directory_ids", "warning", "pending_directory_ids", "mounted_from")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    SERVING_FIELD_NUMBER: _ClassVar[int]
    APPLIED_VERSION_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    FILLED_BYTES_FIELD_NUMBER: _ClassVar[int]
    TOTAL_BYTES_FIELD_NUMBER: _ClassVar[int]
    USED_BYTES_FIELD_NUMBER: _ClassVar[int]
    AVAILABLE_BYTES_FIELD_NUMBER: _ClassVar[int]
    TOTAL_INODES_FIELD_NUMBER: _ClassVar[int]
    USED_INODES_FIELD_NUMBER: _ClassVar[int]
    ENFORCES_SIZES_FIELD_NUMBER: _ClassVar[int]
    DIRECTORIES_FIELD_NUMBER: _ClassVar[int]
    REMOVED_DIRECTORY_IDS_FIELD_NUMBER: _ClassVar[int]
    WARNING_FIELD_NUMBER: _ClassVar[int]
    PENDING_DIRECTORY_IDS_FIELD_NUMBER: _ClassVar[int]
    MOUNTED_FROM_FIELD_NUMBER: _ClassVar[int]
    volume_id: int
    generation: int
    serving: bool
    applied_version: int
    failure: str
    filled_bytes: int
    total_bytes: int
    used_bytes: int
    available_bytes: int
    total_inodes: int
    used_inodes: int
    enforces_sizes: bool
    directories: _containers.RepeatedCompositeFieldContainer[DirectoryUsage]
    removed_directory_ids: _containers.RepeatedScalarFieldContainer[int]
    warning: str
    pending_directory_ids: _containers.RepeatedScalarFieldContainer[int]
    mounted_from: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, volume_id: _Optional[int] = ..., generation: _Optional[int] = ..., serving: _Optional[bool] = ..., applied_version: _Optional[int] = ..., failure: _Optional[str] = ..., filled_bytes: _Optional[int] = ..., total_bytes: _Optional[int] = ..., used_bytes: _Optional[int] = ..., available_bytes: _Optional[int] = ..., total_inodes: _Optional[int] = ..., used_inodes: _Optional[int] = ..., enforces_sizes: _Optional[bool] = ..., directories: _Optional[_Iterable[_Union[DirectoryUsage, _Mapping]]] = ..., removed_directory_ids: _Optional[_Iterable[int]] = ..., warning: _Optional[str] = ..., pending_directory_ids: _Optional[_Iterable[int]] = ..., mounted_from: _Optional[_Iterable[str]] = ...) -> None: ...

class Share(_message.Message):
    __slots__ = ("volume_id", "name", "uuid", "pool_name", "size_bytes", "labels", "created_at_ms", "port", "floating_address", "allowed_networks", "for_directories", "state", "server", "server_address", "generation", "version", "takeovers", "client_count", "directory_count", "clients", "directories", "report", "problem", "stranded_mounts")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    UUID_FIELD_NUMBER: _ClassVar[int]
    POOL_NAME_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    PORT_FIELD_NUMBER: _ClassVar[int]
    FLOATING_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    ALLOWED_NETWORKS_FIELD_NUMBER: _ClassVar[int]
    FOR_DIRECTORIES_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    SERVER_FIELD_NUMBER: _ClassVar[int]
    SERVER_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    TAKEOVERS_FIELD_NUMBER: _ClassVar[int]
    CLIENT_COUNT_FIELD_NUMBER: _ClassVar[int]
    DIRECTORY_COUNT_FIELD_NUMBER: _ClassVar[int]
    CLIENTS_FIELD_NUMBER: _ClassVar[int]
    DIRECTORIES_FIELD_NUMBER: _ClassVar[int]
    REPORT_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    STRANDED_MOUNTS_FIELD_NUMBER: _ClassVar[int]
    volume_id: int
    name: str
    uuid: str
    pool_name: str
    size_bytes: int
    labels: _containers.ScalarMap[str, str]
    created_at_ms: int
    port: int
    floating_address: str
    allowed_networks: _containers.RepeatedScalarFieldContainer[str]
    for_directories: bool
    state: ShareState
    server: str
    server_address: str
    generation: int
    version: int
    takeovers: int
    client_count: int
    directory_count: int
    clients: _containers.RepeatedCompositeFieldContainer[ShareClient]
    directories: _containers.RepeatedCompositeFieldContainer[ShareDirectory]
    report: ShareReport
    problem: str
    stranded_mounts: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, volume_id: _Optional[int] = ..., name: _Optional[str] = ..., uuid: _Optional[str] = ..., pool_name: _Optional[str] = ..., size_bytes: _Optional[int] = ..., labels: _Optional[_Mapping[str, str]] = ..., created_at_ms: _Optional[int] = ..., port: _Optional[int] = ..., floating_address: _Optional[str] = ..., allowed_networks: _Optional[_Iterable[str]] = ..., for_directories: _Optional[bool] = ..., state: _Optional[_Union[ShareState, str]] = ..., server: _Optional[str] = ..., server_address: _Optional[str] = ..., generation: _Optional[int] = ..., version: _Optional[int] = ..., takeovers: _Optional[int] = ..., client_count: _Optional[int] = ..., directory_count: _Optional[int] = ..., clients: _Optional[_Iterable[_Union[ShareClient, _Mapping]]] = ..., directories: _Optional[_Iterable[_Union[ShareDirectory, _Mapping]]] = ..., report: _Optional[_Union[ShareReport, _Mapping]] = ..., problem: _Optional[str] = ..., stranded_mounts: _Optional[_Iterable[str]] = ...) -> None: ...

class CreateShareRequest(_message.Message):
    __slots__ = ("header", "name", "size_bytes", "pool_name", "stripe_unit_bytes", "stripe_count", "labels", "floating_address", "allowed_networks", "for_directories")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    POOL_NAME_FIELD_NUMBER: _ClassVar[int]
    STRIPE_UNIT_BYTES_FIELD_NUMBER: _ClassVar[int]
    STRIPE_COUNT_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    FLOATING_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    ALLOWED_NETWORKS_FIELD_NUMBER: _ClassVar[int]
    FOR_DIRECTORIES_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    size_bytes: int
    pool_name: str
    stripe_unit_bytes: int
    stripe_count: int
    labels: _containers.ScalarMap[str, str]
    floating_address: str
    allowed_networks: _containers.RepeatedScalarFieldContainer[str]
    for_directories: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., size_bytes: _Optional[int] = ..., pool_name: _Optional[str] = ..., stripe_unit_bytes: _Optional[int] = ..., stripe_count: _Optional[int] = ..., labels: _Optional[_Mapping[str, str]] = ..., floating_address: _Optional[str] = ..., allowed_networks: _Optional[_Iterable[str]] = ..., for_directories: _Optional[bool] = ...) -> None: ...

class GetShareRequest(_message.Message):
    __slots__ = ("header", "name", "volume_id", "directory_id", "directory_name")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    DIRECTORY_ID_FIELD_NUMBER: _ClassVar[int]
    DIRECTORY_NAME_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volume_id: int
    directory_id: int
    directory_name: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volume_id: _Optional[int] = ..., directory_id: _Optional[int] = ..., directory_name: _Optional[str] = ...) -> None: ...

class ListSharesRequest(_message.Message):
    __slots__ = ("header", "details", "after_volume_id")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    DETAILS_FIELD_NUMBER: _ClassVar[int]
    AFTER_VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    details: bool
    after_volume_id: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., details: _Optional[bool] = ..., after_volume_id: _Optional[int] = ...) -> None: ...

class ShareServer(_message.Message):
    __slots__ = ("node_id", "address", "version", "heartbeat_age_ms", "up", "leaving", "share_count")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_AGE_MS_FIELD_NUMBER: _ClassVar[int]
    UP_FIELD_NUMBER: _ClassVar[int]
    LEAVING_FIELD_NUMBER: _ClassVar[int]
    SHARE_COUNT_FIELD_NUMBER: _ClassVar[int]
    node_id: str
    address: str
    version: str
    heartbeat_age_ms: int
    up: bool
    leaving: bool
    share_count: int
    def __init__(self, node_id: _Optional[str] = ..., address: _Optional[str] = ..., version: _Optional[str] = ..., heartbeat_age_ms: _Optional[int] = ..., up: _Optional[bool] = ..., leaving: _Optional[bool] = ..., share_count: _Optional[int] = ...) -> None: ...

class ListSharesResponse(_message.Message):
    __slots__ = ("shares", "servers", "next_after_volume_id")
    SHARES_FIELD_NUMBER: _ClassVar[int]
    SERVERS_FIELD_NUMBER: _ClassVar[int]
    NEXT_AFTER_VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    shares: _containers.RepeatedCompositeFieldContainer[Share]
    servers: _containers.RepeatedCompositeFieldContainer[ShareServer]
    next_after_volume_id: int
    def __init__(self, shares: _Optional[_Iterable[_Union[Share, _Mapping]]] = ..., servers: _Optional[_Iterable[_Union[ShareServer, _Mapping]]] = ..., next_after_volume_id: _Optional[int] = ...) -> None: ...

class UpdateShareRequest(_message.Message):
    __slots__ = ("header", "volume_id", "allow", "disallow", "floating_address")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    ALLOW_FIELD_NUMBER: _ClassVar[int]
    DISALLOW_FIELD_NUMBER: _ClassVar[int]
    FLOATING_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    volume_id: int
    allow: _containers.RepeatedScalarFieldContainer[str]
    disallow: _containers.RepeatedScalarFieldContainer[str]
    floating_address: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., volume_id: _Optional[int] = ..., allow: _Optional[_Iterable[str]] = ..., disallow: _Optional[_Iterable[str]] = ..., floating_address: _Optional[str] = ...) -> None: ...

class PublishShareRequest(_message.Message):
    __slots__ = ("header", "volume_id", "directory_id", "node_id", "read_only", "single_node")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    DIRECTORY_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    READ_ONLY_FIELD_NUMBER: _ClassVar[int]
    SINGLE_NODE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    volume_id: int
    directory_id: int
    node_id: str
    read_only: bool
    single_node: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., volume_id: _Optional[int] = ..., directory_id: _Optional[int] = ..., node_id: _Optional[str] = ..., read_only: _Optional[bool] = ..., single_node: _Optional[bool] = ...) -> None: ...

class UnpublishShareRequest(_message.Message):
    __slots__ = ("header", "volume_id", "directory_id", "node_id", "unless_in_use")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    DIRECTORY_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    UNLESS_IN_USE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    volume_id: int
    directory_id: int
    node_id: str
    unless_in_use: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., volume_id: _Optional[int] = ..., directory_id: _Optional[int] = ..., node_id: _Optional[str] = ..., unless_in_use: _Optional[bool] = ...) -> None: ...

class CreateShareDirectoryRequest(_message.Message):
    __slots__ = ("header", "volume_id", "name", "size_bytes", "enforce_size", "keep", "labels")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    ENFORCE_SIZE_FIELD_NUMBER: _ClassVar[int]
    KEEP_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    volume_id: int
    name: str
    size_bytes: int
    enforce_size: bool
    keep: bool
    labels: _containers.ScalarMap[str, str]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., volume_id: _Optional[int] = ..., name: _Optional[str] = ..., size_bytes: _Optional[int] = ..., enforce_size: _Optional[bool] = ..., keep: _Optional[bool] = ..., labels: _Optional[_Mapping[str, str]] = ...) -> None: ...

class ResizeShareDirectoryRequest(_message.Message):
    __slots__ = ("header", "volume_id", "directory_id", "size_bytes")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    DIRECTORY_ID_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    volume_id: int
    directory_id: int
    size_bytes: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., volume_id: _Optional[int] = ..., directory_id: _Optional[int] = ..., size_bytes: _Optional[int] = ...) -> None: ...

class DeleteShareDirectoryRequest(_message.Message):
    __slots__ = ("header", "volume_id", "directory_id")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    DIRECTORY_ID_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    volume_id: int
    directory_id: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., volume_id: _Optional[int] = ..., directory_id: _Optional[int] = ...) -> None: ...

class ShareHeartbeatRequest(_message.Message):
    __slots__ = ("header", "node_id", "address", "version", "leaving", "reports", "known_versions", "interfaces")
    class KnownVersionsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: int
        value: int
        def __init__(self, key: _Optional[int] = ..., value: _Optional[int] = ...) -> None: ...
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    LEAVING_FIELD_NUMBER: _ClassVar[int]
    REPORTS_FIELD_NUMBER: _ClassVar[int]
    KNOWN_VERSIONS_FIELD_NUMBER: _ClassVar[int]
    INTERFACES_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    node_id: str
    address: str
    version: str
    leaving: bool
    reports: _containers.RepeatedCompositeFieldContainer[ShareReport]
    known_versions: _containers.ScalarMap[int, int]
    interfaces: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., node_id: _Optional[str] = ..., address: _Optional[str] = ..., version: _Optional[str] = ..., leaving: _Optional[bool] = ..., reports: _Optional[_Iterable[_Union[ShareReport, _Mapping]]] = ..., known_versions: _Optional[_Mapping[int, int]] = ..., interfaces: _Optional[_Iterable[str]] = ...) -> None: ...

class ShareAssignment(_message.Message):
    __slots__ = ("volume_id", "name", "uuid", "size_bytes", "port", "floating_address", "generation", "version", "unchanged", "read_write", "read_only", "directories")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    UUID_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    PORT_FIELD_NUMBER: _ClassVar[int]
    FLOATING_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    UNCHANGED_FIELD_NUMBER: _ClassVar[int]
    READ_WRITE_FIELD_NUMBER: _ClassVar[int]
    READ_ONLY_FIELD_NUMBER: _ClassVar[int]
    DIRECTORIES_FIELD_NUMBER: _ClassVar[int]
    volume_id: int
    name: str
    uuid: str
    size_bytes: int
    port: int
    floating_address: str
    generation: int
    version: int
    unchanged: bool
    read_write: _containers.RepeatedScalarFieldContainer[str]
    read_only: _containers.RepeatedScalarFieldContainer[str]
    directories: _containers.RepeatedCompositeFieldContainer[ShareDirectory]
    def __init__(self, volume_id: _Optional[int] = ..., name: _Optional[str] = ..., uuid: _Optional[str] = ..., size_bytes: _Optional[int] = ..., port: _Optional[int] = ..., floating_address: _Optional[str] = ..., generation: _Optional[int] = ..., version: _Optional[int] = ..., unchanged: _Optional[bool] = ..., read_write: _Optional[_Iterable[str]] = ..., read_only: _Optional[_Iterable[str]] = ..., directories: _Optional[_Iterable[_Union[ShareDirectory, _Mapping]]] = ...) -> None: ...

class ShareHeartbeatResponse(_message.Message):
    __slots__ = ("assignments",)
    ASSIGNMENTS_FIELD_NUMBER: _ClassVar[int]
    assignments: _containers.RepeatedCompositeFieldContainer[ShareAssignment]
    def __init__(self, assignments: _Optional[_Iterable[_Union[ShareAssignment, _Mapping]]] = ...) -> None: ...

class TakeShareRequest(_message.Message):
    __slots__ = ("header", "volume_id", "node_id")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    volume_id: int
    node_id: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., volume_id: _Optional[int] = ..., node_id: _Optional[str] = ...) -> None: ...

class TakeShareResponse(_message.Message):
    __slots__ = ("generation", "dead_addresses", "backoff_seconds")
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    DEAD_ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    BACKOFF_SECONDS_FIELD_NUMBER: _ClassVar[int]
    generation: int
    dead_addresses: _containers.RepeatedScalarFieldContainer[str]
    backoff_seconds: int
    def __init__(self, generation: _Optional[int] = ..., dead_addresses: _Optional[_Iterable[str]] = ..., backoff_seconds: _Optional[int] = ...) -> None: ...

class FollowSharesRequest(_message.Message):
    __slots__ = ("header", "node_id", "address", "applied")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    APPLIED_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    node_id: str
    address: str
    applied: _containers.RepeatedCompositeFieldContainer[ShareRoute]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., node_id: _Optional[str] = ..., address: _Optional[str] = ..., applied: _Optional[_Iterable[_Union[ShareRoute, _Mapping]]] = ...) -> None: ...

class ShareRoute(_message.Message):
    __slots__ = ("volume_id", "port", "server_address", "generation", "admitted")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    PORT_FIELD_NUMBER: _ClassVar[int]
    SERVER_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    ADMITTED_FIELD_NUMBER: _ClassVar[int]
    volume_id: int
    port: int
    server_address: str
    generation: int
    admitted: bool
    def __init__(self, volume_id: _Optional[int] = ..., port: _Optional[int] = ..., server_address: _Optional[str] = ..., generation: _Optional[int] = ..., admitted: _Optional[bool] = ...) -> None: ...

class FollowSharesResponse(_message.Message):
    __slots__ = ("routes",)
    ROUTES_FIELD_NUMBER: _ClassVar[int]
    routes: _containers.RepeatedCompositeFieldContainer[ShareRoute]
    def __init__(self, routes: _Optional[_Iterable[_Union[ShareRoute, _Mapping]]] = ...) -> None: ...
