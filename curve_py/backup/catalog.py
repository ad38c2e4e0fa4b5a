"""The backups in a repository as users see them. Nothing here needs a cluster."""

from __future__ import annotations

import builtins
import copy
import os
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

from curve_py.backup.keys import read_key
from curve_py.backup.layout import COMPLETE, Backup
from curve_py.backup.marks import RESTORE
from curve_py.backup.named import Call, bind
from curve_py.backup.newest import to_delete, to_restore
from curve_py.backup.notes import ClusterNotes
from curve_py.backup.ownership import Asker
from curve_py.backup.parallel import Throttle, in_order
from curve_py.backup.patience import Patience
from curve_py.backup.raw_file import Progress, RawFile
from curve_py.backup.reader import BackupReader, data_key_of
from curve_py.backup.reading import check_kept, reading
from curve_py.backup.repository import Repository, check_complete
from curve_py.backup.verification import record_damage, verify
from curve_py.errors import (
    ConflictError,
    ExistsError,
    InvalidError,
    NotFoundError,
    UnsupportedError,
)
from curve_py.parsing.sizes import format_size, parse_rate
from curve_py.parsing.user_files import expand_home

if TYPE_CHECKING:
    from curve_py.service.meta_client import MetaClient

_MARK_TRIES, _MARK_PAUSE_SECONDS = 10, 0.2


@dataclass(frozen=True, slots=True)
class BackupInfo:
    name: str  # VOLUME@SNAPSHOT
    backup_id: str  # VOLUME@ID names it too
    state: str  # complete, incomplete, deleting; damaged: an object is missing or corrupt
    size_bytes: int = 0  # the volume's size
    data_bytes: int = 0  # the size of the volume's blocks that are not zero
    stored_bytes: int = 0  # the bytes that this backup added to the repository
    taken_at_ms: int = 0  # the time of the snapshot
    written_at_ms: int = 0
    base: str = ""  # the backup with which it shares unchanged blocks; it may be deleted
    encrypted: bool = False
    schedule: str = ""
    group: str = ""
    of_share: bool = False
    labels: Mapping[str, str] = field(default_factory=dict)
    copied_at_ms: int = 0  # not 0: a copy of the cluster wrote it, which began at this time
    cluster_id: str = ""  # the cluster that wrote the backup; empty before version 0.7.0
    cluster_name: str = ""


@dataclass(frozen=True, slots=True)
class BackupPage:
    backups: tuple[BackupInfo, ...]
    next: str | None  # `after` of the next page; None on the last


class Cluster(Protocol):
    """The part of `curve_py.client.Cluster` that a catalog uses."""

    @property
    def client(self) -> MetaClient: ...


