"""The options and the output that the verbs which set up or change a host share."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict
from itertools import compress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from curve_py.access.host_keys import SERVICE_ROLES
from curve_py.base.command_text import command_text
from curve_py.cli.idle_options import Idle
from curve_py.cli.typed_values import ReadAs
from curve_py.errors import InvalidError
from curve_py.parsing.durations import parse_duration

if TYPE_CHECKING:
    from curve_py.host.setup import Outcome
    from curve_py.service.joining import JoinToken


def _option(flag: str, metavar: str, about: str) -> Any:
    # A path that only root can read gets a better message later.
    return typer.Option(flag, metavar=metavar, help=about, show_default=False, readable=False)


DiskOption = Annotated[
    list[Path] | None,
    _option("--disk", "PATH...", "Disks or directories: empty, or with a store of this cluster."),
]
# An option takes one value, so the further paths of `--disk A B` arrive as arguments.
MoreDisks = Annotated[
    list[Path] | None, typer.Argument(hidden=True, metavar="PATH", readable=False)
]
SizeOption = Annotated[
    str,
    _option("--size", "S", "Size of a store in a directory. Default: its own file system."),
    ReadAs.SIZE,
]
StoresPerDiskOption = Annotated[
    int | None,
    _option("--stores-per-disk", "N", "Divide a whole disk into N stores, each with a thread."),
]
DiskClassOption = Annotated[
    str, _option("--disk-class", "C", "Class of these disks. Default: nvme, ssd or hdd, detected.")
]
AddressOption = Annotated[
    str, _option("--address", "IP", "Where other hosts reach this one. Default: detected.")
]
NameOption = Annotated[
    str, _option("--name", "NAME", "Unique name of this host. Default: its host name.")
]
ZoneOption = Annotated[str, _option("--zone", "ZONE", "The rack or room of this host.")]
NoStartOption = Annotated[
    bool, typer.Option("--no-start", help="Use no systemd; print the services' commands.")
]
RootOption = Annotated[
    Path | None,
    _option("--root", "D", "Keep all files below D, or $CURVE_ROOT. It implies --no-start."),
]
LostOption = Annotated[
    bool, typer.Option("--lost", help="Treat servers that are down as lost for good.")
]
DISK_HELP = "Its path, a name like chunkserver-1, or a name or id from `curve chunkserver list`."
ValidForOption = Annotated[
    str,
    typer.Option(metavar="T", help="How long the token admits hosts; at most 30d."),
    ReadAs.LONG_DURATION,
]


def _names_no_disk(values: Mapping[str, Any]) -> bool:
    token_is_path = "/" in (values.get("token") or "")
    return not (values["disk"] or values["more_disks"] or token_is_path)


STORE_OPTIONS_WITHOUT_DISK = Idle(
    "size",
    "disk_class",
    "stores_per_disk",
    when=_names_no_disk,
    why="without --disk, because it describes new stores",
)


def all_disks(disks: Sequence[Path] | None, more: Sequence[Path] | None) -> list[Path]:
    if more and not disks:
        raise InvalidError("There is an unexpected argument.", "Name disks after --disk.")
    return [*(disks or ()), *(more or ())]


def chosen_services(gateway: bool, share_server: bool, worker: bool) -> list[str]:
    return [role.value for role in compress(SERVICE_ROLES, (gateway, share_server, worker))]


def valid_seconds(valid_for: str) -> int:
    from curve_py.service.joining import check_validity  # too slow for a --help

    check_validity(seconds := parse_duration(valid_for))
    return seconds


def token_fields(token: JoinToken) -> dict[str, Any]:
    return {
        "token": token.text,
        "token_name": token.name,
        "expires_at_ms": 1000 * token.expires_at_seconds,
    }


def outcome_fields(outcome: Outcome) -> dict[str, Any]:
    return {
        **outcome.record.model_dump(include={"cluster_id", "name", "address", "zone"}),
        "services": [{"name": name, "command": words} for name, words in outcome.commands.items()],
        "started": outcome.is_started,
        "disks": [asdict(each) for each in outcome.disks],
        "advice": outcome.advice,
    }


def outcome_lines(outcome: Outcome) -> Iterator[str]:
    host = f"{outcome.record.name} ({outcome.record.address})"
    if outcome.is_started:
        running = ", ".join(name for name in outcome.commands if name not in outcome.stopped)
        yield f"{host} is in the cluster, with these services: {running or 'none'}."
    else:
        yield f"{host} is set up. Start these commands now, and keep them running:"
        yield from (command_text("    {}", list(words)) for words in outcome.commands.values())
    yield from outcome.advice
