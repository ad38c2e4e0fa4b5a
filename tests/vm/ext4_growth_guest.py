"""Runs in the guest: a mounted ext4 grows by large factors while files are written to it.

That takes CAP_SYS_RESOURCE, which a test host may lack. The file systems lie on loop devices over
sparse files in the temporary directory, and the CSI driver's own commands format and grow them.
`main` raises AssertionError at the first fault.
"""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor

from harness.nodes.growing_disk import GIB, MIB, SECONDS, Disk, disk_of
from vm.agent_guest import say, step

from csi_driver.mounter import ext4

_WRITE_ROUNDS_MAX = 12  # their files fit into the smallest file system


def grow_under_writes(disk: Disk, size_bytes: int) -> None:
    disk.enlarge(size_bytes)
    writing, grown = threading.Event(), threading.Event()

    def write() -> None:
        writing.set()
        for number in range(_WRITE_ROUNDS_MAX):
            disk.write(f"during-{size_bytes}-{number}", files=4)
            if grown.wait(0.05):
                return

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        writing.wait()
        try:
            disk.grow()
        finally:
            grown.set()
        writer.result()
    assert disk.total_bytes() > 0.9 * size_bytes, disk.total_bytes()
    disk.write(f"after-{size_bytes}", files=2)


def grow_mounted(
    start_bytes: int, end_bytes: int, *, classic: bool, offline_bytes: int = 0
) -> None:
    """With `offline_bytes`, the file system first grows to that size while it is not mounted."""
    with disk_of("ext4", start_bytes) as disk:
        if classic:
            disk.format_classic()
        else:
            disk.format()
        if offline_bytes:
            disk.enlarge(offline_bytes)
            assert ext4.grow_unmounted(disk.device, SECONDS)
        with disk.mounted():
            disk.write("before", files=4)
            grow_under_writes(disk, end_bytes)
        disk.fsck()
        with disk.mounted():
            disk.verify()
    layout = "converted" if offline_bytes else "classic" if classic else "new"
    say(f"NOTE mounted ext4, {layout}: {start_bytes // MIB} MiB to {end_bytes // GIB} GiB")


def main() -> None:
    assert ext4.may_grow_mounted(), "CAP_SYS_RESOURCE is missing"
    grow_mounted(64 * MIB, 65 * GIB, classic=False)
    # Blocks of 1 KiB. The reserved descriptors end at 32 GiB, where the kernel turns meta_bg on.
    grow_mounted(64 * MIB, 33 * GIB, classic=True)
    grow_mounted(512 * MIB, 65 * GIB, classic=True, offline_bytes=9 * GIB)


if __name__ == "__main__":
    step("a mounted ext4 grows under writes and stays intact", main)
