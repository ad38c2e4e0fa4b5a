"""One run of a transfer in a worker: its thread, its retries and its report."""

from __future__ import annotations

import contextlib
import logging
import threading
from abc import ABC, abstractmethod
from collections.abc import Iterator
from typing import Any

from curve_py.backup.parallel import Throttle
from curve_py.base.backoff import Backoff
from curve_py.base.host_errors import explain
from curve_py.errors import CurveError, ErrorKind, InternalError
from curve_py.proto import transfer_pb2 as pb
from curve_py.transfers.jobs.room import Room
from curve_py.transfers.jobs.stalls import STALL_REMEDY, Watch, stall_message

_log = logging.getLogger(__name__)

_PAUSE_SECONDS_MIN, _PAUSE_SECONDS_MAX = 0.25, 5.0
_NO_ERROR = {"error": "", "error_kind": "", "remedy": ""}


class Job(ABC):
    """Any thread may call the public methods."""

    # The job waits for these to pass. Any other error fails it.
    passing = frozenset(
        {ErrorKind.UNAVAILABLE, ErrorKind.BUSY, ErrorKind.TIMEOUT, ErrorKind.FENCED}
    )

    def __init__(self, assignment: pb.TransferAssignment) -> None:
        self._assignment = assignment
        self._transfer = assignment.transfer
        self._throttle = Throttle(
            assignment.target.bytes_per_second or assignment.source.bytes_per_second
        )
        self.room = Room(self._throttle)  # for what it writes into the cluster
        self._watch = Watch()
        self._is_cancelled = False
        self._dismissed = threading.Event()
        self._lock = threading.Lock()
        self._report: dict[str, Any] = {"transfer_id": self._transfer.id, "run": assignment.run}
        self.thread = threading.Thread(target=self._run, daemon=True)

    def report(self) -> pb.TransferReport:
        with self._lock:
            report = pb.TransferReport(**self._report)
        if not (report.error or report.ended) and (need := self._watch.stalled_on()):
            report.error, report.remedy = stall_message(need), STALL_REMEDY
            report.error_kind = ErrorKind.TIMEOUT
        return report

    def stop(self, *, cancelled: bool = False) -> None:
        """Does not wait. Without `cancelled`, another worker may continue the transfer."""
        self._is_cancelled = cancelled
        self._dismissed.set()
        self._throttle.stopped.set()

    @abstractmethod
    def _attempt(self) -> None:
        """Does all the work that is left."""

    def _close(self) -> None:  # noqa: B027
        """Releases what the attempts have shared."""

    def _update(self, **fields: Any) -> None:
        with self._lock:
            if not self._report.get("ended"):
                self._report.update(fields)

    def _advance(self, **fields: Any) -> None:
        """Reports progress, which also shows that the last error has passed."""
        self._update(**_NO_ERROR, **fields)

    def _run(self) -> None:
        backoff = Backoff(_PAUSE_SECONDS_MIN, _PAUSE_SECONDS_MAX)
        while not self._throttle.stopped.is_set():
            with self._reporting_errors():
                self._attempt()
                self._advance(ended=True)
                self._throttle.stopped.set()
            self._throttle.stopped.wait(backoff.next_seconds())
        self._dismissed.wait()  # until then, the leader may not have committed the result
        with self._reporting_errors():
            self._close()

    @contextlib.contextmanager
    def _reporting_errors(self) -> Iterator[None]:
        try:
            yield
        except (CurveError, OSError, MemoryError) as error:
            self._note(explain(error))
        except Exception as error:
            failure = InternalError(f"The worker failed with {error!r}.", "See its log.")
            if not self._throttle.stopped.is_set() and failure.message != self.report().error:
                _log.exception("a transfer failed", extra={"task": self._transfer.id})
            self._note(failure)

    def _note(self, error: CurveError) -> None:
        if self._throttle.stopped.is_set():
            return
        is_final = error.kind not in self.passing
        if error.message != self.report().error:
            about = {"task": self._transfer.id, "error": str(error)}
            _log.info("a transfer failed" if is_final else "a transfer waits", extra=about)
        self._update(
            error=error.message, error_kind=error.kind, remedy=error.remedy, ended=is_final
        )
        if is_final:
            self._throttle.stopped.set()
