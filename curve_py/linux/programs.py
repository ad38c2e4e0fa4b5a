"""Runs the system's administration programs, and turns their failures into errors with a remedy.

Blocks, for at most three minutes per program.
"""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
from pathlib import Path

from curve_py.errors import CurveIoError, CurveTimeoutError, UnavailableError

_SECONDS_MAX = 180
_PACKAGES = {
    "sfdisk": "fdisk",
    "systemctl": "systemd",
    "udevadm": "udev",
    "useradd": "passwd",
    "ganesha.nfsd": "nfs-ganesha-vfs",
    "mkfs.xfs": "xfsprogs",
    "ip": "iproute2",
    "journalctl": "systemd",
}


def find_program(name: str) -> str:
    """Raises UnavailableError."""
    found = shutil.which(name, path=f"{os.environ.get('PATH', os.defpath)}:/usr/sbin:/sbin")
    if found is None:
        raise UnavailableError(
            f"There is no program {name} on this host.",
            f"Install the package {_PACKAGES.get(name, 'util-linux')}.",
        )
    return found


def run_program(
    name: str, *arguments: str | Path, stdin: str = "", check: bool = True
) -> subprocess.CompletedProcess[str]:
    """Raises CurveError; for an exit code other than 0 only with `check`."""
    shown = shlex.join([name, *map(str, arguments)])
    try:
        done = subprocess.run(
            [find_program(name), *arguments],
            input=stdin,
            capture_output=True,
            errors="replace",
            timeout=_SECONDS_MAX,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise CurveTimeoutError(
            f"`{shown}` did not finish within {_SECONDS_MAX} s.", "See the system's log."
        ) from None
    if check and done.returncode:
        raise CurveIoError(
            f"`{shown}` failed: {done.stderr.strip()}", "Remove the cause, and repeat the command."
        )
    return done
