"""The commands that record damaged backups, and the tokens of the schedules' claims.

Part of the state machine (machine.py); must not know time, randomness, the network (R16).
service/backup_notes.py proposes them. Thread: the asyncio loop.
"""

from __future__ import annotations

from metaserver.domain import transfer_commands as cmd
from metaserver.domain.entities import Done, Result
from metaserver.domain.state import MetaState
from metaserver.domain.transfer_records import ClaimTokens, DamagedBackup

DAMAGED_MAX = 1000
_TOKENS_MAX = 128  # of one volume, for its schedules and their earlier repositories


def update_damaged(table: dict[str, DamagedBackup], command: cmd.NoteBackupDamage) -> None:
    for backup in (*command.intact, *(each.backup for each in command.damaged)):
        table.pop(backup, None)
    table.update({each.backup: each for each in command.damaged})
    # Marked backups are forgotten first, because their repositories still know.
    for each in sorted(table.values(), key=lambda each: not each.marked)[:-DAMAGED_MAX]:
        del table[each.backup]


def note_damage(state: MetaState, command: cmd.NoteBackupDamage) -> Result:
    update_damaged(state.damaged_backups, command)
    state.next_version()
    return Done(changed=True)


def renew_claim(state: MetaState, command: cmd.RenewBackupClaim) -> Result:
    table = state.claim_tokens
    if (known := table.get(command.volume_id)) is None:
        for deleted_id in table.keys() - state.volumes.keys() - {0}:
            del table[deleted_id]
    kept = [each for each in known.tokens if each not in command.dropped] if known else []
    table[command.volume_id] = ClaimTokens(command.volume_id, (*kept, command.token)[-_TOKENS_MAX:])
    state.incarnation = command.incarnation
    state.next_version()
    return Done(changed=True)
