"""The option and the output that `volume delete` and `share delete` have for the trash."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.base.command_text import command_text
from curve_py.cli.snapshot.fields import time_text

SkipTrashOption = Annotated[
    bool, typer.Option("--skip-trash", help="Delete it for good, even if its pool has a trash.")
]


def trash_fields(expires_at_ms: int | None) -> dict[str, int]:
    return {"trash_expires_at_ms": expires_at_ms} if expires_at_ms else {}


def deleted_sentence(kind: str, name: str, snapshot_count: int) -> str:
    if not snapshot_count:
        return f"{kind} '{name}' is deleted. Space that no clone uses comes back in the background."
    return f"{kind} '{name}' is deleted. " + command_text(
        "Its snapshots stay and keep their space. See: curve snapshot list {}", name
    )


def trashed_sentence(kind: str, name: str, volume_id: int, expires_at_ms: int) -> str:
    """Names the id, because the trash may hold others with this name, also in other pools."""
    return (
        f"{kind} '{name}' is in the trash, and keeps its space until "
        f"{time_text(expires_at_ms)}. "
        + command_text("To undo this, run: curve trash restore --id {}", volume_id)
    )
