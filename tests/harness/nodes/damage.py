"""Damages the file system of a volume, and requests its repair."""

from __future__ import annotations

from csi_driver.request.handle import parse_handle
from curve_py.client.agent import AgentClient
from curve_py.proto import meta_pb2 as pb
from harness.cluster import RunningCluster
from harness.nodes.csi import CsiNode

# The directory d of an ext4 loses its name, which e2fsck -p does not mend.
NAMELESS_DIRECTORY = r"printf 'unlink d\nssv state 2\n' | debugfs -w -f - $device"


def damage(node: CsiNode, volume: str, script: str) -> None:
    """Runs the script with $device. No node may have the volume."""
    handle = parse_handle(volume)
    assert handle
    with AgentClient(node.agent_socket) as agent:
        device = agent.attach(volume_id=handle.volume_id)
        try:
            node.shell(f"device={device.device}; {script}")
        finally:
            agent.detach(volume_id=device.volume_id)


def request_repair(cluster: RunningCluster, name: str) -> None:
    """As `curve volume repair` does, but without waiting."""
    with cluster.connect() as library:
        library.client.call("RequestRepair", pb.RequestRepairRequest(name=name))
