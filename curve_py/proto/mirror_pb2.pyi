from curve_py.proto import common_pb2 as _common_pb2
from curve_py.proto import qos_pb2 as _qos_pb2
from curve_py.proto import transfer_pb2 as _transfer_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class MirrorMember(_message.Message):
    __slots__ = ("name", "volume_id", "size_bytes", "is_share", "snapshot")
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    IS_SHARE_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    name: str
    volume_id: int
    size_bytes: int
    is_share: bool
    snapshot: str
    def __init__(self, name: _Optional[str] = ..., volume_id: _Optional[int] = ..., size_bytes: _Optional[int] = ..., is_share: _Optional[bool] = ..., snapshot: _Optional[str] = ...) -> None: ...

class MirrorGap(_message.Message):
    __slots__ = ("kind", "volume", "problem", "remedy", "free_name")
    KIND_FIELD_NUMBER: _ClassVar[int]
    VOLUME_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    REMEDY_FIELD_NUMBER: _ClassVar[int]
    FREE_NAME_FIELD_NUMBER: _ClassVar[int]
    kind: str
    volume: str
    problem: str
    remedy: str
    free_name: str
    def __init__(self, kind: _Optional[str] = ..., volume: _Optional[str] = ..., problem: _Optional[str] = ..., remedy: _Optional[str] = ..., free_name: _Optional[str] = ...) -> None: ...

class Mirror(_message.Message):
    __slots__ = ("name", "role", "state", "target", "every_seconds", "pool", "members", "volume_count", "round", "round_at_ms", "synced_at_ms", "lag_ms", "peer_role", "peer_cluster", "problem", "problem_kind", "remedy", "is_busy", "size_bytes", "done_bytes", "now_ms", "settled_at_ms", "kept_as", "lag_unknown", "gaps", "former", "mirror_id", "is_halted", "peer_round")
    NAME_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    TARGET_FIELD_NUMBER: _ClassVar[int]
    EVERY_SECONDS_FIELD_NUMBER: _ClassVar[int]
    POOL_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    VOLUME_COUNT_FIELD_NUMBER: _ClassVar[int]
    ROUND_FIELD_NUMBER: _ClassVar[int]
    ROUND_AT_MS_FIELD_NUMBER: _ClassVar[int]
    SYNCED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    LAG_MS_FIELD_NUMBER: _ClassVar[int]
    PEER_ROLE_FIELD_NUMBER: _ClassVar[int]
    PEER_CLUSTER_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_KIND_FIELD_NUMBER: _ClassVar[int]
    REMEDY_FIELD_NUMBER: _ClassVar[int]
    IS_BUSY_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    DONE_BYTES_FIELD_NUMBER: _ClassVar[int]
    NOW_MS_FIELD_NUMBER: _ClassVar[int]
    SETTLED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    KEPT_AS_FIELD_NUMBER: _ClassVar[int]
    LAG_UNKNOWN_FIELD_NUMBER: _ClassVar[int]
    GAPS_FIELD_NUMBER: _ClassVar[int]
    FORMER_FIELD_NUMBER: _ClassVar[int]
    MIRROR_ID_FIELD_NUMBER: _ClassVar[int]
    IS_HALTED_FIELD_NUMBER: _ClassVar[int]
    PEER_ROUND_FIELD_NUMBER: _ClassVar[int]
    name: str
    role: str
    state: str
    target: _transfer_pb2.BackupTarget
    every_seconds: int
    pool: str
    members: _containers.RepeatedCompositeFieldContainer[MirrorMember]
    volume_count: int
    round: int
    round_at_ms: int
    synced_at_ms: int
    lag_ms: int
    peer_role: str
    peer_cluster: str
    problem: str
    problem_kind: str
    remedy: str
    is_busy: bool
    size_bytes: int
    done_bytes: int
    now_ms: int
    settled_at_ms: int
    kept_as: str
    lag_unknown: bool
    gaps: _containers.RepeatedCompositeFieldContainer[MirrorGap]
    former: _containers.RepeatedScalarFieldContainer[str]
    mirror_id: str
    is_halted: bool
    peer_round: int
    def __init__(self, name: _Optional[str] = ..., role: _Optional[str] = ..., state: _Optional[str] = ..., target: _Optional[_Union[_transfer_pb2.BackupTarget, _Mapping]] = ..., every_seconds: _Optional[int] = ..., pool: _Optional[str] = ..., members: _Optional[_Iterable[_Union[MirrorMember, _Mapping]]] = ..., volume_count: _Optional[int] = ..., round: _Optional[int] = ..., round_at_ms: _Optional[int] = ..., synced_at_ms: _Optional[int] = ..., lag_ms: _Optional[int] = ..., peer_role: _Optional[str] = ..., peer_cluster: _Optional[str] = ..., problem: _Optional[str] = ..., problem_kind: _Optional[str] = ..., remedy: _Optional[str] = ..., is_busy: _Optional[bool] = ..., size_bytes: _Optional[int] = ..., done_bytes: _Optional[int] = ..., now_ms: _Optional[int] = ..., settled_at_ms: _Optional[int] = ..., kept_as: _Optional[str] = ..., lag_unknown: _Optional[bool] = ..., gaps: _Optional[_Iterable[_Union[MirrorGap, _Mapping]]] = ..., former: _Optional[_Iterable[str]] = ..., mirror_id: _Optional[str] = ..., is_halted: _Optional[bool] = ..., peer_round: _Optional[int] = ...) -> None: ...

