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
JOIN = "Join all parts in their order with `cat PARTS > NEW`"
FROM_DESCRIPTOR = (
    "Convert it with `qemu-img convert -O qcow2 DISK.vmdk NEW`, where DISK.vmdk is the small file "
    "that describes the disk"
)
VMDK_DESCRIPTOR = rb"# Disk DescriptorFile"

_IMAGES = {
    "qcow2": rb"QFI\xfb",
    "vmdk": rb"KDMV",
    "vhdx": rb"vhdxfile",
    "vhd": rb"conectix",
    "vdi": rb".{64}\x7f\x10\xda\xbe",
}
_WRAPPINGS = {
    "gzip": rb"\x1f\x8b\x08",
    "xz": rb"\xfd7zXZ\x00",
    "lzma": rb"\x5d\x00\x00..(\xff{8}|.{6}\x00\x00)\x00",
    "zstd": rb"\x28\xb5\x2f\xfd|[\x50-\x5f]\x2a\x4d\x18",
    "bzip2": rb"BZh[1-9](1AY&SY|\x17rE8P\x90)",
    "zip": rb"PK\x03\x04|PK\x05\x06",
    "tar": rb".{257}ustar",
}
_WRAPPING_SUFFIX = re.compile(
    r"(?i)(?<=.)\.(gz|xz|lzma|zstd?|bz2|zip|tar|[ox]va|box|t(gz|xz|zst|bz2?))$"
)
_NAME_IT = "Name the image itself"
_RESTORE = "Restore it to a file with the program that wrote it"
# These are a disk, or may hold one.
_UNREADABLE = (
    (VMDK_DESCRIPTOR, "a VMDK image that needs other files", CONVERT),
    (
        rb"COWD|\xbe\xba\xfe\xca\x00{4}",
        "the delta of an ESXi snapshot, which needs its parent disk",
        FROM_DESCRIPTOR,
    ),
    (rb"SnAp[\x00\x01]\x00{3}\x01\x00{3}", "the delta of an LVM snapshot", "Name the snapshot"),
    (rb"rbd (diff|image) v[12]\n", "a stream of `rbd export` or `rbd export-diff`", _RESTORE),
    (rb"btrfs-stream\x00|\x00{8}\xac\xcb\xba\xf5\x02\x00{3}", "a Btrfs or ZFS stream", _RESTORE),
    (rb"partclone-image|\x00ntfsclone-image", "an image of partclone or ntfsclone", _RESTORE),
    (rb"xFSdump0|XFSM|FsA0", "a dump of xfsdump, xfs_metadump or FSArchiver", _RESTORE),
    (
        rb"EVF\t\r\n\xff\x00|EVF2\r\n\x81",
        "a segment of an EWF image",
        "Convert it with `ewfexport -u -f raw -t NEW IMAGE`",
    ),
    (rb"QED\x00", "a QED image", CONVERT),
    (rb"WithoutFreeSpace|WithouFreSpacExt", "a Parallels image", CONVERT),
    (rb"Bochs Virtual HD Image", "a Bochs image", CONVERT),
    (rb"#!/bin/sh\n#V2\.0 Format\n", "a cloop image", CONVERT),
    (rb"\x3a\xff\x26\xed", "an Android sparse image", "Convert it with `simg2img IMAGE NEW`"),
    (rb"VMA\x00", "a Proxmox backup", "Unpack it with `vma extract IMAGE NEW`"),
    (
        rb"\x04\x22\x4d\x18|\x02\x21\x4c\x18",
        "compressed with lz4",
        "Unpack it with `lz4 -d IMAGE NEW`",
    ),
    (rb"\x89LZO\x00", "compressed with lzop", "Unpack it with `lzop -dc IMAGE > NEW`"),
    (rb"LZIP\x01", "compressed with lzip", "Unpack it with `lzip -dc IMAGE > NEW`"),
    (rb"\x1f\x9d\x90", "compressed with compress", "Unpack it with `gzip -dc IMAGE > NEW`"),
    (rb"7z\xbc\xaf\x27\x1c", "a 7z archive", "Unpack it with `7z x IMAGE`"),
    (rb"Rar!\x1a\x07", "a RAR archive", "Unpack it with `unrar x IMAGE`"),
    (
        rb"PK\x07\x08PK",
        "the first part of a split ZIP archive",
        "Join the parts with `zip -s 0 LAST.zip --out NEW.zip`",
    ),
    (rb"age-encryption\.org/", "an encrypted file", "Decrypt it with `age -d -i KEY -o NEW IMAGE`"),
    (
        rb"-----BEGIN PGP MESSAGE|[\x8c\xc3].[\x04-\x06][\x02-\x0d][\x00\x01\x03][\x02\x08-\x0b]"
        rb"|\x84.\x03.{8}\x12[\x01\x02]|\x85[\x01\x02].\x03.{8}[\x01\x10]",
        "a file that is encrypted with OpenPGP",
        "Decrypt it with `gpg -o NEW -d IMAGE`",
    ),
    (rb"Salted__|encrcdsa", "an encrypted file", "Decrypt it with the program that wrote it"),
    (
        rb"version https://git-lfs\.",
        "a pointer of Git LFS",
        "Fetch the image with `git lfs pull` in its repository",
    ),
)
_NO_DISKS = (
    (rb"QEVM\x00{3}\x03|LibvirtQemud", "the saved memory of a virtual machine", "Name its disk"),
    (
        rb"MSWIM\x00|!<arch>\n|MSCF\x00{4}|xar!\x00|\xed\xab\xee\xdb[\x03\x04]|07070[12][0-9A-Fa-f]{104}",
        "a package or an archive of files, such as a WIM or an initramfs",
        "Name a disk image",
    ),
    (rb"\x7fELF[\x01\x02]{2}\x01", "a program", "Name a disk image"),
    (rb"d(8:announce|13:announce-list)", "a torrent", "Download the image that it describes"),
    (rb"(?i)(\xef\xbb\xbf)?\s*(<!--.*?-->\s*)?<(!doctype html|html)", "an HTML page", _NAME_IT),
    (rb"<\?xml ", "an XML document", _NAME_IT),
    (rb"\xff\xfe[<{]\x00|\xfe\xff\x00[<{]", "a text", _NAME_IT),
)
_OTHERS = (*_UNREADABLE, *_NO_DISKS)
_TEXT = rb"[^\x00-\x08\x0e-\x1f\x7f]*"
_NO_RAW_SUFFIX = re.compile(
    r"\.(qcow2?|a?vhdx?|vdi|qed|hds|dmg|[ox]va|vma|box|tar|t[gx]z|zip|7z|rar|gz|xz|zstd?|bz2"
    r"|lz(ma|4|o)?|gpg|age)$"
)
# These formats are not public, or have no signature.
_FOREIGN_SUFFIX = re.compile(r"\.(vbk|vib|vrb|tibx?|gho|mrimgx?|ffu|exe|br|enc)$")
# Only the first file of a split image has a signature or a partition table.
_NUMBERED_SUFFIX = re.compile(
    r"\.(vmdk|qcow2?|vhdx?|vdi|[ox]va|tar|zip|7z|gz|xz|zst|bz2)[._-](part[._-]?)?([0-9]{2,9}|a[a-z])$"
    r"|\.z[0-9]{2}$"
)
_VMDK_PART = re.compile(r"-(f(?!001)[0-9]{3}|delta|sesparse|ctk)\.vmdk$")


