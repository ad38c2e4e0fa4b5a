"""A private network in which each chunkserver has a host, and the link of one can go bad.

Each host is a network namespace. This process moves into another one, which routes between them
and has the metaservers and the clients. A bad link is a detour through two TUN devices and a thread
of this process, so it needs no optional part of the kernel. Nothing outlives the processes. Blocks.
"""

from __future__ import annotations

import contextlib
import ctypes
import fcntl
import os
import select
import socket
import struct
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass

from curve_py.client.directory import LocalChunkserver, LocalMetaserver
from curve_py.errors import UnsupportedError
from curve_py.local.cluster import LocalCluster
from curve_py.local.processes import Processes
from curve_py.programs import run_program
from curve_py.volume_map import split_address

_ROUTER = "198.18.0.1"  # of the range for benchmarks (RFC 2544)
_CLONE_NEWNET, _TUNSETIFF, _IFF_TUN_WITHOUT_HEADER = 0x40000000, 0x400454CA, 0x1001
_MTU_BYTES = 1500


@dataclass(frozen=True, slots=True)
class Packet:
    size_bytes: int
    is_of_client: bool  # between a client and the chunkserver's data port


Fate = Callable[[Packet], float | None]  # the delay in seconds; None drops the packet


@dataclass(frozen=True, slots=True)
class _Host:
    address: str
    namespace: str  # a path
    tun: int

    def ip(self, *commands: str) -> None:
        run_program(
            "nsenter", f"--net={self.namespace}", "ip", "-batch", "-", stdin=_lines(commands)
        )


class _HostProcesses(Processes):
    def __init__(self, local: LocalCluster, hosts: dict[str, _Host]) -> None:
        super().__init__(local.directory)
        self._hosts = hosts

    def start(self, name: str, command: Sequence[str]) -> int:
        enter = ["nsenter", f"--net={self._hosts[name].namespace}"] if name in self._hosts else []
        return super().start(name, [*enter, *command])


class Network:
    """Create it before the process has threads, which would stay outside. Raises CurveError."""

    def __init__(self) -> None:
        self._tun = _enter_new_namespace()
        self._hosts: dict[str, _Host] = {}
        _ip("link set lo up", f"address add {_ROUTER}/32 dev lo", "link set tun0 up")

    def place(self, local: LocalCluster) -> None:
        """Gives the services of a new cluster their addresses and hosts."""
        description = local.directory.load()
        for number, chunkserver in enumerate(description.chunkservers, start=2):
            self._hosts[chunkserver.name] = self._add_host(number)
        servers: list[LocalMetaserver | LocalChunkserver] = [
            *description.metaservers,
            *description.chunkservers,
        ]
        files = [local.directory.config_file(server.name) for server in servers]
        for file in (*files, local.directory.description_file):
            text = file.read_text()
            for server in servers:
                host = self._hosts[server.name].address if server.name in self._hosts else _ROUTER
                for old in (v for key, v in asdict(server).items() if key.endswith("_address")):
                    text = text.replace(f'"{old}"', f'"{host}:{split_address(old)[1]}"')
            file.write_text(text)
        local.processes = _HostProcesses(local, self._hosts)

    @contextlib.contextmanager
    def bad_link(self, data_address: str, fate: Fate) -> Iterator[None]:
        """All packets to and from that chunkserver's host meet `fate` meanwhile."""
        address, port = split_address(data_address)
        host = next(each for each in self._hosts.values() if each.address == address)
        stop = threading.Event()
        relay = threading.Thread(target=_relay, args=(self._tun, host.tun, port, fate, stop))
        there, back = f"{address} dev tun0 src {_ROUTER}", f"default dev tun0 src {address}"
        relay.start()
        try:
            _ip(f"route add {there} metric 1")
            host.ip(f"route add {back} metric 1")
            yield
            _ip(f"route delete {there}")
            host.ip(f"route delete {back}")
        finally:
            stop.set()
            relay.join()

    def _add_host(self, number: int) -> _Host:
        def create() -> _Host:
            tun = _enter_new_namespace()
            held = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
            return _Host(f"198.18.0.{number}", f"/proc/{os.getpid()}/fd/{held}", tun)

        with ThreadPoolExecutor(1) as thread:  # a namespace is a property of one thread
            host = thread.submit(create).result()
        _ip(
            f"link add port{number} up type veth peer name eth0 netns {host.namespace}",
            f"route add {host.address} dev port{number} src {_ROUTER} metric 2",
        )
        host.ip(
            *(f"link set {name} up" for name in ("lo", "eth0", "tun0")),
            f"address add {host.address}/32 dev eth0",
            f"route add default via {_ROUTER} dev eth0 onlink metric 2",
        )
        return host


def _enter_new_namespace() -> int:
    """For the calling thread. Returns the namespace's device tun0."""
    try:
        if ctypes.CDLL(None, use_errno=True).unshare(_CLONE_NEWNET):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        settings = {"ip_forward": 1, "conf/all/rp_filter": 0, "conf/default/rp_filter": 0}
        for name, value in settings.items():
            with open(f"/proc/sys/net/ipv4/{name}", "w") as file:
                file.write(str(value))
        tun = os.open("/dev/net/tun", os.O_RDWR)
        fcntl.ioctl(tun, _TUNSETIFF, struct.pack("16sH22x", b"tun0", _IFF_TUN_WITHOUT_HEADER))
    except OSError as error:
        raise UnsupportedError(
            f"A private network cannot be made: {error.strerror}.",
            "Run this as root, on a machine with /dev/net/tun.",
        ) from None
    return tun


def _ip(*commands: str) -> None:
    run_program("ip", "-batch", "-", stdin=_lines(commands))


def _lines(commands: Sequence[str]) -> str:
    return "".join(f"{command}\n" for command in commands)


def _relay(one: int, other: int, data_port: int, fate: Fate, stop: threading.Event) -> None:
    waiting: deque[tuple[float, int, bytes]] = deque()
    while not stop.is_set():
        seconds = max(0.0, waiting[0][0] - time.monotonic()) if waiting else 0.05
        for device in select.select([one, other], [], [], seconds)[0]:
            packet = os.read(device, _MTU_BYTES)
            delay = fate(Packet(len(packet), _is_of_client(packet, data_port)))
            if delay is not None:
                waiting.append((time.monotonic() + delay, other if device == one else one, packet))
        while waiting and waiting[0][0] <= time.monotonic():
            os.write(*waiting.popleft()[1:])


def _is_of_client(packet: bytes, data_port: int) -> bool:
    addresses, ports = struct.unpack_from("4s4s", packet, 12), struct.unpack_from("!HH", packet, 20)
    return socket.inet_aton(_ROUTER) in addresses and data_port in ports
