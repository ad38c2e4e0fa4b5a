"""Waiting for the exit of processes that need not be children of the test.

A process does not exit at once. Its command line vanishes first, and then its main thread becomes
a zombie. Its ports and files stay open until the last thread has ended, which can be seconds later
on a busy machine.
"""

import contextlib
import os
import signal
from pathlib import Path

from harness.wait import eventually


def has_exited(pid):
    try:
        state, *fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    except (FileNotFoundError, ProcessLookupError):
        return True
    thread_count = int(fields[16])
    return state in "ZX" and thread_count <= 1


def kill_and_wait(*pids):
    """Sends SIGKILL to all of them before it waits for any."""
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    eventually(lambda: all(map(has_exited, pids)), f"the exit of the processes {pids}")
