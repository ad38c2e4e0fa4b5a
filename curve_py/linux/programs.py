"""Runs the system's administration programs, and turns their failures into errors with a remedy.

Blocks, for at most three minutes per program, also if the program cannot be killed.
"""

from __future__ import annotations

import contextlib
import os
import shlex
import shutil
import signal
import subprocess
import threading
from collections.abc import Sequence
from pathlib import Path
from typing import Any, AnyStr

from curve_py.errors import CurveIoError, CurveTimeoutError, UnavailableError
from curve_py.linux.distribution import install_remedy

SECONDS_MAX = 180


def find_program(name: str) -> str:
    """Raises UnavailableError."""
    return find_programs(name)[0]


def find_programs(*names: str) -> list[str]:
    """Raises UnavailableError, which names all that are missing."""
    path = f"{os.environ.get('PATH', os.defpath)}:/usr/sbin:/sbin"
    found = {name: shutil.which(name, path=path) or "" for name in names}
    if missing := [name for name in names if not found[name]]:
        raise UnavailableError(
            f"There is no program {' or '.join(missing)} on this host.",
            install_remedy(*(Path(name).name for name in missing)),
        )
    return list(found.values())


def signal_remark(program: str | Path, returncode: int) -> str:
    """A line that names the signal which has ended the program, or "" if it exited by itself."""
    if returncode >= 0:
        return ""
    name = signal.strsignal(-returncode)
    return f"{Path(program).name} was ended by signal {-returncode} ({name}).\n"


def run_with_limit(
    command: Sequence[str | Path], stdin: AnyStr, seconds: float, **options: Any
) -> subprocess.CompletedProcess[AnyStr]:
    """Like subprocess.run with captured output, but does not wait for a program that it has killed,
    which may be in uninterruptible sleep. `stderr` begins with the `signal_remark`.
    Raises OSError, subprocess.TimeoutExpired.
    """
    pipe, errors = subprocess.PIPE, "replace" if isinstance(stdin, str) else None
    child: subprocess.Popen[Any] = subprocess.Popen(
        command, stdin=pipe, stdout=pipe, stderr=pipe, errors=errors, **options
    )
    try:
        output, complaint = child.communicate(stdin, timeout=seconds)
    except BaseException:
        child.kill()
        for stream in filter(None, (child.stdin, child.stdout, child.stderr)):
            with contextlib.suppress(OSError):
                stream.close()
        threading.Thread(target=child.wait, daemon=True).start()
        raise
    if remark := signal_remark(command[0], child.returncode):
        complaint = (remark if isinstance(stdin, str) else remark.encode()) + complaint
    return subprocess.CompletedProcess(command, child.returncode, output, complaint)


def run_program(
    name: str,
    *arguments: str | Path,
    stdin: str = "",
    check: bool = True,
    seconds: float = SECONDS_MAX,
) -> subprocess.CompletedProcess[str]:
    """Raises CurveError; for an exit code other than 0 only with `check`."""
    shown = shlex.join([name, *map(str, arguments)])
    try:
        done = run_with_limit([find_program(name), *arguments], stdin, seconds)
    except subprocess.TimeoutExpired:
        raise CurveTimeoutError(
            f"`{shown}` did not finish within {seconds:g} s.", "See the system's log."
        ) from None
    if check and done.returncode:
        raise CurveIoError(
            f"`{shown}` failed: {done.stderr.strip()}", "Remove the cause, and repeat the command."
        )
    return done
