"""Formats, checks and grows ext4 with e2fsprogs. Every call blocks; any thread.

A classic ext4 keeps all group descriptors in one table at its start. When that table outgrows the
blocks reserved for it, an offline resize2fs moves the root directory, bitmaps, inode tables and
file data out of its way. That move has no journal, and in e2fsprogs 1.47.0 it can corrupt the file
system even when nothing interrupts it. With the feature meta_bg, new descriptors lie in the new
groups instead.

Invariant: growth never moves a block. New file systems have meta_bg. Others get it before their
table would have to grow, as they do from the kernel when they grow while mounted. So an interrupted
growth leaves only counts and bitmaps wrong, and `check` repairs those.
"""

from __future__ import annotations

import math
import re
from dataclasses import dataclass
from pathlib import Path

from csi_driver.mounter.programs import CommandError, device_bytes, run, summary
from curve_py.base.types import BLOCK_BYTES
from curve_py.linux.luks.mappings import is_mapping
from curve_py.parsing.sizes import format_size

_MIB = 1 << 20
_GROUP_BYTES = 128 * _MIB  # with blocks of 4 KiB
_GROUP_INODES = 8192  # one for every 16 KiB, as mke2fs gives to file systems of ordinary size
_SMALL_BYTES = 512 * _MIB
_LARGE_BYTES = 16 << 30
_INODES_MAX = 2**32 - 1
_GROUP_FREE_BLOCKS_MIN = 50  # resize2fs leaves out a last group with fewer
_CAP_SYS_RESOURCE = 24
# The last two are defaults of some distributions only. A volume's format must not depend on that.
_FEATURES = "64bit,meta_bg,^resize_inode,^orphan_file,^metadata_csum_seed"
# libext2fs otherwise updates the superblock with one write for each field, and a program that is
# killed between two of them leaves a wrong checksum.
WHOLE_BLOCK_WRITES = {"UNIX_IO_FORCE_BOUNCE": "1"}


