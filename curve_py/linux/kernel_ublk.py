"""The control commands of the kernel's ublk driver (include/uapi/linux/ublk_cmd.h).

Device N consists of /dev/ublkcN for its server and, once it is started, /dev/ublkbN for its users.
The kernel stores 64 bits for the server with each device. They hold the *mark*, a hash of the
volume's UUID, which is the device's identity. Functions block briefly and raise OSError. This
module loads no gRPC, because the CSI driver's mounter uses it.
"""

from __future__ import annotations

import enum
import errno
import hashlib
import os
import struct
from pathlib import Path
from typing import NamedTuple

from curve_py.base.types import BLOCK_BYTES, SECTOR_BYTES

CONTROL = "/dev/ublk-control"
QUEUE_DEPTH = 256
_REQUEST_BYTES_MAX = 1 << 20  # the largest buffer of native/export/ublk_export.cc
_DISCARD_BYTES_MAX = 1 << 30
_KERNEL_SECTOR_BYTES = 512
_STATE_QUIESCED = 2
_MARK_PREFIX = "ublk:"

_IOR, _IOWR = 0x80207500, 0xC0207500  # of 'u' and struct ublksrv_ctrl_cmd
_GET_DEV_INFO, _GET_FEATURES, _DEL_DEV_ASYNC = _IOR | 0x02, _IOR | 0x13, _IOR | 0x14
_ADD_DEV, _START_DEV, _STOP_DEV = _IOWR | 0x04, _IOWR | 0x06, _IOWR | 0x07
_SET_PARAMS, _UPDATE_SIZE, _TRY_STOP_DEV = _IOWR | 0x08, _IOWR | 0x15, _IOWR | 0x17
_START_USER_RECOVERY, _END_USER_RECOVERY = _IOWR | 0x10, _IOWR | 0x11

# Queues, depth, state, largest request, number, features, mark.
_INFO = struct.Struct("=HHH2xII8xQ8s24x")
# Attributes; shifts of the logical, physical, optimal and least size; largest request; size.
_BASIC = struct.Struct("=I4BI4xQ8x")
# Granularity, largest discard, largest zeroing, segments.
_DISCARD = struct.Struct("=4xIIIH2x")
_HEAD = struct.Struct("=II")  # length, parts
_BASIC_AND_DISCARD = 0b11


class Feature(enum.IntFlag):
    NEED_GET_DATA = 1 << 2
    USER_RECOVERY = 1 << 3
    USER_RECOVERY_REISSUE = 1 << 4
    UPDATE_SIZE = 1 << 10
    SAFE_STOP_DEV = 1 << 17


class Info(NamedTuple):
    depth: int
    features: Feature
    mark: str
    is_quiesced: bool  # its server has died, and its I/O waits for another


def block_entry(number: int) -> Path:
    return Path(f"/sys/block/ublkb{number}")


def character_entry(number: int) -> Path:
    return Path(f"/sys/class/ublk-char/ublkc{number}")


def mark_of(uuid: str) -> str:
    return _MARK_PREFIX + _digest(uuid).hex()


def features() -> Feature:
    """What the driver offers."""
    return Feature(*struct.unpack("=Q", _command(_GET_FEATURES, 0, data=bytes(8))))


def info(number: int) -> Info | None:
    """None: there is no such device."""
    if not character_entry(number).exists():
        return None
    try:
        data = _command(_GET_DEV_INFO, number, data=bytes(_INFO.size))
    except OSError as error:
        if error.errno == errno.ENODEV:
            return None
        raise
    _, depth, state, _, _, flags, digest = _INFO.unpack(data)
    return Info(depth, Feature(flags), _MARK_PREFIX + digest.hex(), state == _STATE_QUIESCED)


def quiesced() -> dict[int, str]:
    """The marks of all devices that wait for a server, by number."""
    entries = character_entry(0).parent.glob("ublkc*")
    numbers = (int(entry.name.removeprefix("ublkc")) for entry in entries)
    return {each: found.mark for each in numbers if (found := info(each)) and found.is_quiesced}


def size_bytes(number: int) -> int:
    """0: there is no such device."""
    try:
        return int((block_entry(number) / "size").read_text()) * _KERNEL_SECTOR_BYTES
    except OSError:
        return 0


def add(number: int, uuid: str) -> None:
    """Raises FileExistsError if the number is taken."""
    wanted = sum(Feature)  # the kernel clears those that it lacks
    data = _INFO.pack(1, QUEUE_DEPTH, 0, _REQUEST_BYTES_MAX, number, wanted, _digest(uuid))
    _command(_ADD_DEV, number, data=data)


def start(number: int, device_bytes: int, read_only: bool, sector_bytes: int) -> None:
    """Creates the block device. This process must serve its queue already."""
    logical, physical = sector_bytes.bit_length() - 1, SECTOR_BYTES.bit_length() - 1
    request_max, discard_max, sectors = (
        each // _KERNEL_SECTOR_BYTES
        for each in (_REQUEST_BYTES_MAX, _DISCARD_BYTES_MAX, device_bytes)
    )
    optimal = BLOCK_BYTES.bit_length() - 1
    parts = _BASIC.pack(read_only, logical, physical, optimal, physical, request_max, sectors)
    parts += _DISCARD.pack(BLOCK_BYTES, discard_max, discard_max, 1)
    head = _HEAD.pack(_HEAD.size + len(parts), _BASIC_AND_DISCARD)
    _command(_SET_PARAMS, number, data=head + parts)
    _command(_START_DEV, number, os.getpid())


def start_recovery(number: int) -> bool:
    """False: the kernel has not yet taken all requests back from the last server."""
    try:
        _command(_START_USER_RECOVERY, number)
    except OSError as error:
        if error.errno == errno.EBUSY:
            return False
        if error.errno != errno.EINVAL:  # Linux 6.12, if an earlier server has got this far
            raise
    return True


def end_recovery(number: int) -> None:
    """Has the kernel reissue all unanswered requests. This process must serve the queue already."""
    _command(_END_USER_RECOVERY, number, os.getpid())


def resize(number: int, device_bytes: int) -> None:
    """Needs Feature.UPDATE_SIZE."""
    _command(_UPDATE_SIZE, number, device_bytes // _KERNEL_SECTOR_BYTES)


def stop_if_unused(number: int) -> bool:
    """Removes the block device unless it is open. Needs Feature.SAFE_STOP_DEV."""
    try:
        _command(_TRY_STOP_DEV, number)
    except OSError as error:
        if error.errno == errno.EBUSY:
            return False
        raise
    return True


def remove(number: int) -> None:
    """Waits until the server has answered the requests in flight. All later I/O fails."""
    _command(_STOP_DEV, number)  # the deletion would wait under a lock that all devices share
    _command(_DEL_DEV_ASYNC, number)


def _digest(uuid: str) -> bytes:
    return hashlib.sha256(f"curve:{uuid}".encode()).digest()[:8]


def _command(command: int, number: int, argument: int = 0, data: bytes = b"") -> bytes:
    from curve_py._native import ublk  # late, so that a checkout can import this module

    result, answer = ublk.control(command, number, argument, data)
    if result < 0:
        raise OSError(-result, os.strerror(-result), CONTROL)
    return answer
