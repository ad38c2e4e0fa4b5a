"""The share's file system as a whole: its layout, Ganesha's recovery records, and its health.

Ganesha's `fs` backend has one directory for each client, named `ADDRESS-(LENGTH:ID)`. Only those
clients may reclaim after a restart, and the grace period waits for each of them. Invariant: a
record is dropped only if its client cannot come back. Every command blocks; any thread.
"""

from __future__ import annotations

import contextlib
import errno
import ipaddress
import mmap
import os
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path
from uuid import UUID

from csi_driver.mounter import mount_options
from csi_driver.mounter.programs import CommandError
from csi_driver.share_server.paths import NEW_DIRECTORY_MODE, SharePaths
from curve_py.base.types import SECTOR_BYTES

# XFS creates no directory without some free space, so a full share could not record its clients.
# A file holds space back, and each start on a full share releases one step of it.
RESERVE_BYTES = 8 << 20
_RESERVE_STEP_BYTES = 1 << 20
_OWNER_ATTRIBUTE = "trusted.curve.share"
_UUID_OFFSET = 32  # of sb_uuid in the superblock

_Address = ipaddress.IPv4Address | ipaddress.IPv6Address


def has_quotas() -> bool:
    """Whether this kernel's XFS has them."""
    mount_options.load_file_system("xfs")
    return os.path.exists("/proc/fs/xfs/xqmstat")


def prepare_volume(paths: SharePaths, admitted: list[str], dead: list[str]) -> list[str]:
    """Readies the mounted volume for a start of Ganesha. Returns the records that it has kept."""
    with _naming(paths):
        if not os.path.ismount(paths.volume):
            raise CommandError("dead", f"The share's volume is not mounted at {paths.volume}.")
        if not paths.export.exists():
            draft = paths.export.with_suffix(".new")
            draft.mkdir(exist_ok=True)
            draft.chmod(NEW_DIRECTORY_MODE)
            draft.rename(paths.export)
        _balance_reserve(paths)
        _show_orphans(paths)
        for directory in (paths.recovery, paths.records, paths.old_records):
            directory.mkdir(0o700, exist_ok=True)
        _merge(paths.old_records, paths.records)
        _take_over_records(paths)
        return _drop_records(paths.records, admitted, dead)


def _show_orphans(paths: SharePaths) -> None:
    """Clients cannot reach the directory in which xfs_repair puts files that have lost their names.
    Only root may read them, because the directories that protected them may be gone.
    """
    orphans = paths.volume / "lost+found"
    with contextlib.suppress(OSError):  # usually there is none, and a full share starts without
        if any(orphans.iterdir()):
            orphans.chmod(0o700)
            orphans.rename(paths.export / f"lost+found.{orphans.stat().st_ino}")


def _take_over_records(paths: SharePaths) -> None:
    """A clone has the records of its source, whose clients would never end its grace period."""
    own = paths.home.name.encode()
    if _OWNER_ATTRIBUTE in os.listxattr(paths.recovery):
        if os.getxattr(paths.recovery, _OWNER_ATTRIBUTE) == own:
            return
        for record in paths.records.iterdir():
            shutil.rmtree(record)
        os.removexattr(paths.recovery, _OWNER_ATTRIBUTE)
    with contextlib.suppress(OSError):  # a full share starts without it
        os.setxattr(paths.recovery, _OWNER_ATTRIBUTE, own)


def _balance_reserve(paths: SharePaths) -> None:
    file = os.open(paths.reserve, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        held_bytes = os.fstat(file).st_size
        found = os.fstatvfs(file)
        free_bytes = found.f_bavail * found.f_frsize
        if free_bytes < _RESERVE_STEP_BYTES:
            os.ftruncate(file, max(0, held_bytes - _RESERVE_STEP_BYTES))
        elif held_bytes < RESERVE_BYTES and free_bytes > 2 * RESERVE_BYTES:
            os.posix_fallocate(file, 0, RESERVE_BYTES)
    finally:
        os.close(file)


def _merge(old: Path, current: Path) -> None:
    """Old records exist if the last grace period did not end. Ganesha would count a client that is
    in both directories twice, and it deletes old records as it reads them.
    """
    for record in old.iterdir():
        if not (current / record.name).exists():
            record.rename(current / record.name)
        elif record.is_dir():  # a long name continues in subdirectories
            _merge(record, current / record.name)
            record.rmdir()
        else:
            record.unlink()


def _drop_records(records: Path, admitted: list[str], dead: list[str]) -> list[str]:
    is_admitted = _is_among(admitted)
    dead_addresses = {ipaddress.ip_address(text) for text in dead}
    kept = []
    for record in records.iterdir():
        address = _address_of(record.name)
        if address is None or (address not in dead_addresses and is_admitted(address)):
            kept.append(record.name)
        else:
            shutil.rmtree(record)
    return kept


def read_clients(paths: SharePaths, admitted: list[str]) -> list[str]:
    """The admitted addresses that have a record. Ganesha removes a client's record when it unmounts
    or its lease expires. Any machine can create one, so the others are left out.
    """
    with _naming(paths):
        names = [*os.listdir(paths.old_records), *os.listdir(paths.records)]
    addresses = {address for address in map(_address_of, names) if address is not None}
    return sorted(map(str, filter(_is_among(admitted), addresses)))


def _is_among(admitted: list[str]) -> Callable[[_Address], bool]:
    networks = [ipaddress.ip_network(text, strict=False) for text in admitted]
    hosts = {network.network_address for network in networks if network.num_addresses == 1}
    wide = [network for network in networks if network.num_addresses > 1]
    return lambda address: address in hosts or any(address in network for network in wide)


def _address_of(record: str) -> _Address | None:
    try:
        address = ipaddress.ip_address(record.partition("-(")[0])
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address


def read_device(device: str) -> None:
    """Raises CommandError "dead" unless a sector can be read."""
    _first_sector(device)


def file_system_uuid(device: str) -> UUID:
    """The UUID of the XFS on the device. A clone has its source's UUID there, and not its own."""
    return UUID(bytes=_first_sector(device)[_UUID_OFFSET : _UUID_OFFSET + 16])


def _first_sector(device: str) -> bytes:
    """Bypasses this node's caches."""
    try:
        file = os.open(device, os.O_RDONLY | os.O_DIRECT | os.O_CLOEXEC)
        try:
            with mmap.mmap(-1, SECTOR_BYTES) as aligned:
                if not os.preadv(file, [aligned], 0):
                    raise OSError(errno.ENXIO, os.strerror(errno.ENXIO))
                return bytes(aligned)
        finally:
            os.close(file)
    except OSError as error:
        raise CommandError(
            "dead", f"{device} cannot be read: {error.strerror}. See the node agent's log."
        ) from None


def check_volume(paths: SharePaths, device: str) -> None:
    """Raises CommandError "dead" if the device is lost, or XFS has shut down."""
    read_device(device)
    with _naming(paths):
        paths.volume.stat()


@contextlib.contextmanager
def _naming(paths: SharePaths) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise CommandError(
            "dead" if error.errno == errno.EIO else "refused",
            f"The file system at {paths.volume} fails: {error.strerror}. See the kernel's log.",
        ) from None
