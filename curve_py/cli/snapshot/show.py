"""curve snapshot show VOLUME@NAME."""

from __future__ import annotations

from dataclasses import asdict

from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.snapshot.fields import SnapshotArgument, freed_text, snapshot_fields, time_text
from curve_py.cli.tables import PROPERTIES
from curve_py.client import Cluster
from curve_py.parsing.sizes import format_size
from curve_py.rules.data_loss import LOST_HEALTH, loss_problem

_DAMAGED = "a forced reconfiguration lost a part of it, so it can only be deleted"


def run(name: SnapshotArgument, dir: DirOption = None, json: JsonOption = False) -> None:  # noqa: A002
    """Show one snapshot: its age, its users, and the space that deleting it would free."""
    with Cluster.connect(dir) as cluster:
        snapshot = cluster.snapshots().get(name, with_space=True)
        attachments = cluster.volumes().get(name).attachments if snapshot.attachment_count else ()
    why = " (a copyset did not answer)" if snapshot.freed_bytes is None else " on each replica"
    Output(json).table(
        {
            "snapshot": snapshot_fields(snapshot),
            "attachments": [asdict(each) for each in attachments],
        },
        PROPERTIES,
        [
            ("name", snapshot.name),
            *[("damaged", _DAMAGED)] * snapshot.damaged,
            *(
                [(LOST_HEALTH, loss_problem(snapshot.name, snapshot.lost_at_ms))]
                if snapshot.lost_at_ms
                else []
            ),
            ("id", snapshot.snapshot_id),
            (
                "share" if snapshot.of_share else "volume",
                snapshot.volume + " (deleted)" * snapshot.volume_deleted,
            ),
            ("pool", snapshot.pool),
            ("taken", time_text(snapshot.created_at_ms)),
            ("size", format_size(snapshot.size_bytes)),
            ("deleting frees", freed_text(snapshot) + why),
            ("clones", snapshot.clone_count),
            *[("group", snapshot.group)] * bool(snapshot.group),
            *[("schedule", snapshot.schedule)] * bool(snapshot.schedule),
            *(("attached", f"by {each.holder}") for each in attachments),
        ],
    )
