"""Rebuilds the lost superblock of an ext4 that has no spare one.

ext4 keeps spare superblocks from its second block group on, so a file system of up to 128 MiB has
none. Smaller groups would give it one, but would limit its growth for ever. Instead, the facts that
e2fsck needs are read from the structures that remain, and mke2fs creates a superblock with them.
The label and the settings of tune2fs are lost. e2fsck then corrects the counts, and indexes the
directories anew, because their hash seed is lost too.

Invariants: a superblock with a right checksum is never replaced. The file system's own checksums
must confirm its UUID and its numbers of inodes before anything is written. Only the first block is
written. The offsets are those of the kernel's Documentation/filesystems/ext4. Blocks; any thread.
"""

from __future__ import annotations

import contextlib
import os
import struct
import uuid
from collections.abc import Iterator
from dataclasses import dataclass

from csi_driver.mounter import ext4
from csi_driver.mounter.programs import QUICK_SECONDS, CommandError

_BLOCK_BYTES = 4096  # with smaller blocks, the first 4 KiB hold the group descriptors too
_GROUP_BLOCKS = 8 * _BLOCK_BYTES
_SUPERBLOCK_OFFSET, _SUPERBLOCK_BYTES = 1024, 1024
_MAGIC, _MAGIC_OFFSET = b"\x53\xef", 0x38
_DESCRIPTOR_BYTES = 64
# The block bitmap, inode bitmap and inode table; the low half of the inode bitmap's checksum, the
# descriptor's own checksum, and that high half.
_DESCRIPTOR = struct.Struct("<III14xH2xH26xH4x")
_DESCRIPTOR_CHECKSUM = slice(0x1E, 0x20)
_INODE = struct.Struct("<H30xI4xH18xI")  # mode, flags, magic of the extents, and the first's block
_INODE_SIZES = (256, 128, 512, 1024)
_EXTENTS_MAGIC = 0xF30A
_QUOTA_INODES, _JOURNAL_INODE = (3, 4), 8
_JOURNAL_MAGIC, _JOURNAL_UUID = bytes.fromhex("c03b3998 00000004"), slice(0x30, 0x40)
_FEATURE_OF_FLAG = {
    0x800: "encrypt",
    0x100000: "verity",
    0x200000: "ea_inode",
    0x10000000: "inline_data",
    0x40000000: "casefold",
}
_CRC32C_POLYNOMIAL, _CRC32C_START = 0x82F63B78, 0xFFFFFFFF


@dataclass(frozen=True, slots=True)
class _Remains:
    uuid: str
    blocks: int
    inodes: int
    inode_bytes: int
    features: frozenset[str]  # optional ones that its files use


def rebuild_if_lost(device: str, seconds: float = QUICK_SECONDS) -> bool:
    """Returns whether it has written a superblock, after which e2fsck must run. Raises
    CommandError.
    """
    with _opened(device, os.O_RDWR | os.O_EXCL) as file:
        superblock = os.pread(file, _SUPERBLOCK_BYTES, _SUPERBLOCK_OFFSET)
        is_intact = _crc32c(_CRC32C_START, superblock) == 0  # it ends with its checksum
        if is_intact or (remains := _read_remains(file)) is None:
            return False
        os.pwrite(file, _first_block(remains, seconds), 0)
        os.fsync(file)
    return True


def is_beyond_repair(device: str) -> bool:
    """Whether there is no superblock, no spare, and too little to rebuild one. Raises
    CommandError.
    """
    with _opened(device, os.O_RDONLY) as file:
        for offset in _superblock_offsets(os.lseek(file, 0, os.SEEK_END)):
            if os.pread(file, len(_MAGIC), offset + _MAGIC_OFFSET) == _MAGIC:
                return False
        return _read_remains(file) is None


@contextlib.contextmanager
def _opened(device: str, flags: int) -> Iterator[int]:
    try:
        file = os.open(device, flags)
        try:
            yield file
        finally:
            os.close(file)
    except OSError as error:
        raise CommandError(
            "failed", f"The superblock of {device} cannot be reached: {error.strerror}."
        ) from None


def _superblock_offsets(size_bytes: int) -> Iterator[int]:
    """Spares begin the groups whose numbers are powers of 3, 5 and 7."""
    yield _SUPERBLOCK_OFFSET
    for block_bytes, first_offset in ((4096, 0), (2048, 0), (1024, 1024)):
        for base in (3, 5, 7):
            offset = 8 * block_bytes * block_bytes
            while offset < size_bytes:
                yield first_offset + offset
                offset *= base


