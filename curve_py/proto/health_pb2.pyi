from curve_py.proto import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class GetHealthRequest(_message.Message):
    __slots__ = ("header",)
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ...) -> None: ...

class HealthReport(_message.Message):
    __slots__ = ("health", "findings", "notices")
    HEALTH_FIELD_NUMBER: _ClassVar[int]
    FINDINGS_FIELD_NUMBER: _ClassVar[int]
    NOTICES_FIELD_NUMBER: _ClassVar[int]
    health: str
    findings: _containers.RepeatedCompositeFieldContainer[HealthFinding]
    notices: _containers.RepeatedCompositeFieldContainer[HealthFinding]
    def __init__(self, health: _Optional[str] = ..., findings: _Optional[_Iterable[_Union[HealthFinding, _Mapping]]] = ..., notices: _Optional[_Iterable[_Union[HealthFinding, _Mapping]]] = ...) -> None: ...

class HealthFinding(_message.Message):
    __slots__ = ("code", "severity", "subject", "message", "remedies", "cause_code", "cause_subject")
    CODE_FIELD_NUMBER: _ClassVar[int]
    SEVERITY_FIELD_NUMBER: _ClassVar[int]
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    REMEDIES_FIELD_NUMBER: _ClassVar[int]
    CAUSE_CODE_FIELD_NUMBER: _ClassVar[int]
    CAUSE_SUBJECT_FIELD_NUMBER: _ClassVar[int]
    code: str
    severity: str
    subject: str
    message: str
    remedies: _containers.RepeatedCompositeFieldContainer[Remedy]
    cause_code: str
    cause_subject: str
    def __init__(self, code: _Optional[str] = ..., severity: _Optional[str] = ..., subject: _Optional[str] = ..., message: _Optional[str] = ..., remedies: _Optional[_Iterable[_Union[Remedy, _Mapping]]] = ..., cause_code: _Optional[str] = ..., cause_subject: _Optional[str] = ...) -> None: ...

class Remedy(_message.Message):
    __slots__ = ("condition", "text", "steps", "subjects")
    CONDITION_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    STEPS_FIELD_NUMBER: _ClassVar[int]
    SUBJECTS_FIELD_NUMBER: _ClassVar[int]
    condition: str
    text: str
    steps: _containers.RepeatedCompositeFieldContainer[RemedyStep]
    subjects: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, condition: _Optional[str] = ..., text: _Optional[str] = ..., steps: _Optional[_Iterable[_Union[RemedyStep, _Mapping]]] = ..., subjects: _Optional[_Iterable[str]] = ...) -> None: ...

class RemedyStep(_message.Message):
    __slots__ = ("action", "text", "subject", "argv", "host")
    ACTION_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    ARGV_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    action: str
    text: str
    subject: str
    argv: _containers.RepeatedScalarFieldContainer[str]
    host: str
    def __init__(self, action: _Optional[str] = ..., text: _Optional[str] = ..., subject: _Optional[str] = ..., argv: _Optional[_Iterable[str]] = ..., host: _Optional[str] = ...) -> None: ...

class RecoveryNeed(_message.Message):
    __slots__ = ("kind", "pool", "where")
    KIND_FIELD_NUMBER: _ClassVar[int]
    POOL_FIELD_NUMBER: _ClassVar[int]
    WHERE_FIELD_NUMBER: _ClassVar[int]
    kind: str
    pool: str
    where: str
    def __init__(self, kind: _Optional[str] = ..., pool: _Optional[str] = ..., where: _Optional[str] = ...) -> None: ...

class StoreLag(_message.Message):
    __slots__ = ("store_id", "unreached_count", "behind_count", "takes_no_orders")
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    UNREACHED_COUNT_FIELD_NUMBER: _ClassVar[int]
    BEHIND_COUNT_FIELD_NUMBER: _ClassVar[int]
    TAKES_NO_ORDERS_FIELD_NUMBER: _ClassVar[int]
    store_id: bytes
    unreached_count: int
    behind_count: int
    takes_no_orders: bool
    def __init__(self, store_id: _Optional[bytes] = ..., unreached_count: _Optional[int] = ..., behind_count: _Optional[int] = ..., takes_no_orders: _Optional[bool] = ...) -> None: ...

