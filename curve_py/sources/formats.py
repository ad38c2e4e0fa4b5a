"""Recognises an image's format, and refuses what is no disk or cannot be read. No I/O of its own.

A raw disk has no signature. A file counts as one unless its first bytes, its last sector or its
name say that it is something else.
"""

from __future__ import annotations

import re

from curve_py.errors import InvalidError

FORMATS = ("raw", "qcow2", "vmdk", "vhdx", "vhd", "vdi")
FORMAT_WORDS = f"{', '.join(FORMATS[:-1])} or {FORMATS[-1]}"
HEAD_BYTES = 512
CONVERT = "Convert it with `qemu-img convert -O qcow2 IMAGE NEW`"
JOIN = "Join all parts in their order with cat"

_IMAGES = {
    "qcow2": rb"QFI\xfb",
    "vmdk": rb"KDMV",
    "vhdx": rb"vhdxfile",
    "vhd": rb"conectix",
    "vdi": rb".{64}\x7f\x10\xda\xbe",
}
_COMPRESSIONS = {
    "gzip": rb"\x1f\x8b\x08",
    "xz": rb"\xfd7zXZ\x00",
    "lzma": rb"\x5d\x00\x00..(\xff{8}|.{6}\x00\x00)\x00",
    "zstd": rb"\x28\xb5\x2f\xfd|[\x50-\x5f]\x2a\x4d\x18",
    "bzip2": rb"BZh[1-9]1AY&SY",
}
_UNPACK, _NAME_IT = "Unpack it first", "Name the image itself"
_FROM_DESCRIPTOR = f"{CONVERT}, where IMAGE is the small .vmdk file that describes the disk"
_RESTORE = "Restore it to a file with the program that wrote it"
_OTHERS = (
    (rb"# Disk DescriptorFile", "a VMDK image that needs other files", CONVERT),
    (
        rb"COWD|\xbe\xba\xfe\xca\x00{4}",
        "the delta of an ESXi snapshot, which needs its parent disk",
        _FROM_DESCRIPTOR,
    ),
    (rb"rbd (diff|image) v[12]\n", "a stream of `rbd export` or `rbd export-diff`", _RESTORE),
    (rb"btrfs-stream\x00|\x00{8}\xac\xcb\xba\xf5\x02\x00{3}", "a Btrfs or ZFS stream", _RESTORE),
    (rb"partclone-image|\x00ntfsclone-image", "an image of partclone or ntfsclone", _RESTORE),
    (rb"EVF\t\r\n\xff\x00|EVF2\r\n\x81", "a segment of an EWF image", "Convert it with ewfexport"),
    (rb"QED\x00", "a QED image", CONVERT),
    (rb"WithoutFreeSpace|WithouFreSpacExt", "a Parallels image", CONVERT),
    (rb"Bochs Virtual HD Image", "a Bochs image", CONVERT),
    (rb"\x3a\xff\x26\xed", "an Android sparse image", "Convert it with simg2img"),
    (rb"VMA\x00", "a Proxmox backup", "Unpack it with `vma extract`"),
    (rb"\x04\x22\x4d\x18|\x02\x21\x4c\x18", "compressed with lz4", _UNPACK),
    (rb"\x89LZO\x00|LZIP\x01|\x1f\x9d\x90", "compressed with lzop, lzip or compress", _UNPACK),
    (rb"PK\x03\x04", "a ZIP archive", _UNPACK),
    (rb"7z\xbc\xaf\x27\x1c|Rar!\x1a\x07|MSWIM\x00|!<arch>\n", "an archive", _UNPACK),
    (rb".{257}ustar", "a tar archive, such as an OVA", "Unpack it with tar"),
    (rb"age-encryption\.org/|Salted__", "an encrypted file", "Decrypt it first"),
    (rb"(?i)(\xef\xbb\xbf)?\s*(<!--.*?-->\s*)?<(!doctype html|html)", "an HTML page", _NAME_IT),
    (rb"<\?xml ", "an XML document", _NAME_IT),
    (rb"\xff\xfe[<{]\x00|\xfe\xff\x00[<{]", "a text", _NAME_IT),
)
_TEXT = rb"[^\x00-\x08\x0e-\x1f\x7f]*"
_NO_RAW_SUFFIX = re.compile(
    r"\.(qcow2?|vhdx?|vdi|qed|hds|dmg|ova|tar|tgz|zip|7z|rar|gz|xz|zst|bz2|lz(ma|4|o)?|gpg|age)$"
)
# Only the first file of a split image has a signature or a partition table.
_NUMBERED_SUFFIX = re.compile(
    r"\.(vmdk|qcow2?|vhdx?|vdi|ova|tar|zip|7z|gz|xz|zst|bz2)[._-](part[._-]?)?([0-9]{2,9}|a[a-z])$"
)
_LATER_EXTENT = re.compile(r"-f(?!001)[0-9]{3}\.vmdk$")


