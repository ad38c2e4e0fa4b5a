"""Says for each command of the log what a restore makes of it, if it is newer than the backup.

Invariant: every command has a row in FATES, and a test fails otherwise. A change that leaves no
trace on the chunkservers is `Undone`, and every report names it, because the backup cannot show
whether it happened. A command whose effect comes back only in part counts as `Undone`. Pure, any
thread.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from metaserver.domain.restoration import Difference


@dataclass(frozen=True, slots=True)
class Recovered:
    """The chunkservers show the change, or the cluster repeats it by itself."""

    how: str


@dataclass(frozen=True, slots=True)
class Undone:
    subject: str
    text: str
    remedy: str
    kind: str = "possibly_undone"


_KEYS = Undone(
    "keys",
    "The keys are those of the backup. A key that was revoked later is valid again, with its "
    "schedules, and one that was created later is unknown.",
    "Check `curve key list`, and revoke or create those keys again.",
    "keys_restored",
)

# The names of commands, and their fate.
FATES: dict[str, Recovered | Undone] = {
    "InitCluster": Recovered("It precedes every backup."),
    "RestorePart RaiseVersions": Recovered("numbers.py goes on above all earlier numbers."),
    "RequireFeatures ConfirmFeatures": Recovered("The stores report their features."),
    "RegisterChunkserver SetDiskClass NoteSilences NoteMarks": Recovered(
        "Heartbeats bring them again."
    ),
    "ConfirmFormed StartMove AdvanceMove CancelMove EndMove PreferLeader ConfirmPreferred "
    "WriteOffMembers EndWriteOff": Recovered("copysets.py reads the members, or reports the gap."),
    "ConfirmDeleted ExpireVolume DiscardHidden AbortSnapshots": Recovered(
        "changed_volumes.py finishes a deletion that any copyset has."
    ),
    "ConfirmBranched ConfirmFlattened MarkSnapshotDamaged BeginImageCopy": Recovered(
        "changed_volumes.py and new_volumes.py read the layers."
    ),
    "SetVolumeContent": Recovered("A volume with data is not NEW, so it is never formatted."),
    "DetachVolume UnpublishVolume ConfirmFenced": Recovered("access.py ends all attachments."),
    "AssignShare TakeShare ConfirmServing": Recovered("access.py restarts the shares."),
    "RegisterGateway AddExportPaths ActivateGateway": Recovered("The gateways report again."),
    "ExpireMaintenance NoteScheduleFailure RunMetadataSchedule": Recovered(
        "The leader proposes them when they are due."
    ),
    "RenewBackupClaim": Recovered("A restored cluster takes over the claims in the repository."),
    "CreateKey RevokeKey": _KEYS,
    "ResizeVolume": Undone(
        "sizes",
        "Later resizes are undone, except as far as a volume's data proves them.",
        "Repeat each resize before you use the volume. See: curve volume list",
    ),
    "CreateVolume CloneVolume LoadVolume RenameVolume BeginSnapshots FinishSnapshots": Undone(
        "names",
        "Later renames are undone, so a name may mean another volume than before. Later volumes "
        "and snapshots have lost their names, labels and groups, and unused volumes are gone.",
        "Check `curve volume list` before you attach or delete a volume.",
    ),
    "DeleteVolume RestoreVolume PurgeVolume DeleteSnapshot": Undone(
        "trash",
        "Later moves into and out of the trash are undone, as are deletions that had reached no "
        "chunkserver yet.",
        "Check `curve volume list` and `curve trash list`.",
    ),
    "SetVolumeQos": Undone(
        "qos",
        "Later changes of QoS limits are undone, and recovered volumes have no limits.",
        "Set them again with `curve volume qos`.",
    ),
    "UpdateSchedules ScheduleMetadata AdoptBackups": Undone(
        "schedules",
        "Later schedules of snapshots and backups are gone, and removed ones are back. The others "
        "have their earlier retention, repository, credentials, encryption and owning key.",
        "Check `curve snapshot schedules` and `curve metadata schedule`.",
    ),
    "CreateBackup ReportTransfer CancelTransfer RetryTransfer FlattenVolume RollbackVolume": Undone(
        "tasks",
        "Later backups, flattenings and rollbacks that had not finished have stopped. Tasks that "
        "were cancelled later may run again.",
        "Check `curve task list` and `curve backup list`, and repeat what is missing.",
    ),
    "NoteBackupDamage": Undone(
        "backups",
        "`curve health` has forgotten the damage that was found in backups later.",
        "Run `curve backup verify` again for those backups.",
    ),
    "AttachVolume PublishVolume PublishExport RegisterNode": Undone(
        "attachments",
        "All attachments and publications end, and nodes that were added later are unknown.",
        "Restart the agents and CSI node plugins of such nodes, and attach the volumes again.",
    ),
    "CreateShare UpdateShare PublishShare UnpublishShare SetShareClientAddress "
    "CreateShareDirectory ResizeShareDirectory DeleteShareDirectory "
    "ConfirmDirectoriesRemoved": Undone(
        "shares",
        "Later shares are plain volumes. The others have their earlier networks, clients and "
        "claims, also those that were removed.",
        "Check `curve share list`.",
    ),
    "CreateExport UpdateExport DeleteExport RemoveGateway": Undone(
        "exports",
        "Later NVMe/TCP exports are gone. Removed exports, hosts, host keys and gateways are back.",
        "Check `curve gateway list`.",
    ),
    "CreatePool GrowPool UpdatePool DeletePool": Undone(
        "pools",
        "Later settings of pools are undone: trash, quota, overcommit, disk class and growth. A "
        "recovered pool has none, and a pool whose deletion had not finished is back.",
        "Check `curve pool list` before you delete a volume, because its trash may be off.",
    ),
    "DrainChunkserver RemoveChunkserver SetMaintenance SetRoster": Undone(
        "servers",
        "Later drains and removals of chunkservers are undone, and the maintenance of running ones "
        "ends. The metaservers are those that were started for this restore.",
        "Check `curve chunkserver list` and `curve metaserver list`.",
    ),
    "Recorded": Undone("events", "Later events are lost, with their record of who did what.", ""),
}


def possibly_undone(uses_keys: bool) -> Iterator[Difference]:
    for fate in FATES.values():
        if isinstance(fate, Undone) and (uses_keys or fate is not _KEYS):
            yield Difference(fate.kind, fate.subject, fate.text, fate.remedy)
