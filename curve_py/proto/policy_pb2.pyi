from curve_py.proto import common_pb2 as _common_pb2
from curve_py.proto import transfer_pb2 as _transfer_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class PolicySelector(_message.Message):
    __slots__ = ("pools", "namespaces", "labels")
    POOLS_FIELD_NUMBER: _ClassVar[int]
    NAMESPACES_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    pools: _containers.RepeatedScalarFieldContainer[str]
    namespaces: _containers.RepeatedScalarFieldContainer[str]
    labels: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, pools: _Optional[_Iterable[str]] = ..., namespaces: _Optional[_Iterable[str]] = ..., labels: _Optional[_Iterable[str]] = ...) -> None: ...

class PolicyTrouble(_message.Message):
    __slots__ = ("policy", "kind", "volume_count", "volumes", "reason", "owner", "awaits_resume")
    POLICY_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    VOLUME_COUNT_FIELD_NUMBER: _ClassVar[int]
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    AWAITS_RESUME_FIELD_NUMBER: _ClassVar[int]
    policy: str
    kind: str
    volume_count: int
    volumes: _containers.RepeatedScalarFieldContainer[str]
    reason: str
    owner: str
    awaits_resume: bool
    def __init__(self, policy: _Optional[str] = ..., kind: _Optional[str] = ..., volume_count: _Optional[int] = ..., volumes: _Optional[_Iterable[str]] = ..., reason: _Optional[str] = ..., owner: _Optional[str] = ..., awaits_resume: _Optional[bool] = ...) -> None: ...

class Policy(_message.Message):
    __slots__ = ("name", "selector", "cron", "time_zone", "every_seconds", "keep", "backup", "verify_every_seconds", "owner", "key_pool", "paused", "managed_by", "next_at_ms", "ran_at_ms", "volume_count", "troubles", "paused_by_user", "deletions", "revision")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SELECTOR_FIELD_NUMBER: _ClassVar[int]
    CRON_FIELD_NUMBER: _ClassVar[int]
    TIME_ZONE_FIELD_NUMBER: _ClassVar[int]
    EVERY_SECONDS_FIELD_NUMBER: _ClassVar[int]
    KEEP_FIELD_NUMBER: _ClassVar[int]
    BACKUP_FIELD_NUMBER: _ClassVar[int]
    VERIFY_EVERY_SECONDS_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    KEY_POOL_FIELD_NUMBER: _ClassVar[int]
    PAUSED_FIELD_NUMBER: _ClassVar[int]
    MANAGED_BY_FIELD_NUMBER: _ClassVar[int]
    NEXT_AT_MS_FIELD_NUMBER: _ClassVar[int]
    RAN_AT_MS_FIELD_NUMBER: _ClassVar[int]
    VOLUME_COUNT_FIELD_NUMBER: _ClassVar[int]
    TROUBLES_FIELD_NUMBER: _ClassVar[int]
    PAUSED_BY_USER_FIELD_NUMBER: _ClassVar[int]
    DELETIONS_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    name: str
    selector: PolicySelector
    cron: str
    time_zone: str
    every_seconds: int
    keep: int
    backup: _transfer_pb2.BackupTarget
    verify_every_seconds: int
    owner: str
    key_pool: str
    paused: bool
    managed_by: str
    next_at_ms: int
    ran_at_ms: int
    volume_count: int
    troubles: _containers.RepeatedCompositeFieldContainer[PolicyTrouble]
    paused_by_user: bool
    deletions: _transfer_pb2.Deletions
    revision: int
    def __init__(self, name: _Optional[str] = ..., selector: _Optional[_Union[PolicySelector, _Mapping]] = ..., cron: _Optional[str] = ..., time_zone: _Optional[str] = ..., every_seconds: _Optional[int] = ..., keep: _Optional[int] = ..., backup: _Optional[_Union[_transfer_pb2.BackupTarget, _Mapping]] = ..., verify_every_seconds: _Optional[int] = ..., owner: _Optional[str] = ..., key_pool: _Optional[str] = ..., paused: _Optional[bool] = ..., managed_by: _Optional[str] = ..., next_at_ms: _Optional[int] = ..., ran_at_ms: _Optional[int] = ..., volume_count: _Optional[int] = ..., troubles: _Optional[_Iterable[_Union[PolicyTrouble, _Mapping]]] = ..., paused_by_user: _Optional[bool] = ..., deletions: _Optional[_Union[_transfer_pb2.Deletions, _Mapping]] = ..., revision: _Optional[int] = ...) -> None: ...

