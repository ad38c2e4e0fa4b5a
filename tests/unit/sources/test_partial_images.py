"""Images that are only a part of a disk, and whole ones that resemble them."""

from __future__ import annotations

import gzip
import os
import random
import re
import struct
import subprocess
from pathlib import Path

import pytest
from harness.image_server import MIB, ImageServer, plain_server, qemu_img, write_image

from curve_py.errors import CorruptError, InvalidError
from curve_py.transfers.sources.images import inspect_image, prepare_image

DISK = Path("disk")
GPT = r"printf 'label: gpt\n,8M\n,\n' | sfdisk -q disk"
MBR = r"printf ',8M\n,\n' | sfdisk -q disk"
LUKS = "printf key | cryptsetup -q luksFormat --pbkdf pbkdf2 --pbkdf-force-iterations 1000"


@pytest.fixture(autouse=True)
def _in_own_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def make(command, mebibytes=320):
    DISK.write_bytes(b"")
    os.truncate(DISK, mebibytes * MIB)
    subprocess.run(command, shell=True, check=True, capture_output=True)


def patch(offset, data):
    with DISK.open("r+b") as file:
        os.pwrite(file.fileno(), data, offset)


def size_of(source=DISK, *options):
    with prepare_image(str(source), *options) as image:
        return image.source.size_bytes


def refusal(source=DISK, *options):
    with pytest.raises((CorruptError, InvalidError)) as caught:
        size_of(source, *options)
    return f"{caught.value.message} {caught.value.remedy}"


