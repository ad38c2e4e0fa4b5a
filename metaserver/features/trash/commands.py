"""The commands that take a volume out of the trash. DeleteVolume puts it there.

A volume in the trash keeps its record, so its fence, layers and load are maintained like those of
any volume. Invariant: its fence admits no epoch, and a restore does not lower it, so a client from
before the deletion never returns (R12).
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from metaserver.domain import fates, mirrors, quotas, schedules
from metaserver.domain.command import Command, handles
from metaserver.domain.event_texts import TIME_WAS_OVER, Text, volume_name
from metaserver.domain.log_version import LOG_0_2, LOG_0_7, since
from metaserver.domain.projects import changes_owner
from metaserver.domain.reach import remove_volume
from metaserver.domain.results import Done, Reason, RefusedError
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.domain.touches import TRASHED, UNTRASHED, VOLUME_ID
from metaserver.features.shares.commands import shares
from metaserver.features.volumes.commands import renaming
from metaserver.features.volumes.records import Deleted, Volume

_NAMED_MAX = 8  # ids in one message


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class RestoreVolume(Command[Volume]):
    request_id: bytes
    name: str
    volume_id: int
    new_name: str = ""  # empty: the name that it had
    at_ms: int = 0  # its schedules run next one interval after this


@handles(
    RestoreVolume,
    UNTRASHED,
    fates.TRASH,
    "trash.restore",
    lambda c: f"as {c.new_name}" if c.new_name else "",
)
def restore_volume(state: MetaState, command: RestoreVolume) -> Volume:
    volume = _need_trashed(state, command.name, command.volume_id)
    name = command.new_name or volume.name
    if name != volume.name:
        renaming.check_new_name(state, volume, name)
    elif state.find_volume(name, 0) is not None:
        raise RefusedError(
            Reason.EXISTS,
            f"There is a volume '{name}' already.",
            "Restore the deleted one under another name, with --as NAME.",
        )
    quotas.admit(state, quotas.Addition(name, state.pools[volume.pool_id], volume.size_bytes))
    if share := state.trash[volume.volume_id].share:
        shares.reinstate(state, share)  # the last step that can refuse
    # A schedule that is overdue would at once delete snapshots that the operator may have come for.
    delayed = tuple(schedules.delayed(each, command.at_ms) for each in volume.schedules)
    volume = replace(volume, trashed=None, schedules=delayed, version=state.next_version())
    if state.log_version >= LOG_0_7:
        volume = replace(volume, trash_name=volume.name)
    if not changes_owner(state, volume.name, name):
        volume = mirrors.note_restored(state, volume)
    if name == volume.name:
        state.put_volume(volume)
        return volume
    labels = tuple(each for each in volume.labels if each[0] not in renaming.CSI_VOLUME_LABELS)
    return renaming.put_renamed(state, replace(volume, labels=labels), name)


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class PurgeVolume(Command[Deleted]):
    request_id: bytes
    name: str
    volume_id: int


@handles(PurgeVolume, TRASHED, fates.TRASH, "trash.purge")
def purge_volume(state: MetaState, command: PurgeVolume) -> Deleted:
    volume = _need_trashed(state, command.name, command.volume_id)
    remove_volume(state, volume)
    return Deleted(volume.volume_id)


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class ExpireVolume(Command[Done]):
    """Purges the volume only if it is in the trash, and its retention has ended by `at_ms`."""

    volume_id: int
    at_ms: int
    request_id: bytes = b""


def _expired(state: MetaState, command: ExpireVolume) -> Text:
    return Text("trash.purge", volume_name(state, command.volume_id), reason=TIME_WAS_OVER)


@handles(ExpireVolume, VOLUME_ID, fates.DELETIONS_READ, _expired)
def expire_volume(state: MetaState, command: ExpireVolume) -> Done:
    trashed = state.trash.get(command.volume_id)
    if trashed is None or command.at_ms < trashed.expires_at_ms:
        return Done(changed=False)
    remove_volume(state, state.volumes[command.volume_id])
    return Done(changed=True)


def _need_trashed(state: MetaState, name: str, volume_id: int) -> Volume:
    ids = sorted(state.snapshots.find(By.TRASH_NAME, name)) if name else [volume_id]
    if not ids or ids[0] not in state.trash:
        called = f"'{name}'" if name else f"with the id {volume_id}"
        raise RefusedError(
            Reason.NOT_FOUND, f"There is no volume {called} in the trash.", "See: curve trash list"
        )
    if len(ids) > 1:
        listed = ", ".join(map(str, ids[:_NAMED_MAX])) + (", ..." if ids[_NAMED_MAX:] else "")
        raise RefusedError(
            Reason.CONFLICT,
            f"{len(ids)} volumes in the trash had the name '{name}'. Their ids are {listed}.",
            "Choose one with --id. See: curve trash list",
        )
    return state.volumes[ids[0]]
