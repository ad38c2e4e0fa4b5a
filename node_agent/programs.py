"""Runs what may wait for a device's I/O. The worker itself must not, or it could not be killed."""

from __future__ import annotations

import subprocess

_PROGRAM_SECONDS = 20.0


def succeeds(*command: str) -> bool:
    """A program that waits for a device cannot be killed, so it is left to exit by itself."""
    try:
        return subprocess.Popen(command).wait(_PROGRAM_SECONDS) == 0
    except subprocess.TimeoutExpired:
        return False
