"""Finds volumes, snapshots and unfinished work without a pass over all records.

Everything here is derived from the volume records. state.py calls it with each
change of a record, and nothing of it is stored. Sets and keys have no order that all metaservers
share, so a command must sort what it takes from them (R16). Thread: the asyncio loop.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right, insort
from collections.abc import Hashable, Iterator, Sequence
from enum import IntEnum, auto
from typing import Any, NamedTuple

from curve_py.base.types import CSI_BACKUP_LABEL, name_prefix
from metaserver.domain.acyclic import untrack
from metaserver.features.mirrors.records import SNAPSHOT_MARK
from metaserver.features.snapshots.records import Snapshot
from metaserver.features.transfers.records import Owner
from metaserver.features.volumes.records import Volume


class By(IntEnum):
    """The keys under which a record is found. The first five list the snapshots that users see."""

    VOLUME_ID = auto()
    VOLUME_NAME = auto()
    SHORT_NAME = auto()
    GROUP = auto()
    CSI_BACKUP = auto()  # by the repository of their VolumeSnapshot
    OFFERED_TO = auto()  # by the project of each offer, which may be void
    ATTEMPT = auto()  # pending snapshots
    PENDING_OF = auto()  # pending snapshots, by their volume
    BRANCHING_FROM = auto()  # volumes with an unconfirmed branch, by its snapshot
    COPY_OF = auto()  # image copies, finished or not, by their original
    SOURCE = auto()  # clones
    ATTACHED_TO = auto()  # by node; an attachment without a node has the key ""
    WATCHED_ON = auto()  # by the node and id of an agent that holds its name: since 0.4.0
    EXPORTED = auto()  # volumes that an exporter has attached, under the key ""
    PUBLISHED_TO = auto()
    POLICY = auto()  # volumes, by the policies that select them
    COVERED = auto()  # volumes outside the trash, by the policy of a schedule and their pool's id
    TARGET = auto()  # volumes, by the Target of each schedule that backs up
    LAST_BACKUP = auto()  # volumes, by VOLUME@ID
    TRASH_NAME = auto()  # volumes in the trash
    MIRROR = auto()  # members, by the name of their mirror
    FORMER_MIRROR = auto()  # former members, by the name of that mirror
    MIRROR_SNAPSHOT = auto()  # finished snapshots, by the name of the mirror that deletes them
    # By the project that owns the name, or would own it if it existed.
    PREFIX_VOLUME = auto()
    PREFIX_SNAPSHOT = auto()
    PREFIX_TRASH = auto()
    # Each record is under exactly one of these, with the id of its pool.
    POOL_VOLUME = auto()
    POOL_SNAPSHOT = auto()
    POOL_TRASH = auto()
    POOL_HIDDEN = auto()  # also pending snapshots


class Target(NamedTuple):
    """What the backup schedules of many volumes have in common."""

    url: str
    repository: str
    owner: Owner | None
    pool_id: int
    policy: str
    is_running: bool  # the volume is neither a standby nor in the trash


_Keys = list[tuple[By, Hashable]]
_Ids = int | tuple[int, ...] | list[int]
_TUPLE_IDS_MAX = 4
# Python 3.11 is slow to find the members of an Enum, and a load needs these for every snapshot.
_OF_LISTED = By.POOL_SNAPSHOT, By.VOLUME_ID, By.VOLUME_NAME, By.SHORT_NAME


class SnapshotIndex:
    def __init__(self) -> None:
        self.listed_ids: list[int] = []  # of the snapshots that users see, sorted
        untrack(self.listed_ids)
        self.hidden: set[int] = set()  # snapshots and image copies; none that is pending
        self.damaged: set[int] = set()  # of the listed ones, like the next
        self.attached: set[int] = set()
        self.lossy: set[int] = set()  # plain volumes that are marked with a loss of data
        self.branching: set[int] = set()
        self.flattening: set[int] = set()
        self.scheduled: set[int] = set()
        self.failing: set[int] = set()  # volumes with a schedule whose last run failed
        self.unverified: set[int] = set()  # volumes with a schedule whose verification failed
        self.uncovered: set[int] = set()
        self.clone_count = 0
        self._found: dict[By, dict[Any, _Ids]] = {by: {} for by in By}
        self._backup_times: dict[str, list[tuple[int, int]]] = {}  # by policy, sorted

    def find(self, by: By, key: Hashable) -> Sequence[int]:
        """The ids, sorted; good until the next change of the state."""
        ids = self._found[by].get(key, ())
        return (ids,) if isinstance(ids, int) else ids

    def keys_of(self, by: By) -> list[Hashable]:
        return list(self._found[by])

    def named(self, name: str) -> int:
        """The id of the listed snapshot VOLUME@NAME, or 0."""
        volume, _, short = name.partition("@")
        ids = common_ids(self.find(By.VOLUME_NAME, volume), self.find(By.SHORT_NAME, short))
        return ids[0] if ids else 0

    def under(self, *kinds: By) -> list[int]:
        """The ids under all keys of these kinds, in no order."""
        return [i for by in kinds for key in self._found[by] for i in self.find(by, key)]

    def of_pool(self, pool_id: int) -> list[int]:
        """The ids of all its records, in no order."""
        ids: list[int] = []
        for by in (By.POOL_VOLUME, By.POOL_SNAPSHOT, By.POOL_TRASH, By.POOL_HIDDEN):
            ids += self.find(by, pool_id)
        return ids

    def attempts(self) -> list[int]:
        return list(self._found[By.ATTEMPT])

    def volume_names(self) -> list[str]:
        """The parts before "@" of the listed snapshots."""
        return list(self._found[By.VOLUME_NAME])

    def policy_names(self) -> list[str]:
        """Also of deleted policies that a volume still names."""
        return list(self._found[By.POLICY])

    def targets(self) -> list[Target]:
        return list(self._found[By.TARGET])

    def behind(self, policy: str, at_ms: int) -> list[int]:
        """The volumes that the policy has not backed up since that time. Without a policy, those
        with a schedule of their own whose backup is overdue at that time.
        """
        times = self._backup_times.get(policy, [])
        return [volume_id for _, volume_id in times[: bisect_left(times, (at_ms, 0))]]

    def add(self, volume: Volume) -> None:
        if volume.is_listed_snapshot:
            _insert(self.listed_ids, volume.volume_id)
        self._enter(volume, _keys_of(volume))

    def remove(self, volume: Volume) -> None:
        if volume.is_listed_snapshot:
            del self.listed_ids[bisect_left(self.listed_ids, volume.volume_id)]
        self._leave(volume, _keys_of(volume))

    def update(self, before: Volume, volume: Volume) -> None:
        """Skips the keys that stay, because a change in a long list moves all ids behind it."""
        if before.is_listed_snapshot != volume.is_listed_snapshot:
            self.remove(before)
            self.add(volume)
            return
        old, new = set(_keys_of(before)), set(_keys_of(volume))
        self._leave(before, list(old - new))
        self._enter(volume, list(new - old))

    def _enter(self, volume: Volume, keys: _Keys) -> None:
        volume_id = volume.volume_id
        if volume.source_id:
            self.clone_count += 1
        for members in self._sets_of(volume):
            members.add(volume_id)
        for by, key in keys:
            table = self._found[by]
            ids = table.get(key)
            if isinstance(ids, list):
                if volume_id > ids[-1]:
                    ids.append(volume_id)
                else:
                    insort(ids, volume_id)
            elif ids is None:
                table[key] = volume_id
            elif isinstance(ids, int):
                table[key] = (ids, volume_id) if ids < volume_id else (volume_id, ids)
            else:
                table[key] = _packed(sorted((*ids, volume_id)))
        for policy, at_ms in _backup_times(volume) if volume.schedules else ():
            insort(self._backup_times.setdefault(policy, []), (at_ms, volume_id))

    def _leave(self, volume: Volume, keys: _Keys) -> None:
        volume_id = volume.volume_id
        if volume.source_id:
            self.clone_count -= 1
        for members in self._sets_of(volume):
            members.remove(volume_id)
        for by, key in keys:
            table = self._found[by]
            if isinstance(ids := table[key], int):
                del table[key]
                continue
            ids = ids if isinstance(ids, list) else list(ids)
            del ids[bisect_left(ids, volume_id)]
            table[key] = _packed(ids)
        for policy, at_ms in _backup_times(volume):
            times = self._backup_times[policy]
            del times[bisect_left(times, (at_ms, volume_id))]
            if not times:
                del self._backup_times[policy]

    def _sets_of(self, volume: Volume) -> Iterator[set[int]]:
        if volume.hidden and not volume.is_pending and (volume.snapshot or volume.copy_of):
            yield self.hidden
        if volume.snapshot and volume.snapshot.damaged and not volume.hidden:
            yield self.damaged
        if volume.attachments and volume.is_listed_snapshot:
            yield self.attached
        if volume.branch and volume.is_branching:
            yield self.branching
        if volume.is_plain and volume.loss_mark:
            yield self.lossy
        if volume.flattening:
            yield self.flattening
        if volume.uncovered:
            yield self.uncovered
        if volume.schedules and _runs_schedules(volume):
            yield self.scheduled
            if any(schedule.failure for schedule in volume.schedules):
                yield self.failing
            if any(schedule.verify_failure for schedule in volume.schedules):
                yield self.unverified


def ids_after(ids: Sequence[int], after: int, limit: int) -> Sequence[int]:
    """A page of sorted ids."""
    start = bisect_right(ids, after)
    return ids[start : start + limit]


def common_ids(*lists: Sequence[int]) -> Sequence[int]:
    """Intersects sorted ids, at the cost of the shortest list."""
    found, *others = sorted(lists, key=len)
    for ids in others:
        found = [i for i in found if ids[bisect_right(ids, i) - 1] == i]
    return found


def _packed(ids: list[int]) -> _Ids:
    """Most names of snapshots have one id or a few, and a list would double their memory."""
    if len(ids) <= _TUPLE_IDS_MAX:
        return tuple(ids) if len(ids) > 1 else ids[0]
    untrack(ids)
    return ids


def _insert(ids: list[int], volume_id: int) -> None:
    if ids and volume_id < ids[-1]:
        insort(ids, volume_id)
    else:
        ids.append(volume_id)


def _runs_schedules(volume: Volume) -> bool:
    return not (volume.trashed or volume.is_standby)


def _backup_times(volume: Volume) -> Iterator[tuple[str, int]]:
    for each in volume.schedules:
        if each.backup and _runs_schedules(volume):
            yield each.policy, each.unsaved_since_ms if each.policy else each.overdue_after_ms


def _keys_of(volume: Volume) -> _Keys:
    """Each key at most once."""
    keys: _Keys
    if volume.snapshot:
        keys = _snapshot_keys(volume, volume.snapshot)
    elif volume.trashed:
        keys = [(By.POOL_TRASH, volume.pool_id), (By.TRASH_NAME, volume.name)]
    else:
        keys = [(By.POOL_HIDDEN if volume.hidden else By.POOL_VOLUME, volume.pool_id)]
    if "." in volume.name and not (volume.hidden or volume.is_pending):
        keys += _prefix_keys(volume)
    if volume.attachments:
        keys += {(By.ATTACHED_TO, each.node_id) for each in volume.attachments}
        recent = (each for each in volume.attachments if each.node_id and each.knows_exact_size)
        keys += {(By.WATCHED_ON, each.agent) for each in recent}
        keys += {(By.EXPORTED, "") for each in volume.attachments if each.is_of_exporter}
    if volume.publications:
        keys += {(By.PUBLISHED_TO, each.node_id) for each in volume.publications}
    if volume.branch and not volume.branch.confirmed:
        keys.append((By.BRANCHING_FROM, volume.branch.snapshot_id))
    if volume.copy_of:
        keys.append((By.COPY_OF, volume.copy_of))
    if volume.source_id:
        keys.append((By.SOURCE, volume.source_id))
    if volume.schedules or volume.uncovered:
        keys += dict.fromkeys(_schedule_keys(volume))
    if volume.last_backup and volume.last_backup.backup:
        keys.append((By.LAST_BACKUP, volume.last_backup.backup))
    if volume.mirror:
        keys.append((By.MIRROR, volume.mirror.name))
    if volume.former:
        keys.append((By.FORMER_MIRROR, volume.former.name))
    return keys


def _prefix_keys(volume: Volume) -> _Keys:
    if not (prefix := name_prefix(volume.name)):
        return []
    if volume.snapshot:
        return [(By.PREFIX_SNAPSHOT, prefix)]
    return [(By.PREFIX_TRASH if volume.trashed else By.PREFIX_VOLUME, prefix)]


def _schedule_keys(volume: Volume) -> Iterator[tuple[By, Hashable]]:
    pool_id, is_running = volume.pool_id, _runs_schedules(volume)
    for name in volume.uncovered:
        yield By.POLICY, name
    for each in volume.schedules:
        if policy := each.policy:
            yield By.POLICY, policy
            if not volume.trashed:
                yield By.COVERED, (policy, pool_id)
        if to := each.backup:
            yield By.TARGET, Target(to.url, to.repository, to.owner, pool_id, policy, is_running)


def _snapshot_keys(snapshot: Volume, facts: Snapshot) -> _Keys:
    if facts.attempt:
        pending = (By.ATTEMPT, facts.attempt), (By.PENDING_OF, facts.volume_id)
        return [(By.POOL_HIDDEN, snapshot.pool_id), *pending]
    if snapshot.hidden:
        return [(By.POOL_HIDDEN, snapshot.pool_id)]
    volume_name, _, short_name = snapshot.name.partition("@")
    by_pool, by_volume, by_volume_name, by_short_name = _OF_LISTED
    keys: _Keys = [
        (by_pool, snapshot.pool_id),
        (by_volume, facts.volume_id),
        (by_volume_name, volume_name),
        (by_short_name, short_name),
    ]
    if facts.offers:
        keys += [(By.OFFERED_TO, each.project) for each in facts.offers]
    if facts.group:
        keys.append((By.GROUP, facts.group))
    if facts.schedule.startswith(SNAPSHOT_MARK):
        keys.append((By.MIRROR_SNAPSHOT, facts.schedule.removeprefix(SNAPSHOT_MARK)))
    for label, value in snapshot.labels:
        if label == CSI_BACKUP_LABEL:
            keys.append((By.CSI_BACKUP, value))
    return keys
