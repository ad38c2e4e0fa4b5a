"""curve share create NAME SIZE."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable
from functools import partial
from typing import Annotated

import typer

from curve_py.base import clock
from curve_py.base.chart import by_place
from curve_py.base.command_text import command_text
from curve_py.cli import repeat
from curve_py.cli.options import (
    DirOption,
    JsonOption,
    PoolOption,
    StripeCountOption,
    StripeUnitOption,
)
from curve_py.cli.output import Output
from curve_py.cli.share.fields import NONE, access_line, mount_lines, share_fields, warning_lines
from curve_py.cli.traits import stripe_traits, volume_traits
from curve_py.cli.typed_values import ReadAs
from curve_py.cli.verb import verb
from curve_py.cli.volume.size import rounding_lines, size_text
from curve_py.client import Cluster, ShareInfo, ShareList, Shares
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import ConfigError, UnavailableError
from curve_py.local.processes import SHARE_SERVER
from curve_py.local.share_server import LocalShareServer
from curve_py.parsing.addresses import source_address
from curve_py.parsing.lists import split_list
from curve_py.parsing.sizes import parse_sector_size, parse_size

# A server that has just started, or a new leader of the metaservers, needs one heartbeat.
_HEARTBEAT_SECONDS = 3.0
_POLL_SECONDS = 0.1


@verb(repeatable=True)
def run(
    name: str,
    size: Annotated[str, typer.Argument(help="Like 10GiB or 1.5T; at least 300MiB."), ReadAs.SIZE],
    allow: Annotated[
        list[str] | None,
        typer.Option(
            metavar="NETWORK",
            help="An IP address or a network, like 10.0.0.0/24, that may mount it. May be "
            f"repeated. Default: this machine; `{NONE}` admits only Kubernetes nodes.",
        ),
    ] = None,
    address: Annotated[
        str,
        typer.Option(
            metavar="IP",
            help="A floating address: an unused IPv4 address in the share servers' subnet, which "
            "moves with the share.",
        ),
    ] = "",
    stripe_unit: StripeUnitOption = "16MiB",
    stripe_count: StripeCountOption = 1,
    pool: PoolOption = "",
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Create a share, wait until it is served, and print the command that mounts it.

    On a cluster of `curve up`, it starts the node agent and a share server if none runs. That needs
    root and NFS-Ganesha.
    """
    output = Output(json)
    size_bytes, stripe_unit_bytes = parse_sector_size(size), parse_size(stripe_unit)
    words = ["share", "create", name, size, *(f"--allow={each}" for each in allow or ())]
    for option, value, default in (
        ("address", address, ""),
        ("stripe-unit", stripe_unit, "16MiB"),
        ("stripe-count", stripe_count, 1),
        ("pool", pool, ""),
    ):
        if value != default:
            words.append(f"--{option}={value}")

    def traits(found: ShareInfo) -> repeat.Traits:
        volume = cluster.volumes().get(name)
        networks = {_network(each) for each in split_list(allow or ()) if each != NONE}
        return {
            **volume_traits(volume, size, pool),
            **stripe_traits(volume, stripe_unit, stripe_count),
            "address": (found.floating_address or NONE, address or None),
            "networks": (set(found.allowed_networks), networks if allow else None),
        }

    with Cluster.connect(dir) as cluster:
        shares = cluster.shares()
        listed = _find_servers(shares, ClusterDirectory(dir), words, output)
        own = [] if allow else _own_addresses(server.address for server in listed.servers_up)
        make = partial(
            shares.create,
            name,
            size_bytes,
            stripe_unit_bytes=stripe_unit_bytes,
            stripe_count=stripe_count,
            pool=pool,
            floating_address="" if address == NONE else address,
            allow=own + [network for network in allow or () if network != NONE],
        )
        _, changed = repeat.create(f"Share '{name}'", make, partial(shares.get, name), traits)
        own = own if changed else []
        share = shares.wait(name)
        # The route to a floating address is known only once a server has claimed it.
        if own and not set(more := _own_addresses([share.address])) <= set(own):
            shares.update(name, allow=more)
            share = shares.wait(name)
    admitted = access_line(share)
    if own:
        admitted = (
            f"It admits only this machine ({', '.join(share.allowed_networks)}). "
            + command_text("To admit others: curve share update {} --allow NETWORK", name)
        )
    output.result(
        {"share": share_fields(share), "changed": changed},
        f"Share '{name}' of {size_text(share.size_bytes)} is served by {share.server}.",
        *rounding_lines(size, share.size_bytes),
        admitted,
        *mount_lines(share, len(listed.servers)),
        *warning_lines(share),
    )


def _network(text: str) -> str:
    """The network in the form in which the cluster stores it."""
    try:
        return str(ipaddress.ip_network(text, strict=False))
    except ValueError:
        return text


def _find_servers(
    shares: Shares, directory: ClusterDirectory, words: list[str], output: Output
) -> ShareList:
    """Returns a list in which a server is up, after starting the directory's own if it is needed.
    Raises CurveError.
    """
    listed = shares.list()
    remedy = by_place(
        "Run `curve join --share-server` on a host. See docs/guides/shares.md.",
        "Check the chart's value shares.enabled, and the share servers' Pods.",
    )
    if not directory.load().elsewhere:
        local = LocalShareServer(directory)
        remedy = f"See {directory.log_file(SHARE_SERVER)}."
        if (local.state == "down" or not listed.servers_up) and local.ensure(*words):
            output.note("Started a share server on this machine.")
    for _ in clock.attempts(_HEARTBEAT_SECONDS, _POLL_SECONDS):
        if listed.servers_up or (listed := shares.list()).servers_up:
            return listed
    raise UnavailableError("No share server is up, so no share was created.", remedy)


def _own_addresses(servers: Iterable[str]) -> list[str]:
    """The addresses from which this machine reaches these IP addresses. Raises ConfigError."""
    found = set()
    for server in servers:
        try:
            found.add(source_address([f"[{server}]:1" if ":" in server else f"{server}:1"]))
        except ConfigError:
            raise ConfigError(
                f"This machine has no route to {server}, so it cannot mount the share.",
                "Name the machines that will mount it with --allow NETWORK.",
            ) from None
    return sorted(found)
