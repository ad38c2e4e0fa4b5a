"""Recognises an image's format by its first bytes, and refuses images that cannot be imported.

Only QEMU interprets qcow2. The fixed fields of the header are checked here first, because QEMU
would open the other files that an image names (QEMU's docs/interop/qcow2.txt, "Header"). No I/O.
"""

from __future__ import annotations

import re
import struct

from curve_py.errors import CorruptError, InvalidError

FORMATS = ("raw", "qcow2")
HEAD_BYTES = 512

_QCOW2_MAGIC = b"QFI\xfb"
# version, backing_file_offset, size, crypt_method, incompatible_features
_QCOW2_HEADER = struct.Struct(">4xIQ8xQI36xQ")
_CORRUPT_BIT, _DATA_FILE_BIT = 2, 4
_CONVERT = "Convert it with `qemu-img convert -O qcow2 IMAGE NEW`"
_OTHER_FORMATS = (
    (rb"KDMV|COWD|# Disk DescriptorFile", "a VMDK image", _CONVERT),
    (rb"vhdxfile", "a VHDX image", _CONVERT),
    (rb"conectix", "a VHD image", _CONVERT),
    (rb".{64}\x7f\x10\xda\xbe", "a VDI image", _CONVERT),
    (rb"QED\x00", "a QED image", _CONVERT),
    (rb"\x1f\x8b\x08", "compressed with gzip", "Unpack it with gunzip"),
    (rb"\xfd7zXZ\x00", "compressed with xz", "Unpack it with unxz"),
    (rb"\x28\xb5\x2f\xfd", "compressed with zstd", "Unpack it with unzstd"),
    (rb"BZh[1-9]1AY&SY", "compressed with bzip2", "Unpack it with bunzip2"),
    (rb"PK\x03\x04", "a ZIP archive", "Unpack it with unzip"),
    (rb".{257}ustar", "a tar archive", "Unpack it with tar"),
    (rb"(?i)(\xef\xbb\xbf)?\s*<(!doctype html|html)", "an HTML page", "Name the image itself"),
    (rb"<\?xml ", "an XML document", "Name the image itself"),
)


def detect_format(name: str, given: str, head: bytes) -> str:
    """Returns the format of the file that begins with `head`. `given` is the user's, or empty."""
    if not head:
        raise InvalidError(f"{name} is empty.", "Name a raw or qcow2 image.")
    if given == "raw":
        return given
    if head.startswith(_QCOW2_MAGIC):
        return "qcow2"
    for magic, what, remedy in _OTHER_FORMATS:
        if re.match(magic, head, re.DOTALL):
            raise InvalidError(
                f"{name} is {what}; only raw and qcow2 images can be imported.",
                f"{remedy}, or give the format as raw to import these bytes as they are.",
            )
    if given:
        raise InvalidError(f"{name} is not a qcow2 image.", "Give the format as raw, or omit it.")
    return "raw"


def check_qcow2(name: str, head: bytes) -> int:
    """Returns the size of the disk in bytes, if the image needs no other file and no key."""
    if len(head) < _QCOW2_HEADER.size:
        raise truncated_error(name)
    version, backing_offset, size_bytes, encryption, features = _QCOW2_HEADER.unpack_from(head)
    if version not in (2, 3):
        raise InvalidError(f"{name} has qcow version {version}, not 2 or 3.", f"{_CONVERT}.")
    features = features if version == 3 else 0
    if backing_offset or features & _DATA_FILE_BIT:
        other = "a backing file" if backing_offset else "an external data file"
        raise InvalidError(
            f"The qcow2 image {name} needs {other}.", f"{_CONVERT}, which writes a single file."
        )
    if encryption:
        raise InvalidError(
            f"The qcow2 image {name} is encrypted.", "Decrypt it with `qemu-img convert`."
        )
    if features & _CORRUPT_BIT:
        raise CorruptError(
            f"The qcow2 image {name} is marked as corrupt.",
            "Repair it with `qemu-img check -r all IMAGE`.",
        )
    if size_bytes < 512:
        raise InvalidError(f"The disk in {name} is empty.", "Name another image.")
    return int(size_bytes - size_bytes % 512)  # as QEMU rounds it


def truncated_error(name: str) -> CorruptError:
    return CorruptError(
        f"The qcow2 image {name} is truncated: it refers to data beyond the end of the file.",
        "Copy the image again. If it is complete, rewrite it with `qemu-img convert -O qcow2`.",
    )
