"""What happens to the disk of an instance. Only a forced detach may reach it as an error."""

from __future__ import annotations

import os
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import pytest
from vm.common import programs
from vm.common.guest_bed import GUEST
from vm.common.remote import eventually_in_guest
from vm.nvme.initiator import MIB, Disk
from vm.nvme.verified_fio import Fio, write_through
from vm.os_brick_hosts import brick_calls, cinder_calls

pytestmark = pytest.mark.timeout(1200, method="signal")

GIB = 1 << 30
SPARE = 512 * MIB  # an offset that fio does not reach
# The guest keeps up with this load, so the slowest write shows a pause and not a backlog.
STEADY = ("--bs=64k", "--rate_iops=,25")


class Attachment:
    def __init__(self, cinder, volume, host, kernel):
        self.connection = cinder.call(cinder_calls.attach, volume, host.connector)
        self.disk = Disk(kernel, Path(host.call(brick_calls.connect, self.connection)).name)


@pytest.fixture
def attach(cinder, volume, kernel):
    return lambda host: Attachment(cinder, volume, host, kernel)


def while_writing(disk, action):
    """Repeats fio for as long as the action takes, and returns the action's result."""
    with ThreadPoolExecutor() as pool:
        fio, result = Fio(disk.host, disk.path, 16 * MIB, *STEADY), pool.submit(action)
        fio.finish()
        while not result.done():
            Fio(disk.host, disk.path, 16 * MIB, *STEADY).finish()
        return result.result()


def active_of(disk, gateways):
    eventually_in_guest(
        lambda: sorted(disk.paths().values()) == ["inaccessible", "optimized"], "both paths"
    )
    return next(each for each in gateways if disk.paths()[each.address] == "optimized")


def controller_ids(disk):
    """A controller that reconnects gets another id."""
    return [disk.host.read(f"/sys/class/nvme/{name}/cntlid") for name in disk.controllers()]


def test_a_volume_is_extended(cinder, volume, first, attach):
    attached, data = attach(first), os.urandom(MIB)

    def extend():
        cinder.call(cinder_calls.extend, volume, 2)
        return first.call(brick_calls.extend, attached.connection)

    assert while_writing(attached.disk, extend) == 2 * GIB
    attached.disk.write(data, GIB)
    assert attached.disk.read(MIB, GIB) == data


def test_a_second_host_comes_and_goes(cinder, volume, first, second, attach, gateways):
    disk, data = attach(first).disk, os.urandom(MIB)
    active_of(disk, gateways)
    disk.write(data, SPARE)
    other = while_writing(disk, lambda: attach(second))
    assert other.disk.path != disk.path
    assert other.disk.read(MIB, SPARE) == data
    second.call(brick_calls.disconnect, other.connection)

    before = controller_ids(disk)
    detach = partial(cinder.call, cinder_calls.detach, volume, second.connector)
    write_through(disk, detach, "host removed", *STEADY)
    assert controller_ids(disk) == before


def test_the_active_gateway_dies(first, attach, gateways):
    disk = attach(first).disk
    write_through(disk, active_of(disk, gateways).kill, "gateway killed", *STEADY)


def test_the_write_after_a_forced_detach_fails(cinder, volume, first, attach):
    old = attach(first)
    Fio(old.disk.host, old.disk.path, 16 * MIB, *STEADY).finish()
    before = old.disk.read(4096)
    cinder.call(cinder_calls.detach, volume, None)
    with pytest.raises(programs.FailedError, match=r"Input/output error|No such (device|file)"):
        old.disk.write(bytes(4096))
    first.call(brick_calls.disconnect, old.connection, force=True)
    assert attach(first).disk.read(4096) == before


def test_a_queued_write_fails_when_its_host_is_admitted_again(
    cinder, volume, first, attach, gateways, kernel
):
    """The host learns nothing of its removal, and connects anew while its old paths still wait."""
    old, data = attach(first).disk, os.urandom(4096)
    old.write(data)

    def change_routes(verb):
        for gateway in gateways:
            gateway.shell(f"ip route {verb} blackhole {GUEST}")

    change_routes("add")
    try:
        eventually_in_guest(lambda: set(old.paths().values()) == {"connecting"}, "broken paths")
        stale = ["dd", "if=/dev/zero", f"of={old.path}", "bs=4k", "count=1", "oflag=direct"]
        pid = kernel.guest.call(programs.start, "stale", stale, "/run/stale.log")
        eventually_in_guest(lambda: "(dd) D" in kernel.read(f"/proc/{pid}/stat"), "the write")
        cinder.call(cinder_calls.detach, volume, None)
        connection = cinder.call(cinder_calls.attach, volume, first.connector)
    finally:
        change_routes("delete")
    new = Disk(kernel, Path(first.call(brick_calls.connect, connection)).name)
    assert kernel.guest.call(programs.wait, "stale") != 0
    assert new.read(4096) == data
