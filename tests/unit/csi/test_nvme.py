"""The decisions of the transport nvme-tcp. tests/vm/nvme/test_csi.py runs it on a real kernel."""

from __future__ import annotations

import uuid
from dataclasses import replace
from pathlib import Path

import pytest

from csi_driver.failures import CsiError
from csi_driver.mounter.nvme import check_nvme_initiator
from csi_driver.mounter.nvme_table import Controller, Disk, Subsystem, read_subsystems
from csi_driver.mounter.programs import CommandError
from csi_driver.node.nvme.paths import Gateway, PathChanges, Route, plan_paths
from csi_driver.nvme_host import is_of_node, new_host_nqn, uuid_in
from csi_driver.request.handle import Handle, Transport, parse_handle, parse_share_handle
from csi_driver.request.parameters import parse_parameters
from curve_py.records.nvme import parse_host_nqn

UUID = "6a1c0f7e-0000-5000-8000-000000000001"
FIRST, SECOND = Gateway("10.0.0.1", 4420), Gateway("fd00::2", 4420)
ROUTE = Route("host", False, 4096, (FIRST, SECOND))
ACTIVE = Controller("nvme0", "host", FIRST.ip, 4420, "live", "optimized", 4096)
STANDBY = Controller("nvme1", "host", SECOND.ip, 4420, "live", "inaccessible", 4096)


def write_files(directory: Path, **files: str) -> None:
    directory.mkdir(parents=True, exist_ok=True)
    for name, text in files.items():
        (directory / name).write_text(text + "\n")


def test_the_default_transport_leaves_the_labels_of_existing_volumes_valid() -> None:
    assert "transport" not in parse_parameters({"transport": "agent"}).normal()
    assert parse_parameters({"transport": "NVMe-TCP"}).context() == {"transport": "nvme-tcp"}
    with pytest.raises(CsiError, match="transport is agent or nvme-tcp, not 'iscsi'"):
        parse_parameters({"transport": "iscsi"})


def test_the_id_carries_the_transport() -> None:
    handle = Handle(7, UUID, Transport.NVME_TCP)
    assert str(handle) == f"curve-nvme-7-{UUID}"
    assert parse_handle(str(handle)) == handle
    assert parse_share_handle(str(handle)) is None


@pytest.mark.parametrize("node_id", ["n1", "nœud 1", "n" * 256])
def test_each_host_nqn_is_new_and_known_to_its_node(node_id: str) -> None:
    nqn = new_host_nqn(node_id)
    assert parse_host_nqn(nqn) == nqn != new_host_nqn(node_id)
    assert str(uuid.UUID(uuid_in(nqn))) == uuid_in(nqn)
    assert is_of_node(nqn, node_id)
    assert not is_of_node(nqn, "n2")


def test_missing_paths_are_connected_once_their_gateway_is_up() -> None:
    assert plan_paths([], ROUTE) == PathChanges(connect=(FIRST, SECOND))
    assert plan_paths([ACTIVE], ROUTE) == PathChanges(connect=(SECOND,))
    assert plan_paths([ACTIVE, replace(STANDBY, state="connecting")], ROUTE) == PathChanges()
    one_down = replace(ROUTE, gateways=(FIRST, replace(SECOND, is_up=False)))
    assert plan_paths([ACTIVE], one_down) == PathChanges()
    assert plan_paths([ACTIVE, STANDBY], one_down) == PathChanges()


@pytest.mark.parametrize("route", [None, replace(ROUTE, host_nqn="later")])
def test_the_controllers_of_an_ended_publication_get_no_new_path(route: Route | None) -> None:
    assert plan_paths([ACTIVE], route) == PathChanges(disconnect=(ACTIVE,))


def test_an_obsolete_path_stays_until_another_carries_io() -> None:
    moved = replace(ROUTE, gateways=(SECOND,))
    assert plan_paths([ACTIVE], moved) == PathChanges(connect=(SECOND,))
    assert plan_paths([ACTIVE, STANDBY], moved) == PathChanges()
    serving = replace(STANDBY, ana_state="optimized")
    assert plan_paths([ACTIVE, serving], moved) == PathChanges(disconnect=(ACTIVE,))


def test_a_path_that_missed_a_resize_is_scanned() -> None:
    paths = [replace(ACTIVE, size_bytes=8192), STANDBY]
    assert plan_paths(paths, replace(ROUTE, size_bytes=8192)) == PathChanges(rescan=(STANDBY,))


def test_sysfs_is_read_past_local_disks_and_vanishing_entries(tmp_path: Path) -> None:
    write_files(tmp_path / "nvme-subsys0", subsysnqn="local")
    write_files(tmp_path / "nvme-subsys0/nvme0", transport="pcie")
    ours = tmp_path / "nvme-subsys1"
    write_files(ours, subsysnqn="ours")
    address = "traddr=fd00::2,trsvcid=4420,src_addr=fd00::9"
    write_files(ours / "nvme1", transport="tcp", address=address, hostnqn="host", state="live")
    write_files(ours / "nvme1/nvme1c1n2", ana_state="inaccessible", size="8")
    write_files(ours / "nvme1n2", dev="259:4", wwid=f"uuid.{UUID}", ro="1", size="8")
    for vanishing in (ours / "nvme2", ours / "nvme1n1", tmp_path / "nvme-subsys2"):
        vanishing.mkdir()
    expected = [Subsystem("ours", (STANDBY,), (Disk("nvme1n2", UUID, 259, 4, 4096, True),))]
    assert read_subsystems("", tmp_path) == read_subsystems("ours", tmp_path) == expected
    assert read_subsystems("other", tmp_path) == read_subsystems("", tmp_path / "none") == []


def test_a_node_is_told_what_it_lacks(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def refusal() -> str:
        with pytest.raises(CommandError) as refused:
            check_nvme_initiator(tmp_path)
        return refused.value.message

    monkeypatch.setenv("PATH", str(tmp_path))
    assert "modprobe nvme-tcp" in refusal()
    (tmp_path / "nvme_tcp").mkdir()
    assert "CONFIG_NVME_MULTIPATH" in refusal()
    write_files(tmp_path / "nvme_core/parameters", multipath="N")
    assert "nvme_core.multipath=Y" in refusal()
    write_files(tmp_path / "nvme_core/parameters", multipath="Y")
    assert "install nvme-cli" in refusal()
    (tmp_path / "nvme").touch(0o755)
    check_nvme_initiator(tmp_path)
