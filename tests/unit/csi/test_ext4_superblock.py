"""The repair of an ext4 without a spare superblock, with e2fsprogs on files."""

import os
import subprocess
import uuid

import pytest

from csi_driver.mounter import checkers, ext4, ext4_superblock

MIB = 1 << 20
UUID = str(uuid.UUID(int=0x0B5E7A52 << 96 | 1))


def run(*words):
    return subprocess.run(words, check=True, capture_output=True, text=True).stdout


def overwrite(image, data, offset=0):
    with open(image, "r+b") as file:
        file.seek(offset)
        file.write(data)


@pytest.fixture
def make(tmp_path):
    """Formats an image with the files of tmp_path/in, whose directory has an index."""

    def make(mebibytes, *options):
        files, image = tmp_path / "in", tmp_path / "image"
        files.mkdir()
        for number in range(100):
            # debugfs pads an inline file of less than 60 bytes.
            (files / f"{number:0100}").write_bytes(os.urandom(60 + number))
        image.touch()
        os.truncate(image, mebibytes * MIB)
        ext4.make(str(image), UUID, ["-d", str(files), *options], 60)
        subprocess.run(["e2fsck", "-fyD", image], capture_output=True, check=False)
        return image

    return make


def check_repaired(image):
    assert not ext4_superblock.is_beyond_repair(str(image))
    outcome = checkers.repair(str(image), "ext4")
    assert not outcome.failure, outcome.output
    run("e2fsck", "-fn", image)
    (copy := image.with_name("out")).mkdir()
    run("debugfs", "-R", f"rdump / {copy}", image)
    (copy / "lost+found").rmdir()
    run("diff", "-r", image.with_name("in"), copy)


@pytest.mark.parametrize(
    ("mebibytes", "options"),
    [
        (16, ""),
        (64, ""),
        (128, ""),
        (129, ""),
        (64, "-I 128 -N 304"),
        (64, "-I 1024 -i 65536"),
        (64, "-O inline_data"),
        (64, "-O ^flex_bg,fast_commit,orphan_file,metadata_csum_seed"),
        (64, "-O ^meta_bg,resize_inode"),
    ],
)
def test_all_files_return(make, mebibytes, options):
    image = make(mebibytes, *options.split())
    overwrite(image, bytes(4096))
    if "orphan_file" in options:  # that file becomes an ordinary one
        assert not checkers.repair(str(image), "ext4").failure
        run("debugfs", "-w", "-R", "rm lost+found/#12", image)
    check_repaired(image)
    assert UUID in run("dumpe2fs", "-h", image)


def test_the_device_may_have_grown_and_the_superblock_may_be_garbled(make):
    image = make(64)
    os.truncate(image, 1024 * MIB)
    overwrite(image, b"garbled", 1024)
    check_repaired(image)
    assert ext4.grow_unmounted(str(image), 60)
    run("e2fsck", "-fn", image)


@pytest.mark.parametrize(("mebibytes", "lost_bytes"), [(64, 0), (320, 4096)])
def test_a_superblock_or_a_spare_is_preferred(make, mebibytes, lost_bytes):
    image = make(mebibytes, "-L", "mine")
    overwrite(image, bytes(lost_bytes))
    assert not ext4_superblock.rebuild_if_lost(str(image))
    check_repaired(image)
    assert "mine" in run("dumpe2fs", "-h", image)


@pytest.mark.parametrize(
    ("options", "lost_bytes"),
    [
        ("", 4100),
        ("", 8192),
        ("-O quota", 4096),
        ("-O ^metadata_csum", 4096),
        ("-O bigalloc", 4096),
        ("-b 2048", 4096),
    ],
)
def test_nothing_is_guessed(make, options, lost_bytes):
    image = make(16, *options.split())
    overwrite(image, bytes(lost_bytes))
    before = image.read_bytes()
    assert ext4_superblock.is_beyond_repair(str(image))
    assert checkers.repair(str(image), "ext4").failure
    assert image.read_bytes() == before


def test_a_healthy_ext4_without_checksums_is_left_alone(make):
    image = make(16, "-O", "^metadata_csum")
    before = image.read_bytes()
    assert not ext4_superblock.rebuild_if_lost(str(image))
    assert not ext4_superblock.is_beyond_repair(str(image))
    assert image.read_bytes() == before
