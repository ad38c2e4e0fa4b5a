"""Hosts and loop devices for the tests of the commands that set up and change a host."""

from __future__ import annotations

import contextlib
import os

import pytest
from cluster.hosts.machines import Machine
from cluster.hosts.systemd_hosts import SystemdHost, own_cgroup

from curve_py.linux.programs import run_program


@pytest.fixture
def new_disk(tmp_path):
    """Returns a function that creates a blank disk."""
    if os.geteuid() != 0 or not os.path.exists("/dev/loop-control"):
        pytest.skip("loop devices need root")
    devices = []

    def create(*options, mib=640):
        image = tmp_path / f"disk-{len(devices)}.img"
        image.touch()
        os.truncate(image, mib << 20)
        devices.append(run_program("losetup", "-fP", "--show", *options, image).stdout.strip())
        return devices[-1]

    yield create
    for device in devices:
        run_program("losetup", "--detach", device)


@pytest.fixture
def second(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    machine = Machine(tmp_path / "two")
    yield machine
    machine.stop()


@pytest.fixture
def hosts(new_disk, tmp_path):
    """Four hosts with systemd, and two blank disks each."""
    if not (os.path.exists("/lib/systemd/systemd") and own_cgroup()):
        pytest.skip("it needs systemd and a writable cgroup2 hierarchy")
    with contextlib.ExitStack() as stack:
        booted = []
        for number in range(1, 5):
            disks = [new_disk(), new_disk()]
            booted.append(SystemdHost(tmp_path / str(number), number, disks, *booted[:1]))
            stack.callback(booted[-1].close)
            booted[-1].connect()
        yield booted


@pytest.fixture
def host(tmp_path):
    """One host with systemd and without disks."""
    if not (os.path.exists("/lib/systemd/systemd") and own_cgroup()):
        pytest.skip("it needs systemd and a writable cgroup2 hierarchy")
    with contextlib.closing(SystemdHost(tmp_path / "host", 1, [])) as booted:
        booted.connect()
        yield booted
