"""Marks the backups that need a missing or corrupt object, so that no new backup builds on them.

Backups share objects, so a finding about one backup is checked against all others of its volume.
That reads only the faulty objects and the indexes of their segments. Calls block and raise
CurveError.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from curve_py.backup.documents import Segment
from curve_py.backup.layout import Backup
from curve_py.backup.reader import BackupReader, steps_of
from curve_py.backup.repository import Repository
from curve_py.errors import CorruptError

Flaws = Mapping[int, Collection[str]]  # by segment, the names of missing or corrupt objects


def mark_affected(repository: Repository, backup: Backup, flaws: Flaws) -> dict[Backup, bool]:
    """Returns the damaged backups, each with whether the repository has accepted its mark."""
    affected = {backup: repository.mark_damaged(backup)}
    seen = {backup.backup_id}
    verdicts: dict[Segment, bool] = {}

    def is_affected(other: Backup) -> bool:
        if (manifest := repository.readable_manifest(other)) is None:
            return other.is_complete
        reader = BackupReader(repository, other, manifest, None)
        for number in flaws.keys() & manifest.segments.keys():
            if (segment := manifest.segments[number]) not in verdicts:
                verdicts[segment] = _fails(reader, number, flaws[number])
            if verdicts[segment]:
                return True
        return False

    # A backup may begin on a base that is not marked yet, so the list is read again. One that
    # begins after the last listing sees the mark of its base (chains.py).
    while True:
        present = [each for each in repository.stored(backup.volume) if each.state != "deleting"]
        if not (new := [each for each in present if each.backup_id not in seen]):
            ids = {each.backup_id for each in present}
            return {each: marked for each, marked in affected.items() if each.backup_id in ids}
        for other in reversed(new):
            seen.add(other.backup_id)
            if flaws and not other.is_damaged and is_affected(other):
                affected[other] = repository.mark_damaged(other)


def _fails(reader: BackupReader, number: int, names: Collection[str]) -> bool:
    try:
        for step in steps_of(number, (f for f in reader.frames(number) if f.pack in names)):
            reader.fetch(step.frames)
    except CorruptError:
        return True
    return False
