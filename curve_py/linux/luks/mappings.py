"""The dm-crypt devices that decrypt volumes on this machine: opened, found, grown and closed.

The kernel holds all state, so a mapping outlives the process that opened it. A mapping's name has
the volume's UUID and the number of the device below it. The mapping keeps that number in use, so
the mapping of a dead device is never taken for that of the volume's next device. Nothing here needs
udev. Every function blocks and raises CurveError; any thread.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from curve_py.base import clock
from curve_py.errors import BusyError, ConflictError, CurveIoError, UnsupportedError
from curve_py.linux.device_users import describe_users
from curve_py.linux.luks.cryptsetup import LOAD_MODULE, cryptsetup, need_program
from curve_py.linux.luks.header import HEADER_BYTES, check_size, ensure_header
from curve_py.linux.luks.passphrase import Passphrase
from curve_py.linux.programs import run_program
from curve_py.linux.read_ahead import read_ahead_kept, read_ahead_of, set_read_ahead

_NAME = re.compile(r"curve-([0-9a-f-]{36})-[0-9]+-[0-9]+")
_LOCK_SECONDS = 30.0
_CLEARED_BYTES = 1 << 20
_WRITE_THROUGH = "write through\n"


@dataclass(frozen=True, slots=True)
class Mapping:
    name: str  # below /dev/mapper
    volume_uuid: str
    device: str  # /dev/dm-N, which the kernel creates itself
    major: int
    minor: int
    size_bytes: int

    def is_over(self, major: int, minor: int) -> bool:
        return self.name == _name_of(self.volume_uuid, major, minor)


def _name_of(volume_uuid: str, major: int, minor: int) -> str:
    return f"curve-{volume_uuid}-{major}-{minor}"


def is_mapping(device: str) -> bool:
    """Whether a volume's device path is that of a `Mapping`."""
    return device.startswith("/dev/dm-")


def find_mappings(volume_uuid: str = "") -> list[Mapping]:
    """Those of one volume, or of all. Reads only sysfs."""
    found = []
    for entry in Path("/sys/block").glob("dm-*"):
        try:
            name = (entry / "dm/name").read_text(errors="replace").strip()
            ours = _NAME.fullmatch(name)
            if not ours or volume_uuid not in ("", ours[1]):
                continue
            number, sectors = ((entry / each).read_text() for each in ("dev", "size"))
        except OSError as error:
            if error.errno in (errno.ENOENT, errno.ENODEV, errno.EINVAL, errno.ENXIO, errno.EIO):
                continue  # the kernel is just creating or removing it
            raise
        major, minor = map(int, number.split(":"))
        found.append(Mapping(name, ours[1], f"/dev/{entry.name}", major, minor, int(sectors) * 512))
    return found


def check_host() -> None:
    """Raises UnsupportedError unless this process can create mappings."""
    need_program("cryptsetup")
    need_program("dmsetup")
    try:
        os.close(os.open("/dev/mapper/control", os.O_RDWR))  # which may load the module
    except PermissionError:
        raise UnsupportedError(
            "Encrypted volumes need root: /dev/mapper/control cannot be opened.",
            "Run the command with sudo, or in a privileged container.",
        ) from None
    except OSError as error:
        raise UnsupportedError(
            f"This machine has no device-mapper (/dev/mapper/control: {error.strerror}).",
            LOAD_MODULE,
        ) from None


def open_mapping(
    device: str, volume_uuid: str, passphrase: Passphrase, *, is_new: bool, read_only: bool
) -> Mapping:
    """Formats the volume first if it `is_new` (header.py). If it is open already, this checks the
    passphrase and grows the mapping. The mapping gets the read-ahead and cache mode of `device`.
    """
    with _locked(device) as lock:
        if mapping := _mapping_over(device, volume_uuid):
            if mapping.size_bytes:
                cryptsetup("open", "--test-passphrase", device, passphrase=passphrase)
                set_read_ahead(mapping.device, read_ahead_of(device))
                return grow_mapping(device, volume_uuid, passphrase)
            close_mapping(mapping)  # cryptsetup was killed before it had loaded the table
        check_size(os.lseek(lock, 0, os.SEEK_END))
        may_format = is_new and not read_only
        is_formatted = ensure_header(device, passphrase, is_new=may_format, inherited=[lock])
        # Without the kernel's keyring, the mapping can grow when no passphrase is at hand.
        options = ["--disable-keyring", "--readonly" if read_only else "--allow-discards"]
        name = _name_of(volume_uuid, *_number_of(device))
        cryptsetup("open", *options, device, name, passphrase=passphrase, inherited=[lock])
        mapping = _need_mapping(device, volume_uuid)
        set_read_ahead(mapping.device, read_ahead_of(device))
        _inherit_write_through(mapping, device)
        if is_formatted:
            _clear_start(mapping)
        return mapping