def parse_format(text: str) -> str:
    """Empty stands for detection. Raises InvalidError."""
    name = text.strip().lower().removeprefix(".")
    name = {"vpc": "vhd", "auto": ""}.get(name, name)
    if name not in ("", *FORMATS):
        raise InvalidError(f"{text!r:.80} is not a supported format.", f"Give {FORMAT_WORDS}.")
    return name


def compression_of(head: bytes) -> str:
    return _first_match(_COMPRESSIONS, head)


def detect_format(name: str, given: str, head: bytes, tail: bytes, size_bytes: int) -> str:
    """Returns the format of a file that has these first and last HEAD_BYTES. `given` is the user's,
    or empty. Raises InvalidError.
    """
    if not head:
        raise InvalidError(f"{name} is empty.", "Name a disk image.")
    if given == "raw":
        return given
    refuse_other(name, head, size_bytes)
    # A VHD of fixed size is a raw disk with a footer.
    found = _first_match(_IMAGES, head) or ("vhd" if tail.startswith(b"conectix") else "raw")
    if given not in ("", found):
        raise InvalidError(
            f"{name} is not a {given} image.", f"Give the format as {found}, or omit it."
        )
    if found == "raw" and tail.startswith(b"koly"):
        raise refusal(name, "a DMG image", CONVERT)
    if found == "raw" and compression_of(head):
        raise refusal(name, "compressed twice", _UNPACK)
    if found == "raw" and (suffix := _NO_RAW_SUFFIX.search(name.lower())):
        raise refusal(name, f"not what its ending {suffix[0]} says", "Copy it again")
    if found == "raw" and _NUMBERED_SUFFIX.search(name.lower()):
        raise refusal(name, "by its name a part of a split file", JOIN)
    if found == "raw" and _LATER_EXTENT.search(name.lower()):
        raise refusal(name, "by its name one extent of a split VMDK image", _FROM_DESCRIPTOR)
    return found


def refuse_other(name: str, head: bytes, size_bytes: int) -> None:
    """Needs only the beginning of the file, and so can end a download. Raises InvalidError."""
    for magic, what, remedy in _OTHERS:
        if re.match(magic, head, re.DOTALL):
            raise refusal(name, what, remedy)
    # A disk that is filled with one letter still consists of whole sectors.
    is_markup = head.removeprefix(b"\xef\xbb\xbf").lstrip().startswith((b"<", b"{", b"["))
    if re.fullmatch(_TEXT, head) and (is_markup or size_bytes % 512):
        raise refusal(name, "a text, such as a server's error message", _NAME_IT)


def _first_match(magics: dict[str, bytes], head: bytes) -> str:
    return next((name for name, magic in magics.items() if re.match(magic, head, re.DOTALL)), "")


def refusal(name: str, what: str, remedy: str) -> InvalidError:
    return InvalidError(
        f"{name} is {what}, and no disk image that can be imported.",
        f"{remedy}, or give the format as raw to import these bytes as they are.",
    )