class GetHeardNodesRequest(_message.Message):
    __slots__ = ("header", "nodes", "service")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    nodes: _containers.RepeatedScalarFieldContainer[str]
    service: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., nodes: _Optional[_Iterable[str]] = ..., service: _Optional[str] = ...) -> None: ...

class HeardNodes(_message.Message):
    __slots__ = ("heard", "silent")
    HEARD_FIELD_NUMBER: _ClassVar[int]
    SILENT_FIELD_NUMBER: _ClassVar[int]
    heard: _containers.RepeatedScalarFieldContainer[str]
    silent: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, heard: _Optional[_Iterable[str]] = ..., silent: _Optional[_Iterable[str]] = ...) -> None: ...

class ReportFindingsRequest(_message.Message):
    __slots__ = ("header", "findings", "plans")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    FINDINGS_FIELD_NUMBER: _ClassVar[int]
    PLANS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    findings: _containers.RepeatedCompositeFieldContainer[HealthFinding]
    plans: OperatorPlans
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., findings: _Optional[_Iterable[_Union[HealthFinding, _Mapping]]] = ..., plans: _Optional[_Union[OperatorPlans, _Mapping]] = ...) -> None: ...

class OperatorPlans(_message.Message):
    __slots__ = ("pods", "rollout", "failovers")
    class FailoversEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    PODS_FIELD_NUMBER: _ClassVar[int]
    ROLLOUT_FIELD_NUMBER: _ClassVar[int]
    FAILOVERS_FIELD_NUMBER: _ClassVar[int]
    pods: _containers.RepeatedCompositeFieldContainer[ServerPod]
    rollout: str
    failovers: _containers.ScalarMap[str, str]
    def __init__(self, pods: _Optional[_Iterable[_Union[ServerPod, _Mapping]]] = ..., rollout: _Optional[str] = ..., failovers: _Optional[_Mapping[str, str]] = ...) -> None: ...

class ServerPod(_message.Message):
    __slots__ = ("name", "node", "server_ids", "replacement", "restart", "growth", "is_lost")
    NAME_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    SERVER_IDS_FIELD_NUMBER: _ClassVar[int]
    REPLACEMENT_FIELD_NUMBER: _ClassVar[int]
    RESTART_FIELD_NUMBER: _ClassVar[int]
    GROWTH_FIELD_NUMBER: _ClassVar[int]
    IS_LOST_FIELD_NUMBER: _ClassVar[int]
    name: str
    node: str
    server_ids: _containers.RepeatedScalarFieldContainer[str]
    replacement: str
    restart: str
    growth: str
    is_lost: bool
    def __init__(self, name: _Optional[str] = ..., node: _Optional[str] = ..., server_ids: _Optional[_Iterable[str]] = ..., replacement: _Optional[str] = ..., restart: _Optional[str] = ..., growth: _Optional[str] = ..., is_lost: _Optional[bool] = ...) -> None: ...

class OperatorReport(_message.Message):
    __slots__ = ("findings", "is_overdue", "plans")
    FINDINGS_FIELD_NUMBER: _ClassVar[int]
    IS_OVERDUE_FIELD_NUMBER: _ClassVar[int]
    PLANS_FIELD_NUMBER: _ClassVar[int]
    findings: _containers.RepeatedCompositeFieldContainer[HealthFinding]
    is_overdue: bool
    plans: OperatorPlans
    def __init__(self, findings: _Optional[_Iterable[_Union[HealthFinding, _Mapping]]] = ..., is_overdue: _Optional[bool] = ..., plans: _Optional[_Union[OperatorPlans, _Mapping]] = ...) -> None: ...

