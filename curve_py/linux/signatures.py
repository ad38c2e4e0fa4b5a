"""Tells what a block device holds, so that no file system or the like is overwritten.

`blkid` of util-linux knows the signatures of other programs. Blocks (device).
"""

from __future__ import annotations

import os
import struct
from dataclasses import dataclass
from pathlib import Path

from curve_py.base.types import uuid_text
from curve_py.linux.programs import run_program

# The magics of a superblock and of a WAL's anchor, and the places of their two copies
# (docs/formats/store.md, wal.md).
COPY_OFFSETS = (0, 64 * 1024)
SUPERBLOCK_MAGIC, ANCHOR_MAGIC = b"CVSTORE1", b"CWAN"
_NOTHING_FOUND = 2  # exit codes of `blkid -p`
_AMBIGUOUS = 8
_HEAD = struct.Struct("<16x16s16sQ")  # an anchor has only the first id


@dataclass(frozen=True, slots=True)
class FoundStore:
    """What a superblock says. Its checksum is left to the chunkserver."""

    store_id: str
    cluster_id: str
    size_bytes: int


def foreign_content(device: Path) -> str:
    """Describes the content in a few words; empty if blkid finds none, or cannot read the device.
    Raises CurveError.
    """
    code, values = _probe(device)
    if code == _NOTHING_FOUND:
        return ""
    if code == _AMBIGUOUS:
        return "signatures of several kinds"
    if kind := values.get("TYPE"):
        label = values.get("LABEL")
        return f"{kind} ({values.get('USAGE', 'data')})" + (f" named '{label}'" if label else "")
    return f"a partition table ({values['PTTYPE']})" if "PTTYPE" in values else "something"


def partition_table_id(device: Path) -> str:
    """Empty if the device has no partition table. Raises CurveError."""
    return _probe(device)[1].get("PTUUID", "")


def holds_store(device: Path) -> bool:
    """Whether the data or the WAL of a Curve store is there. Raises OSError."""
    return bool(_head(device, 0, SUPERBLOCK_MAGIC) or _head(device, 0, ANCHOR_MAGIC))


def read_store(data: Path, offset: int = 0) -> FoundStore | None:
    """The store whose data begins at `offset`. Raises OSError."""
    if not (head := _head(data, offset, SUPERBLOCK_MAGIC)):
        return None
    store_id, cluster_id, size_bytes = _HEAD.unpack(head)
    return FoundStore(uuid_text(store_id), uuid_text(cluster_id), size_bytes)


def log_owner(log: Path) -> str:
    """The id of the store or metaserver whose WAL this is, or nothing. Raises OSError."""
    head = _head(log, 0, ANCHOR_MAGIC)
    return uuid_text(_HEAD.unpack(head)[0]) if head else ""


def _head(path: Path, offset: int, magic: bytes) -> bytes:
    with path.open("rb", buffering=0) as file:
        # A server writes past the page cache, so what is cached may be old.
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        heads = (os.pread(file.fileno(), _HEAD.size, offset + each) for each in COPY_OFFSETS)
        return next((h for h in heads if len(h) == _HEAD.size and h.startswith(magic)), b"")


def _probe(device: Path) -> tuple[int, dict[str, str]]:
    # Without the option, blkid takes an empty partition's own table entry for a finding.
    done = run_program("blkid", "-p", "--no-part-details", "-o", "export", device, check=False)
    lines = done.stdout.splitlines()
    return done.returncode, dict(line.split("=", 1) for line in lines if "=" in line)
