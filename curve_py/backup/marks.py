"""The marks that keep a backup from being deleted (docs/formats/backups.md#readers).

A reader writes its mark and then lists the backup. A deleter does the same, so at least one of the
two sees the other. A deleter that sees a reader gives up. A reader that sees a deleter waits for
its decision.

A load's mark stays until the load ends. Every other mark is a *lease*, which expires. No host's
clock alone decides that: the age of a lease is the difference between two times of the storage.
Calls block and raise CurveError.
"""

from __future__ import annotations

import contextlib
import secrets
import time
from collections.abc import Collection

from curve_py.backup.layout import LEASE, LEASE_SECONDS, READER, Backup
from curve_py.backup.objects import Objects
from curve_py.errors import ConflictError, CurveError

RESTORE, VERIFY, DELETE = "restore", "verify", "delete"  # what a lease is for

Times = dict[str, float]  # by file, when the storage has written it, in seconds by its own clock


def new_lease(purpose: str) -> str:
    return f"{_now_ms()}@_{purpose}-{secrets.token_hex(8)}"


def purpose_of(reader: str) -> str:
    """Empty for the mark of a load."""
    return match[1] if (match := LEASE.fullmatch(reader)) else ""


def write_lease(objects: Objects, backup: Backup, lease: str) -> None:
    objects.put(backup.key(READER + lease), str(_now_ms()).encode())


def drop_lease(objects: Objects, backup: Backup, lease: str) -> None:
    with contextlib.suppress(CurveError):  # it expires
        objects.delete(backup.key(READER + lease))


def times_of(objects: Objects, backup: Backup) -> Times:
    prefix = backup.key("")
    return {key.removeprefix(prefix): seconds for key, seconds in objects.times(prefix)}


def marks_in(times: Times) -> dict[str, float]:
    return {file.removeprefix(READER): at for file, at in times.items() if file.startswith(READER)}


def live_reader(
    objects: Objects, backup: Backup, times: Times, own: str, ended: Collection[str]
) -> str:
    """Returns a reader that still needs the backup, or "". `own` is the deleter's lease."""
    marks = marks_in(times)
    for reader, written_at in sorted(marks.items()):
        purpose = purpose_of(reader)
        if purpose == DELETE or reader in ended:
            continue
        is_old = own in marks and marks[own] - written_at > LEASE_SECONDS
        if not (purpose and is_old) or _seems_recent(objects, backup.key(READER + reader)):
            return reader
    return ""


def _seems_recent(objects: Objects, key: str) -> bool:
    """The clocks of the two hosts overrule a storage whose clock has jumped ahead."""
    with contextlib.suppress(CurveError, ValueError):
        return abs(_now_ms() - int(objects.get(key, 0, 32))) <= 1000 * LEASE_SECONDS
    return False


def being_read(backup: Backup, reader: str) -> ConflictError:
    if not (purpose := purpose_of(reader)):
        return ConflictError(
            f"Volume '{reader.partition('@')[2]}' is still being loaded from backup "
            f"'{backup.name}', and would lose data without it.",
            "Wait for the load (curve task list). If that volume is gone, use --force.",
        )
    work = {RESTORE: "restored into a file", VERIFY: "verified"}.get(purpose, "read")
    return ConflictError(
        f"Backup '{backup.name}' is being {work}.",
        "Wait until that has ended, or use --force. The mark of a reader that was killed expires "
        f"after {LEASE_SECONDS / 60:g} minutes.",
    )


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
