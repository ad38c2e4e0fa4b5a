"""The findings of `curve health` about snapshots. diagnosis.py adds them to the others.

Owns: the wording of each finding. Does no I/O; any thread.
"""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.proto import snapshot_pb2 as pb
from curve_py.rules.health.findings import Draft, finding
from curve_py.rules.health.remedies import do, if_decided, investigate, run, wait


def snapshot_findings(summary: pb.SnapshotSummary) -> Iterator[Draft]:
    for name in summary.damaged_names:
        yield finding(
            "snapshot_damaged",
            name,
            f"Snapshot '{name}' is damaged: a forced reconfiguration lost a part of it.",
            do(investigate("check the volumes that were cloned from it")),
            if_decided("the rest of it is not needed", run("snapshot delete", name)),
        )
    if unnamed_count := summary.damaged_count - len(summary.damaged_names):
        message = f"{unnamed_count} more snapshots are damaged."
        yield finding("snapshot_damaged", "", message, do(investigate("see `curve snapshot list`")))
    for failed in summary.failed_schedules:
        yield finding(
            "schedule_failing",
            failed.volume_name,
            f"Schedule '{failed.schedule.name}' of volume '{failed.volume_name}' could not take "
            f"its snapshot. {failed.schedule.failure}",
            do(investigate("remove the cause"), wait("a minute for the next attempt")),
        )
