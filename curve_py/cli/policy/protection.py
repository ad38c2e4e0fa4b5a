"""curve protection [VOLUME]."""

from __future__ import annotations

from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.base import clock
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.cli.selection import PoolFilter
from curve_py.client import Cluster, VolumeProtection
from curve_py.parsing.durations import format_duration
from curve_py.records.policies import PROTECTION_STATES


def run(
    volume: Annotated[str, typer.Argument(help="List only this volume."), Completes.VOLUME] = "",
    pool: PoolFilter = "",
    policy: Annotated[
        str, typer.Option(help="List only those that this policy selects."), Completes.POLICY
    ] = "",
    state: Annotated[str, typer.Option(help=f"One of: {', '.join(PROTECTION_STATES)}.")] = "",
    wide: WideOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List the age of each volume's newest snapshot, backup and standby; unprotected ones first."""
    with Cluster.connect(dir) as cluster:
        rows = list(cluster.policies().protection(volume, pool=pool, policy=policy, state=state))
    ages = ("#snapshot", "#backup", "#standby", "+verified")
    Output(json, wide).table(
        {"volumes": map(asdict, rows)},
        ("volume", "state", *ages, "protected by", "+pool", "claim", "problem"),
        (
            (
                each.name,
                each.state.replace("_", " "),
                _age(each.snapshot_at_ms),
                _age(each.backup_at_ms),
                _age(each.standby_at_ms),
                _age(each.verified_at_ms),
                _protectors(each),
                each.pool,
                each.claim or "-",
                each.reason or "-",
            )
            for each in rows
        ),
        empty="No volume matches." if pool or policy or state else "There are no volumes.",
    )


def _age(at_ms: int) -> str:
    seconds = max(0, clock.now_ms() - at_ms) // 1000
    unit = 3600 if seconds >= 86400 else 60 if seconds >= 60 else 1
    return format_duration(seconds - seconds % unit) if at_ms else "none"


def _protectors(row: VolumeProtection) -> str:
    names = [*(f"policy {e}" for e in row.policies), *(f"schedule {e}" for e in row.schedules)]
    if row.mirror:
        names.append(f"mirror {row.mirror}" + (" (standby)" if row.is_standby else ""))
    return ", ".join(names) or "-"
