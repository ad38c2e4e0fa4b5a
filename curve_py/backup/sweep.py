"""Finds the objects of one directory that no backup needs (docs/formats/backups.md).

Invariant: the sweep gives up no object that a backup without DELETING has written or refers to.
It need not read every backup for that, because the writers of all versions keep two rules:

1. A backup refers only to its own objects, and to those of the manifest with which it began.
   Once all objects of its base are kept, it therefore adds only its own.
2. A backup has a higher number than its base, so it refers to no object of a later backup.

tests/unit/backup/test_sweep.py compares it with a sweep that reads everything. Calls block and
raise CurveError.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator, Sequence
from typing import Protocol

from curve_py.backup.documents import ID_PATTERN, Index, Manifest, Segment
from curve_py.backup.layout import BEGUN, COMPLETE, DELETING, Backup, number_of
from curve_py.backup.links import content_of
from curve_py.backup.objects import Objects
from curve_py.backup.parallel import in_order
from curve_py.errors import CorruptError, NotFoundError

_ANY_CONTENT = ""
_NARROWING_READS = 2  # These are the deleted backup and the one before it.


class Backups(Protocol):
    """The part of `Repository` that a sweep uses."""

    objects: Objects

    def stored(self, directory: str) -> list[Backup]: ...
    def anew(self, backup: Backup) -> list[Backup]: ...
    def manifest(self, backup: Backup, file: str) -> Manifest: ...
    def index(self, backup: Backup, segment: Segment) -> Index: ...
    def mark_damaged(self, backup: Backup) -> bool: ...


class Sweep:
    def __init__(self, repository: Backups, deleted: Sequence[Backup]) -> None:
        self._repository, self._deleted = repository, deleted
        self.survivors: list[Backup] = []
        self._unused: dict[str, dict[str, int]] = {}  # sizes, by the writer's id and the name
        self._read: set[Segment] = set()
        self._kept: dict[str, str] = {}  # by id, the content of which all objects are kept

    def unused(self, *, thorough: bool) -> dict[str, int]:
        """Returns sizes by key. Unless it is thorough, it may leave out what the deleted backups
        did not use, such as the late uploads of a cancelled writer.
        """
        first = min(self._deleted)
        prefix = first.data_key("")
        for key, size in self._repository.objects.sizes(prefix):
            if match := re.match(f"({ID_PATTERN})/", name := key.removeprefix(prefix)):
                self._unused.setdefault(match[1], {})[name] = size
        seen: set[str] = set()
        # A new backup may take over from one that is deleted meanwhile, so the list is read again.
        while new := [b for b in self._repository.stored(first.volume) if b.backup_id not in seen]:
            seen.update(each.backup_id for each in new)
            self._keep_all([each for each in new if DELETING not in each.files], thorough)
        return {prefix + n: size for own in self._unused.values() for n, size in own.items()}

    def _keep_all(self, backups: list[Backup], thorough: bool) -> None:
        self.survivors += backups
        ids, first = {each.backup_id for each in backups}, min(self._deleted)
        for backup_id in ids:
            self._unused.pop(backup_id, None)
        # Daily backups among hourly ones have lost their bases, so rule 1 spares none of them.
        older = [each for each in backups if each < first]
        to_read = sum(not (each.link and each.link.base_id in ids) for each in older)
        if thorough or to_read <= _NARROWING_READS:
            older = []
        for backup in backups[len(older) :]:
            self._keep(backup)
        if older:
            self._narrow()
        for backup in reversed(older):
            number = number_of(backup.backup_id)
            if any(own and number_of(writer) < number for writer, own in self._unused.items()):
                self._keep(backup)

    def _narrow(self) -> None:
        """Keeps all that the deleted backups neither wrote nor used, if that can be told."""
        with contextlib.suppress(NotFoundError, CorruptError):
            used: set[str] = set()
            for backup in self._deleted:
                segments = self._repository.manifest(backup, COMPLETE).segments.values()
                used.update(self._objects_of(backup, set(segments) - self._read))
            for writer in self._unused.keys() - {each.backup_id for each in self._deleted}:
                self._unused[writer] = {n: s for n, s in self._unused[writer].items() if n in used}

    def _keep(self, backup: Backup) -> None:
        """Keeps the objects that the backup has inherited."""
        if not backup.files & {BEGUN, COMPLETE}:
            return
        # Two writers of the base may have raced for its COMPLETE, so its id alone proves nothing.
        link = backup.link
        if link and self._kept.get(link.base_id) in (_ANY_CONTENT, link.base_content):
            self._kept[backup.backup_id] = _ANY_CONTENT
            return
        try:
            file = COMPLETE if COMPLETE in backup.files else BEGUN
            manifest = self._repository.manifest(backup, file)
            segments = set(manifest.segments.values()) - self._read
            for name in self._objects_of(backup, segments):
                self._unused.get(name.partition("/")[0], {}).pop(name, None)
            self._read |= segments
            self._kept[backup.backup_id] = content_of(manifest)
        except (NotFoundError, CorruptError) as error:
            now = self._repository.anew(backup)
            if now == [backup]:
                self._repository.mark_damaged(backup)
                raise CorruptError(
                    f"No space was freed, because it is unknown which objects backup "
                    f"'{backup.name}' needs. {error.message}",
                    f"Repair or delete {backup.unique_name}, and repeat this deletion.",
                ) from None
            if now and DELETING not in now[0].files:  # it was completed meanwhile
                self._keep(now[0])

    def _objects_of(self, backup: Backup, segments: set[Segment]) -> Iterator[str]:
        yield from (segment.name for segment in segments)
        for index in in_order(lambda segment: self._repository.index(backup, segment), segments):
            yield from index.pack_blocks
