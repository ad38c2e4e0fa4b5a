"""Parameters and options as users write them, and what is refused before a volume exists."""

from __future__ import annotations

import re
from pathlib import Path

import grpc
import pytest
from pydantic import ValidationError

from csi_driver.controller.service import Controller
from csi_driver.failures import CsiError
from csi_driver.mounter.mount_options import split_options, without_values
from csi_driver.proto import csi_pb2 as csi
from csi_driver.request.capabilities import check_attachable, parse_access, parse_accesses
from csi_driver.request.mkfs_options import checked_mkfs_options, split_mkfs_options
from csi_driver.request.parameters import parse_parameters
from csi_driver.request.volume_request import parse_request
from csi_driver.settings import CsiSettings
from curve_py.parsing.sizes import parse_size

Mode = csi.VolumeCapability.AccessMode


def mount(mode=Mode.SINGLE_NODE_WRITER, **fields):
    return csi.VolumeCapability(mount=fields, access_mode={"mode": mode})


def claim(name):
    return {"csi.storage.k8s.io/pvc/namespace": "storage", "csi.storage.k8s.io/pvc/name": name}


@pytest.mark.parametrize(
    ("text", "size_bytes"),
    [
        ("1.2Gi", 1288490189),
        ("1288490188800m", 1288490189),
        (".5Gi", 1 << 29),
        ("+2.Ti", 2 << 40),
        ("12e8", 1_200_000_000),
        ("1Ei", 1 << 60),
        ("1G", 1 << 30),
        ("100m", 100 << 20),
        (" 3 GB ", 3_000_000_000),
    ],
)
def test_sizes_are_also_kubernetes_quantities(text, size_bytes):
    rule = parse_parameters({"autoGrowLimit": text, "autoGrowStep": text}).auto_grow
    assert rule.limit_bytes == parse_size(rule.step) == size_bytes


@pytest.mark.parametrize("text", ["", "Gi", "-1Gi", "1.2.3Gi", "1e999", "16Ei", "1Gx", "9" * 9000])
def test_other_sizes_are_refused(text):
    with pytest.raises(CsiError, match="autoGrowLimit is a size"):
        parse_parameters({"autoGrowLimit": text})


@pytest.mark.parametrize("key", ["fsType", "fstype", "FSTYPE"])
def test_a_file_system_is_named_in_any_letter_case(key):
    file_system = parse_parameters({key: "XFS"}).file_system
    for capability in (mount(), mount(fs_type="Xfs")):
        assert parse_accesses([capability], file_system)[0].file_system == "xfs"


@pytest.mark.parametrize(
    ("kind", "text", "words"),
    [
        ("ext4", "-F -m1  -O quota,^flex_bg", ["-m", "1", "-O", "quota,^flex_bg"]),
        ("ext4", "-L 'a; b' -i 4096", ["-L", "a; b", "-i", "4096"]),
        ("xfs", "-K -m reflink=0 -d su=64k,sw=4", ["-m", "reflink=0", "-d", "su=64k,sw=4"]),
    ],
)
def test_mkfs_options_are_words(kind, text, words):
    kept = parse_parameters({"mkfsOptions": text}).context()["mkfsOptions"]
    assert checked_mkfs_options(split_mkfs_options(kept), kind) == words


@pytest.mark.parametrize(
    ("capabilities", "parameters", "named"),
    [
        ([mount()], {"mkfsOptions": "-O quota,^has_journal"}, "-O ^has_journal"),
        ([mount()], {"mkfsOptions": "-O bigalloc"}, "bigalloc"),
        ([mount()], {"mkfsOptions": "-O resize_inode"}, "resize_inode"),
        ([mount()], {"mkfsOptions": "-O ^meta_bg"}, "meta_bg"),
        ([mount()], {"mkfsOptions": "-E offset=4096"}, "offset"),
        ([mount()], {"mkfsOptions": "-J device=other"}, "device"),
        ([mount()], {"mkfsOptions": "-b 65536"}, "65536"),
        ([mount()], {"mkfsOptions": "-U random"}, "-U"),
        ([mount()], {"mkfsOptions": "-m 1 other"}, "other"),
        ([mount()], {"mkfsOptions": "-m"}, "needs a value"),
        ([mount()], {"mkfsOptions": "-L 'open"}, "quotation"),
        ([mount()], {"mkfsOptions": "-m 1 " * 300}, "1024 characters"),
        ([mount()], {"fsType": "xfs", "mkfsOptions": "-d name=other"}, "name=other"),
        ([mount(fs_type="xfs")], {"mkfsOptions": "-m crc=0"}, "crc=0"),
        ([mount(fs_type="ext4")], {"fsType": "xfs"}, "only once"),
        ([mount()], {"fsType": "xfs", "fstype": "ext4"}, "twice"),
        ([mount()], {"fsType": "btrfs"}, "btrfs"),
        ([mount(), mount(Mode.MULTI_NODE_READER_ONLY)], {}, "ReadOnlyMany"),
        ([mount(Mode.MULTI_NODE_READER_ONLY), mount(Mode.SINGLE_NODE_MULTI_WRITER)], {}, "attach"),
        ([mount()], claim("data-curve-chunkserver-12"), "storageClassName of local disks"),
    ],
)
async def test_refused_before_a_metaserver_is_asked(capabilities, parameters, named):
    controller = Controller(None, "zone", r"storage/data-curve-chunkserver-\d+")
    request = csi.CreateVolumeRequest(
        name="v", volume_capabilities=capabilities, parameters=parameters
    )
    with pytest.raises(CsiError) as refused:
        await controller.CreateVolume(request, None)
    assert refused.value.status is grpc.StatusCode.INVALID_ARGUMENT
    assert named in refused.value.message


def test_read_write_many_attaches_beside_any_other_mode():
    modes = (Mode.SINGLE_NODE_WRITER, Mode.MULTI_NODE_READER_ONLY, Mode.MULTI_NODE_MULTI_WRITER)
    accesses = parse_accesses(
        csi.VolumeCapability(block={}, access_mode={"mode": mode}) for mode in modes
    )
    check_attachable(accesses)
    with pytest.raises(CsiError):
        check_attachable(accesses[:2])


@pytest.mark.parametrize("wrong", [{"server_claims": "("}, {"node_id": "n" * 254}])
def test_a_wrong_setting_is_named(wrong):
    right = {"secret_file": Path("/s"), "endpoint": "unix:///s", "metaservers": ["127.0.0.1:1"]}
    with pytest.raises(ValidationError) as refused:
        CsiSettings(**{**right, "node_id": "n", **wrong})
    assert refused.value.errors()[0]["loc"] == tuple(wrong)


def test_values_of_mount_flags_stay_out_of_messages():
    with pytest.raises(CsiError, match="number 2") as refused:
        parse_access(mount(mount_flags=["noatime", "key=hush\n"]))
    assert "hush" not in refused.value.message
    options = split_options(['a=hush,b="x,y"', "c=0"])
    said = without_values('/dev/loop0: bad value hush for b="x,y"', options)
    assert said == '/dev/loop0: bad value ... for b="..."'


def test_the_volume_of_a_move_records_the_final_name_of_its_claim():
    given = claim("data-curve-move-in")
    request = csi.CreateVolumeRequest(name="v", parameters=given, volume_capabilities=[mount()])
    assert parse_request(request, "zone", re.compile("")).claim == "storage/data"
