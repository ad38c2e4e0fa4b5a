"""What the verbs of `curve gateway` share: options, and an export as JSON and as text."""

from __future__ import annotations

from dataclasses import asdict, replace
from typing import Annotated, Any

import typer

from curve_py.base.command_text import command_text
from curve_py.cli.completion import Completes
from curve_py.cli.idle_options import Idle
from curve_py.cli.options import seconds_option
from curve_py.cli.output import Output
from curve_py.client import Cluster, ExportInfo
from curve_py.errors import InvalidError
from curve_py.records.nvme import NvmeAccess, NvmeHost

VolumeArgument = Annotated[str, typer.Argument(help="Name of the volume.", show_default=False)]
GatewayOption = Annotated[
    list[str] | None,
    typer.Option(
        "--gateway", metavar="NAME", help="Use this gateway. May be repeated.", show_default=False
    ),
    Completes.GATEWAY,
]
PrivateOption = Annotated[
    bool,
    typer.Option(
        "--private", help="Give each of these hosts a subsystem that ends when it is removed."
    ),
]
TimeoutOption = Annotated[
    float,
    seconds_option("--timeout", meaning="How long to wait for the gateways.", least=0),
]
WaitOption = Annotated[bool, typer.Option(help="Wait for the gateways.")]
TIMEOUT_WITHOUT_WAIT = Idle("timeout", when=lambda values: not values["wait"], why="with --no-wait")


def export_fields(export: ExportInfo) -> dict[str, Any]:
    """As in docs/reference/cli.md."""
    return asdict(export) | {"connect_commands": export.connect_commands()}


def state_text(export: ExportInfo) -> str:
    return "not served" if export.problem else "serving"


def connect_lines(export: ExportInfo) -> list[str]:
    if export.published:
        return ["Kubernetes connects its nodes to this export."]
    if not (export.hosts or export.any_host):
        return [
            command_text(
                "No host may connect yet. Admit one with: curve gateway allow {} NQN", export.name
            )
        ]
    private = [host.nqn for host in export.hosts if host.private]
    hosts = {nqn: nqn for nqn in private}
    if export.any_host or len(private) < len(export.hosts):
        hosts["each other host" if private else "each host"] = ""
    lines = []
    for label, nqn in hosts.items():
        if commands := [f"  {command}" for command in export.connect_commands(nqn)]:
            lines += [f"Connect {label} to every gateway:", *commands]
    return lines


def with_flags(access: NvmeAccess, *, private: bool, read_only: bool = False) -> list[NvmeHost]:
    """Raises InvalidError."""
    if private and not access.hosts:
        raise InvalidError("--private applies to named hosts.", "Name them with --allow-host.")
    return [replace(host, read_only=read_only, private=private) for host in access.hosts]


def print_change(
    output: Output, cluster: Cluster, export: ExportInfo, wait_seconds: float, **more: object
) -> None:
    """Waits until the gateways have applied a change, and says how to connect."""
    if wait_seconds:
        export = cluster.gateways().wait(export.name, wait_seconds)
    names = ", ".join(path.gateway for path in export.paths) or "no gateway"
    lines = [f"Volume '{export.name}' is exported on {names}."]
    if export.problem:
        lines.append(f"It is not served yet: {export.problem}")
    elif not export.ready:
        lines.append(
            command_text(
                "Its gateways have yet to apply this. See: curve gateway show {}", export.name
            )
        )
    if len(export.paths) == 1 and not export.pinned:
        lines.append("It gets a second gateway as soon as one is up.")
    output.result({"export": export_fields(export), **more}, *lines, *connect_lines(export))
