"""Words the event of each command, from the state just before the command is proposed.

A command has either a describer here or a place in QUIET; a test checks that. The commands are not
validated yet, so a describer must cope with unknown ids. It must never quote a secret. Pure.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable
from dataclasses import asdict
from typing import Any, NamedTuple, TypeVar

from curve_py.durations import format_duration
from curve_py.sizes import format_size
from curve_py.types import copyset_text
from metaserver.domain import admin_commands as admin
from metaserver.domain import commands as cmd
from metaserver.domain import snapshot_commands as layers
from metaserver.domain import transfer_commands as transfers
from metaserver.domain.entities import Growth, Schedule
from metaserver.domain.key_records import AdoptBackups, CreateKey, RevokeKey
from metaserver.domain.roster import SetRoster
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.domain.transfer_records import Remote

Described = TypeVar("Described")


class Text(NamedTuple):
    action: str
    subject: str = ""
    detail: str = ""
    reason: str = ""


# Steps and bookkeeping within something that has an event of its own.
QUIET: frozenset[type[Any]] = frozenset(
    {
        cmd.AddExportPaths,
        cmd.AdvanceMove,
        cmd.ConfirmDeleted,
        cmd.ConfirmDirectoriesRemoved,
        cmd.ConfirmFeatures,
        cmd.ConfirmFenced,
        cmd.ConfirmFormed,
        cmd.ConfirmPreferred,
        cmd.ConfirmServing,
        cmd.EndWriteOff,
        cmd.InitCluster,
        cmd.NoteMarks,
        cmd.NoteSilences,
        cmd.RaiseVersions,
        cmd.RequireFeatures,
        cmd.RestorePart,
        cmd.SetShareClientAddress,
        cmd.TakeShare,
        layers.AbortSnapshots,
        layers.BeginImageCopy,
        layers.BeginSnapshots,
        layers.ConfirmBranched,
        layers.ConfirmFlattened,
        layers.DiscardHidden,
        transfers.RenewBackupClaim,
        transfers.RunMetadataSchedule,
    }
)
DESCRIBERS: dict[type[Any], Callable[[MetaState, Any], Text | None]] = {}


def describe(state: MetaState, command: cmd.Command) -> Text | None:
    describer = DESCRIBERS.get(type(command))
    return describer(state, command) if describer else None


def _on(kind: type[Described], describer: Callable[[MetaState, Described], Text | None]) -> None:
    DESCRIBERS[kind] = describer


def _on_volume(
    kind: type[Described], action: str, detail: Callable[[Described], str] = lambda _: ""
) -> None:
    """For a command with the field `volume_id`, and perhaps the volume's `name` in its place."""
    DESCRIBERS[kind] = lambda s, c: Text(
        action, _volume(s, c.volume_id, getattr(c, "name", "")), detail(c)
    )


def _volume(state: MetaState, volume_id: int, name: str = "") -> str:
    volume = state.volumes.get(volume_id)
    return name or (volume.name if volume else f"#{volume_id}")


def _pool(state: MetaState, pool_id: int) -> str:
    return state.pools[pool_id].name if pool_id in state.pools else f"#{pool_id}"


def store_name(state: MetaState, store_id: bytes) -> str:
    store = state.chunkservers.get(store_id)
    return f"{store.data_address} on {store.server}" if store else store_id.hex()


def _list(*parts: str) -> str:
    return ", ".join(filter(None, parts))


def _each(verb: str, items: Iterable[str]) -> str:
    return _list(*(f"{verb} {item}" for item in items))


def _settings(record: Any, changed: Container[str]) -> str:
    values = asdict(record)
    return _list(*(f"{name} {values[name] or 'none'}" for name in values if name in changed))


# --- Volumes and snapshots ------------------------------------------------------------------------


def _new_volume(action: str, c: cmd.CreateVolume, origin: str = "") -> Text:
    size = format_size(c.size_bytes) if c.size_bytes else ""
    return Text(action, c.name, _list(origin, size, f"pool {c.pool_name}"))


