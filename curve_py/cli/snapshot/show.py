"""curve snapshot show VOLUME@NAME."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import asdict

from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.snapshot.fields import (
    SnapshotArgument,
    freed_text,
    receivers_text,
    snapshot_fields,
    time_text,
)
from curve_py.cli.tables import PROPERTIES
from curve_py.client import Cluster, SnapshotInfo
from curve_py.parsing.sizes import format_size
from curve_py.rules.data_loss import LOST_HEALTH, loss_problem

_DAMAGED = "a forced reconfiguration lost a part of it, so it can only be deleted"


def run(name: SnapshotArgument, dir: DirOption = None, json: JsonOption = False) -> None:  # noqa: A002
    """Show one snapshot: its age, its users, and the space that deleting it would free."""
    with Cluster.connect(dir) as cluster:
        snapshot = cluster.snapshots().get(name, with_space=True)
        attachments = cluster.volumes().get(name).attachments if snapshot.attachment_count else ()
    data = {
        "snapshot": snapshot_fields(snapshot),
        "attachments": [asdict(each) for each in attachments],
    }
    holders = [("attached", f"by {each.holder}") for each in attachments]
    Output(json).table(data, PROPERTIES, [*_rows(snapshot), *holders])


def _rows(snapshot: SnapshotInfo) -> Iterator[tuple[str, object]]:
    yield "name", snapshot.name
    if snapshot.damaged:
        yield "damaged", _DAMAGED
    if snapshot.lost_at_ms:
        yield LOST_HEALTH, loss_problem(snapshot.name, snapshot.lost_at_ms)
    yield "id", snapshot.snapshot_id
    kind = "share" if snapshot.of_share else "volume"
    yield kind, f"{snapshot.volume} (deleted)" if snapshot.volume_deleted else snapshot.volume
    yield "pool", snapshot.pool
    yield "taken", time_text(snapshot.created_at_ms)
    yield "size", format_size(snapshot.size_bytes)
    why = " (a copyset did not answer)" if snapshot.freed_bytes is None else " on each replica"
    yield "deleting frees", freed_text(snapshot) + why
    yield "clones", snapshot.clone_count
    if snapshot.offered_to:
        yield "offered to", receivers_text(snapshot)
    if snapshot.group:
        yield "group", snapshot.group
    if snapshot.schedule:
        yield "schedule", snapshot.schedule