class SetPolicyRequest(_message.Message):
    __slots__ = ("header", "name", "exists", "selector", "cron", "every_seconds", "time_zone", "keep", "backup", "keep_backups", "bytes_per_second", "verify_every_seconds", "no_backup", "no_encryption", "managed_by", "refuse_deletions")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    EXISTS_FIELD_NUMBER: _ClassVar[int]
    SELECTOR_FIELD_NUMBER: _ClassVar[int]
    CRON_FIELD_NUMBER: _ClassVar[int]
    EVERY_SECONDS_FIELD_NUMBER: _ClassVar[int]
    TIME_ZONE_FIELD_NUMBER: _ClassVar[int]
    KEEP_FIELD_NUMBER: _ClassVar[int]
    BACKUP_FIELD_NUMBER: _ClassVar[int]
    KEEP_BACKUPS_FIELD_NUMBER: _ClassVar[int]
    BYTES_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    VERIFY_EVERY_SECONDS_FIELD_NUMBER: _ClassVar[int]
    NO_BACKUP_FIELD_NUMBER: _ClassVar[int]
    NO_ENCRYPTION_FIELD_NUMBER: _ClassVar[int]
    MANAGED_BY_FIELD_NUMBER: _ClassVar[int]
    REFUSE_DELETIONS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    exists: bool
    selector: PolicySelector
    cron: str
    every_seconds: int
    time_zone: str
    keep: int
    backup: _transfer_pb2.BackupTarget
    keep_backups: int
    bytes_per_second: int
    verify_every_seconds: int
    no_backup: bool
    no_encryption: bool
    managed_by: str
    refuse_deletions: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., exists: _Optional[bool] = ..., selector: _Optional[_Union[PolicySelector, _Mapping]] = ..., cron: _Optional[str] = ..., every_seconds: _Optional[int] = ..., time_zone: _Optional[str] = ..., keep: _Optional[int] = ..., backup: _Optional[_Union[_transfer_pb2.BackupTarget, _Mapping]] = ..., keep_backups: _Optional[int] = ..., bytes_per_second: _Optional[int] = ..., verify_every_seconds: _Optional[int] = ..., no_backup: _Optional[bool] = ..., no_encryption: _Optional[bool] = ..., managed_by: _Optional[str] = ..., refuse_deletions: _Optional[bool] = ...) -> None: ...

class PolicyRequest(_message.Message):
    __slots__ = ("header", "name")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class ListPoliciesRequest(_message.Message):
    __slots__ = ("header", "name")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class PolicyList(_message.Message):
    __slots__ = ("policies",)
    POLICIES_FIELD_NUMBER: _ClassVar[int]
    policies: _containers.RepeatedCompositeFieldContainer[Policy]
    def __init__(self, policies: _Optional[_Iterable[_Union[Policy, _Mapping]]] = ...) -> None: ...

class VolumeProtection(_message.Message):
    __slots__ = ("volume_id", "name", "pool", "claim", "state", "reason", "snapshot_at_ms", "backup_at_ms", "verified_at_ms", "standby_at_ms", "policies", "schedules", "mirror", "is_standby")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    POOL_FIELD_NUMBER: _ClassVar[int]
    CLAIM_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_AT_MS_FIELD_NUMBER: _ClassVar[int]
    BACKUP_AT_MS_FIELD_NUMBER: _ClassVar[int]
    VERIFIED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    STANDBY_AT_MS_FIELD_NUMBER: _ClassVar[int]
    POLICIES_FIELD_NUMBER: _ClassVar[int]
    SCHEDULES_FIELD_NUMBER: _ClassVar[int]
    MIRROR_FIELD_NUMBER: _ClassVar[int]
    IS_STANDBY_FIELD_NUMBER: _ClassVar[int]
    volume_id: int
    name: str
    pool: str
    claim: str
    state: str
    reason: str
    snapshot_at_ms: int
    backup_at_ms: int
    verified_at_ms: int
    standby_at_ms: int
    policies: _containers.RepeatedScalarFieldContainer[str]
    schedules: _containers.RepeatedScalarFieldContainer[str]
    mirror: str
    is_standby: bool
    def __init__(self, volume_id: _Optional[int] = ..., name: _Optional[str] = ..., pool: _Optional[str] = ..., claim: _Optional[str] = ..., state: _Optional[str] = ..., reason: _Optional[str] = ..., snapshot_at_ms: _Optional[int] = ..., backup_at_ms: _Optional[int] = ..., verified_at_ms: _Optional[int] = ..., standby_at_ms: _Optional[int] = ..., policies: _Optional[_Iterable[str]] = ..., schedules: _Optional[_Iterable[str]] = ..., mirror: _Optional[str] = ..., is_standby: _Optional[bool] = ...) -> None: ...

class ListProtectionRequest(_message.Message):
    __slots__ = ("header", "volume_name", "pool_name", "policy", "state", "search", "after", "limit")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_NAME_FIELD_NUMBER: _ClassVar[int]
    POOL_NAME_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    SEARCH_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    volume_name: str
    pool_name: str
    policy: str
    state: str
    search: str
    after: int
    limit: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., volume_name: _Optional[str] = ..., pool_name: _Optional[str] = ..., policy: _Optional[str] = ..., state: _Optional[str] = ..., search: _Optional[str] = ..., after: _Optional[int] = ..., limit: _Optional[int] = ...) -> None: ...

class ProtectionList(_message.Message):
    __slots__ = ("volumes", "counts", "now_ms", "next")
    class CountsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    COUNTS_FIELD_NUMBER: _ClassVar[int]
    NOW_MS_FIELD_NUMBER: _ClassVar[int]
    NEXT_FIELD_NUMBER: _ClassVar[int]
    volumes: _containers.RepeatedCompositeFieldContainer[VolumeProtection]
    counts: _containers.ScalarMap[str, int]
    now_ms: int
    next: int
    def __init__(self, volumes: _Optional[_Iterable[_Union[VolumeProtection, _Mapping]]] = ..., counts: _Optional[_Mapping[str, int]] = ..., now_ms: _Optional[int] = ..., next: _Optional[int] = ...) -> None: ...
