"""Turns a loop device's write cache off and relaxes its throttle, and resets it on its release.

Every release of the agent opens its FUSE file with FOPEN_DIRECT_IO and answers only durable writes.
So "write through" is true also without the loop device's own direct I/O, and after a downgrade.
Invariant: that mode does not pass to the device's next user, whose flushes the kernel would drop.

The kernel waits for the requests in flight before it changes a setting, and a process cannot be
killed meanwhile. A shell therefore writes them. Functions block for a limited time; any thread.
"""

from __future__ import annotations

import contextlib
import logging
import subprocess
from pathlib import Path

from curve_py.linux.read_ahead import KERNEL_BYTES, SYSFS_REMEDY
from curve_py.linux.writeback_throttle import THROTTLE_DEFAULT, THROTTLE_RELAXED

_WAIT_SECONDS = 2.0
_IS_OURS = '{ read -r file <../loop/backing_file && [ "${file##*/}" = "curve:$1" ]; }'
# The request size from native/export/loop_device.cc marks a device that has not been reset yet.
_IS_MARKED = '{ read -r size <max_sectors_kb && [ "$size" = 512 ]; }'
_TUNE = f'{_IS_OURS} && echo "write through" >write_cache && {THROTTLE_RELAXED}'
# Older kernels do not take 0 for the default request size.
_RESET = f"""{_IS_OURS} || {_IS_MARKED} || exit
echo "write back" >write_cache
{THROTTLE_DEFAULT}
echo 0 >max_sectors_kb || cat max_hw_sectors_kb >max_sectors_kb
echo {KERNEL_BYTES >> 10} >../bdi/read_ahead_kb"""
_log = logging.getLogger(__name__)


def tune(entry: Path, uuid: str) -> None:
    """`entry` is below /sys/block. A failure is logged, and only makes fsync slower."""
    try:
        shell = _start(_TUNE, entry, uuid)
        if shell.wait(_WAIT_SECONDS) == 0:
            return
        extra = {"remedy": SYSFS_REMEDY}
    except subprocess.TimeoutExpired:
        shell.kill()  # it must not begin to write after a reset
        extra = {"error": "Its requests do not end.", "remedy": "See `curve health`."}
    except OSError as error:
        extra = {"error": str(error)}
    _log.warning(
        "a device still announces a write cache or throttles writeback",
        extra={"device": entry.name, **extra},
    )


def reset(entry: Path, uuid: str) -> None:
    """If the device's requests are stalled, the reset completes by itself when they end."""
    try:
        with contextlib.suppress(subprocess.TimeoutExpired):
            if entry.exists():
                _start(_RESET, entry, uuid).wait(_WAIT_SECONDS)
    except OSError as error:
        remedy = f"Run: echo write back >{entry}/queue/write_cache"
        _log.error("a loop device cannot be reset", extra={"error": str(error), "remedy": remedy})


def _start(script: str, entry: Path, uuid: str) -> subprocess.Popen[bytes]:
    command = ["/bin/sh", "-c", f'cd -P "$0/queue" || exit; {script}', str(entry), uuid]
    quiet = subprocess.DEVNULL
    return subprocess.Popen(command, stdin=quiet, stdout=quiet, stderr=quiet)
