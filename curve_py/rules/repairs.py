"""The repair of a volume's file system: its record, and the command that requests it.

A user requests a repair. The node that next mounts the volume for writing asks the leader to begin
it, runs the checker, and reports the end. The leader keeps the record in a label of the volume, so
that it outlives all of them, and every staging reads it without a call of its own. Any thread.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from enum import StrEnum

from curve_py.base.chart import curve_command
from curve_py.base.types import REPAIR_LABEL

REQUEST_MINUTES = 15  # the kubelet repeats a failed mount at least every two minutes
RUN_HOURS = 25  # longer than a checker may run
RUNS_MAX = 3  # of one request; only a run that was cut off is followed by another
SNAPSHOT_PREFIX = "before-repair-"
OUTPUT_CHARACTERS_MAX = 4000


class RepairState(StrEnum):
    REQUESTED = "requested"
    RUNNING = "running"
    DONE = "done"
    FAILED = "failed"


@dataclass(frozen=True, slots=True)
class Repair:
    volume_uuid: str  # a label that was copied to another volume is no consent
    state: RepairState
    at_ms: int  # when it got this state
    snapshots: tuple[str, ...] = ()  # one from before each run, without the volume's name
    run_id: str = ""  # the id of the request that began the latest run
    failure: str = ""
    output: str = ""  # the checker's

    @property
    def is_open(self) -> bool:
        return self.state in (RepairState.REQUESTED, RepairState.RUNNING)

    def expiry(self, now_ms: int) -> str:
        """Why an open repair may no longer begin a run; empty if it may."""
        minutes = abs(now_ms - self.at_ms) / 60_000
        if self.state is RepairState.REQUESTED and minutes > REQUEST_MINUTES:
            return f"No node has mounted the volume for writing within {REQUEST_MINUTES} minutes."
        if self.state is RepairState.RUNNING and minutes > 60 * RUN_HOURS:
            return f"The checker was cut off, and no node has continued within {RUN_HOURS} hours."
        return ""

    def as_label(self) -> tuple[str, str]:
        return REPAIR_LABEL, json.dumps(asdict(self), ensure_ascii=False)


def repair_of(labels: Mapping[str, str], volume_uuid: str) -> Repair | None:
    """The volume's latest repair. A label that a person has spoiled counts as none."""
    try:
        fields = json.loads(labels.get(REPAIR_LABEL, ""))
        repair = Repair(
            str(fields["volume_uuid"]),
            RepairState(fields["state"]),
            int(fields["at_ms"]),
            tuple(map(str, fields["snapshots"])),
            *(str(fields[name]) for name in ("run_id", "failure", "output")),
        )
    except (ValueError, TypeError, KeyError, OverflowError, RecursionError):
        return None
    return repair if repair.volume_uuid == volume_uuid else None


def repair_remedy(volume_name: str) -> str:
    command = curve_command("volume repair {}", volume_name)
    return f"To take a snapshot and repair the file system, run `{command}`."
