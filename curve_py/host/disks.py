"""Decides what each --disk becomes, and refuses one that holds something or is in use.

A disk that this host has already taken is recognized, so that a command can be repeated. One with a
store of this cluster is taken back as it is.
Invariant: nothing here changes a disk or a file. Blocks (device).
"""

from __future__ import annotations

import errno
import os
import shutil
import uuid
from collections.abc import Iterator, Sequence
from pathlib import Path

from curve_py.base.command_text import command_text
from curve_py.base.types import log_bytes
from curve_py.client.discovery.host_layout import DISKS_MAX, STORES_PER_DISK_MAX, Layout
from curve_py.errors import ConflictError, ExistsError, InvalidError, NotFoundError
from curve_py.host.partitions import (
    can_be_partitioned,
    data_offsets,
    device_bytes,
    stable_name,
    sysfs_dir,
)
from curve_py.host.record import DiskRecord
from curve_py.linux.programs import find_program, run_program
from curve_py.linux.signatures import (
    FoundStore,
    foreign_content,
    holds_store,
    log_owner,
    partition_table_id,
    read_store,
)
from curve_py.parsing.sizes import format_size
from curve_py.parsing.user_files import expand_home

_MIB = 1024**2
_DATA_BYTES_MIN = 64 * _MIB
_DEVICE_BYTES_MIN = 512 * _MIB
_RIGHT_DISK = "Check with `lsblk -f` that it is the right disk."


def plan_disks(
    layout: Layout,
    known: Sequence[DiskRecord],
    given: Sequence[Path],
    size_bytes: int | None,
    cluster_id: str = "",
    stores_per_disk: int | None = None,
) -> list[DiskRecord]:
    """Returns a record for each store on the given paths: one of `known`, or a new one. A disk that
    is divided already keeps its number of stores. Raises CurveError.
    """
    if stores_per_disk is not None and not 1 <= stores_per_disk <= STORES_PER_DISK_MAX:
        raise InvalidError(
            f"A disk cannot have {stores_per_disk} stores.", f"Give 1 to {STORES_PER_DISK_MAX}."
        )
    paths = [resolved(path) for path in given]
    if size_bytes is not None and not any(path.is_dir() for path in paths):
        raise InvalidError("--size is for a directory; a device is used whole.", "Leave it out.")
    live = live_disks(layout, known)
    numbers = (
        number
        for number in range(1, DISKS_MAX + 1)
        if all(disk.number != number for disk in live)
        and not layout.settings_file(f"chunkserver-{number}").exists()
        and (layout.store_dir(number) in paths or not layout.store_dir(number).exists())
    )
    planned = []
    for path in paths:
        if paths.count(path) > 1:
            raise InvalidError(f"{path} is given twice.", "Name each disk once.")
        disks = [disk for disk in live if is_same(disk, path)]
        for disk in disks:
            _check_known(disk, path, size_bytes)
        found = [] if disks and len(disks) == disks[0].store_count else find_stores(path)
        own = [each for each in found if each and each.cluster_id == cluster_id]
        if (disks or own) and is_partitioned(path):
            disks = _plan_divided(path, disks, found, cluster_id, numbers)
        elif own:
            disks = [_plan_taking_back(layout, _next(numbers), path, own[0])]
        elif not disks and path.is_dir():
            disks = [_plan_directory(_next(numbers), path, size_bytes)]
        elif not disks:
            disks = _plan_device(layout, numbers, path, stores_per_disk or 1)
        _check_store_count(disks[0], path, stores_per_disk)
        planned += disks
    _check_space(layout, [disk for disk in planned if disk not in live and not disk.taken_back])
    return planned


def live_disks(layout: Layout, known: Sequence[DiskRecord]) -> list[DiskRecord]:
    """A chunkserver is retired once its settings are deleted."""
    return [d for d in known if not d.initialized or layout.settings_file(d.service).exists()]


def store_path(layout: Layout, disk: DiskRecord) -> Path:
    return disk.path if disk.kind == "directory" else layout.store_dir(disk.number)


def is_partitioned(path: Path) -> bool:
    return path.is_block_device() and can_be_partitioned(path) and bool(partition_table_id(path))


def find_stores(path: Path) -> list[FoundStore | None]:
    """The stores on a disk of any kind, by position. Raises CurveError, OSError."""
    if path.is_dir():
        return [read_store(path / "data")] if (path / "data").is_file() else []
    return [read_store(path, at) for at in (data_offsets(path) if is_partitioned(path) else [0])]


