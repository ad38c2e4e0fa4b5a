"""Runs functions of tools/test-stages.sh, each in a process group of its own and with a log.

Thread: `run` may be called from several threads, and `interrupt` from a signal handler.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import subprocess
import time
from dataclasses import dataclass
from enum import Enum, auto
from pathlib import Path

_STEP_SECONDS_MAX = 3 * 3600  # A step that takes longer hangs, and has failed.
_CLEAN_UP_SECONDS = 120
_POLL_SECONDS = 0.2


class Outcome(Enum):
    PASSED = auto()
    FAILED = auto()
    UNAVAILABLE = auto()  # This machine cannot run it now, and the log's last line says why.
    INTERRUPTED = auto()


@dataclass(frozen=True)
class Ending:
    outcome: Outcome
    seconds: int
    log: Path

    def last_lines(self, count: int) -> str:
        return "\n".join(self.log.read_text(errors="replace").splitlines()[-count:])


class Steps:
    def __init__(self, root: Path, logs: Path) -> None:
        self._root, self._logs = root, logs
        self.is_interrupted = False

    def interrupt(self) -> None:
        self.is_interrupted = True

    def has_run(self, name: str) -> bool:
        return (self._logs / name / "log").exists()

    def run(self, name: str, *command: str, may_interrupt: bool = True) -> Ending:
        """Runs a function with its arguments. Its log and reports go into the folder `name`."""
        results = self._logs / name
        shutil.rmtree(results, ignore_errors=True)
        results.mkdir(parents=True)
        began = time.monotonic()
        with (results / "log").open("ab") as log:
            process = subprocess.Popen(
                [self._root / "tools/test", "--step", *command],
                env={**os.environ, "CURVE_RESULTS": str(results)},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                process_group=0,
            )
            outcome = self._await(process, began, may_interrupt)
            if process.poll() is None:
                _stop(process)
                log.write(f"\nStopped after {time.monotonic() - began:.0f} s.\n".encode())
        return Ending(outcome, round(time.monotonic() - began), results / "log")

    def _await(
        self, process: subprocess.Popen[bytes], began: float, may_interrupt: bool
    ) -> Outcome:
        while time.monotonic() - began < _STEP_SECONDS_MAX:
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(_POLL_SECONDS)
            status = process.returncode
            if may_interrupt and self.is_interrupted:
                return Outcome.INTERRUPTED
            if status == 0:
                return Outcome.PASSED
            if status is not None:
                return Outcome.UNAVAILABLE if status == os.EX_TEMPFAIL else Outcome.FAILED
        return Outcome.FAILED


def _stop(process: subprocess.Popen[bytes]) -> None:
    """SIGINT lets the tests' fixtures stop their servers and remove their devices."""
    with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
        os.killpg(process.pid, signal.SIGINT)
        process.wait(_CLEAN_UP_SECONDS)
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()
