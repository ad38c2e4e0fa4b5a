"""Which role may make which call of a metaserver, and under which condition.

Invariant: no key may make a call that is missing here. The cluster's secret may make every call,
and an admin of all pools every call in GRANTS. The entries for Role.ADMIN are therefore about an
admin of one pool. A key's pool is checked for each call, besides the condition.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from curve_py.access.key import Role
from metaserver.domain.key_records import KeyRecord
from metaserver.domain.key_scope import check_detach, check_pool, check_writer, forbid
from metaserver.domain.state import MetaState
from metaserver.entrypoints.authorization import conditions as only

Condition = Callable[[MetaState, KeyRecord, Any], None]
Grant = dict[Role, Condition]


def _to(*roles: Role, when: Condition = only.always) -> Grant:
    return dict.fromkeys(roles, when)


ALL = _to(*Role)
CLUSTER_ADMINS = _to()
ADMINS = _to(Role.ADMIN)
PROVISIONERS = _to(Role.ADMIN, Role.PROVISIONER)
VIEWERS = _to(*PROVISIONERS, Role.VIEWER)
_MOUNTERS = (Role.NODE, Role.SHARE_SERVER)
_CLIENTS = (Role.PROVISIONER, Role.NODE, Role.GATEWAY, Role.WORKER)

_ROWS: tuple[tuple[str, Grant], ...] = (
    # Clients find the leader with these, and explain a full pool or a copyset that is down.
    ("GetNodeStatus GetMemberView GetClusterInfo GetTrust GetOwnKey", ALL),
    ("ListChunkservers ListPools ListCopysets", ALL),
    # Reading
    ("GetClusterStatus GetSecurity GetActivity GetVolumeUsage ListMetaservers", VIEWERS),
    ("ListTasks ListTransfers ListTrash ListNodes ListShares ListExports", VIEWERS),
    ("ListEvents ListKeys", _to(*VIEWERS, when=only.without_pool)),
    ("ScrubStores", _to(*VIEWERS, when=only.scrub_status)),
    ("GetSnapshot ListSnapshots GetBackupNotes", _to(*VIEWERS, Role.WORKER)),
    ("GetVolume", _to(*VIEWERS, Role.WORKER) | _to(*_MOUNTERS, Role.GATEWAY, when=only.assigned)),
    ("GetShare GetExport", VIEWERS | _to(Role.NODE, when=only.assigned)),
    ("ListVolumes", VIEWERS | _to(Role.NODE, when=only.not_of_other_nodes)),
    # Volumes, snapshots, backups, shares and exports
    ("CreateVolume CloneVolume LoadVolume", _to(*PROVISIONERS, when=only.safe_remotes)),
    ("CreateBackup UpdateSchedules", _to(*PROVISIONERS, when=only.safe_remotes)),
    ("SetVolumeQos RenameVolume DeleteVolume RestoreVolume PurgeVolume", PROVISIONERS),
    ("PublishVolume UnpublishVolume CreateExport UpdateExport DeleteExport", PROVISIONERS),
    ("CreateSnapshots DeleteSnapshot RollbackVolume FlattenVolume", PROVISIONERS),
    ("CancelTransfer RetryTransfer", _to(*PROVISIONERS, when=only.task_of_volume)),
    ("PrepareWorker CreateShare UpdateShare PublishShare UnpublishShare", PROVISIONERS),
    ("CreateShareDirectory ResizeShareDirectory DeleteShareDirectory", PROVISIONERS),
    ("ResizeVolume SetVolumeContent", PROVISIONERS | _to(*_MOUNTERS, when=check_writer)),
    ("OpenHeadroom", ADMINS | _to(*_MOUNTERS, when=only.automatic_headroom)),
    ("CheckCopyset TraceVolume", ADMINS),
    # Attachments
    ("AttachVolume", ADMINS | _to(*_CLIENTS, when=only.attachable)),
    ("DetachVolume", ADMINS | _to(*_CLIENTS, when=check_detach)),
    ("GetVolumeMap WatchVolumeMap", _to(Role.ADMIN, *_CLIENTS, when=only.own_attachment)),
    # Services
    ("HoldName", ALL),  # copies.py limits the names that a key competes for
    ("RegisterNode FollowShares", _to(Role.NODE, when=only.as_own_node)),
    ("ShareHeartbeat TakeShare", _to(Role.SHARE_SERVER, when=only.as_own_node)),
    ("GatewayHeartbeat", _to(Role.GATEWAY, when=only.as_own_gateway)),
    ("WorkerHeartbeat", _to(Role.WORKER) | _to(*PROVISIONERS, when=only.own_import)),
    ("UpdateBackupNotes", _to(*PROVISIONERS, Role.WORKER)),
    ("RenewBackupClaim", _to(Role.WORKER)),
    ("ReadMetadata", _to(Role.WORKER, when=only.during_metadata_backup)),
    # The cluster
    ("CreatePool GrowPool UpdatePool DeletePool RecoverCopysets StartEvents", CLUSTER_ADMINS),
    (
        "DrainChunkserver RemoveChunkserver SetMaintenance RemoveGateway EnableFeature",
        CLUSTER_ADMINS,
    ),
    ("ChangeMetaservers ScheduleMetadata RestoreMetadata", CLUSTER_ADMINS),
    ("CreateKey RevokeKey AdoptBackups ChangeSecurity IssueJoinToken", CLUSTER_ADMINS),
)
GRANTS: Mapping[str, Grant] = {name: grant for names, grant in _ROWS for name in names.split()}
# A follower answers these itself. Its state may be too old to judge any other call.
OF_FOLLOWERS = frozenset({"GetNodeStatus", "GetMemberView", "GetTrust"})
# Their handlers check another proof of the caller's identity.
UNSIGNED = frozenset({"/curve.v1.LoginService/LogIn"})


def check_role(key: KeyRecord, method: str) -> Condition:
    """Returns the condition that is left to check. Raises RefusedError."""
    if method not in GRANTS:
        forbid(key, f"call {method}", "Only servers make this call, with the cluster's keyring.")
    if key.is_unlimited:
        return only.always
    return GRANTS[method].get(key.role) or forbid(key, f"call {method}")


def check_call(state: MetaState, key: KeyRecord, method: str, request: Any) -> None:
    """Raises RefusedError."""
    check_role(key, method)(state, key, request)
    check_pool(state, key, request)
