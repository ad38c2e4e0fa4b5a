"""Formats and grows XFS with xfsprogs. Every call blocks; any thread.

XFS grows only while it is mounted, in one logged transaction, by adding allocation groups of the
size that mkfs chose. Every mount reads the headers of all groups, and they take memory and space
in the pool. So small volumes get the largest groups that fit, and growth ends at `GROUPS_MAX`.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from csi_driver.mounter.programs import CommandError, device_bytes, run
from curve_py.base.types import BLOCK_BYTES
from curve_py.parsing.sizes import format_size

GROUPS_MAX = 65_536
_GROUPS_AT_ONCE = 1024  # the kernel holds the headers of all new groups in memory
_GROUP_BYTES = 1 << 30  # mkfs.xfs chooses at least this from 4 GiB on
_LAST_GROUP_BYTES = 32 << 20  # mkfs.xfs wants two groups, and leaves out one of less than 16 MiB
_GROUP_HEADER_BYTES = 2 * BLOCK_BYTES  # 40 KiB of headers and roots can straddle two blocks
_IN_PROGRESS_OFFSET = 126  # of sb_inprogress in the superblock
# Newer versions of mkfs.xfs turn these on, but a volume's format must not depend on its first node.
_TURNED_OFF = (
    ("-i", "exchange=0"),  # Linux 6.1 cannot mount this and the next two
    ("-n", "parent=0"),
    ("-m", "metadir=0"),
    ("-i", "nrext64=0"),  # it is experimental in Linux 6.1
    ("-m", "rmapbt=0"),  # it costs space, and time in each allocation
    ("-l", "concurrency=0"),  # with 64 CPUs, the log would take 424 MiB even of 1 GiB
    ("-d", "concurrency=0"),
)


@dataclass(frozen=True, slots=True)
class Layout:
    block_bytes: int
    blocks: int
    group_blocks: int


def read_layout(target: str, seconds: float) -> Layout:
    """Reads the layout of the file system that is mounted at `target`."""
    # Not xfs_info: it queries every loop device of the node, and hangs on one that does not answer.
    _, output = run(["xfs_growfs", "-n", target], seconds)
    group = re.search(r"agsize=(\d+) blks", output)
    data = re.search(r"data\s*=\s*bsize=(\d+)\s+blocks=(\d+)", output)
    if group is None or data is None:
        raise CommandError("failed", f"xfs_growfs does not show the layout of {target}.")
    return Layout(int(data[1]), int(data[2]), int(group[1]))


def make(device: str, uuid: str, options: list[str], seconds: float) -> None:
    """Formats a device. `options` are words that mkfs_options.py has accepted."""
    run([*_mkfs(device, options, seconds), "-q", "-m", f"uuid={uuid}", device], seconds)


def format_bytes(device: str, options: list[str], seconds: float) -> int:
    """At most how much `make` and the whole log allocate in the pool."""
    _, output = run([*_mkfs(device, options, seconds), "-N", device], seconds, (0, 1))
    groups = re.search(r"agcount=(\d+)", output)
    log = re.search(r"log\s*=internal.*bsize=(\d+)\s+blocks=(\d+)", output)
    if groups is None or log is None:  # mkfs refuses the options, which `make` reports
        return 0
    return int(log[1]) * int(log[2]) + (int(groups[1]) + 4) * _GROUP_HEADER_BYTES


def growth_bytes(device: str, target: str, seconds: float) -> int:
    """At most how much `grow_mounted` allocates in the pool."""
    layout = read_layout(target, seconds)
    blocks = min(device_bytes(device) // layout.block_bytes, GROUPS_MAX * layout.group_blocks)
    new_groups = (blocks - 1) // layout.group_blocks - (layout.blocks - 1) // layout.group_blocks
    return max(0, new_groups) * _GROUP_HEADER_BYTES


def _mkfs(device: str, options: list[str], seconds: float) -> list[str]:
    size_bytes = device_bytes(device)
    words = list(options)
    # On a device with 512-byte sectors, each log write would make the leader read the rest.
    if not {"-s", "-b"} & set(options):
        words += ["-s", "size=4096"]
    shapes_groups = any(re.search(r"\b(agcount|agsize)=", word) for word in options)
    if size_bytes < 4 * _GROUP_BYTES and not shapes_groups:
        group_mib = min(_GROUP_BYTES, size_bytes - _LAST_GROUP_BYTES) >> 20
        words += ["-d", f"agsize={group_mib}m", "-l", "agnum=0"]  # the last group may be too small
    command = ["mkfs.xfs", "-f", "-K", *words]
    for setting in _TURNED_OFF:
        # mkfs.xfs refuses a setting that it does not know, or that other options have decided.
        if run([*command, *setting, "-N", device], seconds, (0, 1))[0] == 0:
            command += setting
    return command


def is_half_made(device: str) -> bool:
    """Whether the superblock still has the mark that mkfs.xfs clears with its last write."""
    with open(device, "rb", buffering=0) as file:
        file.seek(_IN_PROGRESS_OFFSET)
        return file.read(1) != b"\0"


def log_blocks(device: str, seconds: float) -> tuple[int, list[int]]:
    """The size of a block in bytes, and the numbers of the log's blocks."""
    fields = "print logstart logblocks blocksize agblocks agblklog"
    _, output = run(["xfs_db", "-r", "-c", "sb 0", "-c", fields, device], seconds)
    start, count, size, group_blocks, group_bits = map(int, re.findall(r"= (\d+)", output))
    first = (start >> group_bits) * group_blocks + start % (1 << group_bits)
    return size, list(range(first, first + count))


def grow_mounted(device: str, target: str, seconds: float) -> None:
    """Raises "limit" after growing to `GROUPS_MAX` groups on a device that is larger still."""
    layout = read_layout(target, seconds)
    device_blocks = device_bytes(device) // layout.block_bytes
    blocks_max = max(layout.blocks, GROUPS_MAX * layout.group_blocks)
    blocks = layout.blocks
    while blocks < min(device_blocks, blocks_max):
        blocks = min(blocks + _GROUPS_AT_ONCE * layout.group_blocks, device_blocks, blocks_max)
        run(["xfs_growfs", "-D", str(blocks), target], seconds)
    if device_blocks > blocks_max:
        raise CommandError(
            "limit",
            f"The xfs on {device} has reached {format_size(blocks_max * layout.block_bytes)}, the "
            f"most that {GROUPS_MAX} allocation groups of its size hold. To get more, copy the "
            "files to a new volume.",
        )
