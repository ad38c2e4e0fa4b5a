"""The commands of nvme-cli with which people inspect a disk."""

from __future__ import annotations

import re

import pytest
from vm.common import programs
from vm.nvme.initiator import KEEP_ALIVE_SECONDS, MIB
from vm.nvme.nvme_bed import VOLUME_BYTES
from vm.nvme.verified_fio import write_through

from curve_py.records.nvme import subsystem_nqn


def test_the_disk_is_listed_and_identified(bed, volume, host, disk):
    uuid = bed.cluster.volumes().get(volume).uuid
    (listed,) = host.json("list")["Devices"]
    assert (listed["DevicePath"], listed["ModelNumber"]) == (disk.path, "Curve")
    assert (listed["PhysicalSize"], listed["SectorSize"]) == (VOLUME_BYTES, 4096)
    (subsystem,) = [found for each in host.json("list-subsys") for found in each["Subsystems"]]
    assert [path["State"] for path in subsystem["Paths"]] == ["live"]
    assert subsystem["NQN"] == host.json(f"id-ctrl {disk.path}")["subnqn"] == subsystem_nqn(uuid)
    assert host.json(f"list-ns {disk.path}")["nsid_list"] == [{"nsid": 1}]
    assert host.json(f"id-ns {disk.path}")["nguid"] == uuid.replace("-", "")
    assert uuid in [each.get("uuid") for each in host.json(f"ns-descs {disk.path}")["ns-descs"]]
    assert listed["Firmware"] in host.shell(f"nvme fw-log {disk.path}")
    effects = host.shell(f"nvme effects-log /dev/{disk.controller} --csi=0")
    commands = {"Flush", "Write", "Read", "Write Zeroes", "Dataset Management"}
    assert set(re.findall(r"IOCS\d+ *\[(.*?) *\]", effects)) == commands


def test_the_health_log_counts_io(host, disk):
    disk.write(bytes(4 * MIB))
    disk.read(2 * MIB)
    log = host.json(f"smart-log {disk.path}")
    # A unit is 512,000 bytes, and the count is rounded up.
    assert (int(log["data_units_written"]), int(log["data_units_read"])) == (9, 5)
    assert (log["critical_warning"], int(log["media_errors"])) == (0, 0)
    assert {each["error_count"] for each in host.json(f"error-log {disk.path}")["errors"]} == {0}


def test_features_can_be_read(host, disk):
    output = host.shell(f"for id in 7 11 15; do nvme get-feature -f $id {disk.path}; done")
    found = re.findall(r"\((.*)\), Current value: ?(\w+)", output)
    values = {name: int(value, 16) for name, value in found}
    assert values["Keep Alive Timer"] == KEEP_ALIVE_SECONDS * 1000, output
    assert values["Async Event Configuration"] & 0x100  # changes of namespaces
    assert "Number of Queues" in values


def test_a_refused_command_leaves_the_disk_usable(host, disk):
    for command, status in (
        (f"read --start-block={VOLUME_BYTES // 4096} --data-size=4096", "LBA Out of Range"),
        ("compare --block-count=15 --data-size=65536 --data=/dev/zero", "Invalid Command Opcode"),
        ("device-self-test --self-test-code=1", "Invalid Command Opcode"),
        ("get-log --log-id=0xc0 --log-len=512", "Invalid (Log Page|Field)"),
    ):
        with pytest.raises(programs.FailedError, match=status):
            host.shell(f"nvme {command} {disk.path}")
    disk.check_round_trip()


def test_a_controller_is_reset_under_load(host, disk):
    host.expect("resetting controller")
    command = f"nvme reset /dev/{disk.controller}"
    write_through(disk, lambda: host.shell(command), "controller reset")
