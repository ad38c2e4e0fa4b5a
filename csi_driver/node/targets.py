"""The rules for a Pod's bind mount, which volumes and shares have in common.

Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Iterable

from csi_driver.failures import already_exists, failed_precondition
from csi_driver.mounter.client import Mounter
from curve_py.linux.mount_table import Mount, mounts_apart_from


async def confirm_target(mounter: Mounter, mount: Mount, reads_only: bool) -> None:
    """For a repeated NodePublishVolume: completes the volume's mount if the first call was cut off.

    Raises CsiError (ALREADY_EXISTS) if the first call asked for other access.
    """
    asked = await mounter.bound_read_only(mount.target)
    if asked is None:  # published by an older driver, which may have been cut off
        asked = reads_only or mount.read_only
    if asked != reads_only:
        how = "read-only" if asked else "for writing"
        raise already_exists(f"The volume is published at {mount.target} already, {how}.")
    if reads_only and not mount.read_only:
        await mounter.make_read_only(mount.target)


def check_only_target(mounts: Iterable[Mount], staging: str, target: str) -> None:
    """For ReadWriteOncePod. Raises CsiError if one of the volume's `mounts` is another Pod's."""
    if others := mounts_apart_from(list(mounts), staging, target):
        raise failed_precondition(
            f"The volume is for a single workload and is published at {others[0].target}."
        )
