"""The backups in a repository as users see them. Nothing here needs a cluster."""

from __future__ import annotations

import builtins
import os
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from curve_py.backup.damage import Flaws, mark_affected
from curve_py.backup.documents import SEGMENT_BYTES, Frame, Manifest
from curve_py.backup.keys import read_key
from curve_py.backup.notes import ClusterNotes
from curve_py.backup.parallel import Throttle, in_order
from curve_py.backup.reader import BackupReader, data_key_of, runs_of
from curve_py.backup.repository import BEGUN, COMPLETE, DAMAGED, Backup, Repository, check_complete
from curve_py.errors import ConflictError, CorruptError, CurveError, ExistsError, NotFoundError
from curve_py.files import sync_folder
from curve_py.sizes import parse_rate
from curve_py.sources.source import Range
from curve_py.sources.zeros import block_runs
from curve_py.types import BLOCK_BYTES
from curve_py.user_files import expand_home

if TYPE_CHECKING:
    from curve_py.client import Cluster

Progress = Callable[[int, int], None]  # bytes that are done, and their total
_MARK_TRIES, _MARK_PAUSE_SECONDS = 10, 0.2
_UNRECORDED = (
    "This damage could be recorded neither in the repository nor in the volume's cluster, so new "
    "backups may build on it. Verify again with the right to write to one of them."
)


@dataclass(frozen=True, slots=True)
class BackupInfo:
    name: str  # VOLUME@SNAPSHOT
    backup_id: str  # VOLUME@ID names it too
    state: str  # complete, incomplete, deleting; damaged: an object is missing or corrupt
    size_bytes: int = 0  # of the volume
    data_bytes: int = 0  # of its blocks that are not zero
    stored_bytes: int = 0  # that it added to the repository
    taken_at_ms: int = 0  # of the snapshot
    written_at_ms: int = 0
    base: str = ""  # the backup with which it shares unchanged blocks; it may be deleted
    encrypted: bool = False
    schedule: str = ""
    group: str = ""
    of_share: bool = False
    labels: Mapping[str, str] = field(default_factory=dict)
    copied_at_ms: int = 0  # not 0: a copy of the cluster wrote it, which began at this time


