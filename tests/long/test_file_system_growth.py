"""The matrix of start and end sizes for ext4 and XFS, with fsck and the files' contents checked.

It needs root, loop devices and strace. The sparse files lie in /dev/shm, because a file of ext4
ends at 16 TiB.
"""

from __future__ import annotations

import pytest
from harness.nodes.growing_disk import (
    GIB,
    MIB,
    SECONDS,
    TIB,
    disk_of,
    grow_through,
    kill_growth_at_each_write,
)

from csi_driver.mounter import ext4
from csi_driver.mounter.programs import CommandError
from curve_py.parsing.sizes import format_size

SPARSE = "/dev/shm"
layouts = pytest.mark.parametrize("classic", [False, True], ids=["new", "classic"])


def matrix(starts, ends):
    pairs = sorted(
        {(start, end) for start in starts for end in (start + MIB, *ends) if end > start}
    )
    names = [f"{start // MIB}MiB-{end // MIB}MiB" for start, end in pairs]
    return pytest.mark.parametrize("sizes", pairs, ids=names)


@layouts
@matrix(
    [16 * MIB, 64 * MIB, 129 * MIB, 511 * MIB, GIB, 8 * GIB, 100 * GIB],
    [GIB, 8 * GIB + MIB, 65 * GIB, 300 * GIB],
)
def test_ext4(sizes, classic):
    grow_through("ext4", sizes, classic=classic, parent=SPARSE)


@layouts
def test_ext4_step_by_step_and_past_32_bits_of_blocks(classic):
    sizes = [512 * MIB, 3 * GIB, 9 * GIB, 17 * GIB, 600 * GIB, 17 * TIB]
    grow_through("ext4", sizes, classic=classic, parent=SPARSE)


@layouts
@matrix([320 * MIB, GIB, 5 * GIB], [2 * GIB, 65 * GIB])
def test_xfs(sizes, classic):
    grow_through("xfs", sizes, classic=classic, parent=SPARSE)


def test_xfs_in_several_steps_of_groups():
    grow_through("xfs", [GIB, 2 * TIB], classic=False, parent=SPARSE)


@pytest.mark.parametrize(
    ("kind", "options"),
    [
        ("ext4", "-b 1024"),
        ("ext4", "-b 2048 -i 8192 -I 512"),
        ("ext4", "-T largefile4 -m 5"),
        ("ext4", "-O ^flex_bg,^metadata_csum"),
        ("ext4", "-O large_dir,inline_data,fast_commit -E stride=16,stripe_width=64"),
        ("xfs", "-b size=1024 -i size=512"),
        ("xfs", "-d su=64k,sw=4 -m reflink=0"),
    ],
)
def test_with_mkfs_options(kind, options):
    sizes = [512 * MIB, 40 * GIB]
    grow_through(kind, sizes, classic=False, options=options.split(), parent=SPARSE)


@pytest.mark.timeout(1800)  # e2fsck needs minutes for 2^32 inodes
@pytest.mark.parametrize(
    ("options", "classic", "reached"),
    [([], True, 8191 * 128 * MIB), (["-N", "32768"], False, 16 * TIB - 128 * MIB)],
    ids=["descriptors", "inodes"],
)
def test_ext4_stops_at_its_limit_and_stays_usable(options, classic, reached):
    with disk_of("ext4", 128 * MIB, SPARSE) as disk:
        if classic:
            disk.format_classic()
        else:
            disk.format(options)
        with disk.mounted():
            disk.write("before")
        disk.enlarge(100 * TIB)
        assert ext4.grow_unmounted(disk.device, SECONDS)
        assert not ext4.grow_unmounted(disk.device, SECONDS)
        with disk.mounted():
            with pytest.raises(CommandError, match=f"reached {format_size(reached)}"):
                disk.grow()
            assert disk.total_bytes() > 0.9 * reached
            disk.verify()
        disk.fsck()


@pytest.mark.parametrize(
    ("start", "end", "classic", "stride"),
    [
        (16 * MIB, 9 * GIB, False, 1),
        (64 * MIB, 100 * MIB, True, 7),
        (64 * MIB, 300 * MIB, True, 1),
        (512 * MIB, GIB, True, 3),
        (512 * MIB, 9 * GIB, True, 1),
    ],
)
def test_a_killed_growth_is_repaired_and_finished(start, end, classic, stride):
    assert kill_growth_at_each_write(start, end, classic=classic, stride=stride) >= 10
