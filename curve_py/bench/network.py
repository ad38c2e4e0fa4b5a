"""A private network in which each chunkserver has a host, and packets between hosts are delayed.

Each host is a network namespace. This process moves into another one, which routes between them
and has the metaservers and the clients. A delayed packet takes a detour through two TUN devices and
a child process, so the delay needs no optional part of the kernel. The network vanishes with its
processes. Calls block.
"""

from __future__ import annotations

import contextlib
import ctypes
import fcntl
import multiprocessing
import os
import select
import socket
import struct
import time
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from curve_py.bench.temporary import readdress
from curve_py.errors import InvalidError, UnsupportedError
from curve_py.linux.programs import run_program
from curve_py.local.cluster import LocalCluster
from curve_py.local.processes import Processes

ROUND_TRIP_SECONDS_MAX = 0.05
ROUTER = "198.18.0.1"  # RFC 2544 reserves this range for benchmarks.
CLONE_NEWNET = 0x40000000
_TUNSETIFF, _IFF_TUN_WITHOUT_HEADER = 0x400454CA, 0x1001
# Large packets do for a delayed network what segmentation offload does for a real one.
_PACKET_BYTES_MAX = 65535
_QUEUED_PACKETS_MAX = 10000
_PR_SET_TIMERSLACK = 29


@dataclass(frozen=True, slots=True)
class Host:
    address: str
    namespace: str  # a path
    tun: int

    def ip(self, *commands: str) -> None:
        run_program(
            "nsenter", f"--net={self.namespace}", "ip", "-batch", "-", stdin=_lines(commands)
        )


class _HostProcesses(Processes):
    def __init__(self, local: LocalCluster, hosts: dict[str, Host]) -> None:
        super().__init__(local.directory)
        self._hosts = hosts

    def start(self, name: str, command: Sequence[str]) -> int:
        enter = ["nsenter", f"--net={self._hosts[name].namespace}"] if name in self._hosts else []
        return super().start(name, [*enter, *command])


class Network:
    """Create it before the process has threads, which would stay outside. Raises CurveError."""

    def __init__(self) -> None:
        self.tun = _enter_new_namespace()
        self.hosts: list[Host] = []
        self._relayed_bytes = multiprocessing.RawValue(ctypes.c_uint64)
        router_ip("link set lo up", f"address add {ROUTER}/32 dev lo", "link set tun0 up")

    def place(self, local: LocalCluster) -> None:
        """Gives the services of a new cluster their addresses and hosts."""
        description = local.directory.load()
        names = [chunkserver.name for chunkserver in description.chunkservers]
        hosts = dict(zip(names, self._first_hosts(len(names)), strict=True))
        # A pool that breaks ties needs metaservers with different addresses.
        routed = {each.name: f"198.18.1.{n}" for n, each in enumerate(description.metaservers, 1)}
        router_ip(*(f"address replace {address}/32 dev lo" for address in routed.values()))
        readdress(local, lambda name: hosts[name].address if name in hosts else routed[name])
        local.processes = _HostProcesses(local, hosts)

    def namespaces(self, count: int) -> dict[str, str]:
        """Returns the paths of the first hosts' namespaces, by the hosts' addresses."""
        return {host.address: host.namespace for host in self._first_hosts(count)}

    @property
    def bytes_between_hosts(self) -> int:
        """The size of all IP packets that `delayed` has taken from one host to another."""
        return int(self._relayed_bytes.value)

    @contextlib.contextmanager
    def delayed(self, host_count: int, round_trip_seconds: float) -> Iterator[None]:
        """Puts that distance between any two of the first hosts and this process. Enter it before
        the process has threads, and before a service starts.
        """
        hosts = self._first_hosts(host_count)
        widen = f"link set tun0 mtu {_PACKET_BYTES_MAX} txqueuelen {_QUEUED_PACKETS_MAX}"
        router_ip(widen, *(f"route add {route_to(host)} metric 1" for host in hosts))
        for host in hosts:
            host.ip(widen, f"route add {route_from(host)} metric 1")
        parent = os.getpid()
        addresses = [socket.inet_aton(host.address) for host in hosts]
        pairs = {source + destination for source in addresses for destination in addresses}

        def count_and_delay(packet: bytes) -> float:
            if packet[12:20] in pairs:
                self._relayed_bytes.value += len(packet)
            return round_trip_seconds / 2

        def relay() -> None:
            os.setsid()  # the parent needs the network while it cleans up after Ctrl-C
            ctypes.CDLL(None).prctl(_PR_SET_TIMERSLACK, 1, 0, 0, 0)
            relay_packets(self.tun, hosts, count_and_delay, lambda: os.getppid() == parent)

        child = multiprocessing.get_context("fork").Process(target=relay)
        child.start()
        try:
            yield
        finally:
            child.kill()
            child.join()

    def _first_hosts(self, count: int) -> list[Host]:
        while len(self.hosts) < count:
            self.hosts.append(self._add_host(len(self.hosts) + 2))
        return self.hosts[:count]

    def _add_host(self, number: int) -> Host:
        def create() -> Host:
            tun = _enter_new_namespace()
            held = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
            return Host(f"198.18.0.{number}", f"/proc/{os.getpid()}/fd/{held}", tun)

        with ThreadPoolExecutor(1) as thread:  # a namespace is a property of one thread
            host = thread.submit(create).result()
        router_ip(
            f"link add port{number} up type veth peer name eth0 netns {host.namespace}",
            f"route add {host.address} dev port{number} src {ROUTER} metric 2",
        )
        host.ip(
            *(f"link set {name} up" for name in ("lo", "eth0", "tun0")),
            f"address add {host.address}/32 dev eth0",
            f"route add default via {ROUTER} dev eth0 onlink metric 2",
        )
        return host


