"""Detects the disk under a store from sysfs, and its class: nvme, ssd or hdd.

A partition has the class of its disk, and a loop device that of its file. A stacked device (LVM,
RAID, dm-crypt) has the class of its slowest member. Where the kernel names no disk, as for tmpfs,
NFS or ZFS, the class stays unknown and is never guessed. May block briefly.
"""

from __future__ import annotations

import os
import stat
from pathlib import Path

from chunkserver.devices import readable_path
from curve_py.errors import CurveError
from curve_py.linux.mount_table import parse_mount_table

UNKNOWN = ""
_FASTEST_FIRST = ("nvme", "ssd", "hdd", UNKNOWN)
_DEPTH_MAX = 16  # in a container, the path of a loop device's file can lead back to that device


def detect_disk_class(path: Path, sysfs: Path = Path("/sys")) -> str:
    """Returns the class of a device, or of the disk that holds a file. Does not raise."""
    try:
        return _class_of(_device_of(readable_path(path), sysfs), sysfs, 0)
    except (OSError, CurveError):
        return UNKNOWN


def detect_disk(path: Path, sysfs: Path = Path("/sys")) -> str:
    """Names the disk under a device or a file, or else its file system. Does not raise.

    A stacked device is named by all its disks. A loop device counts as a disk of its own.
    """
    try:
        path = readable_path(path)
        number = path.stat().st_dev
    except (OSError, CurveError):
        return UNKNOWN
    try:
        return "+".join(sorted(_disks_of(_device_of(path, sysfs))))
    except OSError:
        return UNKNOWN if path.is_block_device() else f"fs-{os.major(number)}:{os.minor(number)}"


def _disks_of(device: Path) -> set[str]:
    device = device.resolve(strict=True)
    if (device / "partition").exists():
        device = device.parent
    return {disk for each in device.glob("slaves/*") for disk in _disks_of(each)} or {device.name}


def _device_of(path: Path, sysfs: Path) -> Path:
    found = path.stat()
    number = found.st_rdev if stat.S_ISBLK(found.st_mode) else found.st_dev
    device = sysfs / "dev/block" / f"{os.major(number)}:{os.minor(number)}"
    # Btrfs gives its files the number of no real device.
    return device if device.exists() else sysfs / "class/block" / _mount_source(path).name


def _mount_source(path: Path) -> Path:
    descriptor = os.open(path, os.O_PATH)
    try:
        info = Path(f"/proc/self/fdinfo/{descriptor}").read_text()
    finally:
        os.close(descriptor)
    mount_id = info.partition("mnt_id:")[2].split()[:1]
    for mount in parse_mount_table(os.fsdecode(Path("/proc/self/mountinfo").read_bytes())):
        if mount.mount_id in mount_id and mount.source.startswith("/dev/"):
            return Path(mount.source).resolve()
    raise FileNotFoundError(path)


def _class_of(device: Path, sysfs: Path, depth: int) -> str:
    if depth > _DEPTH_MAX:
        return UNKNOWN
    device = device.resolve()
    if (device / "partition").exists():
        device = device.parent
    members = list(device.glob("slaves/*"))
    if (backing := device / "loop/backing_file").exists():
        file = Path(os.fsdecode(backing.read_bytes().removesuffix(b"\n")))
        members = [_device_of(file, sysfs)]
    if members:
        classes = (_class_of(member, sysfs, depth + 1) for member in members)
        return max(classes, key=_FASTEST_FIRST.index)
    if (device / "queue/rotational").read_text().strip() == "1":
        return "hdd"
    return "nvme" if device.name.startswith("nvme") else "ssd"
