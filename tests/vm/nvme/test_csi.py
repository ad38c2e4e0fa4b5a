"""The CSI node service with `transport: nvme-tcp`, on the guest's kernel and without an agent."""

from __future__ import annotations

import contextlib
import itertools
import signal

import grpc
import pytest
from vm.common import programs
from vm.common.guest_bed import GUEST, PROGRAMS
from vm.common.remote import eventually_in_guest
from vm.nvme.nvme_claim import Claim

MIB = 1 << 20
DATA = "/var/tmp/csi-data"
BOTH_PATHS = ["inaccessible", "optimized"]
_numbers = itertools.count(1)


@pytest.fixture(scope="module", autouse=True)
def _stop_driver(bed):
    """Other files need the guest's one processor."""
    yield
    bed.nodes["guest1"].stop_services()


@pytest.fixture
def claim(bed, gateways, node):
    """Creates published claims. Deleting them must leave no controller behind."""
    created = []
    node.shell(f"head -c {MIB} /dev/urandom >{DATA}")

    def create(kind, size_bytes=64 * MIB, **parameters):
        up = bed.cluster.gateways()
        eventually_in_guest(
            lambda: all(each.state == "up" for each in up.list().gateways), "the gateways"
        )
        created.append(Claim(bed, node, f"claim{next(_numbers)}", kind, size_bytes, **parameters))
        created[-1].publish()
        return created[-1]

    yield create
    for each in created:
        each.delete()
    assert not of_controllers(node, "state")


def of_controllers(node, attribute):
    return sorted(node.shell(f"cat /sys/class/nvme/*/{attribute} 2>/dev/null || true").split())


def wait_for_both_paths(node):
    eventually_in_guest(
        lambda: of_controllers(node, "nvme*/ana_state") == BOTH_PATHS, "both paths", pause_seconds=1
    )


def write(node, path):
    node.shell(f"dd if={DATA} of={path} bs=1M oflag=direct conv=fsync")


def verify(node, path):
    node.shell(f"dd if={path} bs=1M count=1 iflag=direct | cmp - {DATA}")


def active_first(bed, gateways, volume):
    active = bed.cluster.gateways().get(volume.name).active
    return sorted(gateways, key=lambda gateway: gateway.name != active)


@contextlib.contextmanager
def without_driver(node):
    node.end("csi", signal.SIGKILL)
    try:
        yield
    finally:
        command = [str(PROGRAMS / "curve-csi"), "--config", f"{node.directory}/csi.toml"]
        node.remote.call(programs.start, "csi", command, str(node.log("csi")))
        node.csi.call("Probe")


@contextlib.contextmanager
def cut_off(node, gateways):
    """The kernel reconnects from the guest's own network namespace, so it has two addresses."""

    def change_routes(verb):
        for gateway, address in itertools.product(gateways, (node.address, GUEST)):
            gateway.shell(f"ip route {verb} blackhole {address}")

    change_routes("add")
    try:
        yield
    finally:
        change_routes("delete")


def test_a_file_system_grows_fails_over_and_is_fenced(bed, gateways, node, claim):
    volume = claim("ext4", readAhead="2Mi")
    for _ in range(2):
        volume.mount()
    wait_for_both_paths(node)
    assert of_controllers(node, "ctrl_loss_tmo") == ["off", "off"]
    assert of_controllers(node, "reconnect_delay") == ["1", "1"]
    write(node, f"{volume.path}/before")
    volume.expand(256 * MIB)
    assert volume.total_bytes() > 200 * MIB

    active_first(bed, gateways, volume)[0].kill()
    write(node, f"{volume.path}/after")
    read_ahead = f"cat /sys/dev/block/$(mountpoint -d {volume.path})/bdi/read_ahead_kb"
    eventually_in_guest(lambda: int(node.shell(read_ahead)) == 2048, "read-ahead", pause_seconds=1)
    volume.wait_for_condition("in order")

    volume.unpublish()
    with pytest.raises(programs.FailedError, match=r"Input/output error|Read-only"):
        write(node, f"{volume.path}/fenced")
    volume.wait_for_condition("taken away")
    with pytest.raises(grpc.RpcError, match="not published to this node"):
        volume.mount()

    volume.publish()
    volume.mount()  # in place of the dead mounts
    assert node.shell(f"ls {volume.path}").split() == ["after", "before", "lost+found"]
    volume.unmount()
    volume.unpublish()

    volume.publish(read_only=True)
    volume.mount()
    for name in ("before", "after"):
        verify(node, f"{volume.path}/{name}")
    with pytest.raises(programs.FailedError, match="Read-only"):
        write(node, f"{volume.path}/reader")