def _detach(s: MetaState, c: cmd.DetachVolume) -> Text:
    volume = s.volumes.get(c.volume_id)
    attachment = volume.attachment(c.attachment_id) if volume else None
    holder = attachment.holder if attachment else "an attach that was given up"
    return Text("volume.detach", volume.name if volume else "", holder)


def _snapshots(s: MetaState, c: layers.FinishSnapshots) -> Text | None:
    taken = [s.volumes[each] for each in s.snapshots.find(By.ATTEMPT, c.attempt)]
    if not taken or taken[0].hidden or taken[0].snapshot is None:
        return None
    schedule = taken[0].snapshot.schedule
    reason = schedule and f"The schedule '{schedule}' was due."
    return Text("snapshot.create", _list(*(each.name for each in taken)), reason=reason)


def _schedule(schedule: Schedule) -> str:
    every = f"{schedule.name} every {format_duration(schedule.every_seconds)}"
    return f"{every} to {_place(schedule.backup)}" if schedule.backup else every


def _place(remote: Remote) -> str:
    """Without the query, which may hold a signature."""
    return remote.url.partition("?")[0]


_on(cmd.CreateVolume, lambda s, c: _new_volume("volume.create", c))
_on(cmd.LoadVolume, lambda s, c: _new_volume("volume.load", c.volume, f"from {_place(c.remote)}"))
_on_volume(cmd.ResizeVolume, "volume.resize", lambda c: f"to {format_size(c.size_bytes)}")
_on_volume(
    cmd.SetVolumeQos,
    "volume.qos",
    lambda c: _settings(c.limits, c.changed),
)
_on_volume(cmd.DeleteVolume, "volume.delete", lambda c: "forced" * c.force)
_on_volume(admin.RenameVolume, "volume.rename", lambda c: f"to {c.new_name}")
_on_volume(admin.RestoreVolume, "trash.restore", lambda c: c.new_name and f"as {c.new_name}")
_on_volume(admin.PurgeVolume, "trash.purge")
_on(
    admin.ExpireVolume,
    lambda s, c: Text("trash.purge", _volume(s, c.volume_id), reason="Its time was over."),
)
_on_volume(cmd.AttachVolume, "volume.attach", lambda c: _list(c.mode, c.holder))
_on(cmd.DetachVolume, _detach)
_on_volume(cmd.PublishVolume, "volume.publish", lambda c: f"to {c.node_id}, {c.mode}")
_on_volume(cmd.UnpublishVolume, "volume.unpublish", lambda c: f"from {c.node_id or 'all nodes'}")
_on_volume(cmd.SetVolumeContent, "volume.content", lambda c: c.content.value)
_on(
    layers.CloneVolume,
    lambda s, c: Text("volume.clone", c.name, f"of {_volume(s, c.source_id, c.source_name)}"),
)
_on_volume(layers.FlattenVolume, "volume.flatten")
_on(layers.FinishSnapshots, _snapshots)
_on(layers.DeleteSnapshot, lambda s, c: Text("snapshot.delete", _volume(s, c.snapshot_id, c.name)))
_on(
    layers.RollbackVolume, lambda s, c: Text("snapshot.rollback", _volume(s, c.snapshot_id, c.name))
)
_on(
    layers.MarkSnapshotDamaged,
    lambda s, c: Text(
        "snapshot.damaged",
        _volume(s, c.snapshot_id),
        reason="A forced reconfiguration lost a part of it.",
    ),
)
_on_volume(
    layers.UpdateSchedules,
    "schedule.update",
    lambda c: _list(*map(_schedule, c.put), _each("remove", c.remove)),
)
_on(
    layers.NoteScheduleFailure,
    lambda s, c: (
        Text("schedule.fail", _volume(s, c.volume_id), c.schedule, c.failure) if c.failure else None
    ),
)

# --- Backups and loads ----------------------------------------------------------------------------


