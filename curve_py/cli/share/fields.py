"""A share as JSON and in words, for the verbs that print one. Pure."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterator
from dataclasses import asdict
from typing import Any

from curve_py.base.command_text import command_text
from curve_py.client import ShareInfo
from curve_py.parsing.sizes import format_size

NONE = "none"  # as the value of --address or --allow


def share_fields(share: ShareInfo) -> dict[str, Any]:
    """As in docs/reference/cli.md."""
    return {**asdict(share), "csi_id": share.csi_id, "mount_command": share.mount_command}


def state_text(share: ShareInfo) -> str:
    """A share keeps the state `serving` while its server is silent and no other takes it over."""
    return "not served" if share.problem and share.state == "serving" else share.state


def used_text(share: ShareInfo) -> str:
    return format_size(share.usage.used_bytes) if share.usage else "-"


def access_line(share: ShareInfo) -> str:
    if share.allowed_networks:
        return f"It admits {', '.join(share.allowed_networks)}."
    return command_text(
        "It admits only the Kubernetes nodes that it is published to. To admit other "
        "machines: curve share update {} --allow NETWORK",
        share.name,
    )


def mount_lines(share: ShareInfo, server_count: int) -> Iterator[str]:
    """How to mount the share. `server_count` is the number of share servers of the cluster."""
    if not (share.allowed_networks and share.address):
        return
    yield "Mount it as root with:"
    yield f"  {share.mount_command}"
    networks = (ipaddress.ip_network(each, strict=False) for each in share.allowed_networks)
    is_local = ipaddress.ip_address(share.address).is_loopback
    if is_local and not all(network.is_loopback for network in networks):
        yield f"On another machine, replace {share.address} with an address of {share.server}."
    if server_count > 1 and not share.floating_address:
        yield (
            f"This mount uses the address of {share.server}, so it does not follow a takeover "
            "by another server. "
            + command_text("For one that does: curve share update {} --address IP", share.name)
        )
    if share.takeovers and not share.floating_address:
        yield "The share has moved. Mounts of an earlier server's address must be made again."


def warning_lines(share: ShareInfo) -> list[str]:
    return [f"Warning: {share.warning}"] if share.warning else []


def not_served_line(share: ShareInfo) -> str:
    return f"The change takes effect when the share is served again. {share.problem}"