def parse_format(text: str) -> str:
    """Empty stands for detection. Raises InvalidError."""
    name = text.strip().lower().removeprefix(".")
    name = {"vpc": "vhd", "auto": ""}.get(name, name)
    if name not in ("", *FORMATS):
        raise InvalidError(f"{text!r:.80} is not a supported format.", f"Give {FORMAT_WORDS}.")
    return name


def wrapping_of(head: bytes) -> str:
    """The compression or the kind of archive; empty if the file has none that Curve removes."""
    return "tar" if _has_tar_checksum(head) else _first_match(_WRAPPINGS, head)


def _has_tar_checksum(head: bytes) -> bool:
    """The headers of V7, which XenServer writes, have no signature."""
    stated = re.fullmatch(rb" *([0-7]+)[ \0]*", head[148:156])
    if not stated or len(head) < HEAD_BYTES:
        return False
    return int(stated[1], 8) == sum(head[:148] + b" " * 8 + head[156:HEAD_BYTES])


def unwrapped_name(path: str) -> str:
    """The path without the ending of a compression or an archive; empty if it has none."""
    found = _WRAPPING_SUFFIX.search(path)
    return path[: found.start()] + (".tar" if found[2] else "") if found else ""


def is_other(head: bytes) -> bool:
    """Whether `refuse_other` refuses every unpacked file that has these first HEAD_BYTES."""
    return not wrapping_of(head) and any(re.match(each[0], head, re.DOTALL) for each in _OTHERS)