def _read_remains(file: int) -> _Remains | None:
    """None unless this is an ext4 of one group, with a journal and checksums and without quotas."""
    descriptors = _read_block(file, 1)
    if any(descriptors[_DESCRIPTOR_BYTES:]):
        return None
    descriptor = bytearray(descriptors[:_DESCRIPTOR_BYTES])
    block_bitmap, inode_bitmap, table, low, checksum, high = _DESCRIPTOR.unpack(descriptor)
    if (journal := _find_journal(file, table)) is None:
        return None
    inode_bytes, identity = journal
    seed = _crc32c(_CRC32C_START, identity)
    descriptor[_DESCRIPTOR_CHECKSUM] = bytes(2)
    if _crc32c(seed, bytes(4) + descriptor) & 0xFFFF != checksum:  # after the group's number
        return None
    used_inodes = _read_block(file, inode_bitmap)
    if not (inodes := _count_inodes(used_inodes, seed, high << 16 | low)):
        return None
    used_blocks = _read_block(file, block_bitmap)
    table_blocks = range(table, table + inodes * inode_bytes // _BLOCK_BYTES)
    if table_blocks.stop > _GROUP_BLOCKS or not all(_is_set(used_blocks, n) for n in table_blocks):
        return None  # with bigalloc, a bit stands for several blocks
    features: set[str] = set()
    for number in range(1, inodes + 1):
        if _is_set(used_inodes, number - 1):
            mode, flags, _, _ = _read_inode(file, table, inode_bytes, number)
            if mode and number in _QUOTA_INODES:
                return None  # only the superblock says which inode has the projects' quotas
            features.update(name for flag, name in _FEATURE_OF_FLAG.items() if flags & flag)
    # If the device has grown before its file system, e2fsck frees the additional blocks.
    blocks = min(os.lseek(file, 0, os.SEEK_END) // _BLOCK_BYTES, _GROUP_BLOCKS)
    name = str(uuid.UUID(bytes=identity))
    return _Remains(name, blocks, inodes, inode_bytes, frozenset(features))


def _find_journal(file: int, table: int) -> tuple[int, bytes] | None:
    """The size of an inode, and the file system's UUID, which the journal's header repeats."""
    for inode_bytes in _INODE_SIZES:
        _, _, magic, first_block = _read_inode(file, table, inode_bytes, _JOURNAL_INODE)
        header = _read_block(file, first_block)
        if magic == _EXTENTS_MAGIC and header.startswith(_JOURNAL_MAGIC):
            return inode_bytes, header[_JOURNAL_UUID]
    return None


def _count_inodes(bitmap: bytes, seed: int, checksum: int) -> int:
    """The bitmap's checksum covers one bit for each inode. Returns 0 if no length fits."""
    running = seed
    for index in range(len(bitmap)):
        running = _crc32c(running, bitmap[index : index + 1])
        if running == checksum:
            return 8 * (index + 1)
    return 0


def _first_block(remains: _Remains, seconds: float) -> bytes:
    """Formats a sparse file in memory like the damaged file system."""
    options = ["-b", str(_BLOCK_BYTES), "-N", str(remains.inodes), "-I", str(remains.inode_bytes)]
    options += ["-O", ",".join(["metadata_csum", *sorted(remains.features)])]
    with open(os.memfd_create("ext4"), "rb", buffering=0) as model:
        os.ftruncate(model.fileno(), remains.blocks * _BLOCK_BYTES)
        path = f"/proc/{os.readlink('/proc/self')}/fd/{model.fileno()}"
        ext4.make(path, remains.uuid, options, seconds)
        layout = ext4.read_layout(path, seconds)
        if (layout.blocks, layout.group_inodes) != (remains.blocks, remains.inodes):
            raise CommandError("failed", "mke2fs cannot create a superblock like the lost one.")
        return _read_block(model.fileno(), 0)


def _read_block(file: int, number: int) -> bytes:
    """Zeros beyond the end of the device, where a damaged structure may point."""
    return os.pread(file, _BLOCK_BYTES, number * _BLOCK_BYTES).ljust(_BLOCK_BYTES, b"\0")


def _read_inode(file: int, table: int, inode_bytes: int, number: int) -> tuple[int, ...]:
    offset = table * _BLOCK_BYTES + (number - 1) * inode_bytes
    return _INODE.unpack(os.pread(file, _INODE.size, offset).ljust(_INODE.size, b"\0"))


def _is_set(bitmap: bytes, index: int) -> bool:
    return bool(bitmap[index // 8] >> index % 8 & 1)


def _crc32c(value: int, data: bytes) -> int:
    """As ext4 computes it, without an inversion at either end."""
    for byte in data:
        value ^= byte
        for _ in range(8):
            value = value >> 1 ^ _CRC32C_POLYNOMIAL if value & 1 else value >> 1
    return value
