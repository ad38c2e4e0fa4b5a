"""What the tests of shares add to the bed (guest_bed.py): share servers and Pods."""

from __future__ import annotations

import itertools
import os
import signal
from collections.abc import Sequence
from pathlib import Path

from vm.common import guest_bed, programs
from vm.common.guest_bed import CSI_PORT, SUBNET, Settings, is_up
from vm.common.remote import Remote, eventually_in_guest
from vm.share import workloads

from curve_py.proto import share_pb2

FLOATING = f"{SUBNET}.100"
HERE = Path(__file__).resolve().parent


class Bed(guest_bed.Bed):
    suite = "share"
    guest_processors = 2  # the heartbeats of six emulated services can saturate one

    def add_node(self, name: str, *, in_guest: bool, server_settings: Settings) -> Node:
        """The node is not started yet."""
        return Node(self, name, in_guest=in_guest, server_settings=server_settings)

    def serve_from(self, nodes: Sequence[Node]) -> None:
        """Makes these the only nodes with a share server."""
        for node in self.nodes.values():
            if node in nodes and not node.runs("share-server"):
                node.start_server()
            elif node not in nodes and node.runs("share-server"):
                node.end("share-server")

    def share(self, name: str) -> share_pb2.Share:
        return self.cluster.client.call("GetShare", share_pb2.GetShareRequest(name=name))

    def server_of(self, name: str, after_generation: int = 0) -> Node:
        """Waits until the share is being served in a later generation."""

        def serving() -> str:
            share = self.share(name)
            is_new = share.generation > after_generation
            return share.server if is_new and share.state == share_pb2.SHARE_STATE_SERVING else ""

        return self.nodes[eventually_in_guest(serving, f"a server of {name}")]


class Node(guest_bed.Node):
    def __init__(self, bed: Bed, name: str, *, in_guest: bool, server_settings: Settings) -> None:
        super().__init__(bed, name, in_guest=in_guest)
        self._server_settings = server_settings
        self._pod_ports = itertools.count(CSI_PORT + 1)

    def start_server(self, ganesha: str = "ganesha.nfsd") -> None:
        if not self.runs("agent"):
            self.start_agent()
        ready = self.directory / "server.ready"
        settings = {"directory": str(self.directory / "server"), "ready_file": str(ready)}
        settings["ganesha"] = ganesha
        self._start("share-server", settings | self._server_settings | self._agent_socket(), ready)

        def is_heard() -> bool:
            request = share_pb2.ListSharesRequest()
            servers = self._bed.cluster.client.call("ListShares", request).servers
            return any(s.node_id == self.name and s.up and not s.leaving for s in servers)

        eventually_in_guest(is_heard, f"a heartbeat of {self.name}")

    def ganesha_pids(self) -> list[int]:
        """In the node's PID namespace."""
        return [int(pid) for pid in self.shell("pgrep -x ganesha.nfsd || true").split()]

    def mount(self, share: share_pb2.Share) -> None:
        """Mounts a share at /mnt, straight from its present server."""
        options = f"vers=4.1,port={share.port},addr={share.server_address}"
        self.shell(f"mount -i -t nfs -o {options} {share.server_address}:/{share.name} /mnt")

    def start_pod(self, volume: Path) -> Pod:
        port = next(self._pod_ports)
        pod = Pod(self, port)
        command = ["unshare", "--mount", *self._remote_command(port)]
        self.remote.call(programs.start, pod.name, command, str(self.log("pods")))
        eventually_in_guest(lambda: is_up(self.remote, pod.name, pod), "a Pod")
        pod.call(workloads.enter, str(self.directory / "pod-root"), str(volume))
        return pod


class Pod(Remote):
    """A process that sees no files but those of one volume, at workloads.DATA."""

    def __init__(self, node: Node, port: int) -> None:
        super().__init__(node.address, port)
        self.node = node
        self.name = f"pod-{port}"

    def size_bytes(self) -> int:
        """As `df` shows it."""
        status = self.call(os.statvfs, workloads.DATA)
        return status.f_blocks * status.f_frsize

    def stop(self) -> None:
        self.node.end(self.name, signal.SIGKILL)
