"""Removes what a stopped share server has left in a cluster directory.

The folder share-server/ holds the server's mount points. A server that was killed leaves its shares
mounted there. Invariant: nothing is deleted through a mount. May block.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from pathlib import Path

from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import ConflictError
from curve_py.linux.programs import run_with_limit
from curve_py.local.processes import SHARE_SERVER

_UNMOUNT_SECONDS = 30.0


def ready_file(directory: ClusterDirectory) -> Path:
    return directory.run_dir / f"{SHARE_SERVER}.ready"


def unmount_shares(directory: ClusterDirectory) -> None:
    """Frees the agent's devices. Raises ConflictError if a mount stays."""
    for path in _mount_points(directory.path.resolve() / SHARE_SERVER):
        try:
            umount = run_with_limit(["umount", path], "", _UNMOUNT_SECONDS)
        except subprocess.TimeoutExpired:
            raise ConflictError(
                f"{path} cannot be unmounted, because its volume does not answer.",
                "Start the cluster with `curve up`, and run the command again.",
            ) from None
        if umount.returncode:
            raise ConflictError(
                f"{path} cannot be unmounted: {umount.stderr.strip()}",
                "Stop the programs that use it, and run the command again as root.",
            )


def remove_share_server_files(directory: ClusterDirectory) -> None:
    """Leaves the configuration and the log. Raises ConflictError, OSError."""
    if directory.config_file(SHARE_SERVER).exists():
        unmount_shares(directory)
        shutil.rmtree(directory.path / SHARE_SERVER, ignore_errors=True)
        ready_file(directory).unlink(missing_ok=True)


def _mount_points(folder: Path) -> list[Path]:
    """The mount points below the folder, the newest first."""
    table = subprocess.run(
        ["findmnt", "--list", "--json", "--output", "TARGET"], capture_output=True, check=True
    )
    mounts = json.loads(os.fsdecode(table.stdout))["filesystems"]
    paths = (Path(mount["target"]) for mount in reversed(mounts))
    return [path for path in paths if folder in path.parents]
