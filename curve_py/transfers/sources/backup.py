"""A backup as the source of a load, which marks it as being read, or as damaged. Calls block."""

from __future__ import annotations

import contextlib
import copy
import math
import threading
import time
from collections.abc import Iterator
from functools import partial

from curve_py.backup import unreadable
from curve_py.backup.damage import mark_affected
from curve_py.backup.keys import parse_key
from curve_py.backup.named import Call
from curve_py.backup.notes import ClusterNotes
from curve_py.backup.reader import BackupReader, Piece, Step, missing_as_away
from curve_py.backup.reading import DeletedError, await_deleters, check_kept
from curve_py.backup.repository import Repository, check_complete
from curve_py.errors import CurveError
from curve_py.proto import transfer_pb2 as pb

_MARK_AGAIN_SECONDS = 30.0


class BackupSource(BackupReader):
    def __init__(self, source: pb.LoadSource, transfer: pb.Transfer, call: Call) -> None:
        with missing_as_away():
            repository = Repository(source.url, source.secrets)
        repository.patience = lambda request: request()  # the job repeats, and reports the cause
        repository.suspect_seconds = unreadable.LOAD_SUSPECT_SECONDS
        backup = repository.find(source.version)
        check_complete(backup)
        data_key = parse_key(source.secrets.data_key) if source.secrets.data_key else None
        check_backup = partial(check_kept, repository, backup)
        super().__init__(repository, backup, repository.manifest(backup), data_key, check_backup)
        self._reader = f"{transfer.started_at_ms}@{transfer.name}"
        self._notes = ClusterNotes(repository, call)
        self._reporting = threading.Lock()
        self._marking = threading.Lock()  # no mark may arrive after the release
        self._next_mark = 0.0
        self._mark()
        try:
            await_deleters(repository, backup, self._reader)
        except DeletedError:
            self.release()
            raise

    def pieces(self, step: Step, end: int) -> Iterator[Piece]:
        self._mark()
        return super().pieces(step, end)

    def _note_flaw(self, number: int, name: str) -> None:
        """The first one fails the load, so it is reported at once."""
        with self._reporting, contextlib.suppress(CurveError):
            if not self.flaws:
                super()._note_flaw(number, name)
                patient = copy.copy(self._repository)
                patient.patience = unreadable.until_judged
                patient.suspect_seconds = unreadable.SUSPECT_SECONDS
                self._notes.report(mark_affected(patient, self._backup, self.flaws))

    def _mark(self) -> None:
        """A failure does not stop the restore, because the repository may be read-only or full."""
        if time.monotonic() < self._next_mark:
            return
        with self._marking, contextlib.suppress(CurveError):
            if time.monotonic() >= self._next_mark:
                self._next_mark = time.monotonic() + _MARK_AGAIN_SECONDS
                cluster = self._notes.incarnation(self._backup.volume)
                self._repository.mark_reader(self._backup, self._reader, cluster)
                self._next_mark = math.inf

    def release(self) -> None:
        """No worker will read the backup for this load again."""
        with self._marking, contextlib.suppress(CurveError):
            self._next_mark = math.inf
            self._repository.unmark_reader(self._backup, self._reader)