def is_no_disk(head: bytes) -> bool:
    """Whether the file has a format that cannot hold a disk, such as that of a program."""
    return any(re.match(each[0], head, re.DOTALL) for each in _NO_DISKS)


def is_text(head: bytes) -> bool:
    return bool(re.fullmatch(_TEXT, head))


def image_of(head: bytes) -> str:
    return _first_match(_IMAGES, head)


def detect_format(
    name: str, path: str, given: str, head: bytes, tail: bytes, size_bytes: int
) -> str:
    """Returns the format of an unpacked file that has these first and last HEAD_BYTES. `name` is
    for messages. `given` is the user's format, or empty. Raises InvalidError.
    """
    if not head:
        raise InvalidError(f"{name} is empty.", "Name a disk image.")
    if given == "raw":
        return given
    refuse_other(name, head, size_bytes)
    # A VHD of fixed size is a raw disk with a footer.
    found = image_of(head) or ("vhd" if tail.startswith(b"conectix") else "raw")
    if given not in ("", found):
        raise InvalidError(
            f"{name} is not a {given} image.", f"Give the format as {found}, or omit it."
        )
    if found != "raw":
        return found
    if tail.startswith(b"koly"):
        raise refusal(name, "a DMG image", "Convert it with `qemu-img convert -f dmg IMAGE NEW`")
    if suffix := _NO_RAW_SUFFIX.search(path.lower()):
        raise refusal(name, f"not what its ending {suffix[0]} says", "Copy it again")
    if suffix := _FOREIGN_SUFFIX.search(path.lower()):
        raise refusal(name, f"by its ending {suffix[0]} in the format of another program", _RESTORE)
    if _NUMBERED_SUFFIX.search(path.lower()):
        raise refusal(name, "by its name a part of a split file", JOIN)
    if _VMDK_PART.search(path.lower()):
        raise refusal(name, "by its name one file of a split VMDK image", FROM_DESCRIPTOR)
    return found


def refuse_other(name: str, head: bytes, size_bytes: int) -> None:
    """Needs only the beginning of the file, and so can end a download. Raises InvalidError."""
    for magic, what, remedy in _OTHERS:
        if re.match(magic, head, re.DOTALL):
            raise refusal(name, what, remedy)
    # A disk that is filled with one letter still consists of whole sectors.
    is_markup = head.removeprefix(b"\xef\xbb\xbf").lstrip().startswith((b"<", b"{", b"["))
    if is_text(head) and (is_markup or size_bytes % 512):
        raise refusal(name, "a text, such as a server's error message", _NAME_IT)


def _first_match(magics: dict[str, bytes], head: bytes) -> str:
    return next((name for name, magic in magics.items() if re.match(magic, head, re.DOTALL)), "")


def refusal(name: str, what: str, remedy: str) -> InvalidError:
    return InvalidError(
        f"{name} is {what}, and no disk image that can be imported.",
        f"{remedy}, or give the format as raw to import these bytes as they are.",
    )