class DeviceTrouble(_message.Message):
    __slots__ = ("kind", "node_id", "volume_id", "volume_name", "path", "reason", "attachment_id", "has_other_agent", "pod_uids", "on_kubernetes")
    class Kind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        KIND_UNSPECIFIED: _ClassVar[DeviceTrouble.Kind]
        KIND_LOST: _ClassVar[DeviceTrouble.Kind]
        KIND_MISSING: _ClassVar[DeviceTrouble.Kind]
        KIND_WAITING: _ClassVar[DeviceTrouble.Kind]
        KIND_SILENT: _ClassVar[DeviceTrouble.Kind]
        KIND_MOUNT_BROKEN: _ClassVar[DeviceTrouble.Kind]
        KIND_DAMAGED: _ClassVar[DeviceTrouble.Kind]
    KIND_UNSPECIFIED: DeviceTrouble.Kind
    KIND_LOST: DeviceTrouble.Kind
    KIND_MISSING: DeviceTrouble.Kind
    KIND_WAITING: DeviceTrouble.Kind
    KIND_SILENT: DeviceTrouble.Kind
    KIND_MOUNT_BROKEN: DeviceTrouble.Kind
    KIND_DAMAGED: DeviceTrouble.Kind
    KIND_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    VOLUME_NAME_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    ATTACHMENT_ID_FIELD_NUMBER: _ClassVar[int]
    HAS_OTHER_AGENT_FIELD_NUMBER: _ClassVar[int]
    POD_UIDS_FIELD_NUMBER: _ClassVar[int]
    ON_KUBERNETES_FIELD_NUMBER: _ClassVar[int]
    kind: DeviceTrouble.Kind
    node_id: str
    volume_id: int
    volume_name: str
    path: str
    reason: str
    attachment_id: int
    has_other_agent: bool
    pod_uids: _containers.RepeatedScalarFieldContainer[str]
    on_kubernetes: bool
    def __init__(self, kind: _Optional[_Union[DeviceTrouble.Kind, str]] = ..., node_id: _Optional[str] = ..., volume_id: _Optional[int] = ..., volume_name: _Optional[str] = ..., path: _Optional[str] = ..., reason: _Optional[str] = ..., attachment_id: _Optional[int] = ..., has_other_agent: _Optional[bool] = ..., pod_uids: _Optional[_Iterable[str]] = ..., on_kubernetes: _Optional[bool] = ...) -> None: ...

class ReportDevicesRequest(_message.Message):
    __slots__ = ("header", "node_id", "agent_id", "troubles")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    AGENT_ID_FIELD_NUMBER: _ClassVar[int]
    TROUBLES_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    node_id: str
    agent_id: str
    troubles: _containers.RepeatedCompositeFieldContainer[DeviceTrouble]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., node_id: _Optional[str] = ..., agent_id: _Optional[str] = ..., troubles: _Optional[_Iterable[_Union[DeviceTrouble, _Mapping]]] = ...) -> None: ...

class GetLostMountsRequest(_message.Message):
    __slots__ = ("header",)
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ...) -> None: ...

class LostMounts(_message.Message):
    __slots__ = ("troubles",)
    TROUBLES_FIELD_NUMBER: _ClassVar[int]
    troubles: _containers.RepeatedCompositeFieldContainer[DeviceTrouble]
    def __init__(self, troubles: _Optional[_Iterable[_Union[DeviceTrouble, _Mapping]]] = ...) -> None: ...

class SilentExporter(_message.Message):
    __slots__ = ("volume_name", "attachment_id", "holder", "host")
    VOLUME_NAME_FIELD_NUMBER: _ClassVar[int]
    ATTACHMENT_ID_FIELD_NUMBER: _ClassVar[int]
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    volume_name: str
    attachment_id: int
    holder: str
    host: str
    def __init__(self, volume_name: _Optional[str] = ..., attachment_id: _Optional[int] = ..., holder: _Optional[str] = ..., host: _Optional[str] = ...) -> None: ...