class MirrorList(_message.Message):
    __slots__ = ("mirrors",)
    MIRRORS_FIELD_NUMBER: _ClassVar[int]
    mirrors: _containers.RepeatedCompositeFieldContainer[Mirror]
    def __init__(self, mirrors: _Optional[_Iterable[_Union[Mirror, _Mapping]]] = ...) -> None: ...

class ListMirrorsRequest(_message.Message):
    __slots__ = ("header",)
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ...) -> None: ...

class MirrorRequest(_message.Message):
    __slots__ = ("header", "name")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class MirrorSource(_message.Message):
    __slots__ = ("name", "volume_id")
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    name: str
    volume_id: int
    def __init__(self, name: _Optional[str] = ..., volume_id: _Optional[int] = ...) -> None: ...

class CreateMirrorRequest(_message.Message):
    __slots__ = ("header", "name", "target", "every_seconds", "volumes", "follows", "pool_name", "moves")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    TARGET_FIELD_NUMBER: _ClassVar[int]
    EVERY_SECONDS_FIELD_NUMBER: _ClassVar[int]
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    FOLLOWS_FIELD_NUMBER: _ClassVar[int]
    POOL_NAME_FIELD_NUMBER: _ClassVar[int]
    MOVES_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    target: _transfer_pb2.BackupTarget
    every_seconds: int
    volumes: _containers.RepeatedCompositeFieldContainer[MirrorSource]
    follows: str
    pool_name: str
    moves: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., target: _Optional[_Union[_transfer_pb2.BackupTarget, _Mapping]] = ..., every_seconds: _Optional[int] = ..., volumes: _Optional[_Iterable[_Union[MirrorSource, _Mapping]]] = ..., follows: _Optional[str] = ..., pool_name: _Optional[str] = ..., moves: _Optional[bool] = ...) -> None: ...

class PromoteMirrorRequest(_message.Message):
    __slots__ = ("header", "name", "force", "within_seconds")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    WITHIN_SECONDS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    force: bool
    within_seconds: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., force: _Optional[bool] = ..., within_seconds: _Optional[int] = ...) -> None: ...

class DisableMirrorRequest(_message.Message):
    __slots__ = ("header", "name", "volumes", "force")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    volumes: _containers.RepeatedCompositeFieldContainer[MirrorSource]
    force: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., volumes: _Optional[_Iterable[_Union[MirrorSource, _Mapping]]] = ..., force: _Optional[bool] = ...) -> None: ...

class DrillMirrorRequest(_message.Message):
    __slots__ = ("header", "name", "suffix")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SUFFIX_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    suffix: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., suffix: _Optional[str] = ...) -> None: ...

class MirrorClones(_message.Message):
    __slots__ = ("names", "round_at_ms")
    NAMES_FIELD_NUMBER: _ClassVar[int]
    ROUND_AT_MS_FIELD_NUMBER: _ClassVar[int]
    names: _containers.RepeatedScalarFieldContainer[str]
    round_at_ms: int
    def __init__(self, names: _Optional[_Iterable[str]] = ..., round_at_ms: _Optional[int] = ...) -> None: ...

class MirrorDirectory(_message.Message):
    __slots__ = ("id", "name", "size_bytes", "enforce_size", "keep", "labels", "deleting")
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
    LABELS_FIELD_NUMBER: _ClassVar[int]
    DELETING_FIELD_NUMBER: _ClassVar[int]
    id: int
    name: str
    size_bytes: int
    enforce_size: bool
    keep: bool
    labels: _containers.ScalarMap[str, str]
    deleting: bool
    def __init__(self, id: _Optional[int] = ..., name: _Optional[str] = ..., size_bytes: _Optional[int] = ..., enforce_size: _Optional[bool] = ..., keep: _Optional[bool] = ..., labels: _Optional[_Mapping[str, str]] = ..., deleting: _Optional[bool] = ...) -> None: ...