def directory_bytes(directory: Path, held_bytes: int = 0, wal_bytes: int = 0) -> int:
    """The size of a store that has the file system for itself, and `held_bytes` of it already."""
    usable_bytes = (shutil.disk_usage(directory).free + held_bytes) * 95 // 100
    return max(0, usable_bytes - (wal_bytes or log_bytes(usable_bytes))) // _MIB * _MIB


def erase_command(path: Path) -> str:
    if path.is_dir():
        return command_text("find {} -maxdepth 1 -type f -delete", path)
    if holds_store(path):
        return command_text("dd if=/dev/zero of={} bs=1M count=1 conv=fsync", path)
    return command_text("wipefs --all {}", path)


def check_blank(device: Path) -> None:
    """Raises CurveError if the block device is in use or holds something."""
    try:
        os.close(os.open(device, os.O_RDONLY | os.O_EXCL))
    except OSError as error:
        if error.errno != errno.EBUSY:
            raise
        mounts = run_program("lsblk", "-nro", "MOUNTPOINT", device, check=False).stdout.split()
        use = f"mounted at {mounts[0]}" if mounts else "in use by a program, LVM or RAID"
        raise ConflictError(f"{device} is {use}.", _RIGHT_DISK) from None
    if store := next(filter(None, find_stores(device)), None):
        raise ExistsError(
            f"{device} is not empty: it holds a Curve store of the cluster {store.cluster_id}.",
            "To use that store again, join with a token of its cluster. To destroy it, run: "
            + erase_command(device),
        )
    if content := "a Curve store" if holds_store(device) else foreign_content(device):
        raise ExistsError(
            f"{device} is not empty: it holds {content}.",
            f"{_RIGHT_DISK} To destroy what it holds, run: {erase_command(device)}",
        )


def resolved(given: Path) -> Path:
    path = Path(os.path.realpath(expand_home(given)))
    if not path.exists():
        raise NotFoundError(f"There is no disk or directory {given}.", "`lsblk` lists the disks.")
    if not (path.is_block_device() or path.is_dir()):
        raise InvalidError(
            f"{given} is neither a block device nor a directory.", "`lsblk` lists the disks."
        )
    if not str(path).isprintable() or {'"', "\\"} & set(str(path)):
        raise InvalidError(
            f"A systemd unit cannot name {str(path)!r}.",
            "Use a path without quotes, backslashes and control characters.",
        )
    return path


def is_same(disk: DiskRecord, path: Path) -> bool:
    if disk.kind != "disk":
        return disk.path.resolve() == path
    return path.is_block_device() and partition_table_id(path) == disk.table_id


def _check_known(disk: DiskRecord, path: Path, size_bytes: int | None) -> None:
    if disk.kind == "disk":
        disk.path = path  # its name may have changed at a boot
    elif disk.initialized and not (
        (path / "data").exists() if path.is_dir() else holds_store(path)
    ):
        raise ConflictError(
            f"{path} no longer holds the store of {disk.service}.",
            command_text(
                "Check that the right disk is there. If it is a replacement, run: curve disk "
                "replace {} {}",
                disk.service,
                path,
            ),
        )
    elif disk.kind == "directory" and (size_bytes or 0) >= disk.size_bytes + _MIB:
        raise ConflictError(
            f"{path} has a store of {format_size(disk.size_bytes)} already.",
            command_text("To make it larger, run: curve disk grow {} --size {}", path, size_bytes),
        )


def _next(numbers: Iterator[int]) -> int:
    if (number := next(numbers, None)) is None:
        raise InvalidError(f"A host has at most {DISKS_MAX} stores.", "Use another host.")
    return number


def _check_store_count(disk: DiskRecord, path: Path, wanted: int | None) -> None:
    if wanted in (None, disk.store_count):
        return
    if disk.kind != "disk":
        raise InvalidError(
            f"Only a whole disk can be divided into several stores, and {path} is not one.",
            "Name the whole disk, or give --stores-per-disk 1.",
        )
    raise ConflictError(
        f"{path} is divided already, and its number of stores is {disk.store_count}.",
        "Leave out --stores-per-disk, or first empty the disk with `curve disk remove`.",
    )


