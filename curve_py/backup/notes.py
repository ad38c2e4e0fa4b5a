"""Exchanges with a cluster what marks in a repository cannot always tell: restores and damage.

A user with read-only credentials can set no mark, and `curve health` reads no repository. Without a
cluster, only the marks count. Calls block and raise CurveError.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from curve_py.backup.layout import Backup
from curve_py.backup.named import Call
from curve_py.backup.parallel import in_order
from curve_py.backup.repository import Repository, being_restored
from curve_py.errors import CurveError, ForbiddenError
from curve_py.proto import transfer_pb2 as pb

_REMAINING_MAX = 8  # manifests that a deletion reads to find its volume's newest backup


class ClusterNotes:
    def __init__(self, repository: Repository, call: Call | None = None) -> None:
        self._repository, self._call = repository, call

    def report(self, damaged: Mapping[Backup, bool], intact: Sequence[str] = ()) -> bool:
        """`damaged` says whether each backup is marked, and `intact` has names like VOLUME@ID.
        Returns whether the cluster knows of all that damage now.
        """
        if not (damaged or intact):
            return True
        messages = [
            pb.DamagedBackup(
                backup=each.unique_name,
                name=each.name,
                marked=marked,
                chain=each.link.chain if each.link else "",
            )
            for each, marked in damaged.items()
        ]
        noted = self._update(damaged=messages, intact=intact) or pb.BackupNotes()
        return len(noted.damaged) == len(messages)

    def synchronize(self, directory: str) -> list[Backup]:
        """Brings the marks of a directory's backups and the cluster's notes into agreement.
        Returns the backups whose damage only the cluster knew.
        """
        repository = self._repository
        backups = {b.unique_name: b for b in repository.stored(directory) if b.state != "deleting"}
        noted = self._get(directory)
        for backup in backups.values():
            for reader in self._stale_readers(backup, noted):
                repository.unmark_reader(backup, reader)
        news = [backups[n.backup] for n in noted.damaged if not n.marked and n.backup in backups]
        damaged = {each: True for each in backups.values() if each.is_damaged}
        damaged |= {each: repository.mark_damaged(each) for each in news}
        here = (each.backup for each in noted.damaged if each.url == repository.url)
        self.report(damaged, [name for name in here if backups.get(name) not in damaged])
        return news

    def incarnation(self, directory: str) -> str:
        """What the cluster's loads write into their marks."""
        return self._get(directory).incarnation

    def _stale_readers(self, backup: Backup, noted: pb.BackupNotes) -> set[str]:
        """`noted` must be newer than the listing of `backup`, since a mark follows its load."""
        ended = {each.reader for each in noted.restores if each.ended}
        known = {each.reader for each in noted.restores}

        def is_forgotten(reader: str) -> bool:
            is_unknown = noted.has_all_restores and reader not in known
            return is_unknown and self._repository.is_reader_of(backup, reader, noted.incarnation)

        return {each for each in backup.readers if each in ended or is_forgotten(each)}

    @contextlib.contextmanager
    def deleting(self, backups: Sequence[Backup]) -> Iterator[dict[str, str]]:
        """Yields, by VOLUME@ID, a reader of each backup that the cluster restores. The cluster
        starts no restore of the others, unless the block raises.
        """
        if not (names := [each.unique_name for each in backups]):
            yield {}
            return
        noted = self._update(deleting=names) or self._get(backups[0].volume)
        try:
            yield {each.backup: each.reader for each in noted.restores if not each.ended}
        except Exception:
            with contextlib.suppress(CurveError):
                self._update(spared=names)
            raise

    def delete(self, backups: list[Backup], *, force: bool = False) -> int:
        """Like `Repository.delete`. Raises ConflictError if a backup is being restored."""
        noted = self._get(backups[0].volume) if backups else pb.BackupNotes()
        with self.deleting(backups) as restored:
            for backup in () if force else backups:
                marks = set(backup.readers) - self._stale_readers(backup, noted)
                if reader := restored.get(backup.unique_name) or min(marks, default=""):
                    raise being_restored(backup, reader)
            freed_bytes = self._repository.delete(backups)
        with contextlib.suppress(CurveError):
            if backups and self._call:
                self._report_deletion(backups)
        return freed_bytes

    def _report_deletion(self, backups: list[Backup]) -> None:
        names, remaining = [each.unique_name for each in backups], []
        with contextlib.suppress(CurveError):  # the cluster must learn of the deletion in any case
            remaining = self._remaining(backups[0])
        self._update(intact=names, deleted=names, deleted_name=backups[0].name, remaining=remaining)

    def _remaining(self, deleted: Backup) -> list[pb.RemainingBackup]:
        """The latest usable backups that may be of the same volume. The cluster chooses."""
        kin = [
            each
            for each in self._repository.stored(deleted.volume)
            if each.is_usable
            and not (each.link and deleted.link and each.link.chain != deleted.link.chain)
        ][-_REMAINING_MAX:]
        manifests = in_order(self._repository.readable_manifest, kin)
        return [
            pb.RemainingBackup(
                backup=backup.unique_name,
                taken_at_ms=manifest.snapshot.taken_at_ms,
                volume_uuid=manifest.snapshot.volume_uuid,
                copied_at_ms=manifest.copied_at_ms,
            )
            for backup, manifest in zip(kin, manifests, strict=True)
            if manifest
        ]

    def _get(self, volume: str) -> pb.BackupNotes:
        request = pb.GetBackupNotesRequest(backups_of=volume)
        return self._ask("GetBackupNotes", request) or pb.BackupNotes()

    def _update(self, **fields: Any) -> pb.BackupNotes | None:
        request = pb.UpdateBackupNotesRequest(url=self._repository.url, **fields)
        return self._ask("UpdateBackupNotes", request)

    def _ask(self, method: str, request: Any) -> pb.BackupNotes | None:
        with contextlib.suppress(ForbiddenError):
            return self._call(method, request) if self._call else None
        return None