def write_iso(size_bytes):
    sizes = struct.pack("<I44xH", size_bytes // 2048, 2048)
    patch(32768, b"\1CD001\1".ljust(80, b"\0") + sizes)


def write_mbr(*entries):
    table = b"".join(struct.pack("<4xB3xII", *each) for each in entries)
    patch(446, table.ljust(64, b"\0") + b"\x55\xaa")


@pytest.mark.parametrize(
    ("command", "what"),
    [
        (GPT, "partition 2"),
        (r"printf 'g\nn\n\n\n\nw\n' | fdisk -b 4096 disk", "partition 1"),
        (MBR, "partition 2"),
        (r"printf ',8M\n,,E\n,8M\n,\n' | sfdisk -q disk", "partition 6"),
        (f"{GPT} && mkfs.ext4 -q -E offset={9 * MIB} disk 310M", "ext4 file system in partition 2"),
        ("mkfs.ext4 -q disk", "ext4"),
        ("mkfs.ext4 -q -b 4096 -O 64bit,bigalloc disk", "ext4"),
        ("mkfs.ext2 -q disk", "ext4"),
        ("mkfs.xfs -q disk", "XFS"),
        ("mkfs.btrfs -q disk", "Btrfs"),
        ("mkswap disk", "swap"),
    ],
)
def test_a_disk_without_its_end_is_refused_until_it_is_extended(command, what):
    make(command)
    assert size_of() == 320 * MIB
    os.truncate(DISK, 400 * MIB)
    assert size_of() == 400 * MIB
    for size_bytes in (318 * MIB, 24 * MIB + 77):
        os.truncate(DISK, size_bytes)
        assert f"only a part of a disk: its {what}" in refusal()
    assert refusal(DISK, "raw") == refusal()
    subprocess.run(re.search("`(.*)`", refusal())[1], shell=True, check=True)
    assert size_of() > 318 * MIB


@pytest.mark.parametrize("version", ["luks1", "luks2"])
def test_a_luks_container_needs_its_header_and_its_whole_partition(version):
    make(f"{LUKS} --type {version} disk -", 32)
    assert size_of() == 32 * MIB
    header = DISK.read_bytes()[:MIB]
    os.truncate(DISK, MIB)
    assert "its LUKS container" in refusal()
    make(GPT, 64)
    patch(9 * MIB, header)
    os.truncate(DISK, 48 * MIB)
    assert "its partition 2" in refusal()


# The fields as mkfs.fat, mkfs.exfat, mkntfs, mksquashfs, mkfs.erofs and LVM write them for 8 MiB.
FIELDS = {
    "FAT": {11: b"\0\2", 19: b"\0\x40", 54: b"FAT12", 510: b"\x55\xaa"},
    "exFAT": {3: b"EXFAT   ", 72: b"\0\x40", 108: b"\x09", 510: b"\x55\xaa"},
    "NTFS": {3: b"NTFS    \0\2", 40: b"\xff\x3f", 446: b"A disk read error", 510: b"\x55\xaa"},
    "SquashFS": {0: b"hsqs", 28: b"\4", 40: b"\0\0\x80"},
    "EROFS": {1024: b"\xe2\xe1\xf5\xe0", 1036: b"\x0c", 1060: b"\0\x08"},
    "LVM": {512: b"LABELONE\1", 532: b"\x20\0\0\0LVM2 001", 576: b"\0\0\x80"},
}


@pytest.mark.parametrize("what", FIELDS)
def test_other_formats_state_their_size_too(what):
    make("true", 8)
    for offset, data in FIELDS[what].items():
        patch(offset, data)
    assert size_of() == 8 * MIB
    os.truncate(DISK, 8 * MIB - 1024)
    assert f"its {what} " in refusal()


def test_a_part_is_refused_in_every_wrapping_and_from_every_server(tmp_path):
    make(GPT, 64)
    os.truncate(DISK, 24 * MIB)
    Path("disk.gz").write_bytes(gzip.compress(DISK.read_bytes(), 1))
    for ending in ("qcow2", "vmdk", "vhdx", "vdi"):
        qemu_img("convert", "-f", "raw", "-O", ending, DISK, f"disk.{ending}")
    with ImageServer(tmp_path) as web, plain_server(tmp_path) as plain:
        for path in tmp_path.glob("disk*"):
            for source in (path, f"{web.url}/{path.name}", f"{plain}/{path.name}"):
                assert "its partition 2 reaches 39 MiB beyond its end" in refusal(source)
        web.sent_bytes = 0
        with pytest.raises(CorruptError, match="only a part"):
            inspect_image(f"{web.url}/disk")
        assert web.sent_bytes < MIB


@pytest.mark.parametrize("label", ["gpt", "dos"])
def test_a_disk_that_was_shrunk_to_its_last_partition_or_file_system_is_whole(label):
    make(rf"printf 'label: {label}\n,8M\n,16M\n' | sfdisk -q disk")
    os.truncate(DISK, 25 * MIB)
    assert size_of() == 25 * MIB
    subprocess.run(f"mkfs.ext4 -q -F -E offset={9 * MIB} disk 8M", shell=True, check=True)
    os.truncate(DISK, 17 * MIB)
    assert size_of() == 17 * MIB
    os.truncate(DISK, 17 * MIB - 512)
    assert "512 B" in refusal()


def write_raid_superblock(kind, start, end):
    magic = struct.pack("<I", 0xA92B4EFC)
    offset, data = {
        "1.0": (end - 8192, magic + struct.pack("<I136xQ", 1, (end - start - 8192) // 512)),
        "0.90": (end - 65536, magic),
        "Intel": (end - 1024, b"Intel Raid ISM Cfg Sig. "),
        "DDF": (end - 512, b"\xde\x11\xde\x11"),
    }[kind]
    patch(offset, data)


@pytest.mark.parametrize("kind", ["1.0", "0.90", "Intel", "DDF"])
@pytest.mark.parametrize("array", ["mkfs.ext4 -q disk", GPT])
def test_a_whole_member_of_a_raid_may_begin_like_the_larger_array(array, kind):
    make(array, 64)
    os.truncate(DISK, 32 * MIB)
    write_raid_superblock(kind, 0, 32 * MIB)
    assert size_of() == 32 * MIB
    os.truncate(DISK, 31 * MIB)
    assert "only a part of a disk" in refusal()


@pytest.mark.parametrize("kind", ["1.0", "0.90"])
def test_a_raid_in_a_partition_needs_that_partition_and_the_later_ones(kind):
    make(f"mkfs.ext4 -q -E offset={MIB} disk 30M", 32)
    write_mbr((0xFD, 2048, 15 * 2048))
    write_raid_superblock(kind, MIB, 16 * MIB)
    os.truncate(DISK, 16 * MIB)
    assert size_of() == 16 * MIB
    write_mbr((0xFD, 2048, 15 * 2048), (0x83, 16 * 2048, 2048))
    assert "its partition 2 reaches 1 MiB" in refusal()
    write_mbr((0xFD, 2048, 15 * 2048))
    os.truncate(DISK, 14 * MIB)
    assert "its partition 1 reaches 2 MiB" in refusal()


def test_unused_space_of_an_extended_partition_may_be_missing():
    make(r"printf ',,E\n,8M\n,8M\n' | sfdisk -q disk")
    os.truncate(DISK, 24 * MIB)
    assert size_of() == 24 * MIB
    os.truncate(DISK, 10 * MIB)
    assert "its extended partition" in refusal()


def test_a_protective_mbr_and_the_rests_of_older_content_state_no_size():
    make(GPT, 64)
    write_mbr((0xEE, 1, 2**32 - 1))
    assert size_of() == 64 * MIB
    write_mbr((0x83, 2048, 2048))  # an older fdisk leaves the GPT in place
    os.truncate(DISK, 2 * MIB)
    assert size_of() == 2 * MIB
    make("mkfs.ext4 -q disk")
    write_mbr((0x83, 2048, 2048))
    os.truncate(DISK, 2 * MIB)
    assert size_of() == 2 * MIB


@pytest.mark.parametrize("first_sector", [None, 0, 64])
def test_an_iso_needs_its_files_but_not_the_padding_of_a_hybrid(first_sector):
    make("true", 8)
    write_iso(size_bytes := 7 * MIB + 2048)
    if first_sector is not None:
        write_mbr((0x17, first_sector, 8 * 2048 - first_sector), (0xEF, 200, 1000))
    os.truncate(DISK, size_bytes)
    assert size_of() == size_bytes
    os.truncate(DISK, 7 * MIB)
    assert "its ISO 9660 file system reaches 2 KiB" in refusal()


def test_a_partition_that_is_appended_to_an_iso_is_needed():
    make("true", 8)
    write_iso(7 * MIB)
    write_mbr((0x17, 0, 7 * 2048), (0xEF, 7 * 2048, 4096))
    assert "its partition 2" in refusal()


@pytest.mark.long
def test_random_data_is_whole_also_with_a_short_signature():
    signatures = [
        (0, b""),
        (510, b"\x55\xaa"),
        (1080, b"\x53\xef"),
        (512, b"EFI PART"),
        (54, b"FAT"),
    ]
    for seed in range(200):
        DISK.write_bytes(random.Random(seed).randbytes(MIB // 4))
        patch(*signatures[seed % len(signatures)])
        assert size_of() == MIB // 4


def test_a_table_that_leads_in_a_circle_ends():
    make("true", 8)
    write_mbr((0x05, 2048, 8192))
    for sector, link in ((2048, 1), (2049, 0)):
        patch(512 * sector + 462, struct.pack("<4xB3xII32x", 0x05, link, 1) + b"\x55\xaa")
    assert size_of() == 8 * MIB


@pytest.mark.parametrize("chunk_bytes", [2 * MIB, 2_000_001])
def test_no_chunk_of_an_ova_is_a_disk(chunk_bytes):
    write_image(whole := Path("whole.vmdk"), "-o", "subformat=streamOptimized")
    data = whole.read_bytes()
    for offset in range(0, len(data) - MIB // 4, chunk_bytes):
        DISK.write_bytes(data[offset : offset + chunk_bytes])
        assert re.search("a chunk of an OVA" if offset else "truncated|cannot read", refusal())
    assert size_of(DISK, "raw") == DISK.stat().st_size


def test_a_disk_may_hold_a_vmdk_or_the_image_of_a_larger_disk():
    write_image(inner := Path("inner.vmdk"), "-o", "subformat=streamOptimized")
    make(GPT, 64)
    last_sector = DISK.read_bytes()[-512:]
    make(MBR, 16)
    patch(512, inner.read_bytes()[MIB : 2 * MIB])
    patch(16 * MIB - 512, last_sector)
    assert size_of() == 16 * MIB


def test_the_last_part_of_a_split_disk_is_refused():
    make(GPT, 64)
    patch(0, bytes(MIB))
    assert size_of() == 64 * MIB  # its second GPT is where it belongs
    DISK.write_bytes(DISK.read_bytes()[48 * MIB :])
    assert "a later part of a disk with a GPT" in refusal()


@pytest.mark.parametrize("subformat", ["fixed", "dynamic"])
def test_the_last_part_of_a_vhd_is_refused(subformat):
    write_image(Path("whole.raw"))
    qemu_img("convert", "-f", "raw", "-O", "vpc", "-o", f"subformat={subformat}", "whole.raw", DISK)
    DISK.write_bytes(DISK.read_bytes()[4 * MIB :])
    assert "truncated" in refusal()


@pytest.mark.parametrize(
    ("name", "head", "words"),
    [
        ("a-000001-sesparse.vmdk", struct.pack("<QQ", 0xCAFEBABE, 0x200000001), "ESXi snapshot"),
        ("a-000001-delta.vmdk", b"COWD\1", "ESXi snapshot"),
        ("a", b"rbd diff v1\n", "rbd export-diff"),
        ("a", b"partclone-image\0", "partclone"),
        ("a.E02", b"EVF\t\r\n\xff\0", "EWF"),
        ("a-disk1.vmdk.000000001", b"", "split file"),
        ("a.qcow2.ab", b"", "split file"),
        ("a.img.gz.part02", b"", "split file"),
        ("a-ctk.vmdk", b"", "split VMDK"),
        ("a-f002.vmdk", b"", "split VMDK"),
    ],
)
def test_a_delta_or_a_numbered_part_is_refused_unless_it_is_called_raw(name, head, words):
    Path(name).write_bytes(head.ljust(4096, b"\0"))
    assert words in refusal(name)
    assert size_of(name, "raw") == 4096


@pytest.mark.parametrize("name", ["a-flat.vmdk", "a-f001.vmdk", "a.img.20260101", "debian-12.10"])
def test_other_names_with_numbers_are_taken(name):
    Path(name).write_bytes(bytes(4096))
    assert size_of(name) == 4096
