"""The kernel's rules that forward this node's NFS connections to the servers of its shares.

The NFS client connects to the node's own address, from a privileged port. An nftables table sends
those connections to each share's present server, or drops their packets while there is none.
Invariant: the table stays in force when the agent exits. Every function blocks. `subprocess` starts
programs with vfork, which is safe beside gRPC's threads.
"""

from __future__ import annotations

import ipaddress
import os
import shutil
import subprocess
from collections.abc import Iterable, Sequence

from curve_py.errors import UnsupportedError
from curve_py.linux.distribution import install_remedy
from curve_py.linux.programs import run_with_limit
from curve_py.proto.share_pb2 import ShareRoute

_PROGRAMS = ("nft", "conntrack", "ss")
_PROGRAM_SECONDS = 20.0
_PRIVILEGED = "1-1023"


def is_reachable(address: str, route: ShareRoute) -> bool:
    """Whether the share has a server to which connections to `address` can be forwarded."""
    return bool(route.server_address) and (":" in address) == (":" in route.server_address)


def ruleset(table: str, address: str, routes: Sequence[ShareRoute]) -> str:
    """Input for nft that replaces the table in one transaction, or deletes it without routes."""
    text = f"table inet {table}\ndelete table inet {table}\n"
    if not routes:
        return text
    ip = "ip6" if ":" in address else "ip"
    local = f"{ip} saddr {address} {ip} daddr {address}"
    blocked, forwarded = [], []
    for route in routes:
        if route.server_address == address:
            continue
        # The old server may be on this node, and its answers are errors once it is fenced.
        blocked.append(f"{local} tcp sport {route.port} tcp dport {_PRIVILEGED} drop")
        if not is_reachable(address, route):
            blocked.append(f"{local} tcp sport {_PRIVILEGED} tcp dport {route.port} drop")
        else:
            server = ipaddress.ip_address(route.server_address)
            forwarded.append(f"{local} tcp dport {route.port} dnat {ip} to {server}")
    # A Pod's packets leave with the node's address, which the server admits to the whole share.
    ports = ", ".join(str(route.port) for route in routes)
    pods = [f"tcp sport {_PRIVILEGED} tcp dport {{ {ports} }} reject with tcp reset"]
    chains = (
        _chain("blocked", "filter hook output priority -150", blocked)
        + _chain("forwarded", "nat hook output priority -101", forwarded)
        + _chain("pods", "filter hook forward priority -10", pods)
    )
    return f"{text}table inet {table} {{\n{chains}}}\n"


def _chain(name: str, kind: str, rules: Iterable[str]) -> str:
    lines = "".join(f"    {rule}\n" for rule in rules)
    return f"  chain {name} {{\n    type {kind};\n{lines}  }}\n"


def install(table: str, address: str, routes: Sequence[ShareRoute]) -> None:
    """Raises UnsupportedError."""
    for program in _PROGRAMS:
        _path_of(program)  # a missing one is reported at the first mount, not at a takeover
    done = _run("nft", "-f", "-", text=ruleset(table, address, routes))
    reason = done.stderr.strip().partition("\n")[0]
    if done.returncode < 0:
        raise UnsupportedError(
            f"The rules for shares are not installed: {reason}",
            "nft can crash on the rules that a newer version has written. Give the node agent an "
            "nft that is as new as that of the node's firewall.",
        )
    if done.returncode:
        raise UnsupportedError(
            f"nft refused the rules for shares: {reason}",
            "The node agent needs CAP_NET_ADMIN, and a kernel with nftables and NAT.",
        )


def is_installed(table: str) -> bool:
    return _run("nft", "list", "table", "inet", table).returncode == 0


def reset_connections(address: str, route: ShareRoute) -> None:
    """Makes the NFS client follow the new rules at once, instead of after a TCP timeout."""
    family, port = "ipv6" if ":" in address else "ipv4", str(route.port)
    # Connection tracking would go on sending to the old server, and would accept its answers.
    _run(
        "conntrack", "--delete", "--family", family, "--proto", "tcp",
        "--orig-src", address, "--orig-dst", address, "--orig-port-dst", port,
    )  # fmt: skip
    if is_reachable(address, route):
        # On a kernel that cannot do this, the new server resets the next retransmission.
        _run("ss", "--kill", "--tcp", "--numeric", f"dst [{address}]:{port} and sport lt :1024")


def _path_of(program: str) -> str:
    path = shutil.which(program, path=f"{os.environ.get('PATH', '')}:/usr/sbin:/sbin")
    if path is None:
        raise UnsupportedError(
            f"The node agent needs the program {program} on its host for shares.",
            install_remedy(program),
        )
    return path


def _run(program: str, *arguments: str, text: str = "") -> subprocess.CompletedProcess[str]:
    try:
        return run_with_limit([_path_of(program), *arguments], text, _PROGRAM_SECONDS)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise UnsupportedError(f"The node agent cannot run {program}: {error}") from None
