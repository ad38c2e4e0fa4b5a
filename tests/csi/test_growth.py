"""File systems grow by large factors and keep their files. tests/long has the whole matrix."""

from __future__ import annotations

import contextlib
import os
import shutil

import pytest
from harness.nodes.growing_disk import (
    GIB,
    MIB,
    SECONDS,
    TIB,
    disk_of,
    grow_through,
    kill_growth_at_each_write,
    must,
)

from csi_driver.mounter import commands, ext4, xfs
from csi_driver.mounter.programs import CommandError
from curve_py.base.types import BLOCK_BYTES


@pytest.mark.parametrize(
    ("kind", "sizes", "classic"),
    [
        ("ext4", [64 * MIB, 65 * GIB], True),
        pytest.param("ext4", [512 * MIB, GIB, TIB], True, marks=pytest.mark.long),
        ("ext4", [16 * MIB, 129 * MIB, 65 * GIB], False),
        ("xfs", [320 * MIB, 321 * MIB, 20 * GIB], False),
    ],
)
def test_growth_keeps_every_file(kind, sizes, classic):
    grow_through(kind, sizes, classic=classic)


def test_an_ext4_with_few_reserved_descriptors_grows():
    """On this layout resize2fs 1.47.0 alone destroys the root directory."""
    grow_through("ext4", [64 * MIB, 200 * GIB], classic=True, options=["-b", "4096"])


def test_a_killed_growth_is_repaired_and_finished():
    assert kill_growth_at_each_write(16 * MIB, 200 * MIB, classic=True, stride=1000) >= 6


@pytest.mark.parametrize(("kind", "classic"), [("ext4", False), ("ext4", True), ("xfs", False)])
def test_a_growth_that_runs_out_of_space_is_finished_later(tmp_path, kind, classic):
    """A small tmpfs below the sparse file fails new blocks, as a full pool does."""
    must("mount", "-t", "tmpfs", "-o", "size=200m", "none", str(tmp_path))
    try:
        with disk_of(kind, 320 * MIB, str(tmp_path)) as disk:
            if classic:
                disk.format_classic()
            else:
                disk.format()
            with disk.mounted():
                disk.write("before")
            used_bytes = shutil.disk_usage(tmp_path).used
            must("mount", "-o", f"remount,size={used_bytes + 64 * 1024}", str(tmp_path))
            disk.enlarge(20 * GIB)
            if kind == "ext4":
                with pytest.raises(CommandError):
                    ext4.grow_unmounted(disk.device, SECONDS)
            else:
                with disk.mounted(), pytest.raises(CommandError):
                    disk.grow()
            with disk.mounted():
                disk.verify()
            must("mount", "-o", "remount,size=200m", str(tmp_path))
            disk.stage_and_verify(20 * GIB)
    finally:
        must("umount", "--lazy", str(tmp_path))


@pytest.mark.parametrize("size_mib", [16, 64, 129, 131, 511])
def test_a_small_ext4_has_the_layout_of_a_large_one(size_mib):
    with disk_of("ext4", size_mib * MIB) as disk:
        disk.format()
        layout = ext4.read_layout(disk.device, SECONDS)
    assert (layout.block_bytes, layout.group_inodes) == (4096, 8192)
    assert {"meta_bg", "has_journal"} <= layout.features
    assert layout.blocks_max * layout.block_bytes > 63 * TIB


def test_xfs_stops_at_its_limit_and_stays_usable(monkeypatch):
    monkeypatch.setattr(xfs, "GROUPS_MAX", 8)
    with disk_of("xfs", 320 * MIB) as disk:
        disk.format()
        disk.enlarge(10 * GIB)
        with disk.mounted():
            disk.write("before")
            for _ in range(2):
                with pytest.raises(CommandError, match=r"2\.25 GiB.*new volume") as stopped:
                    disk.grow()
                assert stopped.value.kind == "limit"
            assert disk.total_bytes() > 2 * GIB
            disk.verify()
        disk.fsck()


def allocated_bytes(disk) -> int:
    """What a pool would allocate: every block of a volume that has any data."""
    blocks, end = set(), 0
    with open(disk.backing, "rb") as file, contextlib.suppress(OSError):  # ENXIO after the last
        while True:
            start = os.lseek(file.fileno(), end, os.SEEK_DATA)
            end = os.lseek(file.fileno(), start, os.SEEK_HOLE)
            blocks.update(range(start // BLOCK_BYTES, -(-end // BLOCK_BYTES)))
    return len(blocks) * BLOCK_BYTES


@pytest.mark.parametrize(
    ("kind", "size_bytes", "options"),
    [
        ("xfs", 320 * MIB, []),
        ("xfs", 200 * GIB, ["-d", "agcount=300"]),
        ("ext4", 200 * GIB, []),
        ("ext4", 17 * GIB, ["-O", "^flex_bg", "-J", "size=16"]),
        ("ext4", GIB, None),  # with the defaults of mkfs
    ],
)
def test_the_estimates_bound_what_formatting_and_growth_allocate(kind, size_bytes, options):
    with disk_of(kind, size_bytes) as disk:
        if options is None:
            disk.format_classic()
        else:
            estimate = commands.format_bytes(disk.device, kind, options, SECONDS)
            assert not allocated_bytes(disk)
            disk.format(options)
            assert allocated_bytes(disk) <= estimate <= 2 * allocated_bytes(disk)
        before = allocated_bytes(disk)
        arguments = (disk.device, kind, str(disk.target), SECONDS)
        disk.enlarge(size_bytes + 128 * GIB)
        with disk.mounted() if kind == "xfs" else contextlib.nullcontext():
            estimate = commands.growth_bytes(*arguments)
            disk.grow() if kind == "xfs" else ext4.grow_unmounted(disk.device, SECONDS)
            assert not commands.growth_bytes(*arguments)
        taken = allocated_bytes(disk) - before
        assert taken <= estimate
        assert estimate <= 3 * taken or "^flex_bg" in (options or ())  # the kernel may write more
