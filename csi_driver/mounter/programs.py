"""Runs the programs of the mount helper, and defines the error that its commands raise.

Invariant: a program gets no shell and no terminal, but its own process group, and a deadline.
Every call blocks; any thread.
"""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
from collections.abc import Mapping

from curve_py.linux.programs import signal_remark

_OUTPUT_MAX = 400

QUICK_SECONDS = 30.0
LONG_SECONDS = 600.0  # mkfs, growing, and the replay of a journal; the caller is gone by then
CHECK_SECONDS = 24 * 3600.0  # one that is killed amid repairs would begin anew, for ever


class CommandError(Exception):
    """A command failed. `kind` is failed, busy, missing, dead, timeout, occupied (something else is
    at the path), refused (the request cannot be met), damaged (the file system needs a repair),
    privilege, or limit (a file system has reached the largest size of its layout).
    """

    def __init__(self, kind: str, message: str, output: str = "") -> None:
        super().__init__(message)
        self.kind = kind
        self.message = message
        self.output = output  # all that a failed program has printed; `message` has only its end


def run(
    arguments: list[str],
    seconds: float,
    accepted: tuple[int, ...] = (0,),
    environment: Mapping[str, str] | None = None,
    script: str = "",
) -> tuple[int, str]:
    """Returns the exit code and the output; `script` is the input. Raises CommandError."""
    try:
        process = subprocess.Popen(
            arguments,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            errors="replace",
            start_new_session=True,
            env={**os.environ, "LC_ALL": "C", **(environment or {})},
        )
    except FileNotFoundError:
        raise CommandError("failed", f"The program {arguments[0]} is not installed.") from None
    try:
        output, complaint = process.communicate(script, timeout=seconds)
    except subprocess.TimeoutExpired:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.communicate(timeout=1.0)
        raise CommandError("timeout", f"{arguments[0]} took more than {seconds:g} s.") from None
    if process.returncode not in accepted:
        said = (complaint or output).partition("\nUsage: ")[0]
        said += signal_remark(arguments[0], process.returncode)
        message = f"{arguments[0]} failed ({process.returncode}): {summary(said)}"
        raise CommandError("failed", message, said)
    return process.returncode, output


def summary(output: str) -> str:
    """The end of a program's output, on one line."""
    return " ".join(output.split())[-_OUTPUT_MAX:]


def device_bytes(device: str) -> int:
    with open(device, "rb", buffering=0) as file:
        return file.seek(0, os.SEEK_END)
