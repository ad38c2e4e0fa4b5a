from curve_py.proto import activity_pb2 as _activity_pb2
from curve_py.proto import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class IdStep(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ID_STEP_UNSPECIFIED: _ClassVar[IdStep]
    ID_STEP_RETIRE: _ClassVar[IdStep]
    ID_STEP_SWEEP: _ClassVar[IdStep]
    ID_STEP_PRUNE: _ClassVar[IdStep]

class WriteOffStep(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    WRITE_OFF_STEP_HOLD: _ClassVar[WriteOffStep]
    WRITE_OFF_STEP_LEAD: _ClassVar[WriteOffStep]
    WRITE_OFF_STEP_ADMIT: _ClassVar[WriteOffStep]
    WRITE_OFF_STEP_ABANDON: _ClassVar[WriteOffStep]
    WRITE_OFF_STEP_LEAD_ALONE: _ClassVar[WriteOffStep]

class LayerStep(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    LAYER_STEP_UNSPECIFIED: _ClassVar[LayerStep]
    LAYER_STEP_HOLD: _ClassVar[LayerStep]
    LAYER_STEP_CUT: _ClassVar[LayerStep]
    LAYER_STEP_BRANCH: _ClassVar[LayerStep]
    LAYER_STEP_FLATTEN: _ClassVar[LayerStep]
    LAYER_STEP_LOAD: _ClassVar[LayerStep]
ID_STEP_UNSPECIFIED: IdStep
ID_STEP_RETIRE: IdStep
ID_STEP_SWEEP: IdStep
ID_STEP_PRUNE: IdStep
WRITE_OFF_STEP_HOLD: WriteOffStep
WRITE_OFF_STEP_LEAD: WriteOffStep
WRITE_OFF_STEP_ADMIT: WriteOffStep
WRITE_OFF_STEP_ABANDON: WriteOffStep
WRITE_OFF_STEP_LEAD_ALONE: WriteOffStep
LAYER_STEP_UNSPECIFIED: LayerStep
LAYER_STEP_HOLD: LayerStep
LAYER_STEP_CUT: LayerStep
LAYER_STEP_BRANCH: LayerStep
LAYER_STEP_FLATTEN: LayerStep
LAYER_STEP_LOAD: LayerStep

class Peer(_message.Message):
    __slots__ = ("store_id", "address")
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    store_id: bytes
    address: str
    def __init__(self, store_id: _Optional[bytes] = ..., address: _Optional[str] = ...) -> None: ...

class SetPeersRequest(_message.Message):
    __slots__ = ("header", "store_id", "topology_version", "peers")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    TOPOLOGY_VERSION_FIELD_NUMBER: _ClassVar[int]
    PEERS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    topology_version: int
    peers: _containers.RepeatedCompositeFieldContainer[Peer]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., topology_version: _Optional[int] = ..., peers: _Optional[_Iterable[_Union[Peer, _Mapping]]] = ...) -> None: ...

class SetPeersResponse(_message.Message):
    __slots__ = ("topology_version",)
    TOPOLOGY_VERSION_FIELD_NUMBER: _ClassVar[int]
    topology_version: int
    def __init__(self, topology_version: _Optional[int] = ...) -> None: ...

class CopysetGenesis(_message.Message):
    __slots__ = ("copyset_id", "voters", "preferred_leader", "again")
    COPYSET_ID_FIELD_NUMBER: _ClassVar[int]
    VOTERS_FIELD_NUMBER: _ClassVar[int]
    PREFERRED_LEADER_FIELD_NUMBER: _ClassVar[int]
    AGAIN_FIELD_NUMBER: _ClassVar[int]
    copyset_id: int
    voters: _containers.RepeatedScalarFieldContainer[bytes]
    preferred_leader: bytes
    again: bool
    def __init__(self, copyset_id: _Optional[int] = ..., voters: _Optional[_Iterable[bytes]] = ..., preferred_leader: _Optional[bytes] = ..., again: _Optional[bool] = ...) -> None: ...

class FormCopysetsRequest(_message.Message):
    __slots__ = ("header", "store_id", "copysets")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    COPYSETS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    copysets: _containers.RepeatedCompositeFieldContainer[CopysetGenesis]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., copysets: _Optional[_Iterable[_Union[CopysetGenesis, _Mapping]]] = ...) -> None: ...

class FormCopysetsResponse(_message.Message):
    __slots__ = ("copyset_ids",)
    COPYSET_IDS_FIELD_NUMBER: _ClassVar[int]
    copyset_ids: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, copyset_ids: _Optional[_Iterable[int]] = ...) -> None: ...