class MirrorShare(_message.Message):
    __slots__ = ("for_directories", "next_directory_id", "directories")
    FOR_DIRECTORIES_FIELD_NUMBER: _ClassVar[int]
    NEXT_DIRECTORY_ID_FIELD_NUMBER: _ClassVar[int]
    DIRECTORIES_FIELD_NUMBER: _ClassVar[int]
    for_directories: bool
    next_directory_id: int
    directories: _containers.RepeatedCompositeFieldContainer[MirrorDirectory]
    def __init__(self, for_directories: _Optional[bool] = ..., next_directory_id: _Optional[int] = ..., directories: _Optional[_Iterable[_Union[MirrorDirectory, _Mapping]]] = ...) -> None: ...

class MirrorSchedule(_message.Message):
    __slots__ = ("name", "every_seconds", "keep", "backs_up", "repository_name", "encrypted", "keep_backups", "bytes_per_second")
    NAME_FIELD_NUMBER: _ClassVar[int]
    EVERY_SECONDS_FIELD_NUMBER: _ClassVar[int]
    KEEP_FIELD_NUMBER: _ClassVar[int]
    BACKS_UP_FIELD_NUMBER: _ClassVar[int]
    REPOSITORY_NAME_FIELD_NUMBER: _ClassVar[int]
    ENCRYPTED_FIELD_NUMBER: _ClassVar[int]
    KEEP_BACKUPS_FIELD_NUMBER: _ClassVar[int]
    BYTES_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    name: str
    every_seconds: int
    keep: int
    backs_up: bool
    repository_name: str
    encrypted: bool
    keep_backups: int
    bytes_per_second: int
    def __init__(self, name: _Optional[str] = ..., every_seconds: _Optional[int] = ..., keep: _Optional[int] = ..., backs_up: _Optional[bool] = ..., repository_name: _Optional[str] = ..., encrypted: _Optional[bool] = ..., keep_backups: _Optional[int] = ..., bytes_per_second: _Optional[int] = ...) -> None: ...

class MirrorSettings(_message.Message):
    __slots__ = ("qos", "networks", "schedules")
    QOS_FIELD_NUMBER: _ClassVar[int]
    NETWORKS_FIELD_NUMBER: _ClassVar[int]
    SCHEDULES_FIELD_NUMBER: _ClassVar[int]
    qos: _qos_pb2.QosLimits
    networks: _containers.RepeatedScalarFieldContainer[str]
    schedules: _containers.RepeatedCompositeFieldContainer[MirrorSchedule]
    def __init__(self, qos: _Optional[_Union[_qos_pb2.QosLimits, _Mapping]] = ..., networks: _Optional[_Iterable[str]] = ..., schedules: _Optional[_Iterable[_Union[MirrorSchedule, _Mapping]]] = ...) -> None: ...

class MirrorVolume(_message.Message):
    __slots__ = ("key", "name", "size_bytes", "stripe_unit_bytes", "stripe_count", "sector_bytes", "content", "labels", "share", "settings")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    KEY_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    STRIPE_UNIT_BYTES_FIELD_NUMBER: _ClassVar[int]
    STRIPE_COUNT_FIELD_NUMBER: _ClassVar[int]
    SECTOR_BYTES_FIELD_NUMBER: _ClassVar[int]
    CONTENT_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    SHARE_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    key: str
    name: str
    size_bytes: int
    stripe_unit_bytes: int
    stripe_count: int
    sector_bytes: int
    content: str
    labels: _containers.ScalarMap[str, str]
    share: MirrorShare
    settings: MirrorSettings
    def __init__(self, key: _Optional[str] = ..., name: _Optional[str] = ..., size_bytes: _Optional[int] = ..., stripe_unit_bytes: _Optional[int] = ..., stripe_count: _Optional[int] = ..., sector_bytes: _Optional[int] = ..., content: _Optional[str] = ..., labels: _Optional[_Mapping[str, str]] = ..., share: _Optional[_Union[MirrorShare, _Mapping]] = ..., settings: _Optional[_Union[MirrorSettings, _Mapping]] = ...) -> None: ...

