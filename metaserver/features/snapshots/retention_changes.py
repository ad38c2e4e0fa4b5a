"""What a change of a schedule or a policy means for the snapshots and backups that exist.

The leader counts what the next run will delete, so that every entrance can say it. It also has the
settings of ended backups remembered, so that their return deletes nothing.
Thread: the asyncio loop.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from curve_py.errors import ConflictError
from curve_py.proto import transfer_pb2 as pb
from metaserver.domain.repositories import backup_key
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.domain.transfers import remote_of
from metaserver.features.snapshots.records import Schedule
from metaserver.features.transfers.records import Remote
from metaserver.features.volumes.records import Volume, facts_of


def ended_backup(state: MetaState, known: Schedule | None) -> Remote | None:
    """What to remember of a schedule's backups when they end. It holds no repository in use."""
    if known is None or (remote := remote_of(known)) is None:
        return known.ended_backup if known else None
    return replace(remote, secrets="", repository="", recipient=backup_key(state, remote))


@dataclass
class Tally:
    """Sums up one change over the volumes that it concerns."""

    _state: MetaState
    _snapshot_count: int = 0
    _backup_count_max: int = 0
    _volume_count: int = 0
    _uncounted_volume_count: int = 0

    def add(self, volume: Volume | None, old: Schedule | None, new: Schedule) -> None:
        """Without a volume, it is the schedule of the metadata."""
        snapshot_count = backup_count = 0
        if volume and (old is None or new.keep < old.keep):
            snapshot_count = self._expiring(volume, new)
        has_backups = (volume and volume.last_backup) or (old and old.backed_up_at_ms)
        if has_backups and (remote := remote_of(new)):
            earlier = ended_backup(self._state, old)
            if earlier is None or earlier.url != remote.url:
                if volume and self._damages(volume, new):
                    self._uncounted_volume_count += 1
            elif remote.keep < earlier.keep:
                backup_count = earlier.keep + 1 - remote.keep
        self._snapshot_count += snapshot_count
        self._backup_count_max += backup_count
        if volume and (snapshot_count or backup_count):
            self._volume_count += 1

    def has_taken(self, volume: Volume, schedule: Schedule) -> bool:
        """Whether the volume has snapshots of the schedule."""
        return bool(self._damages(volume, schedule))

    def resumes(self, volume: Volume, schedule: Schedule) -> bool:
        """Whether the volume has had the schedule, and its next run deletes only what is usual."""
        return self.has_taken(volume, schedule) and self._expiring(volume, schedule) <= 1

    def _damages(self, volume: Volume, schedule: Schedule) -> list[bool]:
        """For each snapshot of the schedule, newest first, whether it is damaged."""
        ids = self._state.snapshots.find(By.VOLUME_ID, volume.volume_id)
        taken = sorted((facts_of(self._state.volumes[i]) for i in ids), key=lambda e: -e.serial)
        return [each.damaged for each in taken if each.schedule == schedule.name]

    def _expiring(self, volume: Volume, schedule: Schedule) -> int:
        """As `schedules.expired` will count after one more snapshot."""
        count, intact_count = 0, 1
        for is_damaged in self._damages(volume, schedule):
            if intact_count >= schedule.keep:
                count += 1
            if not is_damaged:
                intact_count += 1
        return count

    def message(self, new: Schedule) -> pb.Deletions | None:
        """`new` is the schedule as it was stored."""
        sentences, lost = [], []
        if self._snapshot_count:
            lost.append(counted(self._snapshot_count, "snapshot"))
        if self._backup_count_max:
            lost.append(f"up to {counted(self._backup_count_max, 'backup')}")
        if lost:
            whose = counted(self._volume_count, "volume") if self._volume_count else "the metadata"
            sentences.append(f"The next run will delete {' and '.join(lost)} of {whose}.")
        if self._uncounted_volume_count and (remote := remote_of(new)):
            sentences.append(
                f"If {remote.place} has earlier backups of this schedule, the next run will keep "
                f"only the newest {remote.keep} of each volume. That may concern "
                f"{counted(self._uncounted_volume_count, 'volume')}."
            )
        if not sentences:
            return None
        return pb.Deletions(
            snapshot_count=self._snapshot_count,
            backup_count_max=self._backup_count_max,
            volume_count=self._volume_count,
            uncounted_volume_count=self._uncounted_volume_count,
            warning=" ".join(sentences),
        )


def deletions_by(
    state: MetaState, volume: Volume | None, old: Schedule | None, new: Schedule
) -> pb.Deletions | None:
    tally = Tally(state)
    tally.add(volume, old, new)
    return tally.message(new)


def refuse_deletions(found: pb.Deletions | None) -> None:
    """For a caller that asks its user first. Raises ConflictError."""
    if found is not None:
        remedy = "Nothing was changed. If you mean that, send it without `refuse_deletions`."
        raise ConflictError(found.warning, remedy)


def counted(count: int, noun: str) -> str:
    plural = "" if count == 1 else "s"
    return f"{count:,} {noun}{plural}"
