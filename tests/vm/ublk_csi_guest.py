"""Inside a guest: the CSI driver and the command line use ublk devices of an agent in a container.

The container has its own PID namespace and its own /dev, and is killed as a whole under load.
Reports on the console like agent_guest.py.
"""

from __future__ import annotations

import functools
import json
import os
import subprocess

import grpc
from harness.nodes import csi as csi_harness
from harness.nodes.csi import (
    MIB,
    CsiNode,
    block_capability,
    mount_capability,
    refusal,
    write_synced,
)
from harness.wait import eventually
from vm.agent_guest import HOME, MOUNT, PROGRAMS, STEP_SECONDS, run, say, start_cluster, step
from vm.nbd_guest import load_module
from vm.ublk_guest import RESIZES, nothing_left, under_load

from csi_driver.proto import csi_pb2 as csi
from curve_py.client.agent import AgentClient

READY = HOME / "ready"
OWN_DEV = """
dev=$(mktemp -d) && mount -t tmpfs dev "$dev"
cp -a /dev/null /dev/urandom /dev/ublk-control "$dev" && mount --bind "$dev" /dev && exec "$@"
"""


class Container:
    def __init__(self, node: CsiNode) -> None:
        self._config = node.directory / "agent.toml"
        self._start()

    def _start(self) -> None:
        READY.unlink(missing_ok=True)
        # fmt: off
        command = [
            "unshare", "--pid", "--fork", "--kill-child", "--mount-proc",
            "sh", "-ec", OWN_DEV, "sh",
            PROGRAMS / "curve-agent", "--config", self._config, "--ready-file", READY,
            "--device-type", "auto" if RESIZES else "ublk",
        ]
        # fmt: on
        with open(HOME / "c/log/agent.log", "ab") as log:
            self._process = subprocess.Popen(command, stderr=log)

    def wait_until_ready(self) -> None:
        eventually(
            lambda: READY.exists() or self._process.poll() is not None,
            "it does not start",
            seconds=STEP_SECONDS,
            pause_seconds=0.5,
        )
        assert READY.exists(), "it has exited"

    def restart(self) -> None:
        self._process.kill()
        self._process.wait()
        self._start()
        self.wait_until_ready()


def use_file_system(node: CsiNode) -> str:
    volume = node.create("files", mount_capability(), 128 * MIB)
    target = node.use(volume, mount_capability())
    write_synced(target / "kept", b"data")
    assert run("findmnt", "-no", "SOURCE", str(target)).startswith("/dev/ublkb")
    assert node.use(volume, mount_capability()) == target
    return volume


def kill_under_load(node: CsiNode, volume: str, container: Container) -> None:
    run("mount", "--bind", str(node.target(volume)), str(MOUNT))
    under_load(node.devices()[0], container.restart)
    run("umount", str(MOUNT))


def expand(node: CsiNode, volume: str) -> None:
    fields = {"volume_id": volume, "capacity_range": {"required_bytes": 256 * MIB}}
    node.call("ControllerExpandVolume", csi.ControllerExpandVolumeRequest(**fields))
    request = csi.NodeExpandVolumeRequest(volume_path=str(node.target(volume)), **fields)
    if RESIZES:
        node.call("NodeExpandVolume", request)
        size = os.statvfs(node.target(volume))
        assert size.f_blocks * size.f_frsize > 200 * MIB
    else:
        status = grpc.StatusCode.FAILED_PRECONDITION
        assert "6.16" in refusal(status, node.call, "NodeExpandVolume", request)


def stage_after_removal(node: CsiNode, volume: str) -> None:
    with AgentClient(node.agent_socket) as agent:
        agent.detach(volume_id=node.devices()[0].volume_id, force=True, seconds=STEP_SECONDS)
    assert (node.use(volume, mount_capability()) / "kept").read_bytes() == b"data"
    write_synced(node.target(volume) / "new", b"data")
    node.end_use(volume)


def use_raw_block(node: CsiNode) -> None:
    volume = node.create("raw", block_capability(), 64 * MIB)
    write_synced(node.use(volume, block_capability()), b"data")
    name = node.devices()[0].volume_name
    node.end_use(volume)
    os.environ |= {"CURVE_AGENT": str(node.agent_socket)}
    flags = ("--device-type", "ublk", "--json", "--dir", str(HOME / "c"))
    device = json.loads(run(str(PROGRAMS / "curve"), "volume", "attach", name, *flags))["device"]
    assert device["device_type"] == "ublk"
    assert run("head", "-c4", device["device"]) == "data"
    with AgentClient(node.agent_socket) as agent:
        agent.detach(volume_name=name, seconds=STEP_SECONDS)


def main() -> None:
    os.chdir("/")
    csi_harness.eventually = functools.partial(csi_harness.eventually, seconds=STEP_SECONDS)
    say(f"NOTE kernel {os.uname().release}")
    load_module("ublk_drv")
    step("cluster", start_cluster)
    node = CsiNode(HOME / "node", HOME / "c", "node")
    container = Container(node)
    step("CSI driver", node.start_driver)
    step("agent", container.wait_until_ready)
    volume = step("a claim is formatted and mounted", lambda: use_file_system(node))
    step("under fio: the container is killed", lambda: kill_under_load(node, volume, container))
    step("expansion" if RESIZES else "expansion is refused", lambda: expand(node, volume))
    step("the mounts of a removed device are replaced", lambda: stage_after_removal(node, volume))
    step("a raw block claim, read back by the command line", lambda: use_raw_block(node))
    step("no device is left", nothing_left)


if __name__ == "__main__":
    main()