class MirrorRound(_message.Message):
    __slots__ = ("id", "taken_at_ms", "document", "sha256", "final", "full")
    ID_FIELD_NUMBER: _ClassVar[int]
    TAKEN_AT_MS_FIELD_NUMBER: _ClassVar[int]
    DOCUMENT_FIELD_NUMBER: _ClassVar[int]
    SHA256_FIELD_NUMBER: _ClassVar[int]
    FINAL_FIELD_NUMBER: _ClassVar[int]
    FULL_FIELD_NUMBER: _ClassVar[int]
    id: str
    taken_at_ms: int
    document: str
    sha256: str
    final: bool
    full: bool
    def __init__(self, id: _Optional[str] = ..., taken_at_ms: _Optional[int] = ..., document: _Optional[str] = ..., sha256: _Optional[str] = ..., final: _Optional[bool] = ..., full: _Optional[bool] = ...) -> None: ...

class MirrorPart(_message.Message):
    __slots__ = ("key", "open_name", "open_id", "base_id", "base_bytes", "volume")
    KEY_FIELD_NUMBER: _ClassVar[int]
    OPEN_NAME_FIELD_NUMBER: _ClassVar[int]
    OPEN_ID_FIELD_NUMBER: _ClassVar[int]
    BASE_ID_FIELD_NUMBER: _ClassVar[int]
    BASE_BYTES_FIELD_NUMBER: _ClassVar[int]
    VOLUME_FIELD_NUMBER: _ClassVar[int]
    key: str
    open_name: str
    open_id: int
    base_id: int
    base_bytes: int
    volume: MirrorVolume
    def __init__(self, key: _Optional[str] = ..., open_name: _Optional[str] = ..., open_id: _Optional[int] = ..., base_id: _Optional[int] = ..., base_bytes: _Optional[int] = ..., volume: _Optional[_Union[MirrorVolume, _Mapping]] = ...) -> None: ...

class MirrorWork(_message.Message):
    __slots__ = ("name", "mirror_id", "site", "cluster", "role", "version", "token", "holder", "every_seconds", "since_ms", "halted", "rounds", "current", "cursor", "parts", "due_in_ms", "now_ms", "synced_at_ms", "follows", "gaps")
    NAME_FIELD_NUMBER: _ClassVar[int]
    MIRROR_ID_FIELD_NUMBER: _ClassVar[int]
    SITE_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    EVERY_SECONDS_FIELD_NUMBER: _ClassVar[int]
    SINCE_MS_FIELD_NUMBER: _ClassVar[int]
    HALTED_FIELD_NUMBER: _ClassVar[int]
    ROUNDS_FIELD_NUMBER: _ClassVar[int]
    CURRENT_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    PARTS_FIELD_NUMBER: _ClassVar[int]
    DUE_IN_MS_FIELD_NUMBER: _ClassVar[int]
    NOW_MS_FIELD_NUMBER: _ClassVar[int]
    SYNCED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    FOLLOWS_FIELD_NUMBER: _ClassVar[int]
    GAPS_FIELD_NUMBER: _ClassVar[int]
    name: str
    mirror_id: str
    site: str
    cluster: str
    role: str
    version: int
    token: int
    holder: str
    every_seconds: int
    since_ms: int
    halted: bool
    rounds: _containers.RepeatedCompositeFieldContainer[MirrorRound]
    current: MirrorRound
    cursor: str
    parts: _containers.RepeatedCompositeFieldContainer[MirrorPart]
    due_in_ms: int
    now_ms: int
    synced_at_ms: int
    follows: bool
    gaps: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, name: _Optional[str] = ..., mirror_id: _Optional[str] = ..., site: _Optional[str] = ..., cluster: _Optional[str] = ..., role: _Optional[str] = ..., version: _Optional[int] = ..., token: _Optional[int] = ..., holder: _Optional[str] = ..., every_seconds: _Optional[int] = ..., since_ms: _Optional[int] = ..., halted: _Optional[bool] = ..., rounds: _Optional[_Iterable[_Union[MirrorRound, _Mapping]]] = ..., current: _Optional[_Union[MirrorRound, _Mapping]] = ..., cursor: _Optional[str] = ..., parts: _Optional[_Iterable[_Union[MirrorPart, _Mapping]]] = ..., due_in_ms: _Optional[int] = ..., now_ms: _Optional[int] = ..., synced_at_ms: _Optional[int] = ..., follows: _Optional[bool] = ..., gaps: _Optional[_Iterable[str]] = ...) -> None: ...

