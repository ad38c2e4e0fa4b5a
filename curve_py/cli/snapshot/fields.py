"""What the verbs of `curve snapshot` share: arguments, and snapshots and schedules as text."""

from __future__ import annotations

import time
from dataclasses import asdict
from typing import Annotated, Any

import typer

from curve_py.base.types import ALL_PROJECTS
from curve_py.cli.completion import Completes
from curve_py.client import BackupPlan, ScheduleInfo, SnapshotInfo
from curve_py.parsing.durations import format_duration
from curve_py.parsing.sizes import format_size

SnapshotArgument = Annotated[
    str, typer.Argument(metavar="VOLUME@NAME", show_default=False), Completes.SNAPSHOT
]
SnapshotsArgument = Annotated[
    list[str], typer.Argument(metavar="VOLUME@NAME...", show_default=False)
]


def snapshot_fields(snapshot: SnapshotInfo) -> dict[str, Any]:
    """As in docs/reference/cli.md."""
    return {**asdict(snapshot), "volume": snapshot.volume}


def schedule_fields(volume: str, schedule: ScheduleInfo) -> dict[str, Any]:
    """As in docs/reference/cli.md."""
    return {"volume": volume, **asdict(schedule)}


def time_text(at_ms: int) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(at_ms / 1000)) if at_ms else "-"


def freed_text(snapshot: SnapshotInfo) -> str:
    return "unknown" if snapshot.freed_bytes is None else format_size(snapshot.freed_bytes)


def receivers_text(snapshot: SnapshotInfo) -> str:
    return "all projects" if ALL_PROJECTS in snapshot.offered_to else ", ".join(snapshot.offered_to)


def plan_text(plan: BackupPlan) -> str:
    last = f"last at {time_text(plan.backed_up_at_ms)}" if plan.backed_up_at_ms else "none yet"
    paused = f"PAUSED since the key '{plan.owner}' was revoked, " if plan.paused else ""
    encrypted = "encrypted" if plan.recipient else "not encrypted"
    return f"to {plan.url} ({paused}{encrypted}, keeps {plan.keep}, {last})"


def schedule_text(schedule: ScheduleInfo) -> str:
    text = (
        f"{schedule.name}: every {format_duration(schedule.every_seconds)}, keeps {schedule.keep}"
    )
    if schedule.backup:
        text += f", backs up {plan_text(schedule.backup)}"
    return f"{text}; the last attempt failed: {schedule.failure}" if schedule.failure else text
