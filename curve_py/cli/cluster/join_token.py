"""curve join-token: a new token for `curve join`."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.base.command_text import command_text
from curve_py.cli.cluster import host_options as shared
from curve_py.cli.cluster.dashboard import http_addresses
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.client import Cluster
from curve_py.client.access.security import prepare_for_keys
from curve_py.client.core import calls
from curve_py.client.discovery.resolve import resolve
from curve_py.parsing.durations import format_duration


def run(
    valid_for: shared.ValidForOption = "24h",
    node: Annotated[
        bool,
        typer.Option("--node", help="Admit only hosts without servers, each with its own key."),
    ] = False,
    gateway: Annotated[
        bool, typer.Option("--gateway", help="Like --node, and they may run a gateway.")
    ] = False,
    share_server: Annotated[
        bool, typer.Option("--share-server", help="Like --node, and they may run a share server.")
    ] = False,
    worker: Annotated[
        bool, typer.Option("--worker", help="Like --node, and they may run a worker.")
    ] = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Print a token with which other hosts can join the cluster."""
    from curve_py.host.network import issue_token  # too slow for a --help

    seconds = shared.valid_seconds(valid_for)
    services = shared.chosen_services(gateway, share_server, worker)
    node = node or bool(services)
    known, credential = resolve(dir, None, None)
    with Cluster(known, credential) as cluster:
        members = [each.grpc_address for each in cluster.status().metaservers if each.grpc_address]
        addresses = list(http_addresses(members, credential).values())
        if node and not credential.held().trusted:
            calls.run(cluster.client, prepare_for_keys())
        token = issue_token(cluster, addresses, seconds, node, services)
    output = Output(json)
    output.result(shared.token_fields(token), token.text)
    keys = " or ".join(["the key of a new node", *services])
    gain = keys if node else "full access to the cluster"
    options = [f"--{role}" for role in services] if node else ["--disk", "PATH..."]
    output.note(
        f"For {format_duration(seconds)}, anyone with this token can get {gain}. "
        + command_text(
            "`curve key revoke {}` ends it. On the new host, run this and paste the token: "
            "curve join {}",
            token.name,
            ["-", *options],
        )
    )
