"""Runs programs and waits for conditions. Every failure of the test bed is a `BedError`."""

from __future__ import annotations

import shlex
import subprocess
import sys
import time
from collections.abc import Callable, Mapping
from itertools import dropwhile
from pathlib import Path
from typing import TypeVar

T = TypeVar("T")
Word = str | int | Path

_ERROR_OUTPUT_MAX = 4000  # characters of a program's output that go into an error message


class BedError(Exception):
    """A step of the test bed failed. The message is meant for the user."""


class HopelessError(BedError):
    """A failure that waiting does not cure. It ends a `wait_for` at once."""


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
        words = list(dropwhile(lambda word: "=" in word, words[words.index("env") + 1 :]))
    return shlex.join(words)


def wait_for(
    what: str, probe: Callable[[], T], timeout_seconds: float = 600, interval_seconds: float = 2
) -> T:
    """Returns the first true result of `probe`. A `BedError` from `probe` means "not yet"."""
    deadline = time.monotonic() + timeout_seconds
    while True:
        last_error = ""
        try:
            if result := probe():
                return result
        except HopelessError:
            raise
        except BedError as error:
            last_error = f"; the last attempt failed: {error}"
        if time.monotonic() > deadline:
            raise BedError(f"waited {timeout_seconds} s for {what}{last_error}")
        time.sleep(interval_seconds)