class BackupCatalog:
    """The backups at a URL. Every method blocks, and raises CurveError or OSError."""

    def __init__(self, url: str, cluster: Cluster | None = None) -> None:
        """`cluster` is told of damage, and is asked for its restores before a deletion."""
        self._repository = Repository(url)
        self._notes = ClusterNotes(self._repository, cluster.client.call if cluster else None)

    def list(self, volume: str = "") -> builtins.list[BackupInfo]:
        """Returns the backups of one volume or of all, by volume and oldest first."""
        return list(in_order(self._info, self._repository.backups(volume)))

    def get(self, name: str) -> BackupInfo:
        """Returns the backup "VOLUME@SNAPSHOT"."""
        return self._info(self._repository.find(name))

    def delete(self, name: str, *, force: bool = False) -> None:
        """Deletes the backup and frees what no other backup uses. A backup from which a volume is
        being loaded is deleted only with `force`.
        """
        repository = self._repository
        # A worker removes its mark a moment after the load is done.
        for tries_left in reversed(range(_MARK_TRIES)):
            attempts = repository.attempts(repository.find(name))
            try:
                self._notes.delete(attempts, force=force)
                return
            except ConflictError:
                if not tries_left:
                    raise
                time.sleep(_MARK_PAUSE_SECONDS)

    def verify(
        self,
        name: str,
        *,
        key_file: Path | str | None = None,
        rate: int | str = 0,
        progress: Progress = lambda done, total: None,
    ) -> builtins.list[str]:
        """Reads the whole backup, and returns a sentence for each missing or corrupt object. An
        encrypted backup needs no key for that; with `key_file`, it is also decrypted. Damage is
        recorded, so that no new backup builds on it, until the backup passes again.
        """
        key, throttle = read_key(key_file), Throttle(parse_rate(rate))
        backup = self._repository.find(name)
        try:
            check_complete(backup)
            self._repository.manifest(backup, BEGUN)
            manifest = self._repository.manifest(backup)
        except ConflictError as error:
            return [error.message]
        except CorruptError as error:
            return [error.message, *self._record_damage(backup, {})]
        data_key = data_key_of(manifest, key) if key else None
        reader = BackupReader(self._repository, backup, manifest, data_key)
        problems: list[str] = []

        def packs() -> Iterator[tuple[int, list[Frame]]]:
            for number in sorted(manifest.segments):
                try:
                    yield from ((number, run) for run in runs_of(reader.frames(number)))
                except CorruptError as error:
                    problems.append(error.message)

        def check(pack: tuple[int, list[Frame]]) -> int:
            number, frames = pack
            throttle.admit(sum(frame.length for frame in frames))
            try:
                with reader.noting_flaw(number, frames[0].pack):
                    for frame, stored in reader.fetch(frames):
                        if data_key or not manifest.encryption:
                            reader.decode(frame, stored)
            except CorruptError as error:
                problems.append(error.message)
            return sum(frame.live.bit_count() for frame in frames) * BLOCK_BYTES

        done_bytes, total_bytes = 0, _data_bytes(manifest)
        try:
            with closing(in_order(check, packs(), throttle=throttle)) as sizes:
                for size in sizes:
                    progress(done_bytes := done_bytes + size, total_bytes)
        finally:
            unrecorded = self._record_damage(backup, reader.flaws) if reader.flaws else []
        if not problems:
            with suppress(CurveError):
                if backup.is_damaged:
                    self._repository.objects.delete(backup.key(DAMAGED))
                self._notes.report({}, [backup.unique_name])
        return sorted(problems) + unrecorded

    def restore_to_file(
        self,
        name: str,
        path: Path | str,
        *,
        key_file: Path | str | None = None,
        rate: int | str = 0,
        skip_damaged: bool = False,
        progress: Progress = lambda done, total: None,
    ) -> builtins.list[tuple[int, int]]:
        """Writes the backup into a new, sparse raw file, which appears only when it is whole. With
        `skip_damaged`, unreadable ranges stay zero, and are returned as (offset, length).
        """
        path, throttle = expand_home(path), Throttle(parse_rate(rate))
        if os.path.lexists(path):
            raise ExistsError(f"{path} exists.", "Name a new file, or remove this one first.")
        if not path.parent.is_dir():
            raise NotFoundError(f"There is no directory {path.parent}.", "Create it first.")
        backup = self._repository.find(name)
        if not (skip_damaged and COMPLETE in backup.files):
            check_complete(backup)
        manifest = self._repository.manifest(backup)
        data_key = data_key_of(manifest, read_key(key_file))
        reader = BackupReader(self._repository, backup, manifest, data_key)
        descriptor, fresh = tempfile.mkstemp(".partial", f"{path.name[:50]}.", path.parent)
        try:
            os.ftruncate(descriptor, reader.size_bytes)
            skipped = _write_out(reader, descriptor, throttle, skip_damaged, progress)
            os.fsync(descriptor)
            os.rename(fresh, path)
        finally:
            os.close(descriptor)
            Path(fresh).unlink(missing_ok=True)
            if reader.flaws:
                self._record_damage(backup, reader.flaws)
        sync_folder(path.parent)
        return skipped

    def _record_damage(self, backup: Backup, flaws: Flaws) -> builtins.list[str]:
        """Returns a sentence if that has failed."""
        is_recorded = False
        with suppress(CurveError):
            affected = mark_affected(self._repository, backup, flaws)
            is_recorded = all(affected.values())
            is_recorded |= self._notes.report(affected)
        return [] if is_recorded else [_UNRECORDED]

    def _info(self, backup: Backup) -> BackupInfo:
        info = partial(BackupInfo, backup.name, backup.backup_id)
        if (manifest := self._repository.readable_manifest(backup)) is None:
            return info("damaged" if backup.is_complete else backup.state)
        return info(
            "damaged" if backup.is_complete and backup.is_damaged else backup.state,
            size_bytes=manifest.snapshot.size_bytes,
            data_bytes=_data_bytes(manifest),
            stored_bytes=manifest.stored_bytes,
            taken_at_ms=manifest.snapshot.taken_at_ms,
            written_at_ms=manifest.written_at_ms,
            base=manifest.base,
            encrypted=manifest.encryption is not None,
            schedule=manifest.schedule,
            group=manifest.snapshot.group,
            of_share=manifest.snapshot.share,
            labels=manifest.snapshot.labels,
            copied_at_ms=manifest.copied_at_ms,
        )


def _data_bytes(manifest: Manifest) -> int:
    return sum(segment.blocks for segment in manifest.segments.values()) * BLOCK_BYTES


def _write_out(
    reader: BackupReader,
    descriptor: int,
    throttle: Throttle,
    skip_damaged: bool,
    progress: Progress,
) -> list[Range]:
    skipped: list[Range] = []
    tolerated = (CorruptError,) if skip_damaged else ()

    def windows() -> Iterator[Range]:
        for number in sorted(reader.segments):
            try:
                yield from reader.segment_ranges(number)
            except tolerated:
                start = number * SEGMENT_BYTES
                skipped.append((start, min(SEGMENT_BYTES, reader.size_bytes - start)))

    def copy(window: Range) -> int:
        offset, size = window
        throttle.admit(size)
        try:
            for start, run, is_zero in block_runs(reader.read(offset, size)):
                written = len(run) if is_zero else 0
                while written < len(run):
                    written += os.pwrite(descriptor, run[written:], offset + start + written)
        except tolerated:
            skipped.append(window)
        return offset + size

    with closing(in_order(copy, windows(), throttle=throttle)) as ends:
        for end in ends:
            progress(end, reader.size_bytes)
    progress(reader.size_bytes, reader.size_bytes)
    return sorted(skipped)
