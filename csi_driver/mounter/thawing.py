"""Thaws a file system that a backup's hook has frozen and never released.

Linux keeps a frozen file system after its last unmount, so its device could be neither detached
nor mounted anew. Invariant: a live file system stays frozen while another Pod has it, because that
Pod's backup may be running. Everything here blocks.
"""

from __future__ import annotations

import contextlib
import fcntl

from csi_driver.mounter.mount_api import root_directory
from csi_driver.mounter.programs import CommandError, run
from curve_py.linux.mount_table import Mount, mounts_at

_FITHAW = 0xC0045878
_DEAD_SECONDS = 5.0
# A thaw waits for a stalled writeback, as the unmount would. If it were left behind, it would keep
# the mount busy.
_LIVE_SECONDS = 600.0


def thaw_before_unmount(mounts: list[Mount], target: str, *, is_dead: bool) -> None:
    """Never raises. A program does it, so that a device that hangs cannot stop a lazy unmount."""
    found = mounts_at(mounts, target)
    if not found or found[-1].file_system not in ("ext4", "xfs"):
        return
    others = sum(each.device == found[-1].device for each in mounts) - 1
    # The kubelet may keep the staging mount for the next Pod.
    if is_dead or others <= 1:
        with contextlib.suppress(CommandError):  # usually it is not frozen
            run(["fsfreeze", "--unfreeze", target], _DEAD_SECONDS if is_dead else _LIVE_SECONDS)


def thaw_device(device: str, kind: str) -> bool:
    """Returns whether the file system that holds the device was frozen. Only a mount reaches it."""
    for state in ("rw", "ro"):  # the kernel accepts only the present one
        with contextlib.suppress(OSError), root_directory(kind, [state], device) as root:
            fcntl.ioctl(root, _FITHAW, 0)
            return True
    return False
