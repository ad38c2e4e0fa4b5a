"""A single export as a disk: connecting, data, file systems, growth, restarts and fencing."""

from __future__ import annotations

import os
import re

import pytest
from vm.common import programs
from vm.common.guest_bed import HOST
from vm.common.remote import eventually_in_guest
from vm.nvme.initiator import DIGESTS, IDENTITY, KEEP_ALIVE, MIB, MOUNT, RECONNECTION
from vm.nvme.nvme_bed import VOLUME_BYTES
from vm.nvme.verified_fio import Fio


def test_a_discovered_subsystem_is_the_volume(bed, volume, host):
    target = bed.export(volume)
    assert host.discover(target) == host.discover(target, DIGESTS) == {target}
    host.shell(f"nvme connect-all {target.options} {KEEP_ALIVE}")
    disk = host.disk(target.nqn)
    assert disk.attribute("wwid") == f"uuid.{bed.cluster.volumes().get(volume).uuid}"
    assert disk.size_bytes() == VOLUME_BYTES
    assert disk.attribute("queue/write_cache") == "write through"
    assert disk.attribute("queue/optimal_io_size") == "65536"
    assert int(disk.attribute("queue/max_sectors_kb")) > 64
    data = os.urandom(MIB)
    disk.write(data, VOLUME_BYTES - MIB)
    host.disconnect_all()
    with bed.cluster.volumes().open(volume, steal=True) as opened:
        assert opened.read(VOLUME_BYTES - MIB, MIB) == data


def test_small_sectors_are_written_one_by_one(bed, volume, host):
    bed.cluster.volumes().set_sector_size(volume, 512)
    disk = host.connect(bed.export(volume))
    assert host.shell(f"blockdev --getss {disk.path}").strip() == "512"
    assert disk.size_bytes() == VOLUME_BYTES
    Fio(host, disk.path, MIB, "--bs=512", "--iodepth=32").finish()


def test_the_printed_command_connects(bed, volume, host):
    output = bed.curve(f"volume export {volume} --nvme tcp:{HOST}:0 --allow-any-host")
    ((command, nqn),) = re.findall(r"(nvme connect .* -n (\S+).*)", output)
    host.shell(f"{command} {IDENTITY} {KEEP_ALIVE}")
    host.disk(nqn).check_round_trip()
    host.disconnect_all()
    bed.curve("volume unexport", volume)


@pytest.mark.parametrize("digests", ["", "--hdr-digest", "--data-digest", DIGESTS])
def test_fio_verifies_its_data(bed, volume, host, digests):
    disk = host.connect(bed.export(volume), digests, "--nr-write-queues=1")
    assert host.read(f"/sys/class/nvme/{disk.controller}/queue_count") == "3"  # with admin's
    sizes = "--bssplit=4k/50:16k/20:20k/15:128k/13:2m/2"  # around the capsule's size and MDTS
    Fio(host, disk.path, 32 * MIB, sizes, "--iodepth=160").finish()


@pytest.mark.parametrize("command", ["blkdiscard", "blkdiscard --zeroout", "fallocate -p"])
def test_a_range_is_zeroed(host, disk, command):
    # Otherwise the kernel would write the zeroes itself.
    assert int(disk.attribute("queue/write_zeroes_max_bytes")) > 0
    data = os.urandom(3 * MIB)
    disk.write(data)
    host.shell(f"{command} --offset 4096 --length {2 * MIB} {disk.path}")
    assert disk.read(3 * MIB) == data[:4096] + bytes(2 * MIB) + data[4096 + 2 * MIB :]


def test_a_discard_has_several_ranges(host, disk):
    block, zeroes = os.urandom(4096), bytes(4096)
    disk.write(block * 6)
    host.shell(f"nvme dsm {disk.path} --ad --slbs=3,0,1 --blocks=2,0,1")
    assert disk.read(6 * 4096) == block + zeroes + block + zeroes * 2 + block


def test_fstrim_returns_space_to_the_pool(bed, volume, host, disk):
    def allocated_bytes():
        return bed.cluster.volumes().usage(volume).allocated_bytes // 3

    host.shell(f"mkfs.ext4 -q {disk.path}; mount {disk.path} {MOUNT}")
    host.shell(f"yes | head -c {96 * MIB} >{MOUNT}/file; sync -f {MOUNT}")
    eventually_in_guest(lambda: allocated_bytes() >= 96 * MIB, "the file's space")
    before = allocated_bytes()
    host.shell(f"rm {MOUNT}/file; sync -f {MOUNT}; fstrim {MOUNT}")
    eventually_in_guest(lambda: allocated_bytes() <= before - 48 * MIB, "free space")


@pytest.mark.parametrize(
    ("kind", "grow", "check"),
    [("ext4", "resize2fs", "e2fsck -fn"), ("xfs", "xfs_growfs", "xfs_repair -n")],
    ids=["ext4", "xfs"],
)
def test_a_mounted_file_system_grows(bed, volume, host, disk, kind, grow, check):
    host.expect("rescanning namespaces", "detected capacity change")
    host.shell(f"mkfs.{kind} -q {disk.path}; mount {disk.path} {MOUNT}")
    fio = Fio(host, f"{MOUNT}/file", 32 * MIB, "--bs=32k")
    for size_bytes in (2 * VOLUME_BYTES, 3 * VOLUME_BYTES):  # the event has to be armed again
        bed.cluster.volumes().resize(volume, size_bytes)
        eventually_in_guest(lambda wanted=size_bytes: disk.size_bytes() == wanted, "the new size")
        host.shell(f"{grow} {disk.path}")
    status = host.guest.call(os.statvfs, MOUNT)
    assert status.f_bfree * status.f_frsize > 2 * VOLUME_BYTES
    fio.finish()
    host.shell(f"umount {MOUNT}; {check} {disk.path}; mount {disk.path} {MOUNT}")
    fio.verify_again()


def test_a_read_only_export_is_a_read_only_disk(bed, volume, host):
    data = os.urandom(4096)
    with bed.cluster.volumes().open(volume) as opened:
        opened.write(0, data)
    disk = host.connect(bed.export(volume, "--allow-any-host --read-only"))
    assert disk.attribute("ro") == "1"
    with pytest.raises(programs.FailedError, match="Write Protected"):
        host.shell(f"nvme write-zeroes {disk.path} --start-block=0 --block-count=0")
    assert disk.read(4096) == data


def test_a_host_waits_for_an_export_to_return(bed, volume, host):
    host.expect(RECONNECTION)
    target = bed.export(volume)
    disk = host.connect(target)
    bed.curve("volume unexport --force", volume)
    fio = Fio(host, disk.path, MIB)
    eventually_in_guest(lambda: disk.attribute("stat").split()[8] != "0", "a write that waits")
    host.wait_for_line("Failed reconnect attempt", 2)
    bed.export(volume, port=target.port)
    fio.finish()


def test_a_fenced_export_refuses_writes(bed, volume, host, disk):
    disk.check_round_trip()
    data = os.urandom(4096)
    with bed.cluster.volumes().open(volume, steal=True) as successor:
        successor.write(0, data)
        with pytest.raises(programs.FailedError, match="Invalid exchange"):
            disk.write(bytes(4096))
        host.wait_for_line("reservation conflict error")
        host.expect("sct 0x0 / sc 0x83")
        assert successor.read(0, 4096) == data
