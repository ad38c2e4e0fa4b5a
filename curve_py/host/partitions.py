"""Divides a whole disk into a WAL and a data partition, and finds names that survive a reboot.

The partition table also shows other programs that the disk is taken. Blocks (device).
"""

from __future__ import annotations

import json
import os
from pathlib import Path

from curve_py.errors import UnavailableError
from curve_py.host.layout import Layout
from curve_py.host.record import DiskRecord
from curve_py.programs import run_program
from curve_py.types import log_bytes

_MIB = 1024**2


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
    wal_mib = log_bytes(disk.size_bytes) // _MIB
    # wipefs erases only the table of a used disk. The same table would bring the old store back.
    with open(os.open(disk.path, os.O_WRONLY | os.O_EXCL | os.O_DSYNC), "wb") as device:
        for start_mib in (1, 1 + wal_mib):
            device.seek(start_mib * _MIB)
            device.write(bytes(_MIB))
    table = (
        f"label: gpt\nlabel-id: {disk.table_id}\n"
        f"start=1MiB, size={wal_mib}MiB, name=curve-wal\n"
        f"start={1 + wal_mib}MiB, name=curve-data\n"
    )
    run_program("sfdisk", "--quiet", "--lock", "--wipe-partitions=always", disk.path, stdin=table)


def data_offset(device: Path) -> int | None:
    """Where the data partition begins, if `write_table` has divided the disk. Raises CurveError."""
    listed = run_program("sfdisk", "--json", device, check=False)
    table = json.loads(listed.stdout)["partitiontable"] if listed.returncode == 0 else {}
    partitions = table.get("partitions", [])
    if [each.get("name") for each in partitions] != ["curve-wal", "curve-data"]:
        return None
    return int(partitions[1]["start"] * table["sectorsize"])


def whole_disk(partition: Path) -> Path:
    return Path("/dev", sysfs_dir(partition).resolve().parent.name)


def device_bytes(device: Path) -> int:
    return 512 * int((sysfs_dir(device) / "size").read_text())


def extend_data_partition(device: Path) -> None:
    """Moves its end to that of the disk, which may be in use. Raises CurveError, OSError."""
    options = ("--quiet", "--lock", "--no-reread", "--no-tell-kernel")
    run_program("sfdisk", *options, "--relocate", "gpt-bak-std", device)
    run_program("sfdisk", *options, "--wipe-partitions=never", "-N", "2", device, stdin=", +\n")
    run_program("partx", "--update", "--nr", "2", device)
    _wait_for_udev()


def find_partitions(layout: Layout, device: Path) -> tuple[Path, Path]:
    """Returns the stable names of the WAL and the data partition. Raises CurveError."""
    _wait_for_udev()
    if len(_partitions(device)) != 2:
        run_program("partx", "--update", device)
        _wait_for_udev()
    found = _partitions(device)
    if len(found) != 2 or not all(path.is_block_device() for path in found):
        raise UnavailableError(
            f"The two partitions of {device} have not appeared in /dev.",
            f"Check `lsblk {device}`, and repeat the command.",
        )
    return stable_name(layout, found[0]), stable_name(layout, found[1])


def _partitions(device: Path) -> list[Path]:
    return sorted(Path("/dev", each.parent.name) for each in sysfs_dir(device).glob("*/partition"))


def _wait_for_udev() -> None:
    if os.path.exists("/run/udev/control"):
        run_program("udevadm", "settle", check=False)