class FenceVolumeRequest(_message.Message):
    __slots__ = ("header", "store_id", "volume_id", "floor_epoch", "ceiling_epoch", "revoked_epochs", "copyset_ids", "state_version", "mark")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    FLOOR_EPOCH_FIELD_NUMBER: _ClassVar[int]
    CEILING_EPOCH_FIELD_NUMBER: _ClassVar[int]
    REVOKED_EPOCHS_FIELD_NUMBER: _ClassVar[int]
    COPYSET_IDS_FIELD_NUMBER: _ClassVar[int]
    STATE_VERSION_FIELD_NUMBER: _ClassVar[int]
    MARK_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    volume_id: int
    floor_epoch: int
    ceiling_epoch: int
    revoked_epochs: _containers.RepeatedScalarFieldContainer[int]
    copyset_ids: _containers.RepeatedScalarFieldContainer[int]
    state_version: int
    mark: bytes
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., volume_id: _Optional[int] = ..., floor_epoch: _Optional[int] = ..., ceiling_epoch: _Optional[int] = ..., revoked_epochs: _Optional[_Iterable[int]] = ..., copyset_ids: _Optional[_Iterable[int]] = ..., state_version: _Optional[int] = ..., mark: _Optional[bytes] = ...) -> None: ...

class DeleteVolumeData(_message.Message):
    __slots__ = ("header", "store_id", "volume_id", "copyset_ids", "more_volume_ids")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    COPYSET_IDS_FIELD_NUMBER: _ClassVar[int]
    MORE_VOLUME_IDS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    volume_id: int
    copyset_ids: _containers.RepeatedScalarFieldContainer[int]
    more_volume_ids: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., volume_id: _Optional[int] = ..., copyset_ids: _Optional[_Iterable[int]] = ..., more_volume_ids: _Optional[_Iterable[int]] = ...) -> None: ...

class ChangeIdsRequest(_message.Message):
    __slots__ = ("header", "store_id", "step", "state_version", "copyset_ids", "dead_ids", "live_ids", "listed_through_id")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    STEP_FIELD_NUMBER: _ClassVar[int]
    STATE_VERSION_FIELD_NUMBER: _ClassVar[int]
    COPYSET_IDS_FIELD_NUMBER: _ClassVar[int]
    DEAD_IDS_FIELD_NUMBER: _ClassVar[int]
    LIVE_IDS_FIELD_NUMBER: _ClassVar[int]
    LISTED_THROUGH_ID_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    step: IdStep
    state_version: int
    copyset_ids: _containers.RepeatedScalarFieldContainer[int]
    dead_ids: _containers.RepeatedScalarFieldContainer[int]
    live_ids: _containers.RepeatedScalarFieldContainer[int]
    listed_through_id: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., step: _Optional[_Union[IdStep, str]] = ..., state_version: _Optional[int] = ..., copyset_ids: _Optional[_Iterable[int]] = ..., dead_ids: _Optional[_Iterable[int]] = ..., live_ids: _Optional[_Iterable[int]] = ..., listed_through_id: _Optional[int] = ...) -> None: ...

class CopysetLeaderHint(_message.Message):
    __slots__ = ("copyset_id", "leader_store_id")
    COPYSET_ID_FIELD_NUMBER: _ClassVar[int]
    LEADER_STORE_ID_FIELD_NUMBER: _ClassVar[int]
    copyset_id: int
    leader_store_id: bytes
    def __init__(self, copyset_id: _Optional[int] = ..., leader_store_id: _Optional[bytes] = ...) -> None: ...

