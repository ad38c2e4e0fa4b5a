"""The metaserver's replicated state machine: it applies a command to the tables of state.py.

Owns: which function handles each command, and the answer to a repeated request. Must not know:
time, randomness, the network (R16). Invariants: a command that was answered is answered the same
when it comes again with its request id; a refused command changes nothing but the memory of
requests. Each command costs O(1) in the number of volumes, except for deleting a pool, renaming
the source of clones, revoking a key and adopting backups. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from metaserver.domain import (
    admin_commands,
    attachments,
    backup_notes,
    backup_owners,
    backups,
    clones,
    events,
    export_takeover,
    exports,
    features,
    gateways,
    growth,
    image_copies,
    key_scope,
    keys,
    loads,
    maintenance,
    membership,
    moves,
    pools,
    publications,
    renaming,
    schedules,
    share_takeover,
    shares,
    topology,
    transfer_commands,
    transfers,
    trash,
    volume_snapshots,
    volumes,
)
from metaserver.domain import commands as cmd
from metaserver.domain import snapshot_commands as layers
from metaserver.domain.codec import decode_command
from metaserver.domain.entities import Done, PostponedError, Reason, Refusal, RefusedError, Result
from metaserver.domain.key_records import AdoptBackups, CreateKey, RevokeKey
from metaserver.domain.log_version import NEWEST, version_of
from metaserver.domain.restore.seed import restore_part
from metaserver.domain.roster import SetRoster
from metaserver.domain.state import MetaState, Remembered


def apply(state: MetaState, data: bytes) -> Result:
    """Raises CodecError for bytes that are no command: the caller must stop, not skip."""
    entry = decode_command(data)
    result = _apply(state, entry)
    if state.log_version < NEWEST:  # afterwards, because a restore replaces the state
        state.raise_log_version(version_of(entry))
    return result


def _apply(state: MetaState, entry: cmd.Command | events.Recorded | events.Signed) -> Result:
    if isinstance(entry, events.Signed):
        try:
            entry = _permitted(state, entry)
        except RefusedError as refused:
            return refused.refusal
    if not isinstance(entry, events.Recorded):
        return execute(state, entry)
    command = entry.command
    is_repeated = command is not None and command.request_id in state.remembered
    result = Done(changed=True) if command is None else execute(state, command)
    if not is_repeated:
        events.keep(state, entry.event, result)
    return result


def _permitted(state: MetaState, signed: events.Signed) -> cmd.Command | events.Recorded:
    """Checks the entry against its key's present rights. Raises RefusedError."""
    key, entry = key_scope.valid_key(state, signed.key, signed.key_created_at_ms), signed.entry
    command = entry.command if isinstance(entry, events.Recorded) else entry
    if command is None:
        return entry
    key_scope.check_command(state, key, command)
    if isinstance(command, cmd.AttachVolume):
        command = replace(command, key=key.name)
    return replace(entry, command=command) if isinstance(entry, events.Recorded) else command


def execute(state: MetaState, command: cmd.Command) -> Result:
    name = type(command).__name__
    known = state.remembered.get(command.request_id) if command.request_id else None
    if known is not None:
        if known.command == name:
            return known.result
        return Refusal(
            Reason.INVALID,
            "This request id was used for another request.",
            "Make a new id for each request.",
        )
    try:
        result = _HANDLERS[type(command)](state, command)
    except RefusedError as refused:
        result = refused.refusal
    except PostponedError as error:
        return error.postponed
    if command.request_id:
        state.remember(command.request_id, Remembered(name, result))
    return result


