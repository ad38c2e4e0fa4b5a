"""Finds out whether firewalls let a host and its cluster reach each other, before it is changed.

A host is refused only when a connection that it needs has been tried and has failed. Whatever may
have another explanation, such as one server that has just stopped, is a warning. Blocks, for a few
seconds.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import ipaddress
import os
import socket
from collections.abc import Collection, Iterable, Sequence

from curve_py.base.types import SHARE_PORTS
from curve_py.client.discovery.host_layout import METASERVER_PORTS, SERVICE_PORTS, chunkserver_ports
from curve_py.errors import ConflictError, UnavailableError
from curve_py.host.host import Host
from curve_py.host.network import check_ports
from curve_py.host.record import DiskRecord
from curve_py.linux.firewall import find_firewall, port_spans
from curve_py.parsing.addresses import split_address
from curve_py.proto.membership_pb2 import TryConnectionsRequest
from curve_py.service.reaching import connection_failures, lose_large_packets

_ADDRESSES_MAX = 256  # each takes a descriptor
_OTHER_FIREWALLS = "Allow the connections of docs/reference/ports.md in all firewalls on the way."
_THERE = f"`curve node doctor` on that host prints the commands for its own. {_OTHER_FIREWALLS}"


def server_ports(disks: Iterable[DiskRecord], has_metaserver: bool) -> list[int]:
    """Those that other hosts need, which the ports for metrics are not."""
    stores = [chunkserver_ports(disk.number) for disk in disks]
    ports = [store[key] for store in stores for key in ("data_listen", "admin_listen")]
    return [*ports, *(METASERVER_PORTS.values() if has_metaserver else ())]


def service_ports(services: Collection[str], nvme_listen: str = "") -> list[int]:
    nvme = split_address(nvme_listen)[1] if nvme_listen else SERVICE_PORTS["gateway"]["nvme_listen"]
    ports = [nvme] if "gateway" in services else []
    return [*ports, *(SHARE_PORTS if "share-server" in services else ())]


def firewall_suspicion(address: str, ports: Sequence[int]) -> tuple[str, str] | None:
    """The cause and the remedy, if this host's firewall seems to block some of the ports."""
    if not ports or ipaddress.ip_address(address).is_loopback:
        return None
    firewall = find_firewall(address)
    if firewall is None or not (closed := firewall.unnamed(ports)):
        return None
    spans = ", ".join(port_spans(closed))
    return f"{firewall.name} may block these TCP ports: {spans}.", firewall.remedy(closed)


def mtu_suspicion(metaservers: Sequence[str]) -> tuple[str, str] | None:
    """The cause and the remedy, if only small packets get from this host to some metaserver."""
    if not (lossy := asyncio.run(lose_large_packets(metaservers))):
        return None
    return (
        f"Small packets from this host reach {', '.join(lossy)}, but large ones are lost.",
        "Give the hosts' interfaces (`ip link`) an MTU that every switch and tunnel between them "
        "passes.",
    )


def warn_of_firewall(host: Host, ports: Sequence[int]) -> None:
    if suspicion := firewall_suspicion(host.record.address, ports):
        host.note(f"Warning: {' '.join(suspicion)}")


def warn_of_taken_metrics_port(host: Host) -> None:
    """The agent serves its devices without that port, so the host is not refused."""
    try:
        check_ports(host.record.address, SERVICE_PORTS["agent"].values())
    except ConflictError as error:
        host.note(
            f"Warning: {error.message} The agent has no metrics until it is free, or until you "
            f"change http_listen in {host.layout.settings_file('agent')} and restart the agent."
        )


def check_new_servers(host: Host, disks: Sequence[DiskRecord], has_metaserver: bool) -> None:
    """For servers that do not run yet. Raises CurveError."""
    if not (ports := server_ports(disks, has_metaserver)):
        return
    failures = _ask_to_connect(host, ports)
    if failures:
        # The leader's host may be neither a client nor a chunkserver, so it may be kept from these.
        optional = {chunkserver_ports(disk.number)["data_listen"] for disk in disks}
        optional.add(METASERVER_PORTS["http_listen"])
        closed = [split_address(address)[1] for address in failures]
        firewall = find_firewall(host.record.address)
        cause = (
            f"The cluster cannot reach this host at {host.record.address} on these TCP ports: "
            f"{', '.join(port_spans(closed))} ({next(iter(failures.values()))})."
        )
        remedy = firewall.remedy(closed) if firewall else f"Check --address. {_OTHER_FIREWALLS}"
        if firewall and not firewall.unnamed(closed):
            remedy = f"{_OTHER_FIREWALLS} This host's {firewall.name} names them already. {remedy}"
        if not optional.issuperset(closed):
            raise UnavailableError(cause, remedy)
        host.note(f"Warning: {cause} {remedy}")
    elif failures is None:
        warn_of_firewall(host, ports)
    members = [member for member in host.cluster.membership().list().members if member.is_up]
    if has_metaserver:
        check_reaches(host, "metaserver", [member.peer_address for member in members])
    check_reaches(host, "chunkserver", data_addresses(host), may_refuse=bool(disks))


def data_addresses(host: Host) -> list[str]:
    return [store.data_address for store in host.cluster.chunkservers() if store.state == "up"]


def check_reaches(
    host: Host, kind: str, addresses: Iterable[str], *, may_refuse: bool = True
) -> None:
    """Raises UnavailableError if all addresses of other hosts are blocked, and warns of fewer."""
    others = [each for each in addresses if each and split_address(each)[0] != host.record.address]
    others = others[:_ADDRESSES_MAX]
    if not (failures := asyncio.run(connection_failures(others))):
        return
    address, reason = next(iter(failures.items()))
    more = f", and {len(failures) - 1} more" if len(failures) > 1 else ""
    cause = f"This host cannot reach the {kind} at {address} ({reason}){more}."
    remedy = f"If it runs, a firewall blocks the port. {_THERE}"
    # The host of a server that has stopped refuses connections.
    is_blocked = os.strerror(errno.ECONNREFUSED) not in failures.values()
    if may_refuse and is_blocked and len(failures) == len(others):
        raise UnavailableError(cause, remedy)
    host.note(f"Warning: {cause} {remedy}")


def _ask_to_connect(host: Host, ports: Sequence[int]) -> dict[str, str] | None:
    """Listens in place of the servers. None: the leader may be on this host."""
    own = host.record.address
    if any(split_address(each)[0] == own for each in host.cluster.metaservers):
        return None
    family = socket.AF_INET6 if ":" in own else socket.AF_INET
    request = TryConnectionsRequest(ip_address=own, ports=ports)
    with contextlib.ExitStack() as stack:
        for port in ports:
            with contextlib.suppress(OSError):  # the server of an interrupted command has it
                stack.enter_context(socket.create_server((own, port), family=family))
        answer = host.cluster.client.call("TryConnections", request)
    return dict(sorted(answer.failures.items()))