class CopysetOutcome(_message.Message):
    __slots__ = ("applied_copyset_ids", "not_leader", "no_space_copyset_ids", "refused_copyset_ids", "working_copyset_ids")
    APPLIED_COPYSET_IDS_FIELD_NUMBER: _ClassVar[int]
    NOT_LEADER_FIELD_NUMBER: _ClassVar[int]
    NO_SPACE_COPYSET_IDS_FIELD_NUMBER: _ClassVar[int]
    REFUSED_COPYSET_IDS_FIELD_NUMBER: _ClassVar[int]
    WORKING_COPYSET_IDS_FIELD_NUMBER: _ClassVar[int]
    applied_copyset_ids: _containers.RepeatedScalarFieldContainer[int]
    not_leader: _containers.RepeatedCompositeFieldContainer[CopysetLeaderHint]
    no_space_copyset_ids: _containers.RepeatedScalarFieldContainer[int]
    refused_copyset_ids: _containers.RepeatedScalarFieldContainer[int]
    working_copyset_ids: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, applied_copyset_ids: _Optional[_Iterable[int]] = ..., not_leader: _Optional[_Iterable[_Union[CopysetLeaderHint, _Mapping]]] = ..., no_space_copyset_ids: _Optional[_Iterable[int]] = ..., refused_copyset_ids: _Optional[_Iterable[int]] = ..., working_copyset_ids: _Optional[_Iterable[int]] = ...) -> None: ...

class AskForHeartbeatRequest(_message.Message):
    __slots__ = ("header", "store_id")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ...) -> None: ...

class GetStoreStatusRequest(_message.Message):
    __slots__ = ("header",)
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ...) -> None: ...

class StoreStatus(_message.Message):
    __slots__ = ("store_id", "cluster_id", "incarnation", "topology_version", "report", "data_address", "http_address", "pid", "hostname")
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    TOPOLOGY_VERSION_FIELD_NUMBER: _ClassVar[int]
    REPORT_FIELD_NUMBER: _ClassVar[int]
    DATA_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    HTTP_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    PID_FIELD_NUMBER: _ClassVar[int]
    HOSTNAME_FIELD_NUMBER: _ClassVar[int]
    store_id: bytes
    cluster_id: bytes
    incarnation: int
    topology_version: int
    report: _common_pb2.StoreReport
    data_address: str
    http_address: str
    pid: int
    hostname: str
    def __init__(self, store_id: _Optional[bytes] = ..., cluster_id: _Optional[bytes] = ..., incarnation: _Optional[int] = ..., topology_version: _Optional[int] = ..., report: _Optional[_Union[_common_pb2.StoreReport, _Mapping]] = ..., data_address: _Optional[str] = ..., http_address: _Optional[str] = ..., pid: _Optional[int] = ..., hostname: _Optional[str] = ...) -> None: ...

class GetVolumeSpaceRequest(_message.Message):
    __slots__ = ("header", "store_id", "volume_id", "volume_ids")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    VOLUME_IDS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    volume_id: int
    volume_ids: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., volume_id: _Optional[int] = ..., volume_ids: _Optional[_Iterable[int]] = ...) -> None: ...

class CountSpaceRequest(_message.Message):
    __slots__ = ("header", "store_id", "copyset_ids")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    COPYSET_IDS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    copyset_ids: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., copyset_ids: _Optional[_Iterable[int]] = ...) -> None: ...

class OwnerSpace(_message.Message):
    __slots__ = ("owner_id", "total_bytes", "head_bytes", "shared_bytes", "live_bytes", "live_unshared_bytes")
    OWNER_ID_FIELD_NUMBER: _ClassVar[int]
    TOTAL_BYTES_FIELD_NUMBER: _ClassVar[int]
    HEAD_BYTES_FIELD_NUMBER: _ClassVar[int]
    SHARED_BYTES_FIELD_NUMBER: _ClassVar[int]
    LIVE_BYTES_FIELD_NUMBER: _ClassVar[int]
    LIVE_UNSHARED_BYTES_FIELD_NUMBER: _ClassVar[int]
    owner_id: int
    total_bytes: int
    head_bytes: int
    shared_bytes: int
    live_bytes: int
    live_unshared_bytes: int
    def __init__(self, owner_id: _Optional[int] = ..., total_bytes: _Optional[int] = ..., head_bytes: _Optional[int] = ..., shared_bytes: _Optional[int] = ..., live_bytes: _Optional[int] = ..., live_unshared_bytes: _Optional[int] = ...) -> None: ...

