"""The reader's side of the marks (marks.py): it keeps a backup for as long as it reads it.

A reader that may not write to the repository leaves its lease with the cluster. One that can do
neither reads all the same, and fails if the backup is deleted. Calls block and raise CurveError.
"""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Iterator

from curve_py.backup import marks
from curve_py.backup.layout import COMPLETE, DELETING, Backup
from curve_py.backup.notes import ClusterNotes
from curve_py.backup.reader import missing_as_away
from curve_py.backup.repository import Repository
from curve_py.errors import ConflictError, CurveError, NotFoundError, UnavailableError

RENEW_SECONDS = 60.0
DECISION_SECONDS = 60.0  # a deleter whose lease is older than this was killed
_NOTE_SECONDS = 10.0  # a new leader of the metaservers has forgotten the leases
_LOOK_SECONDS = 0.2


class DeletedError(ConflictError):
    """The backup is gone, which says nothing about its integrity."""


@contextlib.contextmanager
def reading(
    repository: Repository, notes: ClusterNotes, backup: Backup, purpose: str
) -> Iterator[None]:
    """Only a forced deletion takes the backup during the block. Raises DeletedError."""
    lease = _Lease(repository, notes, backup, purpose)
    try:
        lease.take()
        await_deleters(repository, backup, lease.name)
        yield
    except NotFoundError:
        check_kept(repository, backup)
        raise
    finally:
        lease.release()


def await_deleters(repository: Repository, backup: Backup, reader: str) -> None:
    """Follows the writing of a mark, which a deleter may just have missed. Raises DeletedError."""
    found = marks.marks_in(check_kept(repository, backup))
    deleters = {
        each
        for each, written_at in found.items()
        if marks.purpose_of(each) == marks.DELETE
        and reader in found
        and found[reader] - written_at < DECISION_SECONDS
    }
    deadline = time.monotonic() + DECISION_SECONDS
    while deleters and time.monotonic() < deadline:
        time.sleep(_LOOK_SECONDS)
        deleters &= marks.marks_in(check_kept(repository, backup)).keys()


def check_kept(repository: Repository, backup: Backup) -> marks.Times:
    """Raises DeletedError if a deletion has begun. Returns the listing that has shown none."""
    times = repository.times(backup)
    if DELETING in times or COMPLETE not in times:
        with missing_as_away():
            repository.check_present()
        raise _deleted(backup)
    return times


def _deleted(backup: Backup) -> DeletedError:
    return DeletedError(
        f"Backup '{backup.name}' was deleted before it was read to its end.",
        "Choose another one: curve backup list. A reader keeps its backup only if it may write "
        "to the repository, or to the cluster that deletes.",
    )


class _Lease:
    """A thread renews it, so a low rate or a slow disk does not let it expire."""

    def __init__(
        self, repository: Repository, notes: ClusterNotes, backup: Backup, purpose: str
    ) -> None:
        self.name = marks.new_lease(purpose)
        self._repository, self._notes, self._backup = repository, notes, backup
        self._next_write = 0.0
        self._is_written = self._is_noted = False
        self._released = threading.Event()
        self._thread = threading.Thread(target=self._keep, name="backup-lease", daemon=True)

    def take(self) -> None:
        self._write()
        try:
            self._note()
        except ConflictError:
            raise _deleted(self._backup) from None
        self._thread.start()

    def release(self) -> None:
        self._released.set()
        if self._thread.is_alive():
            self._thread.join()  # no renewal may arrive after the removal
        marks.drop_lease(self._repository.objects, self._backup, self.name)
        if self._is_noted:
            with contextlib.suppress(CurveError):
                self._notes.note_reader(self._backup, self.name, ended=True)

    def _keep(self) -> None:
        while not self._released.wait(_NOTE_SECONDS):
            if time.monotonic() >= self._next_write:
                self._write(is_renewal=True)
            with contextlib.suppress(ConflictError):  # the reading fails by itself
                self._note()

    def _write(self, *, is_renewal: bool = False) -> None:
        objects, backup = self._repository.objects, self._backup
        self._is_written, self._next_write = False, time.monotonic() + RENEW_SECONDS
        try:
            # A renewal must not create the folder of a deleted backup, or an unmounted one, anew.
            if not is_renewal or COMPLETE in marks.times_of(objects, backup):
                marks.write_lease(objects, backup, self.name)
                self._is_written = True
        except UnavailableError:
            self._next_write = 0.0
        except CurveError:
            pass  # the repository may be read-only or full

    def _note(self) -> None:
        """Raises ConflictError if the cluster has admitted a deletion."""
        if self._is_written:
            return
        try:
            self._notes.note_reader(self._backup, self.name)
            self._is_noted = True
        except ConflictError:
            raise
        except CurveError:
            pass  # a backup must be readable while its cluster is down
