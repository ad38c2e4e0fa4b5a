"""The mount helper's commands for NFS. All of them block; any thread.

A call on a hard NFS mount waits for as long as the server is away. Each such call therefore runs in
a program of its own, which is killed at its deadline. A waiting thread could not be ended, and
would keep the mount and its NFS client alive after the share has left the node.
"""

from __future__ import annotations

import errno
import os
from pathlib import Path

from csi_driver.mounter import mount_options
from csi_driver.mounter.programs import CommandError, run, summary

FILE_SYSTEM = "nfs4"


def mount_nfs(source: str, target: str, options: list[str], seconds: float) -> None:
    """Needs no mount.nfs, so `options` must have `addr`. Raises CommandError."""
    command = ["mount", "--internal-only", "--no-canonicalize", "-t", FILE_SYSTEM]
    try:
        run([*command, "-o", ",".join(options), source, target], seconds)
    except CommandError as error:
        if error.kind != "failed" or not error.output:
            raise
        raise CommandError("refused", _why_not_mounted(options, error.output)) from None


def _why_not_mounted(options: list[str], output: str) -> str:
    # The attempt has made the kernel load the module, if it has one.
    if FILE_SYSTEM not in Path("/proc/filesystems").read_text().split():
        return (
            "The kernel of this node has no NFS 4 client, so it cannot mount a share. Install the "
            "kernel modules nfs and nfsv4 on the node, or run the Pod on another node."
        )
    if unknown := mount_options.unknown_option(FILE_SYSTEM, options):
        return (
            f"A share is mounted over NFS, which refuses the mount option "
            f"'{mount_options.name_of(unknown)}' on this node. Correct mountOptions in the "
            "PersistentVolume, and in the StorageClass for new volumes."
        )
    said = summary(mount_options.without_values(output, options))
    return f"{said} Its options were {', '.join(map(mount_options.name_of, options))}."


def ask_nfs_server(target: str, seconds: float) -> None:
    """Calls statfs, which the NFS client never answers from its cache.

    Raises CommandError, which is "dead" if the server does not know the mounted directory.
    """
    try:
        run(["stat", "--file-system", "--format=%b", target], seconds)
    except CommandError as error:
        if os.strerror(errno.ESTALE) in error.output:
            raise CommandError("dead", error.message) from None
        raise
