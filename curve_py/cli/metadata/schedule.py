"""curve metadata schedule [--to URL --every INTERVAL --keep N]."""

from __future__ import annotations

from dataclasses import asdict, replace
from typing import Annotated

import typer

from curve_py.cli.backup.options import (
    EncryptOption,
    NoEncryptionOption,
    ToOption,
)
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.snapshot.fields import plan_text
from curve_py.cli.typed_values import ReadAs
from curve_py.cli.verb import verb
from curve_py.client import Cluster
from curve_py.errors import InvalidError
from curve_py.parsing.durations import format_duration

_KEEP = 24


@verb(repeatable=True, refuses_increments=True)
def run(
    to: ToOption = "",
    every: Annotated[str, typer.Option(metavar="T", help="Like 15m or 1h."), ReadAs.DURATION] = "",
    keep: Annotated[
        int | None,
        typer.Option(
            help=f"Number of its backups to keep; by default {_KEEP}, and no fewer than before.",
            show_default=False,
        ),
    ] = None,
    key_file: EncryptOption = None,
    no_encryption: NoEncryptionOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Have the cluster back up its metadata at an interval. Without options, show the schedule."""
    example = "curve metadata schedule --to URL --every 1h"
    if (to or every or key_file or no_encryption or keep not in (None, _KEEP)) and not (
        to and every
    ):
        raise InvalidError("A schedule needs --to and --every.", f"Write: {example}")
    deletions = None
    with Cluster.connect(dir) as cluster:
        plan = known = cluster.backups().metadata_schedule()
        if every:
            if keep is None:
                keep = max(_KEEP, known.keep if known else 0)
            deletions = cluster.backups().schedule_metadata(
                to, every, keep, key_file=key_file, no_encryption=no_encryption
            )
            plan = cluster.backups().metadata_schedule()
    before, after = (each and replace(each, backed_up_at_ms=0) for each in (known, plan))
    if deletions:
        Output(json).warn(f"Warning: {deletions.warning}")
    Output(json).result(
        {
            "schedule": plan and asdict(plan),
            "changed": before != after,
            **({"deletions": asdict(deletions)} if deletions else {}),
        },
        f"The metadata is backed up every {format_duration(plan.every_seconds)} {plan_text(plan)}."
        if plan
        else f"The metadata has no schedule. Add one with `{example}`.",
    )