def _plan_divided(
    path: Path,
    known: list[DiskRecord],
    found: Sequence[FoundStore | None],
    cluster_id: str,
    numbers: Iterator[int],
) -> list[DiskRecord]:
    """A position that is not known has a store to take back, or gets a new one."""
    disks = list(known)
    for position, store in enumerate(found):
        if any(disk.position == position for disk in known):
            continue
        if store and store.cluster_id != cluster_id:
            raise ExistsError(f"{path} also holds a store of another cluster.", _RIGHT_DISK)
        disk = _share_of(path, _next(numbers), partition_table_id(path), len(found), position)
        disk.taken_back = store.store_id if store else ""
        disks.append(disk)
    return disks


def _share_of(path: Path, number: int, table_id: str, count: int, position: int) -> DiskRecord:
    return DiskRecord(
        number=number,
        kind="disk",
        path=path,
        size_bytes=device_bytes(path) // count,
        table_id=table_id,
        store_count=count,
        position=position,
    )


def _plan_taking_back(layout: Layout, number: int, path: Path, found: FoundStore) -> DiskRecord:
    disk = DiskRecord(
        number=number,
        kind="directory",
        path=path,
        size_bytes=found.size_bytes,
        taken_back=found.store_id,
    )
    if path.is_dir():
        logs = {number: path / "wal"}
    else:
        disk.kind, disk.path = "device", stable_name(layout, path)
        logs = {each: layout.store_dir(each) / "wal" for each in range(1, DISKS_MAX + 1)}
    for disk.number, log in logs.items():
        if log.is_file() and log_owner(log) == found.store_id:
            return disk
    raise ConflictError(
        f"{path} holds the data of the store {found.store_id}, but its WAL is missing from "
        f"{path if path.is_dir() else layout.data_dir}, so it may lack the last writes.",
        command_text(
            "Bring the WAL back if you can. Otherwise give the store up with `curve "
            "chunkserver remove {} --lost`, ",
            found.store_id,
        )
        + f"erase it with `{erase_command(path)}`, and repeat the command.",
    )


def _plan_device(
    layout: Layout, numbers: Iterator[int], path: Path, count: int
) -> list[DiskRecord]:
    check_blank(path)
    if int((sysfs_dir(path) / "ro").read_text()):
        raise InvalidError(f"{path} is read-only.", _RIGHT_DISK)
    size_bytes = device_bytes(path)
    if size_bytes < count * _DEVICE_BYTES_MIN:
        raise InvalidError(
            f"{path} is too small: {format_size(size_bytes)}.",
            f"A disk needs at least {format_size(_DEVICE_BYTES_MIN)} for each store.",
        )
    if not can_be_partitioned(path):
        name = stable_name(layout, path)
        return [DiskRecord(number=_next(numbers), kind="device", path=name, size_bytes=size_bytes)]
    find_program("sfdisk")
    table_id = str(uuid.uuid4())
    return [_share_of(path, _next(numbers), table_id, count, at) for at in range(count)]


def _plan_directory(number: int, path: Path, size_bytes: int | None) -> DiskRecord:
    if names := sorted(set(os.listdir(path)) - {"lost+found"}):
        raise ExistsError(
            f"{path} is not empty: it holds {', '.join(names[:3])}.", "Name an empty directory."
        )
    if size_bytes is None:
        if not path.is_mount():
            raise InvalidError(
                f"No file system is mounted at {path}, so the size of its store is not known.",
                "Mount the disk there, or give a size like --size 100GiB.",
            )
        size_bytes = directory_bytes(path)
    if size_bytes < _DATA_BYTES_MIN:
        raise InvalidError(
            f"A store of {format_size(size_bytes)} in {path} is too small.",
            f"It needs at least {format_size(_DATA_BYTES_MIN)}.",
        )
    return DiskRecord(
        number=number, kind="directory", path=path, size_bytes=size_bytes // _MIB * _MIB
    )


def _check_space(layout: Layout, disks: Sequence[DiskRecord]) -> None:
    """The files of several stores may share one file system."""
    needed: dict[int, int] = {}
    state = next(path for path in (layout.data_dir, *layout.data_dir.parents) if path.exists())
    for disk in disks:
        if disk.kind == "disk":
            continue
        place, data_bytes = (disk.path, disk.size_bytes) if disk.kind == "directory" else (state, 0)
        key = place.stat().st_dev
        needed[key] = needed.get(key, 0) + data_bytes + log_bytes(disk.size_bytes)
        if needed[key] > (free := shutil.disk_usage(place).free):
            raise InvalidError(
                f"The new stores need {format_size(needed[key])} in the file system of {place}, "
                f"which has {format_size(free)} free.",
                "Free some space, give a lower --size, or use a whole disk.",
            )