class SpaceCount(_message.Message):
    __slots__ = ("counted", "postponed", "used_bytes", "owners")
    COUNTED_FIELD_NUMBER: _ClassVar[int]
    POSTPONED_FIELD_NUMBER: _ClassVar[int]
    USED_BYTES_FIELD_NUMBER: _ClassVar[int]
    OWNERS_FIELD_NUMBER: _ClassVar[int]
    counted: _containers.RepeatedScalarFieldContainer[int]
    postponed: _containers.RepeatedScalarFieldContainer[int]
    used_bytes: int
    owners: _containers.RepeatedCompositeFieldContainer[OwnerSpace]
    def __init__(self, counted: _Optional[_Iterable[int]] = ..., postponed: _Optional[_Iterable[int]] = ..., used_bytes: _Optional[int] = ..., owners: _Optional[_Iterable[_Union[OwnerSpace, _Mapping]]] = ...) -> None: ...

class VolumeSpace(_message.Message):
    __slots__ = ("store_id", "allocated_bytes", "each_bytes")
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    ALLOCATED_BYTES_FIELD_NUMBER: _ClassVar[int]
    EACH_BYTES_FIELD_NUMBER: _ClassVar[int]
    store_id: bytes
    allocated_bytes: int
    each_bytes: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, store_id: _Optional[bytes] = ..., allocated_bytes: _Optional[int] = ..., each_bytes: _Optional[_Iterable[int]] = ...) -> None: ...

class JoinCopysetsRequest(_message.Message):
    __slots__ = ("header", "store_id", "copyset_ids", "again")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    COPYSET_IDS_FIELD_NUMBER: _ClassVar[int]
    AGAIN_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    copyset_ids: _containers.RepeatedScalarFieldContainer[int]
    again: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., copyset_ids: _Optional[_Iterable[int]] = ..., again: _Optional[bool] = ...) -> None: ...

class JoinCopysetsResponse(_message.Message):
    __slots__ = ("copyset_ids",)
    COPYSET_IDS_FIELD_NUMBER: _ClassVar[int]
    copyset_ids: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, copyset_ids: _Optional[_Iterable[int]] = ...) -> None: ...

class ChangeMembersRequest(_message.Message):
    __slots__ = ("header", "store_id", "copyset_id", "add_learner", "promote", "remove", "prefer", "evict", "voters_min", "config_index")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    COPYSET_ID_FIELD_NUMBER: _ClassVar[int]
    ADD_LEARNER_FIELD_NUMBER: _ClassVar[int]
    PROMOTE_FIELD_NUMBER: _ClassVar[int]
    REMOVE_FIELD_NUMBER: _ClassVar[int]
    PREFER_FIELD_NUMBER: _ClassVar[int]
    EVICT_FIELD_NUMBER: _ClassVar[int]
    VOTERS_MIN_FIELD_NUMBER: _ClassVar[int]
    CONFIG_INDEX_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    copyset_id: int
    add_learner: bytes
    promote: bytes
    remove: bytes
    prefer: bytes
    evict: bytes
    voters_min: int
    config_index: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., copyset_id: _Optional[int] = ..., add_learner: _Optional[bytes] = ..., promote: _Optional[bytes] = ..., remove: _Optional[bytes] = ..., prefer: _Optional[bytes] = ..., evict: _Optional[bytes] = ..., voters_min: _Optional[int] = ..., config_index: _Optional[int] = ...) -> None: ...

class ObeyTiesRequest(_message.Message):
    __slots__ = ("header", "store_id", "ties")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    TIES_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    ties: _containers.RepeatedCompositeFieldContainer[_common_pb2.Tie]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., ties: _Optional[_Iterable[_Union[_common_pb2.Tie, _Mapping]]] = ...) -> None: ...

class ObeyTiesResponse(_message.Message):
    __slots__ = ("passed_copyset_ids",)
    PASSED_COPYSET_IDS_FIELD_NUMBER: _ClassVar[int]
    passed_copyset_ids: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, passed_copyset_ids: _Optional[_Iterable[int]] = ...) -> None: ...

class ChangeMembersResponse(_message.Message):
    __slots__ = ("applied", "leader_store_id", "busy", "config_index", "voters", "learners")
    APPLIED_FIELD_NUMBER: _ClassVar[int]
    LEADER_STORE_ID_FIELD_NUMBER: _ClassVar[int]
    BUSY_FIELD_NUMBER: _ClassVar[int]
    CONFIG_INDEX_FIELD_NUMBER: _ClassVar[int]
    VOTERS_FIELD_NUMBER: _ClassVar[int]
    LEARNERS_FIELD_NUMBER: _ClassVar[int]
    applied: bool
    leader_store_id: bytes
    busy: str
    config_index: int
    voters: _containers.RepeatedScalarFieldContainer[bytes]
    learners: _containers.RepeatedScalarFieldContainer[bytes]
    def __init__(self, applied: _Optional[bool] = ..., leader_store_id: _Optional[bytes] = ..., busy: _Optional[str] = ..., config_index: _Optional[int] = ..., voters: _Optional[_Iterable[bytes]] = ..., learners: _Optional[_Iterable[bytes]] = ...) -> None: ...

