"""Which requests ask for a share, and their parameters, ids, mount options and statistics."""

from __future__ import annotations

import re

import grpc
import pytest

from csi_driver.failures import CsiError
from csi_driver.node.shares.mounts import mounts_of, owner_of, source_of
from csi_driver.node.shares.stats import stats_of
from csi_driver.proto import csi_pb2 as csi
from csi_driver.request.capabilities import parse_access
from csi_driver.request.handle import Handle, ShareHandle, parse_handle, parse_share_handle
from csi_driver.request.nfs_options import address_options, nfs_options
from csi_driver.request.parameters import DirectoryClass, parse_parameters
from csi_driver.request.volume_request import context_of, parse_request
from curve_py.linux.mount_table import parse_mount_table
from curve_py.proto import share_pb2 as pb
from metaserver.features.shares.commands.shares import DIRECTORY_LABELS_CHARACTERS_MAX

UUID = "6a1c0f7e-1111-5000-8000-000000000511"
SHARE, DIRECTORY = ShareHandle(7, UUID), ShareHandle(7, UUID, 3)
Mode = csi.VolumeCapability.AccessMode


def mount(mode=Mode.MULTI_NODE_MULTI_WRITER, **fields):
    return csi.VolumeCapability(mount=fields, access_mode={"mode": mode})


def block(mode=Mode.MULTI_NODE_MULTI_WRITER):
    return csi.VolumeCapability(block={}, access_mode={"mode": mode})


def parsed(*capabilities, name="pvc", **parameters):
    request = csi.CreateVolumeRequest(
        name=name, volume_capabilities=capabilities, parameters=parameters
    )
    return parse_request(request, "zone", re.compile(""))


def refusal(function, *arguments, **keywords):
    with pytest.raises(CsiError) as refused:
        function(*arguments, **keywords)
    assert refused.value.status is grpc.StatusCode.INVALID_ARGUMENT
    return refused.value.message


# --- Requests -----------------------------------------------------------------------------------


def test_many_writers_of_a_file_system_or_a_class_of_directories_ask_for_a_share():
    assert parsed(mount()).is_share
    assert parsed(mount(Mode.SINGLE_NODE_WRITER), mount()).is_share
    assert parsed(mount(Mode.SINGLE_NODE_SINGLE_WRITER), share="homes").is_share
    assert not parsed(block()).is_share
    assert not parsed(mount(Mode.MULTI_NODE_READER_ONLY)).is_share
    assert "raw block" in refusal(parsed, block(), share="homes")
    assert "raw block" in refusal(parsed, block(), mount())
    assert "not a share" in refusal(parse_access, mount())


@pytest.mark.parametrize(
    ("fs_type", "parameters", "mkfs_options"),
    [
        ("", {}, None),
        ("nfs4", {}, None),
        ("ext4", {"mkfsOptions": "-m 1"}, None),
        ("", {"fsType": "ext4", "mkfsOptions": "-m 1"}, None),
        ("", {"mkfsOptions": "-L data"}, None),
        ("XFS", {"mkfsOptions": "-L data"}, "-L data"),
        ("", {"fsType": "xfs", "mkfsOptions": "-L data"}, "-L data"),
    ],
)
def test_a_share_has_xfs_and_only_options_that_are_meant_for_it(fs_type, parameters, mkfs_options):
    context = context_of(pb.Share(labels=parsed(mount(fs_type=fs_type), **parameters).labels()))
    assert (context["fsType"], context.get("mkfsOptions")) == ("xfs", mkfs_options)


def test_the_share_of_a_class_of_directories_gets_the_parameters_of_the_class():
    wanted = parsed(mount(), share="homes", autoGrowLimit="1Gi", trimInterval="1h")
    context = context_of(pb.Share(labels=wanted.labels_of_parent_share()))
    assert (context["autoGrowLimit"], context["trimInterval"]) == (str(1 << 30), "3600s")


