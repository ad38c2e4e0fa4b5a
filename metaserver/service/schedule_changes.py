"""Completes a repeated schedule, so that it loses no protection that its caller has not mentioned.

The leader does this before it proposes the command, which therefore keeps its released form and
meaning (R16). Pure; thread: the asyncio loop.
"""

from __future__ import annotations

from dataclasses import replace

from curve_py.errors import ConflictError
from metaserver.domain.entities import Schedule
from metaserver.domain.state import MetaState
from metaserver.domain.transfers import is_paused, remote_of


def completed(
    state: MetaState, known: Schedule | None, wanted: Schedule, *, no_encryption: bool
) -> Schedule:
    """`wanted` with the backups, the encryption and the number of backups of `known`, where it
    names none. Raises ConflictError.
    """
    old, new = remote_of(known) if known else None, wanted.backup
    if old is None:
        return wanted
    if new is None:
        return replace(wanted, backup=old)
    if old.recipient and not (new.recipient or no_encryption):
        if is_paused(state, old):
            raise ConflictError(
                f"Schedule '{wanted.name}' encrypts for an age key that a revoked key has chosen.",
                "Give --key-file or --no-encryption.",
            )
        new = replace(new, recipient=old.recipient)
    return replace(wanted, backup=replace(new, keep=new.keep or max(old.keep, wanted.keep)))