class BackupCatalog:
    """The backups at a URL. Every method blocks, and raises CurveError or OSError."""

    def __init__(
        self,
        url: str,
        cluster: Cluster | None = None,
        *,
        tell: Callable[[str], None] = lambda sentence: None,
    ) -> None:
        """`cluster` is told of damage, and is asked for its readers before a deletion. With it,
        `url` may be a name, and a volume's name means that cluster's volume. `tell` learns why a
        verification or a restore waits, where a restore resumes, and if a backup is another's.
        """
        self._tell = tell
        self._call: Call | None = cluster.client.call if cluster else None
        self._repository = Repository(bind(url, self._call))
        self._notes = ClusterNotes(self._repository, self._call)

    @property
    def keeps_versions(self) -> bool:
        """Whether the bucket is versioned, so that deleted objects keep their space."""
        return self._repository.objects.keeps_versions

    def list(self, volume: str = "") -> builtins.list[BackupInfo]:
        """Returns the backups of one volume or of all, by volume and oldest first."""
        return list(in_order(self._info, self._repository.backups(volume)))

    def page(self, volume: str = "", *, after: str = "", limit: int = 100) -> BackupPage:
        """Returns up to `limit` backups, and reads no others. Pass the page's `next` as `after`
        until that is None. A deletion does not shift the later pages.
        """
        if limit < 1:
            raise InvalidError(f"A page of {limit} backups is empty.", "Ask for at least 1.")
        found = self._repository.page(volume, after, limit + 1)
        following = found[limit - 1].place if len(found) > limit else None
        return BackupPage(tuple(in_order(self._info, found[:limit])), following)

    def get(self, name: str) -> BackupInfo:
        """Returns the backup "VOLUME@SNAPSHOT"."""
        return self._info(self._repository.find(name))

    def newest(self, volume: str) -> BackupInfo:
        """Returns the backup that a restore of "VOLUME" takes: its newest complete one."""
        asker = Asker.of(self._call, volume)
        return self._info(to_restore(self._repository, volume, asker, self._tell))

    def delete(self, name: str, *, force: bool = False) -> int:
        """Deletes the backup and what no other backup uses, and returns the bytes of that. A backup
        that is being restored or verified is deleted only with `force`.
        """
        repository, asker = self._repository, Asker.of(self._call, name)
        backup = to_delete(repository, name, asker)
        self._tell_whose(asker, backup)
        name = backup.unique_name
        # A worker removes its mark a moment after the load is done.
        for _ in range(_MARK_TRIES - 1):
            attempts = repository.attempts(repository.find(name))
            with suppress(ConflictError):
                return self._notes.delete(attempts, force=force)
            time.sleep(_MARK_PAUSE_SECONDS)
        return self._notes.delete(repository.attempts(repository.find(name)), force=force)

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
        repository = self._patient(throttle)
        backup = repository.find(name)
        return verify(repository, self._notes, backup, throttle, progress, key)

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
        """Writes the backup into a new, sparse raw file, which appears only when it is whole. A
        repeated call resumes. With `skip_damaged`, unreadable ranges stay zero, and are returned as
        (offset, length).
        """
        path, throttle = expand_home(path), Throttle(parse_rate(rate))
        if os.path.lexists(path):
            raise ExistsError(f"{path} exists.", "Name a new file, or remove this one first.")
        if not path.parent.is_dir():
            raise NotFoundError(f"There is no directory {path.parent}.", "Create it first.")
        repository = self._patient(throttle)
        asker = Asker.of(self._call, name)
        backup = to_restore(repository, name, asker, self._tell)
        if not (skip_damaged and COMPLETE in backup.files):
            check_complete(backup)
        with ExitStack() as stack:
            check_backup: Callable[[], object] = repository.check_present
            if backup.state != "deleting":  # otherwise it saves what a deletion has left
                stack.enter_context(reading(repository, self._notes, backup, RESTORE))
                check_backup = partial(check_kept, repository, backup)
            manifest = repository.manifest(backup)
            if remark := asker.remark(backup, manifest):
                self._tell(remark)
            data_key = data_key_of(manifest, read_key(key_file), repository.name)
            reader = BackupReader(repository, backup, manifest, data_key, check_backup)
            try:
                with closing(RawFile(path, reader)) as file:
                    if file.done_bytes:
                        self._tell(f"An earlier restore resumes at {format_size(file.done_bytes)}.")
                    return file.write(throttle, skip_damaged, progress)
            finally:
                if reader.flaws:
                    record_damage(self._repository, self._notes, backup, reader.flaws)

    def _tell_whose(self, asker: Asker, backup: Backup) -> None:
        with suppress(UnsupportedError):  # a newer cluster shares the repository
            manifest = self._repository.readable_manifest(backup) if asker.cluster else None
            if manifest and (remark := asker.remark(backup, manifest)):
                self._tell(remark)

    def _patient(self, throttle: Throttle) -> Repository:
        repository = copy.copy(self._repository)
        repository.patience = Patience(self._tell, throttle.stopped)
        return repository

    def _info(self, backup: Backup) -> BackupInfo:
        # An unfinished backup has written more than its manifest knows.
        own_bytes = 0 if backup.is_complete else self._repository.own_bytes(backup)
        if (manifest := self._repository.readable_manifest(backup)) is None:
            state = "damaged" if backup.is_complete else backup.state
            return BackupInfo(backup.name, backup.backup_id, state, stored_bytes=own_bytes)
        if self._repository.objects.ignores_case:
            backup = backup.named_as(manifest.snapshot.name)
        return BackupInfo(
            backup.name,
            backup.backup_id,
            "damaged" if backup.is_complete and backup.is_damaged else backup.state,
            size_bytes=manifest.snapshot.size_bytes,
            data_bytes=manifest.data_bytes,
            stored_bytes=manifest.stored_bytes if backup.is_complete else own_bytes,
            taken_at_ms=manifest.snapshot.taken_at_ms,
            written_at_ms=manifest.written_at_ms,
            base=manifest.base,
            encrypted=manifest.encryption is not None,
            schedule=manifest.schedule,
            group=manifest.snapshot.group,
            of_share=manifest.snapshot.share,
            labels=manifest.snapshot.labels,
            copied_at_ms=manifest.copied_at_ms,
            cluster_id=manifest.cluster.id if manifest.cluster else "",
            cluster_name=manifest.cluster.name if manifest.cluster else "",
        )
