"""Checks an image's header before QEMU gets the image, and says how QEMU is to read it.

Only QEMU interprets images. But it would open the other files that an image names, or silently
leave their data out, so such images are refused here. The fields are those of each format's public
specification. Calls block.
"""

from __future__ import annotations

import re
import struct
from dataclasses import dataclass
from enum import Enum, auto

from curve_py.errors import CorruptError, InvalidError
from curve_py.transfers.sources.formats import CONVERT, FROM_DESCRIPTOR, HEAD_BYTES
from curve_py.transfers.sources.source import Source

# version, backing_file_offset, crypt_method, incompatible_features
_QCOW2 = struct.Struct(">4xIQ16xI36xQ")
_CORRUPT_BIT, _DATA_FILE_BIT = 2, 4
# In sectors: capacity, the descriptor's offset and size, the first grain. Then the compression.
_VMDK = struct.Struct("<12xQ8xQQ20xQ5xH")
_DESCRIPTOR_BYTES_MAX = 1024**2
_VHD = struct.Struct(">48xQ4xI")  # the disk's size and type
_VDI_TYPE = struct.Struct("<76xI")
_DIFFERENCING = 4  # in both
# qemu-img follows the parents of none of these. It would even convert a VHD without its parent.
MERGE_IN_HYPER_V = "Merge the two in Hyper-V with `Convert-VHD IMAGE NEW.vhdx -VHDType Dynamic`"
_MERGE_IN_VIRTUALBOX = "Merge the two with `VBoxManage clonemedium IMAGE NEW.vdi`"
_DECRYPT = (
    "Write its passphrase to the file KEY, without a newline, and run `qemu-img convert -O qcow2 "
    "--object secret,id=key,file=KEY --image-opts encrypt.key-secret=key,file.filename=IMAGE NEW`."
)


class Ending(Enum):
    """How a truncated file is noticed. QEMU itself reads zeros beyond the end of a file."""

    BY_QEMU = auto()  # It needs the file's true size, and checks the image against that.
    BY_FEED = auto()  # It is told a huge size, and each read beyond the end fails.
    BY_FEED_ONCE_OPEN = auto()  # The same, but it may read beyond the end while it opens the image.


@dataclass(frozen=True, slots=True)
class Header:
    format: str
    head: bytes  # as checked
    options: dict[str, object]  # for QEMU
    ending: Ending


def check_header(file: Source, name: str, image_format: str) -> Header:
    """Raises CurveError if the image needs another file or a key."""
    if file.size_bytes < HEAD_BYTES or (image_format in ("vhd", "vhdx") and file.size_bytes % 512):
        raise truncated_error(name)
    head = bytes(file.read(0, HEAD_BYTES))
    options: dict[str, object] = {"driver": image_format, "backing": None}
    ending = Ending.BY_QEMU
    match image_format:
        case "qcow2":
            _check_qcow2(name, head)
            options["l2-cache-size"], ending = 4 * 1024**2, Ending.BY_FEED
        case "vmdk":
            ending = _check_vmdk(file, name, head)
        case "vhd":
            is_fixed = not head.startswith(b"conectix")
            footer = file.read(file.size_bytes - HEAD_BYTES, HEAD_BYTES) if is_fixed else head
            disk_bytes, kind = _VHD.unpack_from(footer)
            if kind == _DIFFERENCING:
                raise _needs(name, "a parent disk", MERGE_IN_HYPER_V)
            if is_fixed and disk_bytes > file.size_bytes - HEAD_BYTES:  # QEMU would add zeros
                raise truncated_error(name)
            options |= {"driver": "vpc", "force_size_calc": "current_size"}
        case "vdi":
            if _VDI_TYPE.unpack_from(head)[0] == _DIFFERENCING:
                raise _needs(name, "a parent disk", _MERGE_IN_VIRTUALBOX)
            ending = Ending.BY_FEED
        case "vhdx":
            pass  # QEMU refuses one that has a parent.
        case _:
            raise InvalidError(f"{name} has the unknown format {image_format!r}.", "Upgrade Curve.")
    return Header(image_format, head, options, ending)


def _check_qcow2(name: str, head: bytes) -> None:
    version, backing_offset, encryption, features = _QCOW2.unpack_from(head)
    if version not in (2, 3):
        raise InvalidError(f"{name} has qcow version {version}, not 2 or 3.", f"{CONVERT}.")
    features = features if version == 3 else 0
    if backing_offset or features & _DATA_FILE_BIT:
        raise _needs(name, "a backing file" if backing_offset else "an external data file")
    if encryption:
        raise InvalidError(f"The image {name} is encrypted.", _DECRYPT)
    if features & _CORRUPT_BIT:
        raise CorruptError(
            f"The image {name} is marked as corrupt.",
            "Repair it with `qemu-img check -r all IMAGE`.",
        )


def _check_vmdk(file: Source, name: str, head: bytes) -> Ending:
    capacity, first, count, first_grain, compression = _VMDK.unpack_from(head)
    if not (capacity and first and count):  # without a capacity, QEMU follows the descriptor
        raise _needs(name, "other files", FROM_DESCRIPTOR)
    if 512 * max(first + count, first_grain) > file.size_bytes:
        raise truncated_error(name)
    descriptor = bytes(file.read(512 * first, min(512 * count, _DESCRIPTOR_BYTES_MAX)))
    if re.search(rb"(?im)^\s*encryption\.", descriptor):
        raise InvalidError(f"The image {name} is encrypted.", "Decrypt the disk in VMware.")
    if re.search(rb"(?im)^\s*(parentFileNameHint|parentCID\s*=\s*+(?!ffffffff))", descriptor):
        raise _needs(name, "a parent disk")
    if len(re.findall(rb"(?m)^\s*(?:RW|RDONLY|NOACCESS) ", descriptor)) != 1:
        raise _needs(name, "other files", FROM_DESCRIPTOR)
    return Ending.BY_QEMU if compression else Ending.BY_FEED_ONCE_OPEN


def _needs(name: str, other: str, remedy: str = "") -> InvalidError:
    remedy = remedy or f"Put that file where the image names it. {CONVERT}"
    return InvalidError(f"The image {name} needs {other}.", f"{remedy}.")


def truncated_error(name: str) -> CorruptError:
    return CorruptError(
        f"The image {name} is truncated: it refers to data beyond the end of the file.",
        "Copy the image again. Do not convert it, which would turn the missing part into zeros.",
    )