class RemoveReplicaRequest(_message.Message):
    __slots__ = ("header", "store_id", "copyset_id", "config_index", "leader_term")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    COPYSET_ID_FIELD_NUMBER: _ClassVar[int]
    CONFIG_INDEX_FIELD_NUMBER: _ClassVar[int]
    LEADER_TERM_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    copyset_id: int
    config_index: int
    leader_term: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., copyset_id: _Optional[int] = ..., config_index: _Optional[int] = ..., leader_term: _Optional[int] = ...) -> None: ...

class RemoveReplicaResponse(_message.Message):
    __slots__ = ("removed",)
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    removed: bool
    def __init__(self, removed: _Optional[bool] = ...) -> None: ...

class WriteOffMembersRequest(_message.Message):
    __slots__ = ("header", "store_id", "copyset_id", "step", "lost_store_ids", "term")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    COPYSET_ID_FIELD_NUMBER: _ClassVar[int]
    STEP_FIELD_NUMBER: _ClassVar[int]
    LOST_STORE_IDS_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    copyset_id: int
    step: WriteOffStep
    lost_store_ids: _containers.RepeatedScalarFieldContainer[bytes]
    term: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., copyset_id: _Optional[int] = ..., step: _Optional[_Union[WriteOffStep, str]] = ..., lost_store_ids: _Optional[_Iterable[bytes]] = ..., term: _Optional[int] = ...) -> None: ...

class WriteOffMembersResponse(_message.Message):
    __slots__ = ("leads", "last_term", "last_index", "why", "has_content", "damaged", "contradicted", "term")
    LEADS_FIELD_NUMBER: _ClassVar[int]
    LAST_TERM_FIELD_NUMBER: _ClassVar[int]
    LAST_INDEX_FIELD_NUMBER: _ClassVar[int]
    WHY_FIELD_NUMBER: _ClassVar[int]
    HAS_CONTENT_FIELD_NUMBER: _ClassVar[int]
    DAMAGED_FIELD_NUMBER: _ClassVar[int]
    CONTRADICTED_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    leads: bool
    last_term: int
    last_index: int
    why: str
    has_content: bool
    damaged: bool
    contradicted: bool
    term: int
    def __init__(self, leads: _Optional[bool] = ..., last_term: _Optional[int] = ..., last_index: _Optional[int] = ..., why: _Optional[str] = ..., has_content: _Optional[bool] = ..., damaged: _Optional[bool] = ..., contradicted: _Optional[bool] = ..., term: _Optional[int] = ...) -> None: ...

class TransferLeaderRequest(_message.Message):
    __slots__ = ("header", "store_id", "copyset_id", "to_store_id")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    COPYSET_ID_FIELD_NUMBER: _ClassVar[int]
    TO_STORE_ID_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    copyset_id: int
    to_store_id: bytes
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., copyset_id: _Optional[int] = ..., to_store_id: _Optional[bytes] = ...) -> None: ...

class TransferLeaderResponse(_message.Message):
    __slots__ = ("started", "leader_store_id")
    STARTED_FIELD_NUMBER: _ClassVar[int]
    LEADER_STORE_ID_FIELD_NUMBER: _ClassVar[int]
    started: bool
    leader_store_id: bytes
    def __init__(self, started: _Optional[bool] = ..., leader_store_id: _Optional[bytes] = ...) -> None: ...

class SetLimitsRequest(_message.Message):
    __slots__ = ("header", "store_id", "sync_bytes_per_second", "syncs_at_once")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    SYNC_BYTES_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    SYNCS_AT_ONCE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    sync_bytes_per_second: int
    syncs_at_once: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., sync_bytes_per_second: _Optional[int] = ..., syncs_at_once: _Optional[int] = ...) -> None: ...

class SetLimitsResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ScrubRequest(_message.Message):
    __slots__ = ("header", "store_id", "start", "bytes_per_second")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    BYTES_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    start: bool
    bytes_per_second: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., start: _Optional[bool] = ..., bytes_per_second: _Optional[int] = ...) -> None: ...

class TraceWritesRequest(_message.Message):
    __slots__ = ("header", "store_id", "volume_id", "duration_ms")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    DURATION_MS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    volume_id: int
    duration_ms: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., volume_id: _Optional[int] = ..., duration_ms: _Optional[int] = ...) -> None: ...

class CheckVolumeRequest(_message.Message):
    __slots__ = ("header", "store_id", "volume_id", "placement_id", "chunks", "copysets", "copyset_id", "stripe_count", "region_chunks")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    PLACEMENT_ID_FIELD_NUMBER: _ClassVar[int]
    CHUNKS_FIELD_NUMBER: _ClassVar[int]
    COPYSETS_FIELD_NUMBER: _ClassVar[int]
    COPYSET_ID_FIELD_NUMBER: _ClassVar[int]
    STRIPE_COUNT_FIELD_NUMBER: _ClassVar[int]
    REGION_CHUNKS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    volume_id: int
    placement_id: int
    chunks: int
    copysets: int
    copyset_id: int
    stripe_count: int
    region_chunks: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., volume_id: _Optional[int] = ..., placement_id: _Optional[int] = ..., chunks: _Optional[int] = ..., copysets: _Optional[int] = ..., copyset_id: _Optional[int] = ..., stripe_count: _Optional[int] = ..., region_chunks: _Optional[int] = ...) -> None: ...

class CheckVolumeResponse(_message.Message):
    __slots__ = ("led_here", "leader_store_id", "chunks", "replicas", "differences", "error")
    LED_HERE_FIELD_NUMBER: _ClassVar[int]
    LEADER_STORE_ID_FIELD_NUMBER: _ClassVar[int]
    CHUNKS_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    DIFFERENCES_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    led_here: bool
    leader_store_id: bytes
    chunks: int
    replicas: int
    differences: _containers.RepeatedCompositeFieldContainer[_common_pb2.ReplicaDifference]
    error: str
    def __init__(self, led_here: _Optional[bool] = ..., leader_store_id: _Optional[bytes] = ..., chunks: _Optional[int] = ..., replicas: _Optional[int] = ..., differences: _Optional[_Iterable[_Union[_common_pb2.ReplicaDifference, _Mapping]]] = ..., error: _Optional[str] = ...) -> None: ...

class OpenStoreHeadroomRequest(_message.Message):
    __slots__ = ("header", "store_id", "volume_id", "seconds", "automatic")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    SECONDS_FIELD_NUMBER: _ClassVar[int]
    AUTOMATIC_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    volume_id: int
    seconds: int
    automatic: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., volume_id: _Optional[int] = ..., seconds: _Optional[int] = ..., automatic: _Optional[bool] = ...) -> None: ...

class StoreHeadroom(_message.Message):
    __slots__ = ("usable_bytes",)
    USABLE_BYTES_FIELD_NUMBER: _ClassVar[int]
    usable_bytes: int
    def __init__(self, usable_bytes: _Optional[int] = ...) -> None: ...

class EnableFeaturesRequest(_message.Message):
    __slots__ = ("header", "store_id", "features")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    FEATURES_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    features: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., features: _Optional[int] = ...) -> None: ...

class LayerItem(_message.Message):
    __slots__ = ("copyset_id", "volume_id", "snapshot_id", "serial", "base_chunks")
    COPYSET_ID_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_ID_FIELD_NUMBER: _ClassVar[int]
    SERIAL_FIELD_NUMBER: _ClassVar[int]
    BASE_CHUNKS_FIELD_NUMBER: _ClassVar[int]
    copyset_id: int
    volume_id: int
    snapshot_id: int
    serial: int
    base_chunks: int
    def __init__(self, copyset_id: _Optional[int] = ..., volume_id: _Optional[int] = ..., snapshot_id: _Optional[int] = ..., serial: _Optional[int] = ..., base_chunks: _Optional[int] = ...) -> None: ...

