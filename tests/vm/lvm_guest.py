"""Inside a guest with Linux 6.11 or later: the distribution's udev, LVM and mdadm beside the agent.

With each type of device, they must leave a guest's volume group and RAID array alone, and take the
host's own. Reports on the console like agent_guest.py, whose cluster it uses.
"""

from __future__ import annotations

import os
import shutil
from functools import partial
from pathlib import Path

from harness.wait import eventually
from vm.agent_guest import HOME, STEP_SECONDS, run, start_agent, start_cluster, step
from vm.nbd_guest import load_module

from curve_py.client import Cluster
from curve_py.client.agent import AgentClient
from curve_py.proto import agent_pb2 as pb

TYPES = {"FUSE": pb.DEVICE_TYPE_FUSE, "nbd": pb.DEVICE_TYPE_NBD, "ublk": pb.DEVICE_TYPE_UBLK}
FILTER = 'devices { global_filter = [ "r|^/dev/curve-guests/|" ] }'  # as in the guide


def start_udev() -> None:
    for name in ("usr", "etc"):
        upper, work = HOME / f"{name}-upper", HOME / f"{name}-work"
        upper.mkdir()
        work.mkdir()
        layers = f"lowerdir={os.environ['CURVE_VM']}/lvm/{name}:/{name}"
        options = f"{layers},upperdir={upper},workdir={work}"
        run("mount", "-t", "overlay", "-o", options, name, f"/{name}")
    os.environ["SYSTEMD_IGNORE_CHROOT"] = "1"
    run("sh", "-c", "/lib/systemd/systemd-udevd --daemon >/dev/null 2>&1")
    load_module()
    load_module("ublk_drv")


def settle() -> None:
    run("udevadm", "settle", f"--timeout={STEP_SECONDS}")


def holders(device: str) -> list[str]:
    """The kinds of devices that the host has built on this one and on its partitions."""
    settle()
    entry = Path("/sys/block", Path(device).name)
    return sorted(each.name[:2] for each in [*entry.glob("holders/*"), *entry.glob("*/holders/*")])


def deactivate() -> None:
    run("vgchange", "--activate", "n")
    run("mdadm", "--stop", "--scan")
    settle()
    for kind in ("pvs", "vgs"):  # LVM activates a group only once in each boot
        shutil.rmtree(f"/run/lvm/{kind}_online", ignore_errors=True)


def create_images() -> None:
    """`whole` is a physical volume. `parted` has one in a partition, and a RAID member."""
    run("truncate", "--size=16M", f"{HOME}/whole", f"{HOME}/parted")
    run("sh", "-c", f"printf ',8M\\n,\\n' | sfdisk --quiet {HOME}/parted")
    whole = run("losetup", "--find", "--show", f"{HOME}/whole").strip()
    parted = run("losetup", "--find", "--show", "--partscan", f"{HOME}/parted").strip()
    settle()
    for group, device in (("whole", whole), ("parted", f"{parted}p1")):
        run("vgcreate", group, device)
        run("lvcreate", "--extents=1", "--name=root", group)
    array = ("--level=1", "--raid-devices=1", "--force", "--run", "--metadata=1.2")
    run("mdadm", "--create", "/dev/md0", *array, f"{parted}p2")
    settle()
    deactivate()
    run("losetup", "--detach", whole, parted)
    settle()


def other_devices_are_taken() -> None:
    device = run("losetup", "--find", "--show", f"{HOME}/whole").strip()
    assert holders(device) == ["dm"], holders(device)
    deactivate()
    run("losetup", "--detach", device)


def fill_volumes(cluster: Cluster, agent: AgentClient) -> None:
    for name in ("whole", "parted"):
        cluster.volumes().create(name, "16MiB", sector_size=512)
        device = agent.attach(volume_name=name, seconds=STEP_SECONDS).device
        run("dd", f"if={HOME / name}", f"of={device}", "bs=1M", "conv=sparse,fsync")
        detach(agent, name)


def detach(agent: AgentClient, name: str) -> None:
    settle()
    agent.detach(volume_name=name, seconds=STEP_SECONDS)


def replay_events(device: str) -> None:
    """As `udevadm trigger` does at a boot, or when a package is installed."""
    for action in ("add", "change"):
        run("udevadm", "trigger", f"--action={action}", f"--parent-match={device}")


def groups_behind_the_filter() -> list[str]:
    return run("vgs", "--noheadings", "--options=vg_name", "--config", FILTER).split()


def guests_are_left_alone(agent: AgentClient, kind: pb.DeviceType) -> None:
    attach = partial(agent.attach, device_type=kind, seconds=STEP_SECONDS)
    whole = attach(volume_name="whole", persist=True).device
    parted = attach(volume_name="parted", partitions=True).device
    for device in (whole, parted):
        replay_events(device)
        assert holders(device) == [], holders(device)
    for device, content in ((whole, "LVM2_member"), (f"{parted}p2", "linux_raid_member")):
        assert f"ID_FS_TYPE=guest_{content}" in run("udevadm", "info", device)
    assert groups_behind_the_filter() == []


def hosts_own_are_taken(agent: AgentClient, kind: pb.DeviceType) -> None:
    """The volumes are still attached, as they are when a user takes the step of the upgrade."""
    attach = partial(agent.attach, device_type=kind, seconds=STEP_SECONDS)
    for name, expected in (("whole", ["dm"]), ("parted", ["dm", "md"])):
        device = attach(volume_name=name, persist=True, partitions=True).device
        eventually(
            partial(holders, device), f"{name} to be active", holds=expected.__eq__, seconds=120
        )
    assert groups_behind_the_filter() == ["parted", "whole"]
    deactivate()
    for name in ("whole", "parted"):
        detach(agent, name)


def main() -> None:
    os.chdir("/")
    step("udev", start_udev)
    step("LVM and RAID in images", create_images)
    step("cluster", lambda: start_cluster("256MiB"))
    agent = step("agent", start_agent)
    step("the host activates a group on a device that is not Curve's", other_devices_are_taken)
    with Cluster.connect(HOME / "c") as cluster:
        step("volumes with those images", partial(fill_volumes, cluster, agent))
    for name, kind in TYPES.items():
        step(f"{name}: a guest's stay inactive", partial(guests_are_left_alone, agent, kind))
        step(f"{name}: the host's are activated", partial(hosts_own_are_taken, agent, kind))


if __name__ == "__main__":
    main()