_HANDLERS: dict[type[Any], Callable[[MetaState, Any], Result]] = {
    cmd.InitCluster: topology.init_cluster,
    cmd.RestorePart: restore_part,
    cmd.RegisterChunkserver: topology.register_chunkserver,
    cmd.RequireFeatures: features.require_features,
    cmd.ConfirmFeatures: features.confirm_features,
    cmd.NoteSilences: moves.note_silences,
    cmd.NoteMarks: moves.note_marks,
    cmd.RaiseVersions: topology.raise_versions,
    cmd.CreatePool: topology.create_pool,
    cmd.GrowPool: growth.grow_pool,
    cmd.ConfirmFormed: topology.confirm_formed,
    cmd.CreateVolume: volumes.create_volume,
    cmd.ResizeVolume: volumes.resize_volume,
    cmd.SetVolumeQos: volumes.set_qos,
    cmd.DeleteVolume: volumes.delete_volume,
    cmd.ConfirmDeleted: volumes.confirm_deleted,
    cmd.AttachVolume: attachments.attach_volume,
    cmd.ConfirmFenced: attachments.confirm_fenced,
    cmd.DetachVolume: attachments.detach_volume,
    cmd.RegisterNode: publications.register_node,
    cmd.PublishVolume: publications.publish_volume,
    cmd.UnpublishVolume: exports.unpublish_volume,
    cmd.SetVolumeContent: publications.set_content,
    cmd.DrainChunkserver: moves.drain_chunkserver,
    cmd.RemoveChunkserver: moves.remove_chunkserver,
    cmd.WriteOffMembers: moves.write_off_members,
    cmd.EndWriteOff: moves.end_write_off,
    cmd.StartMove: moves.start_move,
    cmd.AdvanceMove: moves.advance_move,
    cmd.CancelMove: moves.cancel_move,
    cmd.EndMove: moves.end_move,
    cmd.PreferLeader: moves.prefer_leader,
    cmd.ConfirmPreferred: moves.confirm_preferred,
    SetRoster: membership.set_roster,
    cmd.CreateShare: shares.create_share,
    cmd.UpdateShare: shares.update_share,
    cmd.PublishShare: shares.publish_share,
    cmd.UnpublishShare: shares.unpublish_share,
    cmd.SetShareClientAddress: shares.set_client_address,
    cmd.CreateShareDirectory: shares.create_directory,
    cmd.ResizeShareDirectory: shares.resize_directory,
    cmd.DeleteShareDirectory: shares.delete_directory,
    cmd.ConfirmDirectoriesRemoved: shares.confirm_directories_removed,
    cmd.AssignShare: share_takeover.assign_share,
    cmd.TakeShare: share_takeover.take_share,
    cmd.ConfirmServing: share_takeover.confirm_serving,
    cmd.RegisterGateway: gateways.register_gateway,
    cmd.RemoveGateway: gateways.remove_gateway,
    cmd.CreateExport: exports.create_export,
    cmd.UpdateExport: exports.update_export,
    cmd.DeleteExport: exports.delete_export,
    cmd.PublishExport: exports.publish_export,
    cmd.AddExportPaths: gateways.add_paths,
    cmd.ActivateGateway: export_takeover.activate_gateway,
    layers.BeginSnapshots: volume_snapshots.begin_snapshots,
    layers.FinishSnapshots: volume_snapshots.finish_snapshots,
    layers.AbortSnapshots: volume_snapshots.abort_snapshots,
    layers.DeleteSnapshot: volume_snapshots.delete_snapshot,
    layers.MarkSnapshotDamaged: volume_snapshots.mark_damaged,
    layers.DiscardHidden: volume_snapshots.discard_hidden,
    layers.CloneVolume: clones.clone_volume,
    layers.RollbackVolume: clones.rollback_volume,
    layers.ConfirmBranched: clones.confirm_branched,
    layers.FlattenVolume: clones.flatten_volume,
    layers.ConfirmFlattened: clones.confirm_flattened,
    layers.UpdateSchedules: backups.update_schedules,
    layers.NoteScheduleFailure: schedules.note_failure,
    layers.BeginImageCopy: image_copies.begin_image_copy,
    admin_commands.RenameVolume: renaming.rename_volume,
    admin_commands.RestoreVolume: trash.restore_volume,
    admin_commands.PurgeVolume: trash.purge_volume,
    admin_commands.ExpireVolume: trash.expire_volume,
    admin_commands.UpdatePool: pools.update_pool,
    admin_commands.DeletePool: pools.delete_pool,
    admin_commands.SetDiskClass: topology.set_disk_class,
    admin_commands.SetMaintenance: maintenance.set_maintenance,
    admin_commands.ExpireMaintenance: maintenance.expire_maintenance,
    CreateKey: keys.create_key,
    RevokeKey: backup_owners.revoke_key,
    AdoptBackups: backup_owners.adopt_backups,
    cmd.LoadVolume: loads.load_volume,
    transfer_commands.CreateBackup: backups.create_backup,
    transfer_commands.ReportTransfer: backups.report_transfer,
    transfer_commands.CancelTransfer: transfers.cancel_transfer,
    transfer_commands.NoteBackupDamage: backup_notes.note_damage,
    transfer_commands.RenewBackupClaim: backup_notes.renew_claim,
    transfer_commands.RetryTransfer: transfers.retry_transfer,
    transfer_commands.ScheduleMetadata: backups.schedule_metadata,
    transfer_commands.RunMetadataSchedule: backups.run_metadata_schedule,
}