class ChangeLayersRequest(_message.Message):
    __slots__ = ("header", "store_id", "step", "items", "hold_id", "hold_ms", "state_version")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    STEP_FIELD_NUMBER: _ClassVar[int]
    ITEMS_FIELD_NUMBER: _ClassVar[int]
    HOLD_ID_FIELD_NUMBER: _ClassVar[int]
    HOLD_MS_FIELD_NUMBER: _ClassVar[int]
    STATE_VERSION_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    step: LayerStep
    items: _containers.RepeatedCompositeFieldContainer[LayerItem]
    hold_id: int
    hold_ms: int
    state_version: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., step: _Optional[_Union[LayerStep, str]] = ..., items: _Optional[_Iterable[_Union[LayerItem, _Mapping]]] = ..., hold_id: _Optional[int] = ..., hold_ms: _Optional[int] = ..., state_version: _Optional[int] = ...) -> None: ...

class ListLayerNamesRequest(_message.Message):
    __slots__ = ("header", "store_id", "copyset_id")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    COPYSET_ID_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    copyset_id: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., copyset_id: _Optional[int] = ...) -> None: ...

class LayerName(_message.Message):
    __slots__ = ("volume_id", "is_snapshot", "serial")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    IS_SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    SERIAL_FIELD_NUMBER: _ClassVar[int]
    volume_id: int
    is_snapshot: bool
    serial: int
    def __init__(self, volume_id: _Optional[int] = ..., is_snapshot: _Optional[bool] = ..., serial: _Optional[int] = ...) -> None: ...

class LayerNames(_message.Message):
    __slots__ = ("led_here", "names")
    LED_HERE_FIELD_NUMBER: _ClassVar[int]
    NAMES_FIELD_NUMBER: _ClassVar[int]
    led_here: bool
    names: _containers.RepeatedCompositeFieldContainer[LayerName]
    def __init__(self, led_here: _Optional[bool] = ..., names: _Optional[_Iterable[_Union[LayerName, _Mapping]]] = ...) -> None: ...

class GetSnapshotSpaceRequest(_message.Message):
    __slots__ = ("header", "store_id", "items")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    ITEMS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    items: _containers.RepeatedCompositeFieldContainer[LayerItem]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., items: _Optional[_Iterable[_Union[LayerItem, _Mapping]]] = ...) -> None: ...

class SnapshotSpace(_message.Message):
    __slots__ = ("outcome", "freed_bytes")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    FREED_BYTES_FIELD_NUMBER: _ClassVar[int]
    outcome: CopysetOutcome
    freed_bytes: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, outcome: _Optional[_Union[CopysetOutcome, _Mapping]] = ..., freed_bytes: _Optional[_Iterable[int]] = ...) -> None: ...

class DescribeCopysetRequest(_message.Message):
    __slots__ = ("header", "store_id", "copyset_id", "from_id")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    COPYSET_ID_FIELD_NUMBER: _ClassVar[int]
    FROM_ID_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    copyset_id: int
    from_id: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., copyset_id: _Optional[int] = ..., from_id: _Optional[int] = ...) -> None: ...

class MetadataCopy(_message.Message):
    __slots__ = ("stamp", "content")
    STAMP_FIELD_NUMBER: _ClassVar[int]
    CONTENT_FIELD_NUMBER: _ClassVar[int]
    stamp: bytes
    content: bytes
    def __init__(self, stamp: _Optional[bytes] = ..., content: _Optional[bytes] = ...) -> None: ...

class ReadMetadataCopyRequest(_message.Message):
    __slots__ = ("header", "store_id", "with_content")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    WITH_CONTENT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    with_content: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., with_content: _Optional[bool] = ...) -> None: ...

class WriteMetadataCopyRequest(_message.Message):
    __slots__ = ("header", "store_id", "expected_stamp", "copy", "appends")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    EXPECTED_STAMP_FIELD_NUMBER: _ClassVar[int]
    COPY_FIELD_NUMBER: _ClassVar[int]
    APPENDS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    store_id: bytes
    expected_stamp: bytes
    copy: MetadataCopy
    appends: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., store_id: _Optional[bytes] = ..., expected_stamp: _Optional[bytes] = ..., copy: _Optional[_Union[MetadataCopy, _Mapping]] = ..., appends: _Optional[bool] = ...) -> None: ...

