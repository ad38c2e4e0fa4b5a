"""Reads a whole backup and records its damage, for `curve backup verify` and for policies.

Calls block and raise CurveError.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial

from curve_py.backup.damage import Flaws, mark_affected
from curve_py.backup.keys import Key
from curve_py.backup.layout import BEGUN, DAMAGED, Backup
from curve_py.backup.marks import VERIFY
from curve_py.backup.notes import ClusterNotes
from curve_py.backup.parallel import Throttle, in_order
from curve_py.backup.reader import BackupReader, Step, data_key_of
from curve_py.backup.reading import check_kept, reading
from curve_py.backup.repository import Repository, check_complete
from curve_py.errors import ConflictError, CorruptError, CurveError

_UNRECORDED = (
    "This damage could be recorded neither in the repository nor in the volume's cluster, so new "
    "backups may build on it. Verify again with the right to write to one of them."
)


def verify(
    repository: Repository,
    notes: ClusterNotes,
    backup: Backup,
    throttle: Throttle,
    progress: Callable[[int, int], None],
    key: Key | None = None,
) -> list[str]:
    """Returns a sentence for each missing or corrupt object. A failure stops `throttle`."""
    try:
        check_complete(backup)
    except ConflictError as error:
        return [error.message]
    with reading(repository, notes, backup, VERIFY):
        return _find_problems(repository, notes, backup, throttle, progress, key)


def _find_problems(
    repository: Repository,
    notes: ClusterNotes,
    backup: Backup,
    throttle: Throttle,
    progress: Callable[[int, int], None],
    key: Key | None,
) -> list[str]:
    try:
        repository.manifest(backup, BEGUN)
        manifest = repository.manifest(backup)
    except CorruptError as error:
        return [error.message, *record_damage(repository, notes, backup, {})]
    data_key = data_key_of(manifest, key) if key else None
    check_backup = partial(check_kept, repository, backup)
    reader = BackupReader(repository, backup, manifest, data_key, check_backup)
    problems: list[str] = []

    def check(step: Step) -> int:
        number, frames, _ = step
        throttle.admit(sum(frame.length for frame in frames))
        try:
            with reader.noting_flaw(number, frames[0].pack):
                for frame, stored in reader.fetch(frames):
                    if data_key or not manifest.encryption:
                        reader.decode(frame, stored)
        except CorruptError as error:
            problems.append(error.message)
        return step.size_bytes

    done_bytes, total_bytes = 0, manifest.data_bytes
    steps = reader.steps(skip_index=lambda _, e: problems.append(e.message), throttle=throttle)
    sizes = in_order(check, steps, throttle=throttle, is_small=Step.is_small)
    try:
        with closing(steps), closing(sizes):
            for size in sizes:
                progress(done_bytes := done_bytes + size, total_bytes)
    finally:
        unrecorded = record_damage(repository, notes, backup, reader.flaws) if reader.flaws else []
    if not problems:
        with suppress(CurveError):
            if backup.is_damaged:
                repository.objects.delete(backup.key(DAMAGED))
            notes.report({}, [backup.unique_name])
    return sorted(problems) + unrecorded


def record_damage(
    repository: Repository, notes: ClusterNotes, backup: Backup, flaws: Flaws
) -> list[str]:
    """Returns a sentence if that has failed."""
    is_recorded = False
    with suppress(CurveError):
        affected = mark_affected(repository, backup, flaws)
        is_recorded = all(affected.values())
        is_recorded |= notes.report(affected)
    return [] if is_recorded else [_UNRECORDED]
