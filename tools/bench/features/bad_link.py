"""Makes the link of one host in a private network (curve_py/bench/network.py) go bad.

The host's packets take a detour through a thread of this process, which delays or drops them.
Calls block.
"""

from __future__ import annotations

import contextlib
import socket
import struct
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from curve_py.bench.network import ROUTER, Network, relay_packets, route_from, route_to, router_ip
from curve_py.parsing.addresses import split_address


@dataclass(frozen=True, slots=True)
class Packet:
    size_bytes: int
    is_of_client: bool  # It travels between a client and the chunkserver's data port.


Fate = Callable[[Packet], float | None]  # the delay in seconds; None drops the packet


@contextlib.contextmanager
def bad_link(network: Network, data_address: str, fate: Fate) -> Iterator[None]:
    """All packets to and from that chunkserver's host meet `fate` meanwhile."""
    address, port = split_address(data_address)
    host = next(each for each in network.hosts if each.address == address)
    stop = threading.Event()

    def delay_of(packet: bytes) -> float | None:
        return fate(Packet(len(packet), _is_of_client(packet, port)))

    arguments = (network.tun, [host], delay_of, lambda: not stop.is_set())
    relay = threading.Thread(target=relay_packets, args=arguments)
    there, back = route_to(host), route_from(host)
    relay.start()
    try:
        router_ip(f"route add {there} metric 1")
        host.ip(f"route add {back} metric 1")
        yield
        router_ip(f"route delete {there}")
        host.ip(f"route delete {back}")
    finally:
        stop.set()
        relay.join()


def _is_of_client(packet: bytes, data_port: int) -> bool:
    addresses, ports = struct.unpack_from("4s4s", packet, 12), struct.unpack_from("!HH", packet, 20)
    return socket.inet_aton(ROUTER) in addresses and data_port in ports
