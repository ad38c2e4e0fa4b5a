"""The StorageClass parameters that give each volume of the class its snapshot schedules.

A schedule's name says whether its snapshots are deleted with the volume. DeleteVolume can therefore
be repeated when the volume and its labels are gone. Pure functions, any thread.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass

from csi_driver.failures import invalid
from csi_driver.request.backup_parameters import BackupClass
from curve_py.base.types import (
    BACKUPS_KEPT_MAX,
    EVERY_SECONDS_MAX,
    EVERY_SECONDS_MIN,
    KEEP_MAX,
    SCHEDULES_MAX,
)
from curve_py.errors import CurveError
from curve_py.parsing.durations import format_duration, parse_duration
from curve_py.proto import snapshot_pb2 as pb

DELETED_WITH_VOLUME = "claim-"  # the beginning of such a schedule's name


@dataclass(frozen=True, slots=True)
class Schedules:
    # The interval in seconds, and how many snapshots and how many backups are kept.
    entries: tuple[tuple[int, int, int], ...] = ()
    outlive_volume: bool = False
    backup: BackupClass | None = None

    def messages(self) -> list[pb.SnapshotSchedule]:
        prefix = "" if self.outlive_volume else DELETED_WITH_VOLUME
        return [
            pb.SnapshotSchedule(
                name=prefix + format_duration(every),
                every_seconds=every,
                keep=keep,
                backup=self.backup.target(backups) if self.backup and backups else None,
            )
            for every, keep, backups in self.entries
        ]

    def normal(self) -> dict[str, str]:
        """Empty without schedules, so that the labels of older volumes still match."""
        text = ",".join(f"{each.name}:{each.keep}" for each in self.messages())
        if self.backup:
            kept = ",".join(str(backups) for _, _, backups in self.entries)
            return {"schedules": text, "backupKeep": kept, **self.backup.normal()}
        return {"schedules": text} if text else {}


def parse_schedules(given: Mapping[str, str], backup: BackupClass | None) -> Schedules:
    """Raises CsiError (INVALID_ARGUMENT). It checks the metaservers' limits in advance, because a
    share gets its schedules in a second call, whose refusal would leave a share that no claim owns.
    """
    if not given.keys() & {"snapshotEvery", "snapshotKeep", "snapshotOnDelete", "backupTo"}:
        return Schedules()
    if "snapshotEvery" not in given or "snapshotKeep" not in given:
        raise invalid('A schedule needs both snapshotEvery and snapshotKeep, like "1h" and "24".')
    intervals = [
        parse_every("snapshotEvery", text.strip()) for text in given["snapshotEvery"].split(",")
    ]
    counts = [_count(text.strip()) for text in given["snapshotKeep"].split(",")]
    if len(counts) == 1:
        counts *= len(intervals)
    if len(counts) != len(intervals) or len(set(intervals)) != len(intervals):
        raise invalid(
            "snapshotEvery lists different intervals, and snapshotKeep has one number for all or "
            'one for each, like "1h, 1d" and "24, 7".'
        )
    if len(intervals) > SCHEDULES_MAX or sum(counts) > KEEP_MAX:
        raise invalid(
            f"snapshotEvery lists at most {SCHEDULES_MAX} intervals, and snapshotKeep adds up to "
            f"at most {KEEP_MAX} snapshots."
        )
    on_delete = given.get("snapshotOnDelete", "delete")
    if on_delete.lower() not in ("delete", "keep", "retain"):
        raise invalid(f"snapshotOnDelete is delete or keep or retain, not '{on_delete}'.")
    backups = _backup_counts(given["backupKeep"], len(counts)) if "backupKeep" in given else counts
    entries = tuple(sorted(zip(intervals, counts, backups, strict=True)))
    return Schedules(entries, on_delete.lower() != "delete", backup)


def parse_every(key: str, text: str) -> int:
    try:
        seconds = parse_duration(text)
    except CurveError as error:
        raise invalid(f"{key}: {error}") from None
    if not EVERY_SECONDS_MIN <= seconds <= EVERY_SECONDS_MAX:
        least, most = map(format_duration, (EVERY_SECONDS_MIN, EVERY_SECONDS_MAX))
        raise invalid(f"{key} is from {least} to {most}, not '{text}'.")
    return seconds


def _count(text: str) -> int:
    if not re.fullmatch(r"[0-9]{1,6}", text) or not int(text):
        raise invalid(f"snapshotKeep is a number above zero, like 24, not '{text}'.")
    return int(text)


def _backup_counts(text: str, schedule_count: int) -> list[int]:
    words = [word.strip() for word in text.split(",")]
    if len(words) in (1, schedule_count) and all(re.fullmatch("[0-9]{1,9}", w) for w in words):
        counts = [int(word) for word in words] * (schedule_count // len(words))
        if 0 < max(counts) <= BACKUPS_KEPT_MAX:
            return counts
    raise invalid(
        f"backupKeep has one number up to {BACKUPS_KEPT_MAX} for all intervals, or one for each, "
        'like "0, 30". At least one is above zero.'
    )
