"""When a process of this host began, which tells it from an earlier one with the same pid."""

from __future__ import annotations

import os
import time
from pathlib import Path


def is_running_since(pid: int, at_ms: int) -> bool:
    """Whether a process has had this pid since that time of the wall clock. True if in doubt."""
    try:
        os.kill(pid, 0)  # /proc may hide the processes of other users
        fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
    except OSError as error:
        return not isinstance(error, ProcessLookupError)
    age_seconds = time.clock_gettime(time.CLOCK_BOOTTIME) - int(fields[19]) / os.sysconf(
        "SC_CLK_TCK"
    )
    return fields[0] not in (b"Z", b"X") and time.time() - age_seconds <= at_ms / 1000
