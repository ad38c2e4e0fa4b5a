"""What is dirty of devices that are going to be taken away is written to them first.

Programs do it: a thread of this process that waited for its own devices could not be killed
(native/export/apart.h). Blocks.
"""

from __future__ import annotations

import logging
import subprocess
import time
from collections.abc import Iterable
from pathlib import Path

_log = logging.getLogger(__name__)


def _holders(device: str) -> list[str]:
    """The file system of an encrypted volume is on a dm-crypt device over the agent's."""
    return [f"/dev/{each.name}" for each in Path("/sys/block", Path(device).name).glob("holders/*")]


def write_back(devices: Iterable[str], seconds: float) -> None:
    """Flushes the devices and the file systems on them, in any mount namespace.

    It returns after at most `seconds`. A flush that still waits then ends with its device.
    """
    deadline = time.monotonic() + seconds
    try:
        stacked = [each for device in devices for each in (*_holders(device), device)]
        programs = [subprocess.Popen(["blockdev", "--flushbufs", device]) for device in stacked]
        for program in programs:
            program.wait(max(0, deadline - time.monotonic()))
    except (OSError, subprocess.TimeoutExpired) as error:
        _log.error("not all devices are synced", extra={"error": str(error)})
