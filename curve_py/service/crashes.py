"""Counts the crashes of a service, so that `curve health` can name a crash loop.

A running service has a record file, which an orderly stop deletes. A start that finds the file
therefore follows a crash, and adds its time. A service that exits with an error leaves that in the
record's second line. The service reports the count itself (instance.py), so the count survives
every change of the metaservers' leader. A service runs also without a record.
Blocks briefly (disk).
"""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import json
import os
from pathlib import Path

from curve_py.base import clock
from curve_py.base.files import state_folder
from curve_py.base.types import CRASH_LOOP_SECONDS

LOOP_CRASHES = 3
CALM_SECONDS_MIN = 60
_KEPT_MAX = 100
_ERROR_CHARACTERS_MAX = 300
_POD_FOLDER = Path("/run/curve")  # the chart's emptyDir, which outlasts a container


def record_of(program: str, *identity: object) -> Path:
    """`identity` is the same at each start, and tells the service from others on this host."""
    is_pod = "KUBERNETES_SERVICE_HOST" in os.environ and _POD_FOLDER.is_dir()
    name = hashlib.sha256(ascii(identity).encode()).hexdigest()[:16]
    return (_POD_FOLDER if is_pod else state_folder()) / "crashes" / f"{program}-{name}.json"


class Crashes:
    """The recent crashes of this process's predecessors."""

    def __init__(self) -> None:
        self._record: Path | None = None
        self._count = 0
        self._calm_at = 0.0  # monotonic seconds
        self._exit_error = ""

    def note_start(self, record: Path) -> None:
        with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
            if not record.is_absolute():
                return
            record.parent.mkdir(parents=True, exist_ok=True)
            file = stack.enter_context(record.open("a+", encoding="utf-8", errors="replace"))
            fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB)  # a running twin has not crashed
            file.seek(0)
            earlier, _, error = file.read().partition("\n")
            self._exit_error = error[:_ERROR_CHARACTERS_MAX]
            times: list[int] = []
            with contextlib.suppress(ValueError, TypeError):
                now = clock.now_ms()
                recent = (
                    t for t in json.loads(earlier) if 0 <= now - t <= 1000 * CRASH_LOOP_SECONDS
                )
                times = [*recent, now][-_KEPT_MAX:]
            file.truncate(0)
            json.dump(times, file)
            file.flush()
            self._record, self._file, self._locked = record, file, stack.pop_all()
            if len(times) >= LOOP_CRASHES:
                # A slow loop must stay a finding between two of its crashes.
                seconds = max((times[-1] - times[-LOOP_CRASHES]) / 1000, CALM_SECONDS_MIN)
                self._count, self._calm_at = len(times), clock.monotonic() + seconds

    def note_error(self, message: str) -> None:
        """The process is about to exit with this error."""
        if self._record is not None:
            with contextlib.suppress(OSError):
                self._file.write(f"\n{message}")
                self._file.flush()

    def note_stop(self) -> None:
        if self._record is not None:
            with contextlib.suppress(OSError):
                self._record.unlink()
            self._locked.close()
        self._record, self._count = None, 0

    def in_loop(self) -> int:
        """The number of recent crashes, or 0 if they are no loop or the loop has ended."""
        return self._count if clock.monotonic() < self._calm_at else 0

    def exit_error(self) -> str:
        """During a loop, the error with which the last process exited. Empty after a real crash."""
        return self._exit_error if self.in_loop() else ""


OWN_CRASHES = Crashes()