class MirrorSighting(_message.Message):
    __slots__ = ("after_ms", "peer_role", "peer_cluster", "peer_rounds", "settled", "state", "problem", "remedy", "version", "peer_follows", "peer_gaps", "peer_since_ms", "peer_is_final")
    AFTER_MS_FIELD_NUMBER: _ClassVar[int]
    PEER_ROLE_FIELD_NUMBER: _ClassVar[int]
    PEER_CLUSTER_FIELD_NUMBER: _ClassVar[int]
    PEER_ROUNDS_FIELD_NUMBER: _ClassVar[int]
    SETTLED_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    REMEDY_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    PEER_FOLLOWS_FIELD_NUMBER: _ClassVar[int]
    PEER_GAPS_FIELD_NUMBER: _ClassVar[int]
    PEER_SINCE_MS_FIELD_NUMBER: _ClassVar[int]
    PEER_IS_FINAL_FIELD_NUMBER: _ClassVar[int]
    after_ms: int
    peer_role: str
    peer_cluster: str
    peer_rounds: _containers.RepeatedScalarFieldContainer[str]
    settled: bool
    state: str
    problem: str
    remedy: str
    version: int
    peer_follows: bool
    peer_gaps: _containers.RepeatedScalarFieldContainer[str]
    peer_since_ms: int
    peer_is_final: bool
    def __init__(self, after_ms: _Optional[int] = ..., peer_role: _Optional[str] = ..., peer_cluster: _Optional[str] = ..., peer_rounds: _Optional[_Iterable[str]] = ..., settled: _Optional[bool] = ..., state: _Optional[str] = ..., problem: _Optional[str] = ..., remedy: _Optional[str] = ..., version: _Optional[int] = ..., peer_follows: _Optional[bool] = ..., peer_gaps: _Optional[_Iterable[str]] = ..., peer_since_ms: _Optional[int] = ..., peer_is_final: _Optional[bool] = ...) -> None: ...

class StepMirrorRequest(_message.Message):
    __slots__ = ("header", "name", "token", "sighting", "wait", "cut", "begin", "cursor", "sent", "trim", "end")
    class Wait(_message.Message):
        __slots__ = ("sighting", "at_most_ms")
        SIGHTING_FIELD_NUMBER: _ClassVar[int]
        AT_MOST_MS_FIELD_NUMBER: _ClassVar[int]
        sighting: MirrorSighting
        at_most_ms: int
        def __init__(self, sighting: _Optional[_Union[MirrorSighting, _Mapping]] = ..., at_most_ms: _Optional[int] = ...) -> None: ...
    class Begin(_message.Message):
        __slots__ = ("rounds", "volumes", "every_seconds")
        ROUNDS_FIELD_NUMBER: _ClassVar[int]
        VOLUMES_FIELD_NUMBER: _ClassVar[int]
        EVERY_SECONDS_FIELD_NUMBER: _ClassVar[int]
        rounds: _containers.RepeatedCompositeFieldContainer[MirrorRound]
        volumes: _containers.RepeatedCompositeFieldContainer[MirrorVolume]
        every_seconds: int
        def __init__(self, rounds: _Optional[_Iterable[_Union[MirrorRound, _Mapping]]] = ..., volumes: _Optional[_Iterable[_Union[MirrorVolume, _Mapping]]] = ..., every_seconds: _Optional[int] = ...) -> None: ...
    class Trim(_message.Message):
        __slots__ = ("oldest", "applied")
        OLDEST_FIELD_NUMBER: _ClassVar[int]
        APPLIED_FIELD_NUMBER: _ClassVar[int]
        oldest: str
        applied: str
        def __init__(self, oldest: _Optional[str] = ..., applied: _Optional[str] = ...) -> None: ...
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    SIGHTING_FIELD_NUMBER: _ClassVar[int]
    WAIT_FIELD_NUMBER: _ClassVar[int]
    CUT_FIELD_NUMBER: _ClassVar[int]
    BEGIN_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    SENT_FIELD_NUMBER: _ClassVar[int]
    TRIM_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    token: int
    sighting: MirrorSighting
    wait: StepMirrorRequest.Wait
    cut: str
    begin: StepMirrorRequest.Begin
    cursor: str
    sent: MirrorRound
    trim: StepMirrorRequest.Trim
    end: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., token: _Optional[int] = ..., sighting: _Optional[_Union[MirrorSighting, _Mapping]] = ..., wait: _Optional[_Union[StepMirrorRequest.Wait, _Mapping]] = ..., cut: _Optional[str] = ..., begin: _Optional[_Union[StepMirrorRequest.Begin, _Mapping]] = ..., cursor: _Optional[str] = ..., sent: _Optional[_Union[MirrorRound, _Mapping]] = ..., trim: _Optional[_Union[StepMirrorRequest.Trim, _Mapping]] = ..., end: _Optional[bool] = ...) -> None: ...