@dataclass(frozen=True, slots=True)
class Layout:
    """The facts of a superblock that decide how the file system can grow."""

    features: frozenset[str]
    block_bytes: int
    blocks: int
    first_block: int
    group_blocks: int
    group_inodes: int
    group_inode_blocks: int
    descriptor_bytes: int
    flex_groups: int = 1  # so many groups keep their bitmaps together

    def descriptor_blocks(self, blocks: int) -> int:
        """How many blocks of group descriptors the file system has at a size of `blocks`."""
        groups = -(-(blocks - self.first_block) // self.group_blocks)
        return -(-groups // (self.block_bytes // self.descriptor_bytes))

    @property
    def blocks_max(self) -> int:
        """The largest size. Every group adds inodes, and inode numbers have 32 bits. resize2fs also
        wants all descriptors to fit in one group, even with meta_bg.
        """
        descriptors = self.block_bytes // self.descriptor_bytes
        groups = min(
            _INODES_MAX // self.group_inodes, (self.group_blocks - self.first_block) * descriptors
        )
        if "64bit" not in self.features:
            groups = min(groups, (2**32 - 1 - self.first_block) // self.group_blocks)
        return groups * self.group_blocks

    def structure_bytes(self, blocks: int, *, is_encrypted: bool) -> int:
        """At most how much of the pool it takes at a size of `blocks`, without files or journal."""
        groups = -(-(blocks - self.first_block) // self.group_blocks)
        backups = 2 + sum(int(math.log(groups, base)) for base in (3, 5, 7))  # of the superblock
        descriptor_blocks = self.descriptor_blocks(blocks)
        # Bitmaps, three copies of each block of descriptors, and superblocks lie far apart.
        total = BLOCK_BYTES * (2 * -(-groups // self.flex_groups) + 3 * descriptor_blocks + backups)
        if "meta_bg" not in self.features:
            total += backups * descriptor_blocks * self.block_bytes
        # The kernel zeroes inode tables in the background, and encrypted zeros take space. Without
        # checksums, no group can be left uninitialized.
        if is_encrypted or not self.features & {"metadata_csum", "uninit_bg"}:
            total += groups * (self.group_inode_blocks + 2) * self.block_bytes
        return total

    def blocks_on(self, size_bytes: int) -> int:
        """The size to grow to on a device of `size_bytes`."""
        blocks = min(size_bytes // self.block_bytes, self.blocks_max)
        last_group = (blocks - self.first_block) % self.group_blocks
        if last_group < self.group_inode_blocks + 2 + _GROUP_FREE_BLOCKS_MIN:  # 2 bitmaps
            blocks -= last_group
        return max(blocks, self.blocks)


def read_layout(device: str, seconds: float) -> Layout:
    _, output = run(["dumpe2fs", "-h", device], seconds)
    fields = dict(re.findall(r"^([^:\n]+):[ \t]+(.*)$", output, re.MULTILINE))
    try:
        return Layout(
            features=frozenset(fields["Filesystem features"].split()),
            block_bytes=int(fields["Block size"]),
            blocks=int(fields["Block count"]),
            first_block=int(fields["First block"]),
            group_blocks=int(fields["Blocks per group"]),
            group_inodes=int(fields["Inodes per group"]),
            group_inode_blocks=int(fields["Inode blocks per group"]),
            descriptor_bytes=int(fields.get("Group descriptor size", 32)),
            flex_groups=int(fields.get("Flex block group size", 1)),
        )
    except (KeyError, ValueError):
        raise CommandError("failed", f"dumpe2fs does not show the layout of {device}.") from None


def make(device: str, uuid: str, options: list[str], seconds: float) -> None:
    """Formats a device that reads as zeros, or a decrypted one. `options` are pairs of flag and
    value that mkfs_options.py has accepted; they override the defaults here.
    """
    run(["mkfs.ext4", "-q", "-F", "-U", uuid, *_mkfs_words(device, options), device], seconds)


def format_bytes(device: str, options: list[str], seconds: float) -> int:
    """At most how much `make` and the whole journal allocate in the pool."""
    words = _mkfs_words(device, options)
    _, output = run(["mkfs.ext4", "-n", "-F", *words, device], seconds, (0, 1))
    found = re.search(r"with (\d+) (\d)k blocks and (\d+) inodes", output)
    if found is None:  # mkfs refuses the options, which `make` reports
        return 0
    blocks, block_bytes, inodes = int(found[1]), int(found[2]) << 10, int(found[3])
    chosen = dict(zip(words[::2], words[1::2], strict=True))
    features = {"meta_bg", "flex_bg", "metadata_csum"}
    features -= {each[1:] for each in chosen["-O"].split(",") if each.startswith("^")}
    group_inodes = inodes // -(-blocks // (8 * block_bytes))
    layout = Layout(
        features=frozenset(features),
        block_bytes=block_bytes,
        blocks=blocks,
        first_block=0,
        group_blocks=8 * block_bytes,
        group_inodes=group_inodes,
        group_inode_blocks=group_inodes * int(chosen.get("-I", 256)) // block_bytes,
        descriptor_bytes=64,
        flex_groups=max(1, int(chosen.get("-G", 16))) if "flex_bg" in features else 1,
    )
    journal = re.search(r"\bsize=(\d+)", chosen.get("-J", ""))
    journal_bytes = int(journal[1]) * _MIB if journal else min(blocks * block_bytes, 128 * _MIB)
    return journal_bytes + layout.structure_bytes(blocks, is_encrypted=is_mapping(device))


def growth_bytes(device: str, seconds: float) -> int:
    """At most how much a growth to the size of the device allocates in the pool."""
    layout, is_encrypted = read_layout(device, seconds), is_mapping(device)
    after = layout.structure_bytes(
        layout.blocks_on(device_bytes(device)), is_encrypted=is_encrypted
    )
    return after - layout.structure_bytes(layout.blocks, is_encrypted=is_encrypted)


def _mkfs_words(device: str, options: list[str]) -> list[str]:
    size_bytes = device_bytes(device)
    pairs = list(zip(options[::2], options[1::2], strict=True))
    chosen = {"-b": "4096", "-m": "0"}
    if size_bytes > _LARGE_BYTES:
        chosen["-J"] = "size=128"  # MiB; up to 1024 otherwise, all of it allocated
    if size_bytes < _SMALL_BYTES and not {"-b", "-i", "-N", "-T"} & {flag for flag, _ in pairs}:
        # Every later group gets as many inodes as the first ones. A last group of 2 MiB or less
        # cannot hold its inode table, and mke2fs leaves it out.
        groups = max(1, -(-(size_bytes - 2 * _MIB) // _GROUP_BYTES))
        chosen["-N"] = str(groups * _GROUP_INODES)
    # No zeros are written where there are zeros already: the volume stays thin.
    lists = {"-O": _FEATURES, "-E": "nodiscard,assume_storage_prezeroed=1"}
    if is_mapping(device):  # unwritten sectors decrypt to random bytes
        lists["-E"] = "nodiscard,lazy_itable_init=1"
    for flag, value in pairs:
        if flag in lists:
            lists[flag] += f",{value}"
        else:
            chosen[flag] = value
    return [word for pair in (chosen | lists).items() for word in pair]


def journal_blocks(device: str, seconds: float) -> tuple[int, list[int]]:
    """The size of a block in bytes, and the numbers of the journal's blocks."""
    _, output = run(["debugfs", "-R", "blocks <8>", device], seconds)
    return read_layout(device, seconds).block_bytes, [int(word) for word in output.split()]


def check(device: str, seconds: float, *, force: bool = False) -> None:
    """Repairs what is safe to repair without a person. Raises "damaged" for anything else."""
    command = ["e2fsck", "-p", *(["-f"] if force else []), device]
    code, output = run(command, seconds, (0, 1, 2, 4, 8), WHOLE_BLOCK_WRITES)
    if code == 4 and re.search(r"resize inode|\binode 7\b", output, re.IGNORECASE):
        # An interrupted growth leaves this. e2fsck -p stops here, though no file is affected.
        _drop_resize_inode(device, [], seconds)
        code, output = run(command, seconds, (0, 1, 2, 4, 8), WHOLE_BLOCK_WRITES)
    if code >= 4:
        finding = "is damaged" if code & 4 else "cannot be checked"
        raise CommandError("damaged", f"The file system on {device} {finding}: {summary(output)}")


def _drop_resize_inode(device: str, changes: list[str], seconds: float) -> None:
    """Gives up inode 7, which only holds the blocks reserved for descriptors; the next check frees
    them. `changes` are more debugfs requests, which go into the same write of the superblock.
    """
    requests = ["feature -resize_inode", "ssv reserved_gdt_blocks 0", "ssv state 0", *changes]
    # -n: debugfs would not open a file system whose bitmaps have checksums that are out of date.
    command = ["debugfs", "-w", "-n", "-f", "-", device]
    for script in ("\n".join(requests), "clri <7>"):
        run(command, seconds, (0,), WHOLE_BLOCK_WRITES, script + "\n")


def grow_unmounted(device: str, seconds: float) -> bool:
    """Grows a checked file system as far as the device and its layout allow. Returns whether there
    was room to grow. After an error or an interruption the file system needs `check`.
    """
    layout = read_layout(device, seconds)
    blocks = layout.blocks_on(device_bytes(device))
    if blocks == layout.blocks:
        return False
    if unsafe := layout.features & {"bigalloc", "sparse_super2"}:
        raise CommandError(
            "refused", f"An ext4 with the feature {min(unsafe)} cannot be grown safely offline."
        )
    check(device, seconds, force=True)
    table_blocks = layout.descriptor_blocks(layout.blocks)
    if "meta_bg" not in layout.features and layout.descriptor_blocks(blocks) > table_blocks:
        # The descriptors that exist stay where they are.
        _drop_resize_inode(
            device, ["feature meta_bg", f"ssv first_meta_bg {table_blocks}"], seconds
        )
        check(device, seconds, force=True)
        if "meta_bg" not in read_layout(device, seconds).features:  # debugfs exits with 0 anyway
            raise CommandError("failed", f"debugfs did not give {device} the feature meta_bg.")
    run(["resize2fs", device, str(blocks)], seconds, (0,), WHOLE_BLOCK_WRITES)
    return True


def grow_mounted(device: str, seconds: float) -> None:
    """Has the kernel grow the file system, through its journal. Raises "privilege", and "limit"
    after growing as far as the layout allows on a device that is larger still.
    """
    layout, size_bytes = read_layout(device, seconds), device_bytes(device)
    blocks = layout.blocks_on(size_bytes)
    if blocks > layout.blocks:
        try:
            run(["resize2fs", device, str(blocks)], seconds)
        except CommandError as error:
            if "Permission denied" not in error.message or may_grow_mounted():
                raise
            raise CommandError(
                "privilege",
                "A mounted ext4 grows only by CAP_SYS_RESOURCE, which is missing here. It grows "
                "when the volume is staged again: restart the Pod.",
            ) from None
    bytes_max = max(blocks, layout.blocks_max) * layout.block_bytes
    if size_bytes > bytes_max + layout.group_blocks * layout.block_bytes:
        raise CommandError(
            "limit",
            f"The ext4 on {device} has reached {format_size(bytes_max)}, the most that its block "
            "size and inode count allow. To get more, copy the files to a new volume.",
        )


def may_grow_mounted() -> bool:
    """Whether this process has CAP_SYS_RESOURCE."""
    for line in Path("/proc/self/status").read_text().splitlines():
        if line.startswith("CapEff:"):
            return bool(int(line.split()[1], 16) >> _CAP_SYS_RESOURCE & 1)
    return True