class DescribedFence(_message.Message):
    __slots__ = ("volume_id", "floor_epoch", "ceiling_epoch", "revoked_epochs")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    FLOOR_EPOCH_FIELD_NUMBER: _ClassVar[int]
    CEILING_EPOCH_FIELD_NUMBER: _ClassVar[int]
    REVOKED_EPOCHS_FIELD_NUMBER: _ClassVar[int]
    volume_id: int
    floor_epoch: int
    ceiling_epoch: int
    revoked_epochs: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, volume_id: _Optional[int] = ..., floor_epoch: _Optional[int] = ..., ceiling_epoch: _Optional[int] = ..., revoked_epochs: _Optional[_Iterable[int]] = ...) -> None: ...

class DeletedIds(_message.Message):
    __slots__ = ("first_id", "last_id")
    FIRST_ID_FIELD_NUMBER: _ClassVar[int]
    LAST_ID_FIELD_NUMBER: _ClassVar[int]
    first_id: int
    last_id: int
    def __init__(self, first_id: _Optional[int] = ..., last_id: _Optional[int] = ...) -> None: ...

class DescribedLayer(_message.Message):
    __slots__ = ("id", "parent_id", "owner_id", "name_id", "serial", "loading", "base_chunks")
    ID_FIELD_NUMBER: _ClassVar[int]
    PARENT_ID_FIELD_NUMBER: _ClassVar[int]
    OWNER_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_ID_FIELD_NUMBER: _ClassVar[int]
    SERIAL_FIELD_NUMBER: _ClassVar[int]
    LOADING_FIELD_NUMBER: _ClassVar[int]
    BASE_CHUNKS_FIELD_NUMBER: _ClassVar[int]
    id: int
    parent_id: int
    owner_id: int
    name_id: int
    serial: int
    loading: bool
    base_chunks: int
    def __init__(self, id: _Optional[int] = ..., parent_id: _Optional[int] = ..., owner_id: _Optional[int] = ..., name_id: _Optional[int] = ..., serial: _Optional[int] = ..., loading: _Optional[bool] = ..., base_chunks: _Optional[int] = ...) -> None: ...

class LayerChunks(_message.Message):
    __slots__ = ("layer_id", "lowest_chunk", "highest_chunk", "chunk_count")
    LAYER_ID_FIELD_NUMBER: _ClassVar[int]
    LOWEST_CHUNK_FIELD_NUMBER: _ClassVar[int]
    HIGHEST_CHUNK_FIELD_NUMBER: _ClassVar[int]
    CHUNK_COUNT_FIELD_NUMBER: _ClassVar[int]
    layer_id: int
    lowest_chunk: int
    highest_chunk: int
    chunk_count: int
    def __init__(self, layer_id: _Optional[int] = ..., lowest_chunk: _Optional[int] = ..., highest_chunk: _Optional[int] = ..., chunk_count: _Optional[int] = ...) -> None: ...

class CopysetDescription(_message.Message):
    __slots__ = ("led_here", "fences", "deleted", "layers", "data", "next_id", "closed_through_id", "horizon_version", "listed_through_id")
    LED_HERE_FIELD_NUMBER: _ClassVar[int]
    FENCES_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    LAYERS_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    NEXT_ID_FIELD_NUMBER: _ClassVar[int]
    CLOSED_THROUGH_ID_FIELD_NUMBER: _ClassVar[int]
    HORIZON_VERSION_FIELD_NUMBER: _ClassVar[int]
    LISTED_THROUGH_ID_FIELD_NUMBER: _ClassVar[int]
    led_here: bool
    fences: _containers.RepeatedCompositeFieldContainer[DescribedFence]
    deleted: _containers.RepeatedCompositeFieldContainer[DeletedIds]
    layers: _containers.RepeatedCompositeFieldContainer[DescribedLayer]
    data: _containers.RepeatedCompositeFieldContainer[LayerChunks]
    next_id: int
    closed_through_id: int
    horizon_version: int
    listed_through_id: int
    def __init__(self, led_here: _Optional[bool] = ..., fences: _Optional[_Iterable[_Union[DescribedFence, _Mapping]]] = ..., deleted: _Optional[_Iterable[_Union[DeletedIds, _Mapping]]] = ..., layers: _Optional[_Iterable[_Union[DescribedLayer, _Mapping]]] = ..., data: _Optional[_Iterable[_Union[LayerChunks, _Mapping]]] = ..., next_id: _Optional[int] = ..., closed_through_id: _Optional[int] = ..., horizon_version: _Optional[int] = ..., listed_through_id: _Optional[int] = ...) -> None: ...