def _task(action: str, state: MetaState, transfer_id: int, reason: str = "") -> Text:
    task = state.transfers.open.get(transfer_id)
    return Text(action, task.name, task.holder, reason) if task else Text(action, f"#{transfer_id}")


def _damage(s: MetaState, c: transfers.NoteBackupDamage) -> Text | None:
    new = [each.name for each in c.damaged if each.backup not in s.damaged_backups]
    more = f"and {len(new) - 1} more" if len(new) > 1 else ""
    return Text("backup.damage", new[0], more) if new else None


def _report(s: MetaState, c: transfers.ReportTransfer) -> Text | None:
    action = "task.fail" if c.progress.error else "task.finish"
    return _task(action, s, c.transfer_id, c.progress.error) if c.ended else None


_on(
    transfers.CreateBackup,
    lambda s, c: Text("backup.create", _volume(s, c.snapshot_id, c.name), f"to {_place(c.remote)}"),
)
_on(transfers.ReportTransfer, _report)
_on(transfers.NoteBackupDamage, _damage)
_on(transfers.CancelTransfer, lambda s, c: _task("task.cancel", s, c.transfer_id))
_on(transfers.RetryTransfer, lambda s, c: _task("task.retry", s, c.transfer_id))
_on(
    transfers.ScheduleMetadata,
    lambda s, c: Text("metadata.schedule", "", _schedule(c.schedule) if c.schedule else "removed"),
)

# --- Shares and gateways --------------------------------------------------------------------------

_on(cmd.CreateShare, lambda s, c: _new_volume("share.create", c.volume))
_on_volume(
    cmd.UpdateShare,
    "share.update",
    lambda c: _list(
        _each("allow", c.allow),
        _each("disallow", c.disallow),
        f"address {c.floating_address or 'removed'}" * c.sets_address,
    ),
)
_on_volume(cmd.PublishShare, "share.publish", lambda c: f"to {c.node_id}")
_on_volume(cmd.UnpublishShare, "share.unpublish", lambda c: f"from {c.node_id or 'all nodes'}")
_on_volume(cmd.AssignShare, "share.assign", lambda c: f"to {c.server or 'no server'}")
_on(
    cmd.CreateShareDirectory, lambda s, c: Text("directory.create", _volume(s, c.volume_id), c.name)
)
_on_volume(
    cmd.ResizeShareDirectory,
    "directory.resize",
    lambda c: f"#{c.directory_id} to {format_size(c.size_bytes)}",
)
_on_volume(cmd.DeleteShareDirectory, "directory.delete", lambda c: f"#{c.directory_id}")
_on(cmd.RegisterGateway, lambda s, c: Text("gateway.register", c.name, c.address))
_on(cmd.RemoveGateway, lambda s, c: Text("gateway.remove", c.name))
_on_volume(
    cmd.CreateExport,
    "export.create",
    lambda c: _list(_each("allow", (host.nqn for host in c.hosts)), "any host" * c.any_host),
)
_on_volume(
    cmd.UpdateExport,
    "export.update",
    lambda c: _list(
        _each("allow", (host.nqn for host in c.allow)),
        _each("disallow", c.disallow),
        ("any host" if c.any_host else "only named hosts") * c.sets_any_host,
        _each("on", c.gateways),
    ),
)
_on_volume(cmd.DeleteExport, "export.delete")
_on(cmd.PublishExport, lambda s, c: describe(s, c.publication))
_on_volume(cmd.ActivateGateway, "export.activate", lambda c: f"on {c.gateway or 'no gateway'}")

# --- Servers, pools and copysets ------------------------------------------------------------------


def _way(state: MetaState, source: bytes, target: bytes) -> str:
    return f"from {store_name(state, source)} to {store_name(state, target)}"


def _end_move(s: MetaState, c: cmd.EndMove) -> Text | None:
    move = s.moves.get(c.copyset_id)
    if move is None or move.cancelled:
        return None
    return Text("move.finish", _copyset(c.copyset_id), _way(s, move.source, move.target), move.why)