def _enter_new_namespace() -> int:
    """Moves the calling thread into a new namespace, and returns that namespace's device tun0."""
    try:
        if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET):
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


def router_ip(*commands: str) -> None:
    run_program("ip", "-batch", "-", stdin=_lines(commands))


def _lines(commands: Sequence[str]) -> str:
    return "".join(f"{command}\n" for command in commands)


def route_to(host: Host) -> str:
    return f"{host.address} dev tun0 src {ROUTER}"


def route_from(host: Host) -> str:
    return f"default dev tun0 src {host.address}"


def relay_packets(
    router: int,
    hosts: Sequence[Host],
    delay_of: Callable[[bytes], float | None],
    goes_on: Callable[[], bool],
) -> None:
    """Takes packets from the TUN devices of the router and the hosts to their destinations."""
    devices = {socket.inet_aton(host.address): host.tun for host in hosts}
    sources = [router, *devices.values()]
    waiting: deque[tuple[float, int, bytes]] = deque()
    while goes_on():
        seconds = max(0.0, waiting[0][0] - time.monotonic()) if waiting else 0.05
        for device in select.select(sources, [], [], seconds)[0]:
            packet = os.read(device, _PACKET_BYTES_MAX)
            if (delay := delay_of(packet)) is not None:
                waiting.append(
                    (time.monotonic() + delay, devices.get(packet[16:20], router), packet)
                )
        while waiting and waiting[0][0] <= time.monotonic():
            os.write(*waiting.popleft()[1:])


@contextlib.contextmanager
def delayed_network(host_count: int, round_trip_seconds: float | None) -> Iterator[Network | None]:
    """None without a round trip: the benchmark stays on loopback. Raises CurveError."""
    if round_trip_seconds is None:
        yield None
        return
    if not 0 < round_trip_seconds <= ROUND_TRIP_SECONDS_MAX:
        raise InvalidError(
            f"A round trip of {round_trip_seconds:g} s is out of range.",
            f"Give a time like 1ms, of at most {1000 * ROUND_TRIP_SECONDS_MAX:g}ms.",
        )
    network = Network()
    with network.delayed(host_count, round_trip_seconds):
        yield network
