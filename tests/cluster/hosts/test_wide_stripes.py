"""The optimal I/O size of a disk, a whole stripe on a RAID, does not move its partitions."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from curve_py.client.discovery.host_layout import Layout
from curve_py.host import partitions
from curve_py.host.disks import plan_disks
from curve_py.linux.programs import run_program

MIB = 1 << 20
# A loop device has no optimal size, so a library and a bind mount give the kernel's two answers.
LIBRARY = """
#include <linux/fs.h>
#include <sys/syscall.h>
#include <unistd.h>
int ioctl(int fd, unsigned long request, void *argument) {
  long result = syscall(SYS_ioctl, fd, request, argument);
  if (result == 0 && (unsigned)request == BLKIOOPT) *(unsigned *)argument = STRIPE;
  return result;
}
"""


def report_stripe(monkeypatch, folder, disk, stripe_bytes):
    compiler = ["cc", "-shared", "-fPIC", f"-DSTRIPE={stripe_bytes}", "-xc", "-"]
    subprocess.run([*compiler, "-o", folder / "stripe.so"], input=LIBRARY, text=True, check=True)
    (folder / "size").write_text(f"{stripe_bytes}\n")
    script = (
        f"mount --bind {folder}/size /sys/block/{disk.name}/queue/optimal_io_size && "
        f'LD_PRELOAD={folder}/stripe.so exec "$@"'
    )

    def run(*command, **options):
        return run_program("unshare", "--mount", "sh", "-c", script, "sh", *command, **options)

    assert int(run("blockdev", "--getioopt", disk).stdout) == stripe_bytes
    monkeypatch.setattr(partitions, "run_program", run)


def extents_mib(disk, count):
    parts = [Path(f"{disk}p{number + 1}") for number in range(count)]
    return [(partitions.start_bytes(p) / MIB, partitions.device_bytes(p) / MIB) for p in parts]


@pytest.mark.parametrize(
    ("stripe_bytes", "sector_bytes", "store_count"),
    [
        (0, 512, 1),
        (2 * MIB, 512, 1),
        (1536 * 1024, 512, 2),
        (16_773_120, 512, 3),
        (16_773_120, 4096, 2),
    ],
)
def test_the_partitions_fill_the_disk_also_after_it_has_grown(
    new_disk, tmp_path, monkeypatch, stripe_bytes, sector_bytes, store_count
):
    layout, disk = Layout(tmp_path), Path(new_disk(f"--sector-size={sector_bytes}", mib=2000))
    report_stripe(monkeypatch, tmp_path, disk, stripe_bytes)
    planned = plan_disks(layout, [], [disk], None, stores_per_disk=store_count)
    partitions.write_table(planned[0])
    partitions.find_partitions(layout, disk, planned[-1])
    before = extents_mib(disk, 2 * store_count)
    ends = [start + size for start, size in before]
    assert [start for start, _ in before] == [1, *ends[:-1]]
    assert all(end.is_integer() for end in ends)
    assert ends[-1] == 1999

    os.truncate(tmp_path / "disk-0.img", 2100 * MIB + 64 * 1024)
    run_program("losetup", "--set-capacity", disk)
    partitions.extend_data_partition(disk, store_count - 1)
    last_start = before[-1][0]
    assert extents_mib(disk, 2 * store_count) == [*before[:-1], (last_start, 2100 - last_start)]
    assert partitions.usable_end_bytes(disk) == 2100 * MIB
