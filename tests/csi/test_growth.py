"""File systems grow by large factors and keep their files. tests/long has the whole matrix."""

from __future__ import annotations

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

from csi_driver.mounter import ext4, xfs
from csi_driver.mounter.programs import CommandError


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
