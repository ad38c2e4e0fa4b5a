"""Exchanges with a cluster what marks in a repository cannot always tell: readers and damage.

A user with read-only credentials can set no mark, and `curve health` reads no repository. Without a
cluster, only the marks count. Calls block and raise CurveError.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from curve_py.backup.layout import Backup
from curve_py.backup.marks import being_read, purpose_of
from curve_py.backup.named import Call
from curve_py.backup.parallel import in_order
from curve_py.backup.repository import Repository
from curve_py.errors import CorruptError, CurveError, ForbiddenError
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
        """Returns the value that the cluster's loads write into their marks."""
        return self._get(directory).incarnation

    def _stale_readers(self, backup: Backup, noted: pb.BackupNotes) -> set[str]:
        """`noted` must be newer than the listing of `backup`, since a mark follows its load."""
        ended = {each.reader for each in noted.restores if each.ended}
        known = {each.reader for each in noted.restores}

        def is_forgotten(reader: str) -> bool:
            is_unknown = noted.has_all_restores and reader not in known and not purpose_of(reader)
            return is_unknown and self._repository.is_reader_of(backup, reader, noted.incarnation)

        return {each for each in backup.readers if each in ended or is_forgotten(each)}

    def note_reader(self, backup: Backup, lease: str, *, ended: bool = False) -> None:
        """Takes, renews or ends a lease. Raises ConflictError if a deletion came first."""
        self._update(reading=pb.BackupRestore(backup=backup.unique_name, reader=lease, ended=ended))

    @contextlib.contextmanager
    def _deleting(self, backups: Sequence[Backup]) -> Iterator[dict[str, str]]:
        """Yields, by VOLUME@ID, a reader of each backup that the cluster knows one of. The cluster
        admits no reader of the others, unless the block raises.
        """
        if not (names := [each.unique_name for each in backups]):
            yield {}
            return
        noted = self._update(deleting=names) or self._get(backups[0].volume)
        try:
            yield {each.backup: each.reader for each in noted.restores if not each.ended}
        except Exception:
            self._spare(backups)
            raise

    def _spare(self, backups: Sequence[Backup]) -> None:
        with contextlib.suppress(CurveError):
            self._update(spared=[each.unique_name for each in backups])

    def _ended_loads(self, backups: Sequence[Backup]) -> set[str]:
        if not (marked := [each for each in backups if each.readers]):
            return set()
        noted = self._get(marked[0].volume)
        return {reader for each in marked for reader in self._stale_readers(each, noted)}

    def delete_unread(self, backups: list[Backup], *, thorough: bool) -> list[Backup]:
        """Deletes those that have no reader, and returns the others."""
        ended = self._ended_loads(backups)
        spared = [each for each in backups if each.state != "deleting" and _load_of(each, ended)]
        rest = [each for each in backups if each not in spared]

        def spare(backup: Backup, _reader: str) -> None:
            spared.append(backup)
            self._spare([backup])

        with self._deleting(rest) as read:
            spared += (each for each in rest if each.unique_name in read)
            unread = [each for each in rest if each.unique_name not in read]
            # The sweep has marked the backup that is in its way. The deletion stays unfinished
            # until that backup expires too, and must not fail the runs that replace it.
            with contextlib.suppress(CorruptError):
                self._repository.delete(unread, thorough=thorough, ended=ended, spare=spare)
        return spared

    def delete(self, backups: list[Backup], *, force: bool = False) -> int:
        """Like `Repository.delete`. Raises ConflictError if a backup is being read."""
        ended = self._ended_loads(backups)
        with self._deleting(backups) as read:
            for backup in () if force else backups:
                if reader := read.get(backup.unique_name) or _load_of(backup, ended):
                    raise being_read(backup, reader)
            freed_bytes = self._repository.delete(backups, force=force, ended=ended)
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


def _load_of(backup: Backup, ended: set[str]) -> str:
    """The mark of a load does not expire, so a listing is enough to spare its backup."""
    return next((each for each in backup.readers if not purpose_of(each) and each not in ended), "")
