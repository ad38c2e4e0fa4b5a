"""The agent's forwarding rules for shares, in the real kernel, with plain TCP at both ends."""

import ctypes
import os
import socket
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from curve_py.errors import UnsupportedError
from curve_py.proto.share_pb2 import ShareRoute
from node_agent import share_forwarding

PORT = 20490
TABLE = "curve_shares_test"
CLONE_NEWNET = 0x40000000
pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="network namespaces need root")


class Host:
    """A network namespace that lives as long as its thread and its sockets."""

    def __init__(self, address):
        self.address = address
        self._thread = ThreadPoolExecutor(1)
        self._sockets = []
        assert self.run(ctypes.CDLL(None).unshare, CLONE_NEWNET) == 0
        self.ip("link set lo up")

    def run(self, function, *arguments):
        return self._thread.submit(function, *arguments).result()

    def ip(self, *commands):
        text = "\n".join(commands)
        self.run(lambda: subprocess.run(["ip", "-batch", "-"], input=text, text=True, check=True))

    def join(self, node, link, node_address):
        """Connects this host to `node`, which becomes its router."""
        prefix = "112 nodad" if ":" in self.address else "24"
        node.ip(
            f"link add {link} type veth peer name up0 netns {self.run(threading.get_native_id)}",
            f"address add {node_address}/{prefix} dev {link}",
            f"link set {link} up",
        )
        self.ip(
            f"address add {self.address}/{prefix} dev up0",
            "link set up0 up",
            f"route add default via {node_address}",
        )

    def socket(self, port):
        made = self.run(socket.socket, socket.AF_INET6 if ":" in self.address else socket.AF_INET)
        self._sockets.append(made)
        made.settimeout(60)
        made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        made.bind((self.address, port))
        return made

    def listen(self):
        listener = self.socket(PORT)
        listener.listen()
        return listener

    def close(self):
        for each in self._sockets:
            each.close()
        self._thread.shutdown()


@pytest.fixture(params=["198.18.{}.{}", "fd00::{}:{}"], ids=["ipv4", "ipv6"])
def hosts(request):
    """A node, two servers and a Pod. The node routes between the others."""
    node = Host(request.param.format(1, 1))
    others = [Host(request.param.format(number, 2)) for number in (1, 2, 3)]
    for setting in ("ipv4/ip_forward", "ipv6/conf/all/forwarding"):
        node.run(Path("/proc/sys/net", setting).write_text, "1")
    for number, host in enumerate(others, 1):
        host.join(node, f"to{number}", request.param.format(number, 1))
    yield node, *others
    for host in (node, *others):
        host.close()


def route_to(node, server):
    route = ShareRoute(volume_id=1, port=PORT, server_address=server.address if server else "")
    node.run(share_forwarding.install, TABLE, node.address, [route])
    node.run(share_forwarding.reset_connections, node.address, route)


def connect(node, listener):
    """From the same port each time, as the kernel's NFS client does."""
    client = node.socket(700)
    client.connect((node.address, PORT))
    served, peer = listener.accept()
    assert peer[0] == node.address
    assert peer[1] < 1024
    return client, served


def test_a_connection_follows_its_share_from_server_to_server(hosts):
    node, first, second, _ = hosts
    listeners = {host: host.listen() for host in (node, first, second)}
    route_to(node, first)
    client, served = connect(node, listeners[first])
    for server in (second, node, first):
        route_to(node, None)
        served.sendall(b"an error of the fenced server")
        client.sendall(b"a request")
        route_to(node, server)
        with pytest.raises(ConnectionError):  # and not the old server's answer
            client.recv(100)
        client.close()
        served.close()
        client, served = connect(node, listeners[server])
    served.close()


def test_an_old_server_on_the_node_is_not_heard_before_the_reset(hosts):
    node, server, *_ = hosts
    route_to(node, node)
    client, served = connect(node, node.listen())
    route = ShareRoute(volume_id=1, port=PORT, server_address=server.address)
    node.run(share_forwarding.install, TABLE, node.address, [route])
    with served:
        served.sendall(b"an error of the fenced server")
        node.run(share_forwarding.reset_connections, node.address, route)
        with pytest.raises(ConnectionError):
            client.recv(100)


def test_installing_the_same_rules_again_keeps_connections(hosts):
    node, server, *_ = hosts
    route_to(node, server)
    client, served = connect(node, server.listen())
    route = ShareRoute(volume_id=1, port=PORT, server_address=server.address)
    node.run(share_forwarding.install, TABLE, node.address, [route, ShareRoute(port=PORT + 1)])
    with served:
        served.sendall(b"answer")
        assert client.recv(100) == b"answer"
    node.run(share_forwarding.install, TABLE, node.address, [])
    assert not node.run(share_forwarding.is_installed, TABLE)


def test_a_pod_cannot_connect_from_a_privileged_port(hosts):
    node, _, server, pod = hosts
    server.listen()
    pod.socket(700).connect((server.address, PORT))
    route_to(node, server)
    with pytest.raises(ConnectionRefusedError):
        pod.socket(701).connect((server.address, PORT))


def test_a_crash_of_nft_is_named_by_its_signal(tmp_path, monkeypatch):
    (tmp_path / "nft").write_text("#!/bin/sh\nulimit -c 0\nkill -SEGV $$\n")
    (tmp_path / "nft").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    with pytest.raises(UnsupportedError, match="nft was ended by signal 11") as raised:
        share_forwarding.install(TABLE, "198.18.1.1", [])
    assert "newer version" in raised.value.remedy