@pytest.mark.parametrize(
    "idle",
    [{"fsType": "ext4"}, {"mkfsOptions": "-L a"}, {"sectorSize": "512"}, {"transport": "nvme-tcp"}],
)
def test_a_parameter_that_no_claim_of_its_class_obeys_is_refused(idle):
    assert "has no effect" in refusal(lambda: parsed(mount(), share="homes", **idle))
    assert parsed(mount(), **idle).is_share  # the class's other claims obey it


def test_a_stripe_unit_needs_a_stripe_count():
    assert "has no effect" in refusal(lambda: parsed(mount(), stripeUnit="1Mi"))
    assert parsed(mount(), stripeUnit="1Mi", stripeCount="2").parameters.stripe_count == 2


def test_the_labels_of_the_longest_claim_fit_a_directory():
    modes = (Mode.SINGLE_NODE_MULTI_WRITER, Mode.MULTI_NODE_READER_ONLY)
    claim = {"csi.storage.k8s.io/pvc/namespace": "n" * 63, "csi.storage.k8s.io/pvc/name": "c" * 253}
    options = {"share": "s" * 128, "fsType": "xfs", "mkfsOptions": "-L data " * 100}
    labels = parsed(*map(mount, modes), mount(), name="v" * 128, **claim, **options).labels()
    assert sum(len(k) + len(v) for k, v in labels.items()) < DIRECTORY_LABELS_CHARACTERS_MAX - 50


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ({}, (0, False, True)),
        ({"shareSize": "2Gi", "onDelete": "keep"}, (2 << 30, True, True)),
        ({"onDelete": "Retain", "enforceSize": "False"}, (0, True, False)),
    ],
)
def test_parameters_of_directories(given, expected):
    assert parse_parameters({"share": "h", **given}).directory == DirectoryClass("h", *expected)


@pytest.mark.parametrize(
    ("given", "named"),
    [
        ({"shareSize": "1Gi"}, "parameter 'share'"),
        ({"onDelete": "keep"}, "parameter 'share'"),
        ({"share": ""}, "share is a name"),
        ({"share": "../x"}, "share is a name"),
        ({"share": "x" * 129}, "at most 128"),
        ({"share": "h", "shareSize": "0"}, "above zero"),
        ({"share": "h", "shareSize": "much"}, "shareSize"),
        ({"share": "h", "onDelete": "archive"}, "delete or keep"),
        ({"share": "h", "enforceSize": "1"}, "true or false"),
    ],
)
def test_wrong_parameters_of_directories_are_named(given, named):
    assert named in refusal(parse_parameters, given)


# --- Ids and the mount table --------------------------------------------------------------------


def test_ids_of_shares_and_of_volumes_are_never_confused():
    assert str(SHARE) == f"curve-share-7-{UUID}"
    assert str(DIRECTORY) == f"curve-share-7-{UUID}-3"
    for handle in (SHARE, DIRECTORY):
        assert parse_share_handle(str(handle)) == handle
        assert parse_handle(str(handle)) is None
    for text in (Handle(7, UUID), f"{SHARE}-0", f"{SHARE}-03", f"{SHARE}-3-4", f"{SHARE}/.."):
        assert parse_share_handle(str(text)) is None


def test_the_mount_table_says_whose_a_mount_is():
    record = pb.Share(name="homes", directories=[{"id": 3, "name": "pvc-1"}])
    assert source_of(record, SHARE) == f"{SHARE}:/homes"
    assert source_of(record, DIRECTORY) == f"{DIRECTORY}:/homes/pvc-1"
    lines = (
        f"/whole rw - nfs4 {SHARE}:/homes",
        f"/staged rw - nfs4 {DIRECTORY}:/homes/pvc-1",
        f"/subpath ro - nfs4 {DIRECTORY}:/homes/pvc-1/a:b",
        f"/neighbour rw - nfs4 {DIRECTORY}1:/homes/pvc-2",
        "/by-hand rw - nfs4 [fd00::1]:/homes/pvc-1",
        f"/other rw - tmpfs {DIRECTORY}:/homes/pvc-1",
    )
    mounts = parse_mount_table("\n".join(f"1 2 0:50 / {line} rw" for line in lines))
    assert [each.target for each in mounts_of(mounts, DIRECTORY)] == ["/staged", "/subpath"]
    assert [each.target for each in mounts if owner_of(each) is None] == ["/by-hand", "/other"]


