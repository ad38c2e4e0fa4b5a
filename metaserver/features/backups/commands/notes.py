"""The commands that record damaged backups, and the tokens of the schedules' claims."""

from __future__ import annotations

from dataclasses import dataclass, replace
from itertools import filterfalse

from curve_py.service.incarnation import Incarnation
from metaserver.domain import fates
from metaserver.domain.command import QUIET, Command, handles
from metaserver.domain.event_texts import Text
from metaserver.domain.log_version import LOG_0_3, LOG_0_4, LOG_0_7, since
from metaserver.domain.results import Done
from metaserver.domain.state import MetaState
from metaserver.domain.touches import NOTHING, VOLUME_ID
from metaserver.features.transfers.records import ClaimTokens, DamagedBackup
from metaserver.features.volumes.records import LastBackup

DAMAGED_MAX = 1000
_TOKENS_MAX = 128  # of one volume, for its schedules and their earlier repositories


@since(LOG_0_3)
@dataclass(frozen=True, slots=True)
class NoteBackupDamage(Command[Done]):
    damaged: tuple[DamagedBackup, ...]
    intact: tuple[str, ...]
    request_id: bytes = b""


def _found(state: MetaState, command: NoteBackupDamage) -> Text | None:
    new = [each.name for each in command.damaged if each.backup not in state.damaged_backups]
    more = f"and {len(new) - 1} more" if len(new) > 1 else ""
    return Text("backup.damage", new[0], more) if new else None


@handles(NoteBackupDamage, NOTHING, fates.DAMAGE, _found)
def note_damage(state: MetaState, command: NoteBackupDamage) -> Done:
    table = state.damaged_backups
    for backup in (*command.intact, *(each.backup for each in command.damaged)):
        table.pop(backup, None)
    table.update({each.backup: each for each in command.damaged})
    # Marked backups are forgotten first, because their repositories still know.
    for each in sorted(table.values(), key=lambda each: not each.marked)[:-DAMAGED_MAX]:
        del table[each.backup]
    state.next_version()
    return Done(changed=True)


@since(LOG_0_3)
@dataclass(frozen=True, slots=True)
class RenewBackupClaim(Command[Done]):
    volume_id: int
    token: str
    dropped: tuple[str, ...]
    incarnation: Incarnation
    request_id: bytes = b""


@handles(RenewBackupClaim, VOLUME_ID, fates.CLAIMS_TAKEN, QUIET)
def renew_claim(state: MetaState, command: RenewBackupClaim) -> Done:
    table = state.claim_tokens
    if (known := table.get(command.volume_id)) is None:
        for deleted_id in set(filterfalse(state.volumes.__contains__, table)) - {0}:
            del table[deleted_id]
    kept = [each for each in known.tokens if each not in command.dropped] if known else []
    table[command.volume_id] = ClaimTokens(command.volume_id, (*kept, command.token)[-_TOKENS_MAX:])
    state.incarnation = command.incarnation
    state.next_version()
    return Done(changed=True)


@since(LOG_0_4)
@since(LOG_0_7, "newest")
@dataclass(frozen=True, slots=True)
class ForgetBackup(Command[Done]):
    volume_id: int
    backup: str  # VOLUME@ID
    request_id: bytes = b""
    newest: LastBackup | None = None  # of those that remain


@handles(ForgetBackup, VOLUME_ID, fates.TASKS, QUIET)
def forget_backup(state: MetaState, command: ForgetBackup) -> Done:
    volume = state.volumes.get(command.volume_id)
    if not (volume and volume.last_backup and volume.last_backup.backup == command.backup):
        return Done(changed=False)
    state.put_volume(replace(volume, last_backup=command.newest or LastBackup()))
    state.next_version()
    return Done(changed=True)
