"""Divides a whole disk into a WAL and a data partition for each store, and finds them again.

The partition table also shows other programs that the disk is taken. Blocks (device).
"""

from __future__ import annotations

import json
import os
from collections.abc import Sequence
from pathlib import Path

from curve_py.base.command_text import command_text
from curve_py.base.types import log_bytes
from curve_py.client.discovery.host_layout import Layout
from curve_py.errors import UnavailableError
from curve_py.host.record import DiskRecord
from curve_py.linux.programs import run_program

# To tell the kernel, sfdisk first syncs all file systems, so it would hang behind any stalled one.
_SFDISK = ("--quiet", "--lock", "--no-tell-kernel")
_MIB = 1024**2
_TABLE_BYTES_MAX = 20 * 1024  # 128 entries of a GPT, and its header in a sector of 4 KiB


def sysfs_dir(device: Path) -> Path:
    number = device.stat().st_rdev
    return Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}")


def can_be_partitioned(device: Path) -> bool:
    """False for a partition, and for a logical volume or another device-mapper device."""
    minors = sysfs_dir(device) / "ext_range"
    return minors.exists() and int(minors.read_text()) > 2


def stable_name(layout: Layout, device: Path) -> Path:
    """A link of udev to the device; where there is none, the kernel's name."""
    for kind in ("by-partuuid", "by-id"):
        for link in sorted((layout.root / "dev/disk" / kind).glob("*")):
            if link.resolve() == device and "\\" not in link.name:
                return link
    return device


def write_table(disk: DiskRecord) -> None:
    """The caller has checked that the disk is blank. Raises CurveError, OSError."""
    wal_mib, share_mib = log_bytes(disk.size_bytes) // _MIB, disk.size_bytes // _MIB
    starts_mib = [1 + position * share_mib for position in range(disk.store_count)]
    # wipefs erases only the table of a used disk. The same table would bring the old stores back.
    erase_headers(disk.path, [start + offset for start in starts_mib for offset in (0, wal_mib)])
    # sfdisk rounds whatever it may choose, and every size with a unit, to the disk's optimal I/O
    # size. That is a whole stripe of a RAID, and need not be a multiple of a MiB.
    per_mib = _MIB // _sector_bytes(disk.path)
    table = f"label: gpt\nlabel-id: {disk.table_id}\nfirst-lba: {per_mib}\n"
    ends_mib = [*starts_mib[1:], usable_end_bytes(disk.path) // _MIB]
    for start_mib, end_mib in zip(starts_mib, ends_mib, strict=True):
        data_mib = start_mib + wal_mib
        for name, first, end in (("wal", start_mib, data_mib), ("data", data_mib, end_mib)):
            table += f"start={first * per_mib}, size={(end - first) * per_mib}, name=curve-{name}\n"
    run_program("sfdisk", *_SFDISK, "--wipe-partitions=always", disk.path, stdin=table)
    run_program("blockdev", "--rereadpt", disk.path, check=False)  # `find_partitions` checks


def erase_headers(device: Path, starts_mib: Sequence[int] = (0,)) -> None:
    """Writes a MiB of zeros at each of these places. Raises OSError if the device is in use."""
    with open(os.open(device, os.O_WRONLY | os.O_EXCL | os.O_DSYNC), "wb") as opened:
        for start_mib in starts_mib:
            opened.seek(start_mib * _MIB)
            opened.write(bytes(_MIB))


def data_offsets(device: Path) -> list[int]:
    """Where the data partitions begin, if `write_table` divided the disk. Raises CurveError."""
    listed = run_program("sfdisk", "--json", device, check=False)
    table = json.loads(listed.stdout)["partitiontable"] if listed.returncode == 0 else {}
    partitions = table.get("partitions", [])
    names = [each.get("name") for each in partitions]
    if names != ["curve-wal", "curve-data"] * (len(names) // 2):
        return []
    return [int(each["start"] * table["sectorsize"]) for each in partitions[1::2]]


def whole_disk(partition: Path) -> Path:
    return Path("/dev", sysfs_dir(partition).resolve().parent.name)


def device_bytes(device: Path) -> int:
    return 512 * int((sysfs_dir(device) / "size").read_text())


def usable_end_bytes(device: Path) -> int:
    """Where the last partition ends. The table's second copy lies behind that."""
    return (device_bytes(device) - _TABLE_BYTES_MAX) // _MIB * _MIB


def start_bytes(partition: Path) -> int:
    return 512 * int((sysfs_dir(partition) / "start").read_text())


def _sector_bytes(device: Path) -> int:
    return int((sysfs_dir(device) / "queue/logical_block_size").read_text())


def extend_data_partition(device: Path, position: int) -> None:
    """Moves the last store's end to that of the disk, which may be in use. Raises CurveError,
    OSError.
    """
    number = str(2 * position + 2)
    options = (*_SFDISK, "--no-reread")
    run_program("sfdisk", *options, "--relocate", "gpt-bak-std", device)
    size_bytes = usable_end_bytes(device) - start_bytes(_partitions(device)[2 * position + 1])
    line = f", {size_bytes // _sector_bytes(device)}\n"
    run_program("sfdisk", *options, "--wipe-partitions=never", "-N", number, device, stdin=line)
    run_program("partx", "--update", "--nr", number, device)
    _wait_for_udev()


def find_partitions(layout: Layout, device: Path, disk: DiskRecord) -> tuple[Path, Path]:
    """Returns the stable names of the store's WAL and data partition. Raises CurveError."""
    _wait_for_udev()
    if len(_partitions(device)) != 2 * disk.store_count:
        run_program("partx", "--update", device)
        _wait_for_udev()
    found = _partitions(device)
    if len(found) != 2 * disk.store_count or not all(path.is_block_device() for path in found):
        raise UnavailableError(
            f"The partitions of {device} have not appeared in /dev.",
            command_text("Check `lsblk {}`, and repeat the command.", device),
        )
    wal, data = found[2 * disk.position :][:2]
    return stable_name(layout, wal), stable_name(layout, data)


def _partitions(device: Path) -> list[Path]:
    numbers = sorted(sysfs_dir(device).glob("*/partition"), key=lambda file: int(file.read_text()))
    return [Path("/dev", file.parent.name) for file in numbers]


def _wait_for_udev() -> None:
    if os.path.exists("/run/udev/control"):
        run_program("udevadm", "settle", check=False)
