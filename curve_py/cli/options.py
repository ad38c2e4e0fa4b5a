"""Options that many verbs share, with one meaning and one help text."""

from __future__ import annotations

import math
from enum import Enum, auto
from pathlib import Path
from typing import Annotated, Any

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.idle_options import Idle
from curve_py.cli.typed_values import ReadAs
from curve_py.errors import InvalidError
from curve_py.parsing.durations import SECONDS_MAX, format_duration, parse_seconds

_DIR_HELP = "Directory of the cluster; by default $CURVE_DIR or ~/.local/state/curve/cluster."


class Reaches(Enum):
    """Marks the parameter `dir` of a verb that also takes --metaservers and --secret."""

    RUNNING_CLUSTER = auto()  # the verb is refused if this machine knows that it is stopped
    ANY_CLUSTER = auto()


# For a verb that works only with a directory of this machine.
LocalDirOption = Annotated[
    Path | None, typer.Option("--dir", metavar="D", help=_DIR_HELP, show_default=False)
]
DirOption = Annotated[LocalDirOption, Reaches.RUNNING_CLUSTER]
AnyDirOption = Annotated[LocalDirOption, Reaches.ANY_CLUSTER]
JsonOption = Annotated[
    bool, typer.Option("--json", help="Print one JSON object (docs/reference/cli.md).")
]
WideOption = Annotated[bool, typer.Option("--wide", help="Show all columns.")]
YesOption = Annotated[bool, typer.Option("--yes", "-y", help="Do not ask on a terminal.")]
IfNeededOption = Annotated[
    bool, typer.Option("--if-needed", help="Succeed without a change if it is so already.")
]
SharedOption = Annotated[
    bool, typer.Option("--shared", help="Attach beside other shared attachments.")
]
SHARED_SNAPSHOT = Idle(
    "shared",
    when=lambda values: "@" in values["name"],
    why="on a snapshot, which is always read-only",
)
StealOption = Annotated[
    bool, typer.Option("--steal", help="Fence the volume's present user and take the volume over.")
]
RawOption = Annotated[
    bool, typer.Option("--raw", help="Serve an encrypted volume without decrypting it.")
]
MigrateOption = Annotated[
    bool,
    typer.Option(
        "--migrate",
        help="For a live migration: attach beside the present writer, until it detaches.",
    ),
]
SectorSizeOption = Annotated[
    str | None,
    typer.Option(
        metavar="BYTES",
        help="512 or 4096 bytes. Default: 4096, or what an imported image needs.",
        show_default=False,
    ),
]
AcceptRiskOption = Annotated[
    bool, typer.Option("--accept-risk", help="Go on although the data is then less protected.")
]
ReadOnlyOption = Annotated[bool, typer.Option("--read-only", help="Attach for reading only.")]
StripeUnitOption = Annotated[
    str, typer.Option(metavar="S", help="Size of each stripe, like 64KiB."), ReadAs.SIZE
]
StripeCountOption = Annotated[
    int, typer.Option(help="Number of copysets (and leaders) that share each 16 GiB.")
]
NewLabelsOption = Annotated[
    list[str] | None,
    typer.Option(metavar="KEY=VALUE", help="Give it a label; repeatable.", show_default=False),
]
PoolOption = Annotated[
    str, typer.Option(help="Default: your key's or project's pool, or `default`."), Completes.POOL
]
MetaserversOption = Annotated[
    list[str] | None,
    typer.Option(
        "--metaservers",
        metavar="HOST:PORT,...",
        help="Metaserver addresses, instead of --dir; or $CURVE_METASERVERS.",
        show_default=False,
    ),
]
SecretOption = Annotated[
    Path | None,
    typer.Option(
        "--secret",
        metavar="FILE",
        help="File with a key or the cluster's secret; or $CURVE_SECRET_FILE.",
        show_default=False,
    ),
]


def giving_up(what: str) -> str:
    """The question of --lost."""
    return f"Give up the data of {what} for good?"


def check_one_of(**given: object) -> None:
    """Raises InvalidError if several of these options are given."""
    options = [f"--{name.replace('_', '-')}" for name, value in given.items() if value]
    if len(options) > 1:
        raise InvalidError(
            f"{options[0]} and {options[1]} exclude each other.", "Give one of them."
        )


def seconds_option(
    *flags: str, meaning: str, least: int | None = None, most: int = SECONDS_MAX
) -> Any:
    """An option for a duration, which may also be a plain number of seconds. Without `least`, the
    verb checks its range.
    """

    def parse(given: str | float) -> float:
        try:
            seconds = parse_seconds(given)
        except InvalidError as error:
            raise typer.BadParameter(f"{error.message} {error.remedy}") from None
        if not math.isfinite(seconds):
            raise InvalidError(f"'{seconds}' is no time.", "Write a number of seconds, like 10.")
        if least is not None and not least <= seconds <= most:
            raise typer.BadParameter(f"{given} is not from {least}s to {format_duration(most)}.")
        return seconds

    return typer.Option(*flags, metavar="T", parser=parse, help=meaning)
