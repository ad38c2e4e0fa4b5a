"""A share's floating address on this node: added to an interface, announced by ARP, and removed.

Invariants: the address has a short lifetime, so the kernel removes it when the server is killed or
frozen; an address that the node has by other means is never changed or removed; it is a secondary
address of its subnet, so the node never connects from it, not even to the share itself. Thread: the
asyncio loop.
"""

from __future__ import annotations

import errno
import ipaddress
import os
import socket
import struct
from dataclasses import dataclass

from pyroute2 import AsyncIPRoute, NetlinkError

from curve_py.errors import ConfigError
from curve_py.parsing.addresses import floating_subnet

LIFETIME_SECONDS = 4
_REPORTED_MAX = 128
_SECONDARY = 0x01  # IFA_F_SECONDARY
_ETHERNET, _ARP, _IPV4 = 1, 0x0806, 0x0800
_BROADCAST = b"\xff" * 6


@dataclass(frozen=True, slots=True)
class _Entry:
    """An address that an interface has."""

    index: int
    address: ipaddress.IPv4Interface
    scope: int
    is_floating: bool


async def own_addresses() -> list[str]:
    """The node's lasting IPv4 addresses with their prefix lengths; empty if they cannot be read.

    Those of the largest subnets are kept, because kube-proxy can add thousands of single addresses.
    """
    try:
        async with AsyncIPRoute() as netlink:
            own = [entry.address for entry in await _entries(netlink) if not entry.is_floating]
    except (NetlinkError, OSError):
        return []
    own.sort(key=lambda address: address.network.prefixlen)
    return [str(address) for address in own[:_REPORTED_MAX]]


async def hold(address: str) -> int:
    """Adds the address or renews its lifetime, and returns the interface's index. Raises
    ConfigError.
    """
    try:
        async with AsyncIPRoute() as netlink:
            own = {e.address: e for e in await _entries(netlink) if not e.is_floating}
            subnet = own[floating_subnet(address, own)]
            await netlink.addr(
                "replace",
                index=subnet.index,
                address=address,
                prefixlen=subnet.address.network.prefixlen,
                scope=subnet.scope,
                valid_lft=LIFETIME_SECONDS,
                preferred_lft=LIFETIME_SECONDS,
            )
    except NetlinkError as error:
        raise _refused(f"add the floating address {address}", error.code) from None
    return subnet.index


async def release(address: str) -> None:
    """Does nothing if the node does not have it. Raises ConfigError."""
    try:
        async with AsyncIPRoute() as netlink:
            for entry in await _entries(netlink):
                if entry.is_floating and str(entry.address.ip) == address:
                    length = entry.address.network.prefixlen
                    await netlink.addr("del", index=entry.index, address=address, prefixlen=length)
    except NetlinkError as error:
        if error.code != errno.EADDRNOTAVAIL:  # it has just expired
            raise _refused(f"remove the floating address {address}", error.code) from None


def announce(address: str, index: int) -> None:
    """Broadcasts a gratuitous ARP request (RFC 5227). Never blocks. Raises ConfigError."""
    try:
        with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as link:
            name = socket.if_indextoname(index)
            link.bind((name, 0))
            *_, kind, hardware = link.getsockname()
            if kind == _ETHERNET:
                ip = socket.inet_aton(address)
                header = struct.pack(">HHBBH", _ETHERNET, _IPV4, len(hardware), len(ip), 1)
                link.sendto(header + hardware + ip + bytes(6) + ip, (name, _ARP, 0, 0, _BROADCAST))
    except PermissionError as error:
        raise _refused(f"announce the floating address {address}", error.errno or 0) from None
    except OSError:
        pass  # like a lost packet; the caller repeats it


async def _entries(netlink: AsyncIPRoute) -> list[_Entry]:
    return [
        _Entry(
            message["index"],
            ipaddress.IPv4Interface((message.get_attr("IFA_LOCAL"), message["prefixlen"])),
            message["scope"],
            bool(message["flags"] & _SECONDARY)
            and message.get_attr("IFA_CACHEINFO")["ifa_valid"] <= LIFETIME_SECONDS,
        )
        async for message in await netlink.addr("dump", family=socket.AF_INET)
    ]


def _refused(action: str, code: int) -> ConfigError:
    return ConfigError(
        f"The share server cannot {action}: {os.strerror(code)}.",
        "It needs CAP_NET_ADMIN and CAP_NET_RAW in the node's network namespace.",
    )
