"""The addresses of the test bed, and the commands that connect its machines.

The control plane has a bridge, and each node has a veth pair to it. Nodes route Pod traffic to each
other directly. No interface leads to the host's network.
"""

from __future__ import annotations

from dataclasses import dataclass

BRIDGE = "bridge0"


@dataclass(frozen=True)
class Family:
    """The addresses of one IP version. Machine 0 is the control plane, and nodes count from 1."""

    address_pattern: str
    prefix_bits: int
    node_pods_pattern: str
    pods: str
    services: str
    everything: str

    def address(self, machine: int) -> str:
        return self.address_pattern.format(10 + machine)

    def node_pods(self, node: int) -> str:
        return self.node_pods_pattern.format(node)


_IPV4 = Family("10.50.0.{}", 24, "10.244.{}.0/24", "10.244.0.0/16", "10.96.0.0/16", "0.0.0.0/0")
_IPV6 = Family("fd00:50::{}", 64, "fd00:244:{}::/64", "fd00:244::/32", "fd00:96::/112", "::/0")

# The first family of each is the cluster's primary one.
IP_FAMILIES = {"ipv4": [_IPV4], "ipv6": [_IPV6], "dual-ipv6-first": [_IPV6, _IPV4]}

# These belong to a network namespace. Addresses are unique by construction, so none is probed.
SYSCTLS = {
    "net/ipv4/ip_forward": "1",
    "net/ipv6/conf/all/forwarding": "1",
    "net/ipv6/conf/all/accept_dad": "0",
    "net/ipv6/conf/default/accept_dad": "0",
}


def ip_commands(machine: int, nodes: int, families: list[Family]) -> str:
    """Returns input for `ip -batch` that gives a machine its addresses and routes."""
    device = "eth0" if machine else BRIDGE
    # A bridge without an address of its own changes it whenever a port comes or goes.
    lines = [] if machine else [f"link add {BRIDGE} address 02:00:00:00:00:01 type bridge"]
    lines += ["link set lo up", f"link set {device} up"]
    for family in families:
        lines.append(f"address add {family.address(machine)}/{family.prefix_bits} dev {device}")
        if machine:
            lines.append(f"route add {family.everything} via {family.address(0)}")
        for node in range(1, nodes + 1):
            if node != machine:
                lines.append(f"route add {family.node_pods(node)} via {family.address(node)}")
    return "\n".join(lines) + "\n"
