"""Runs programs and waits for conditions. Every failure of the test bed is one of FAILURES."""

from __future__ import annotations

import functools
import shlex
import subprocess
import sys
from collections.abc import Mapping
from itertools import dropwhile
from pathlib import Path

from harness.wait import WaitTimeoutError, eventually

Word = str | int | Path

_ERROR_OUTPUT_MAX = 4000  # characters of a program's output that go into an error message


class BedError(Exception):
    """A step of the test bed failed. The message is meant for the user."""


class HopelessError(Exception):
    """A failure that waiting does not cure. It ends a wait at once."""


FAILURES = (BedError, HopelessError, WaitTimeoutError)

eventually_on_bed = functools.partial(
    eventually, seconds=600, pause_seconds=2, retry_on=(BedError, WaitTimeoutError)
)


def note(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def run(
    *command: Word,
    stdin: str = "",
    environment: Mapping[str, str] | None = None,
    directory: Path | None = None,
    timeout_seconds: float | None = None,
    check: bool = True,
) -> str:
    """Returns the command's standard output. With `check`, a non-zero exit is a `BedError`."""
    words = [str(word) for word in command]
    try:
        result = subprocess.run(
            words,
            input=stdin,
            env=environment,
            cwd=directory,
            timeout=timeout_seconds,
            capture_output=True,
            text=True,
            errors="replace",
        )
    except FileNotFoundError:
        raise BedError(f"{words[0]} is not installed; run tools/install-deps") from None
    except subprocess.TimeoutExpired:
        raise BedError(f"{_shown(words)} did not finish in {timeout_seconds} s") from None
    if check and result.returncode != 0:
        output = (result.stdout + result.stderr)[-_ERROR_OUTPUT_MAX:].rstrip()
        raise BedError(f"{_shown(words)} exited with {result.returncode}:\n{output}")
    return result.stdout


def _shown(words: list[str]) -> str:
    """Returns a command as a user would type it, without the prefix that enters a machine."""
    if words[0] == "nsenter" and "env" in words:
        words = list(
            dropwhile(lambda word: "=" in word or word == "-i", words[words.index("env") + 1 :])
        )
    return shlex.join(words)