def grow_mapping(device: str, volume_uuid: str, passphrase: Passphrase | None = None) -> Mapping:
    """Extends the mapping to the end of `device`. The passphrase matters only if an administrator
    has moved the key into the kernel's keyring, as `cryptsetup refresh` does.
    """
    mapping = _need_mapping(device, volume_uuid)
    major, minor = _number_of(device)
    size_bytes = int(Path(f"/sys/dev/block/{major}:{minor}/size").read_text()) * 512
    if mapping.size_bytes + HEADER_BYTES < size_bytes:
        with read_ahead_kept(mapping.device):
            cryptsetup("resize", mapping.name, passphrase=passphrase)
        _inherit_write_through(mapping, device)
    return _need_mapping(device, volume_uuid)


def close_mapping(mapping: Mapping, *, deferred: bool = False) -> None:
    """Raises ConflictError while it is in use, unless `deferred`: it then goes with its last user.

    `cryptsetup close` would read the header, and so wait for a volume that is unreachable.
    """
    need_program("dmsetup")
    option = "--deferred" if deferred else "--retry"  # udev opens a device for a moment
    done = run_program("dmsetup", "remove", option, mapping.name, check=False)
    if done.returncode and mapping in find_mappings(mapping.volume_uuid):
        said = done.stderr.strip().partition("\n")[0]
        users = describe_users(os.makedev(mapping.major, mapping.minor))
        raise ConflictError(
            f"The decrypted device {mapping.device} cannot be closed: {said}. {users}".strip(),
            "Unmount it, and stop the processes that use it. Closing it needs root.",
        )


def _inherit_write_through(mapping: Mapping, device: str) -> None:
    """Each new table announces a write cache, even if that of the loop device below is turned off.

    A failure is harmless: the kernel then drops the flushes one layer further down.
    """
    below, above = (
        Path("/sys/block", Path(each).name, "queue/write_cache")
        for each in (device, mapping.device)
    )
    with contextlib.suppress(OSError):
        if below.read_text() == _WRITE_THROUGH and above.read_text() != _WRITE_THROUGH:
            above.write_text(_WRITE_THROUGH)


def _number_of(device: str) -> tuple[int, int]:
    number = os.stat(device).st_rdev
    return os.major(number), os.minor(number)


def _mapping_over(device: str, volume_uuid: str) -> Mapping | None:
    number = _number_of(device)
    return next((each for each in find_mappings(volume_uuid) if each.is_over(*number)), None)


def _need_mapping(device: str, volume_uuid: str) -> Mapping:
    mapping = _mapping_over(device, volume_uuid)
    if mapping is None:
        raise ConflictError(f"{device} is not decrypted here.", "Attach it with its passphrase.")
    return mapping


@contextlib.contextmanager
def _locked(device: str) -> Iterator[int]:
    """Keeps two processes from formatting at once. cryptsetup inherits the lock's descriptor,
    because it may outlive a caller that is killed.
    """
    with open(device, "rb", buffering=0) as file:
        for _ in clock.attempts(_LOCK_SECONDS, 0.1):
            with contextlib.suppress(BlockingIOError):
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                break
        else:
            raise BusyError(f"Another process has locked {device}.", "Try again.")
        yield file.fileno()


def _clear_start(mapping: Mapping) -> None:
    """Unwritten sectors decrypt to random bytes, which a probe may take for a partition table."""
    try:
        with open(mapping.device, "r+b") as file:
            file.write(bytes(min(_CLEARED_BYTES, mapping.size_bytes)))
            file.flush()
            os.fsync(file)
    except OSError as error:
        raise CurveIoError(
            f"{mapping.device} cannot be written: {error.strerror}.", "See `curve health`."
        ) from None
