"""The file systems of the image's mkfs programs, which are newer than those of the other tests."""

import pytest
from harness.kubernetes.bed import buildah, images, programs

FORMAT = """
import subprocess, sys, uuid
from csi_driver.mounter import ext4, xfs
kind, size, *options = sys.argv[1:]
subprocess.run(["truncate", "-s", size, "/tmp/device"], check=True)
{"ext4": ext4, "xfs": xfs}[kind].make("/tmp/device", str(uuid.uuid4()), options, 600)
show = {"ext4": ["dumpe2fs", "-h"], "xfs": ["xfs_db", "-r", "-c", "version"]}[kind]
subprocess.run([*show, "/tmp/device"], check=True)
"""
# Linux 6.1 supports all of these, and calls none of them experimental.
EXT4 = {
    *("has_journal", "ext_attr", "dir_index", "filetype", "meta_bg", "extent", "64bit", "flex_bg"),
    *("sparse_super", "large_file", "huge_file", "dir_nlink", "extra_isize", "metadata_csum"),
}
XFS = {
    *("V5", "NLINK", "DIRV2", "ALIGN", "LOGV2", "EXTFLG", "SECTOR", "MOREBITS", "ATTR2", "CRC"),
    *("LAZYSBCOUNT", "PROJID32BIT", "FTYPE", "FINOBT", "SPARSE_INODES", "REFLINK", "INOBTCNT"),
    "BIGTIME",
}


@pytest.fixture(scope="module")
def features():
    programs.install_debian_packages()
    image = images.curve()

    def of_new(kind, *arguments):
        command = ("python", "-c", FORMAT, kind, *arguments)
        lines = buildah.Builder().run_in(image.directory, *command).splitlines()
        [line] = (each for each in lines if each.startswith(("Filesystem features", "versionnum")))
        return set(line.replace("=", ":").partition(":")[2].replace(",", " ").split())

    return of_new


@pytest.mark.parametrize("size", ["300M", "20G"])
def test_new_file_systems_mount_on_the_oldest_supported_kernel(features, size):
    assert features("ext4", size) == EXT4
    assert features("xfs", size) == XFS


def test_mkfs_options_still_turn_on_newer_features(features):
    assert features("ext4", "1G", "-O", "orphan_file") == EXT4 | {"orphan_file"}
    assert features("xfs", "1G", "-i", "nrext64=1", "-m", "rmapbt") == XFS | {"NREXT64", "RMAPBT"}