# --- Mount options ------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("flags", "kept"),
    [
        ([], []),
        (["discard", "noatime,nodiscard", "hard", "proto=tcp", "nfsvers=4"], ["noatime"]),
        (["vers=4.1", "nconnect=4", "sec=sys"], ["nconnect=4", "sec=sys"]),
        (["nfsvers=4,minorversion=1"], []),
        (['context="a:b:c:s0:c1,soft"'], ['context="a:b:c:s0:c1,soft"']),
    ],
)
def test_mount_options_of_a_class(flags, kept):
    assert nfs_options(flags) == ["vers=4.1", "hard", "nosharecache", *kept]


@pytest.mark.parametrize(
    "option",
    "soft softerr vers=3 nfsvers=4.0 v3 minorversion=0 port=2049 addr=hush proto=udp rdma "  # noqa: SIM905
    "vers=4.2 noresvport sec=krb5 xprtsec=tls sharecache bind remount source=hush".split(),
)
def test_options_that_would_break_a_takeover_are_refused_with_the_claim(option):
    message = refusal(parsed, mount(mount_flags=[f"noatime,{option}"]))
    assert f"'{option.partition('=')[0]}" in message
    assert "Remove it from mountOptions" in message
    assert "hush" not in message


def test_the_protocol_follows_the_address():
    assert address_options("10.0.0.1", 20490) == ["proto=tcp", "addr=10.0.0.1", "port=20490"]
    assert address_options("fd00::1", 20490) == ["proto=tcp6", "addr=fd00::1", "port=20490"]


# --- Statistics ---------------------------------------------------------------------------------


def served(**report):
    figures = {"total_bytes": 1000, "used_bytes": 900, "available_bytes": 90}
    return pb.Share(
        name="homes",
        size_bytes=1024,
        clients=[{"node_id": "n", "directory_id": 3}],
        directories=[{"id": 3, "size_bytes": 200, "enforce_size": True, "ready": True}],
        report={"serving": True, "total_inodes": 50, "used_inodes": 20, **figures, **report},
    )


def figures(answer):
    return [(each.total, each.used, each.available) for each in answer.usage]


@pytest.mark.parametrize(("used", "available"), [(150, 50), (10, 90), (250, 0)])
def test_a_directory_has_what_both_its_quota_and_its_share_leave(used, available):
    own = {"directory_id": 3, "used_bytes": used, "used_inodes": 2}
    answer = stats_of(served(enforces_sizes=True, directories=[own]), DIRECTORY, "n")
    assert figures(answer) == [(200, used, available), (50, 2, 30)]
    assert not answer.volume_condition.abnormal


def test_a_directory_that_has_lost_its_quota_is_abnormal_and_shows_its_share():
    answer = stats_of(served(), DIRECTORY, "n")
    assert figures(answer) == [(1000, 900, 90), (50, 20, 30)]
    assert answer.volume_condition.abnormal
    assert "CONFIG_XFS_QUOTA" in answer.volume_condition.message


def test_the_condition_names_what_is_wrong():
    silent = served()
    silent.ClearField("report")
    silent.problem = "No share server is running."
    assert figures(stats_of(silent, DIRECTORY, "n")) == [(200, 0, 0)]
    for share, node_id, named in (
        (silent, "n", "No share server"),
        (served(), "another", "no longer published"),
        (None, "n", "deleted"),
    ):
        condition = stats_of(share, DIRECTORY, node_id).volume_condition
        assert condition.abnormal
        assert named in condition.message