def test_a_raw_device_grows_and_can_be_read_only(node, claim):
    volume = claim("block")
    volume.mount()
    write(node, volume.path)
    volume.expand(128 * MIB)
    assert int(node.shell(f"blockdev --getsize64 {volume.path}")) == 128 * MIB
    volume.unpublish()
    volume.wait_for_condition("taken away")
    volume.unmount()

    volume.publish(read_only=True)
    volume.mount()
    verify(node, volume.path)
    with pytest.raises(programs.FailedError, match=r"not permitted|Read-only"):
        write(node, volume.path)


def test_a_device_that_is_mounted_out_of_sight_is_not_disconnected(bed, node, claim):
    volume = claim("block")
    volume.mount()
    elsewhere = "/var/tmp/csi-elsewhere"
    mount = f"mkfs.ext4 -q /dev/nvme*n1; mkdir -p {elsewhere}; mount /dev/nvme*n1 {elsewhere}"
    bed.guest.call(programs.shell, mount)
    try:
        with pytest.raises(grpc.RpcError, match="in use on this node"):
            volume.unmount()
    finally:
        bed.guest.call(programs.shell, f"umount {elsewhere}")


def test_a_restarted_driver_adds_a_missing_path_and_grows_the_volume(bed, gateways, node, claim):
    volume = claim("xfs", 320 * MIB, autoGrowLimit="640MiB", autoGrowStep="100%")
    _, standby = active_first(bed, gateways, volume)
    standby.kill()
    volume.mount()
    assert len(of_controllers(node, "state")) == 1
    with without_driver(node):
        write(node, f"{volume.path}/file")
        node.shell(f"fallocate --length 200M {volume.path}/large")
        standby.start()
    wait_for_both_paths(node)
    eventually_in_guest(
        lambda: volume.total_bytes() > 500 * MIB, "automatic growth", pause_seconds=2
    )
    active_first(bed, gateways, volume)[0].kill()
    verify(node, f"{volume.path}/file")
    volume.unpublish()
    volume.unmount()


@pytest.mark.parametrize("kind", ["ext4", "xfs"])
def test_unstaging_ends_without_any_gateway(gateways, node, claim, kind):
    volume = claim(kind, 320 * MIB)
    volume.mount()
    write(node, f"{volume.path}/synced")
    node.shell(f"cp {DATA} {volume.path}/dirty")
    for gateway in gateways:
        gateway.kill()
    volume.wait_for_condition("I/O waits for a gateway")
    volume.unmount()
    assert not of_controllers(node, "state")
    for gateway in gateways:
        gateway.start()
    volume.mount()
    verify(node, f"{volume.path}/synced")


def test_a_node_that_reaches_no_gateway_learns_of_its_fence(gateways, node, claim):
    fenced, unstaged = claim("block"), claim("block")
    for volume in (fenced, unstaged):
        volume.mount()
    with cut_off(node, gateways):
        unstaged.wait_for_condition("I/O waits for a gateway")
        unstaged.unmount()
        fenced.unpublish()
        with pytest.raises(programs.FailedError, match=r"Input/output error|No such device"):
            write(node, fenced.path)


def test_a_write_queued_before_a_fence_stays_refused_after_a_new_publication(gateways, node, claim):
    volume = claim("block")
    volume.mount()
    write(node, volume.path)
    with without_driver(node):  # which would disconnect the volume by itself
        with cut_off(node, gateways):
            eventually_in_guest(
                lambda: "live" not in of_controllers(node, "state"),
                "the paths to break",
                pause_seconds=1,
            )
            stale = ["dd", "if=/dev/zero", f"of={volume.path}", "bs=4k", "count=1", "oflag=direct"]
            pid = node.remote.call(programs.start, "stale", stale, str(node.log("stale")))
            eventually_in_guest(
                lambda: "(dd) D" in node.shell(f"cat /proc/{pid}/stat"), "the write to wait"
            )
            volume.unpublish()
            volume.publish()
        assert node.remote.call(programs.wait, "stale") != 0
    volume.mount()
    verify(node, volume.path)
