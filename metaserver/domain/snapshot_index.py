"""Finds snapshots, clones and unfinished work without a pass over all volumes.

Everything here is derived from the volume records. state.py calls `remove` and `add` with each
change of a record, and nothing of it is stored. Sets have no order that all metaservers share, so a
command must sort what it takes from one (R16). Thread: the asyncio loop.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections import Counter
from collections.abc import Iterator, Set
from enum import Enum, auto

from metaserver.features.mirrors.records import SNAPSHOT_MARK
from metaserver.features.volumes.records import Volume


class By(Enum):
    """The keys under which a record is found. The first four list only what users see."""

    VOLUME_ID = auto()
    VOLUME_NAME = auto()
    SHORT_NAME = auto()
    GROUP = auto()
    ATTEMPT = auto()  # pending snapshots
    PENDING_OF = auto()  # pending snapshots, by their volume
    BRANCHING_FROM = auto()  # volumes with an unconfirmed branch, by its snapshot
    COPY_OF = auto()  # image copies, finished or not, by their original
    POLICY = auto()  # volumes, by the policies that select them
    LAST_BACKUP = auto()  # volumes, by VOLUME@ID
    TRASH_NAME = auto()  # volumes in the trash
    MIRROR = auto()  # members, by the name of their mirror
    FORMER_MIRROR = auto()  # former members, by the name of that mirror
    MIRROR_SNAPSHOT = auto()  # finished snapshots, by the name of the mirror that deletes them


class SnapshotIndex:
    def __init__(self) -> None:
        self.listed_ids: list[int] = []  # of the snapshots that users see, sorted
        self.hidden: set[int] = set()  # snapshots and image copies; none that is pending
        self.damaged: set[int] = set()  # of the listed ones
        self.branching: set[int] = set()
        self.flattening: set[int] = set()
        self.scheduled: set[int] = set()
        self.failing: set[int] = set()  # volumes with a schedule whose last run failed
        self.clone_counts: Counter[int] = Counter()  # by source
        self._found: dict[By, dict[int | str, set[int]]] = {by: {} for by in By}

    def find(self, by: By, key: int | str) -> Set[int]:
        """The ids; good until the next change of the state."""
        return self._found[by].get(key, frozenset())

    def attempts(self) -> list[int]:
        return [int(attempt) for attempt in self._found[By.ATTEMPT]]

    def policy_names(self) -> list[str]:
        """Also of deleted policies that a volume still names."""
        return [str(name) for name in self._found[By.POLICY]]

    def add(self, volume: Volume) -> None:
        if volume.is_listed_snapshot:
            insort(self.listed_ids, volume.volume_id)
        if volume.source_id:
            self.clone_counts[volume.source_id] += 1
        for ids in self._sets_of(volume):
            ids.add(volume.volume_id)
        for by, key in _keys_of(volume):
            self._found[by].setdefault(key, set()).add(volume.volume_id)

    def remove(self, volume: Volume) -> None:
        if volume.is_listed_snapshot:
            del self.listed_ids[bisect_left(self.listed_ids, volume.volume_id)]
        if volume.source_id:
            self.clone_counts[volume.source_id] -= 1
            if not self.clone_counts[volume.source_id]:
                del self.clone_counts[volume.source_id]
        for ids in self._sets_of(volume):
            ids.remove(volume.volume_id)
        for by, key in _keys_of(volume):
            self._found[by][key].remove(volume.volume_id)
            if not self._found[by][key]:
                del self._found[by][key]

    def _sets_of(self, volume: Volume) -> Iterator[set[int]]:
        if volume.hidden and not volume.is_pending and (volume.snapshot or volume.copy_of):
            yield self.hidden
        if volume.snapshot and volume.snapshot.damaged and not volume.hidden:
            yield self.damaged
        if volume.is_branching:
            yield self.branching
        if volume.flattening:
            yield self.flattening
        if volume.schedules and not (volume.trashed or volume.is_standby):
            yield self.scheduled
            if any(schedule.failure for schedule in volume.schedules):
                yield self.failing


def _keys_of(volume: Volume) -> Iterator[tuple[By, int | str]]:
    if volume.branch and not volume.branch.confirmed:
        yield By.BRANCHING_FROM, volume.branch.snapshot_id
    if volume.copy_of:
        yield By.COPY_OF, volume.copy_of
    for name in filter(None, (*volume.uncovered, *(each.policy for each in volume.schedules))):
        yield By.POLICY, name
    if volume.last_backup and volume.last_backup.backup:
        yield By.LAST_BACKUP, volume.last_backup.backup
    if volume.trashed:
        yield By.TRASH_NAME, volume.name
    if volume.mirror:
        yield By.MIRROR, volume.mirror.name
    if volume.former:
        yield By.FORMER_MIRROR, volume.former.name
    if volume.snapshot is None:
        return
    if volume.is_pending:
        yield By.ATTEMPT, volume.snapshot.attempt
        yield By.PENDING_OF, volume.snapshot.volume_id
    elif not volume.hidden:
        volume_name, _, short_name = volume.name.partition("@")
        yield By.VOLUME_ID, volume.snapshot.volume_id
        yield By.VOLUME_NAME, volume_name
        yield By.SHORT_NAME, short_name
        if volume.snapshot.group:
            yield By.GROUP, volume.snapshot.group
        if volume.snapshot.schedule.startswith(SNAPSHOT_MARK):
            yield By.MIRROR_SNAPSHOT, volume.snapshot.schedule.removeprefix(SNAPSHOT_MARK)
