"""Network addresses as people write them: HOST:PORT, lists of them, and host names.

Owns: the normal form of an address, and the choice among the IP addresses of a name. Only
`numeric_address` and `source_address` may block. Any thread.
"""

from __future__ import annotations

import contextlib
import ipaddress
import re
import socket
import threading
from collections.abc import Collection, Iterable, Iterator
from concurrent.futures import Future, as_completed, wait

from curve_py.errors import ConfigError, InvalidError
from curve_py.parsing.lists import split_list

_HOST_NAME = re.compile(r"[\w.-]{1,254}")
_HEAD_START_SECONDS = 1.0  # of a name, before the next one is tried too


def split_address(address: str) -> tuple[str, int]:
    """("10.0.0.1", 80) of "10.0.0.1:80", ("::1", 80) of "[::1]:80". Raises InvalidError."""
    host, separator, port = address.rpartition(":")
    if host.startswith("[") and host.endswith("]"):
        host = host[1:-1]
    if not separator or not host or not port.isdecimal() or not 0 <= int(port) < 65536:
        raise InvalidError(f"'{address}' is not an address.", "Write it like 10.0.0.1:7000.")
    return host, int(port)


def check_numeric_address(address: str) -> None:
    """Raises InvalidError unless the host is an IP number, as volume maps need it."""
    host, port = split_address(address)
    try:
        ipaddress.ip_address(host)
    except ValueError:
        raise InvalidError(f"'{address}' needs an IP number, not a name.") from None
    if port == 0:
        raise InvalidError(f"'{address}' has no port.")


def parse_address(text: str) -> str:
    """HOST:PORT in its normal form. Raises InvalidError.

    An IPv6 address gets its brackets: "$POD_IP:7401" has none, and the port is never absent.
    """
    host, port = split_address(text.strip())
    if not _HOST_NAME.fullmatch(host):
        try:
            ipaddress.IPv6Address(host)
        except ValueError:
            raise InvalidError(
                f"{text!r} is not an address.",
                "Write it like 10.0.0.1:7000, host1:7000 or [fd00::5]:7000.",
            ) from None
    return _joined(host, port)


def parse_addresses(given: str | Iterable[str]) -> list[str]:
    """The addresses of a list (see `split_list`), each once. Raises InvalidError."""
    return list(dict.fromkeys(map(parse_address, split_list(given))))


def is_loopback(address: str) -> bool:
    """Takes IP:PORT in its normal form. The answer does not depend on Python's version (R16)."""
    return address.startswith(("127.", "[::1]:"))


def numeric_address(address: str, *, prefer_ipv4: bool = True) -> str:
    """IP:PORT of HOST:PORT, as the native code needs it. Raises ConfigError. Blocks (name service).

    IPv4 is preferred so that the listener and its peers agree on a name that has both kinds.
    """
    host, port = split_address(address)
    try:
        found = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    except (OSError, ValueError):
        raise ConfigError(
            f"The host of {address} cannot be resolved.", "Correct it, or write an IP address."
        ) from None
    if prefer_ipv4:
        found.sort(key=lambda each: each[0] != socket.AF_INET)
    return _joined(str(found[0][4][0]), port)


def is_numeric(address: str) -> bool:
    """Whether HOST:PORT needs no name service."""
    try:
        ipaddress.ip_address(split_address(address)[0])
    except ValueError:
        return False
    return True


def resolving(address: str) -> Future[str]:
    """`numeric_address` on a thread for which no exit waits, since a name service may be slow."""
    future: Future[str] = Future()
    future.set_running_or_notify_cancel()

    def resolve() -> None:
        try:
            future.set_result(numeric_address(address))
        except InvalidError as error:
            future.set_exception(error)

    if is_numeric(address):
        resolve()
    else:
        threading.Thread(target=resolve, name="curve-names", daemon=True).start()
    return future


def _slow_ones_last(addresses: Iterable[str]) -> Iterator[Future[str]]:
    slow = []
    for future in map(resolving, addresses):
        if wait([future], _HEAD_START_SECONDS).done:
            yield future
        else:
            slow.append(future)
    yield from as_completed(slow)


def source_address(peers: Iterable[str]) -> str:
    """The IP address from which this machine reaches the first of these HOST:PORT that it has a
    route to. Sends nothing. Raises ConfigError. Blocks (name service).
    """
    peers = list(peers)
    for peer in _slow_ones_last(peers):
        with contextlib.suppress(ConfigError, OSError):
            host, port = split_address(peer.result())
            family = socket.AF_INET6 if ":" in host else socket.AF_INET
            with socket.socket(family, socket.SOCK_DGRAM) as probe:
                probe.connect((host, port))
                return str(probe.getsockname()[0])
    raise ConfigError(
        f"This machine has no route to {', '.join(peers)}, so its own address is not known.",
        "Check the network and the name service.",
    )


def floating_subnet(
    address: str, own: Collection[ipaddress.IPv4Interface], node: str = "this node"
) -> ipaddress.IPv4Interface:
    """The one of a node's `own` addresses beside which it can hold a share's floating address.
    Raises ConfigError.
    """
    wanted = ipaddress.IPv4Address(address)
    fitting = [each for each in own if wanted in each.network]
    for each in fitting:
        subnet = each.network
        if wanted == each.ip or (subnet.num_addresses > 2 and wanted in (subnet[0], subnet[-1])):
            raise ConfigError(
                f"The floating address {address} belongs to {node} or to its subnet {subnet}.",
                "Give the share an address that no machine uses.",
            )
    if not fitting:
        subnets = sorted({str(each.network) for each in own if not each.is_loopback})
        raise ConfigError(
            f"No interface of {node} is in the subnet of the floating address {address}.",
            f"Give the share an unused address of the servers' subnet ({', '.join(subnets[:8])}).",
        )
    return max(fitting, key=lambda each: each.network.prefixlen)


def _joined(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