class CrashLoop(_message.Message):
    __slots__ = ("service", "name", "hostname", "crash_count", "exit_error", "on_kubernetes")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    HOSTNAME_FIELD_NUMBER: _ClassVar[int]
    CRASH_COUNT_FIELD_NUMBER: _ClassVar[int]
    EXIT_ERROR_FIELD_NUMBER: _ClassVar[int]
    ON_KUBERNETES_FIELD_NUMBER: _ClassVar[int]
    service: str
    name: str
    hostname: str
    crash_count: int
    exit_error: str
    on_kubernetes: bool
    def __init__(self, service: _Optional[str] = ..., name: _Optional[str] = ..., hostname: _Optional[str] = ..., crash_count: _Optional[int] = ..., exit_error: _Optional[str] = ..., on_kubernetes: _Optional[bool] = ...) -> None: ...

class Crowding(_message.Message):
    __slots__ = ("count", "limit", "busiest_address", "busiest_count")
    COUNT_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    BUSIEST_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    BUSIEST_COUNT_FIELD_NUMBER: _ClassVar[int]
    count: int
    limit: int
    busiest_address: str
    busiest_count: int
    def __init__(self, count: _Optional[int] = ..., limit: _Optional[int] = ..., busiest_address: _Optional[str] = ..., busiest_count: _Optional[int] = ...) -> None: ...

class ClockSkew(_message.Message):
    __slots__ = ("service", "name", "hostname", "ahead_ms")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    HOSTNAME_FIELD_NUMBER: _ClassVar[int]
    AHEAD_MS_FIELD_NUMBER: _ClassVar[int]
    service: str
    name: str
    hostname: str
    ahead_ms: int
    def __init__(self, service: _Optional[str] = ..., name: _Optional[str] = ..., hostname: _Optional[str] = ..., ahead_ms: _Optional[int] = ...) -> None: ...

class FileSystemSpace(_message.Message):
    __slots__ = ("path", "total_bytes", "free_bytes")
    PATH_FIELD_NUMBER: _ClassVar[int]
    TOTAL_BYTES_FIELD_NUMBER: _ClassVar[int]
    FREE_BYTES_FIELD_NUMBER: _ClassVar[int]
    path: str
    total_bytes: int
    free_bytes: int
    def __init__(self, path: _Optional[str] = ..., total_bytes: _Optional[int] = ..., free_bytes: _Optional[int] = ...) -> None: ...

class OneCopy(_message.Message):
    __slots__ = ("pool_id", "survivors", "volume_names", "has_more_volumes")
    class Survivor(_message.Message):
        __slots__ = ("store_id", "copyset_count", "since_ms")
        STORE_ID_FIELD_NUMBER: _ClassVar[int]
        COPYSET_COUNT_FIELD_NUMBER: _ClassVar[int]
        SINCE_MS_FIELD_NUMBER: _ClassVar[int]
        store_id: bytes
        copyset_count: int
        since_ms: int
        def __init__(self, store_id: _Optional[bytes] = ..., copyset_count: _Optional[int] = ..., since_ms: _Optional[int] = ...) -> None: ...
    POOL_ID_FIELD_NUMBER: _ClassVar[int]
    SURVIVORS_FIELD_NUMBER: _ClassVar[int]
    VOLUME_NAMES_FIELD_NUMBER: _ClassVar[int]
    HAS_MORE_VOLUMES_FIELD_NUMBER: _ClassVar[int]
    pool_id: int
    survivors: _containers.RepeatedCompositeFieldContainer[OneCopy.Survivor]
    volume_names: _containers.RepeatedScalarFieldContainer[str]
    has_more_volumes: bool
    def __init__(self, pool_id: _Optional[int] = ..., survivors: _Optional[_Iterable[_Union[OneCopy.Survivor, _Mapping]]] = ..., volume_names: _Optional[_Iterable[str]] = ..., has_more_volumes: _Optional[bool] = ...) -> None: ...