def _copyset(copyset_id: int) -> str:
    return f"copyset {copyset_text(copyset_id)}"


def _grow(s: MetaState, c: cmd.GrowPool) -> Text:
    count = f"to {c.first_index + len(c.placements)} copysets" * bool(c.placements)
    growth = f"{c.growth} growth" * (c.growth is not Growth.UNSTATED)
    reason = "" if c.request_id else "The pool has too few copysets for its disks."
    return Text("pool.grow", _pool(s, c.pool_id), _list(count, growth), reason)


def _stores(state: MetaState, store_ids: Iterable[bytes]) -> str:
    return _list(*(store_name(state, store_id) for store_id in store_ids))


def _roster(_: MetaState, c: SetRoster) -> Text:
    members = (each.grpc_address + " (leaving)" * each.leaving for each in c.roster.members)
    return Text("metaserver.members", "", _list(*members))


_on(SetRoster, _roster)
_on(
    CreateKey,
    lambda s, c: Text(
        "key.enrol" if c.enrol else "key.create",
        c.key.name,
        _list(c.key.role, c.key.subject, c.key.pool and f"pool {c.key.pool}"),
    ),
)
_on(
    RevokeKey,
    lambda s, c: Text(
        "key.revoke", c.name, _list("forgotten" * c.forget, "backups adopted" * bool(c.heir))
    ),
)
_on(
    AdoptBackups,
    lambda s, c: Text(
        "backup.adopt",
        c.volume_name,
        _list(c.key and f"of key {c.key}", "of the metadata" * c.metadata, "unowned" * c.unowned),
    ),
)
_on(cmd.RegisterNode, lambda s, c: Text("node.register", c.node_id, c.zone))
_on(
    cmd.RegisterChunkserver,
    lambda s, c: Text(
        "chunkserver.register", f"{c.data_address} on {c.server}", format_size(c.capacity_bytes)
    ),
)
_on(
    cmd.DrainChunkserver,
    lambda s, c: Text(
        f"chunkserver.{'drain' if c.drain else 'undrain'}", store_name(s, c.store_id)
    ),
)
_on(
    cmd.RemoveChunkserver,
    lambda s, c: Text("chunkserver.remove", store_name(s, c.store_id), "as lost" * c.lost),
)
_on(
    admin.SetDiskClass,
    lambda s, c: Text("chunkserver.class", _stores(s, c.store_ids), c.disk_class),
)
_on(
    admin.SetMaintenance,
    lambda s, c: Text(f"maintenance.{'on' if c.until_ms else 'off'}", _stores(s, c.store_ids)),
)
_on(
    admin.ExpireMaintenance,
    lambda s, c: Text("maintenance.off", store_name(s, c.store_id), reason="Its time was over."),
)
_on(
    cmd.CreatePool,
    lambda s, c: Text(
        "pool.create", c.name, f"{len(c.placements)} copysets, replica count {c.replica_count}"
    ),
)
_on(cmd.GrowPool, _grow)
_on(admin.UpdatePool, lambda s, c: Text("pool.update", c.name, _settings(c.settings, c.changed)))
_on(admin.DeletePool, lambda s, c: Text("pool.delete", c.name))
_on(cmd.WriteOffMembers, lambda s, c: Text("copyset.recover", _copyset(c.copyset_id)))
_on(
    cmd.StartMove,
    lambda s, c: Text("move.start", _copyset(c.copyset_id), _way(s, c.source, c.target), c.why),
)
_on(cmd.CancelMove, lambda s, c: Text("move.cancel", _copyset(c.copyset_id), reason=c.why))
_on(cmd.EndMove, _end_move)
_on(
    cmd.PreferLeader,
    lambda s, c: Text("copyset.lead", _copyset(c.copyset_id), f"by {store_name(s, c.store_id)}"),
)
