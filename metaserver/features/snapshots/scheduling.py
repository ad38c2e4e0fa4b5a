"""The leader's duty that takes scheduled snapshots.

The schedules are in the replicated state (domain/schedules.py). A run that fails stays due, and is
tried again after a pause; its reason is committed, so that it shows in the schedule and in `curve
health`. A run that only the overload of the leader has held up does not fail.

A policy cuts the volumes of one host as a group (host_groups.py). A member that holds the group up
fails, and the others are cut without it. Once it can be cut again, the whole group is, so that its
newest snapshots show one moment. That happens once per run at most, because each snapshot displaces
an older one. A member whose cut keeps failing is tried alone, where it pauses no other's writes.

Retention goes on while a quota refuses the runs, because the schedule's own snapshots may fill that
quota. Each interval then displaces one old snapshot, but never the newest or the base of backups.
Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import NamedTuple

from curve_py.base import clock
from curve_py.base.backoff import jittered
from curve_py.base.types import POLICY_MARK
from curve_py.errors import BusyError, CurveError, CurveTimeoutError, NotLeaderError
from metaserver.domain.policies import is_in_force
from metaserver.domain.quotas import UsedQuotaError
from metaserver.domain.results import RefusedError
from metaserver.domain.schedules import is_outlived, must_run, snapshots_by
from metaserver.features.snapshots.commands.schedules import NoteScheduleFailure
from metaserver.features.snapshots.commands.snapshots import (
    BeginSnapshots,
    DeleteSnapshot,
    NewSnapshot,
    volumes_of,
)
from metaserver.features.snapshots.host_groups import HostGroups
from metaserver.features.snapshots.records import Schedule
from metaserver.features.snapshots.taking import Holdup, VolumeSnapshots
from metaserver.features.volumes.records import Deleted, facts_of
from metaserver.service.attention import Attention
from metaserver.service.metaserver import error_of
from metaserver.service.passes import Pace, in_slices, on_change, repeat
from metaserver.service.replicator import Replicator

_log = logging.getLogger(__name__)

_TICK_SECONDS = 0.5
_RUN_SECONDS = 10.0
_RETRY_SECONDS_MAX = 60
_RUNS_AT_ONCE = 16
_HORIZON_MS = 60_000

_Run = tuple[int, str]  # a volume's id, and the name of its schedule


class _Setback(NamedTuple):
    failures: dict[int, CurveError]  # by volume; the others may succeed without these
    is_of_cut: bool
    is_of_quota: bool = False


class _Agenda:
    """Finds the runs that are due. It visits all scheduled volumes once per horizon and when a
    policy changes, and otherwise only those that have changed or are due within the horizon.
    """

    def __init__(self, replicator: Replicator) -> None:
        self.to_visit: set[int] = set()
        self.due: asyncio.Queue[_Run] = asyncio.Queue()
        self.groups = HostGroups()
        self.running: set[_Run] = set()
        self.apart: set[_Run] = set()  # left out of their groups until they have succeeded
        self.displacing: set[_Run] = set()  # refused, and have deleted a snapshot in this interval
        self._replicator = replicator
        self._queued: set[_Run] = set()
        self._resting: Counter[_Run] = Counter()  # the pauses that have not ended
        self._policies: object = None
        self._horizon_ms = 0

    async def one_pass(self) -> Pace:
        state, now = self._replicator.state, clock.now_ms()
        if state.policies != self._policies or not 0 < self._horizon_ms - now <= _HORIZON_MS:
            self._policies, self._horizon_ms = dict(state.policies), now + _HORIZON_MS
            self.to_visit.update(state.snapshots.scheduled)
        volume_ids, self.to_visit = self.to_visit, set()
        async for volume_id in in_slices(volume_ids):
            if volume_id not in state.snapshots.scheduled:
                continue
            for schedule in state.volumes[volume_id].schedules:
                if (run := (volume_id, schedule.name)) in self._queued or self.is_claimed(*run):
                    continue
                if must_run(state, schedule, now):
                    self._queued.add(run)
                    self.due.put_nowait(run)
                elif must_run(state, schedule, self._horizon_ms):
                    self.to_visit.add(volume_id)
        return Pace(_TICK_SECONDS) if state.snapshots.scheduled else on_change()

    def is_claimed(self, volume_id: int, name: str) -> bool:
        return (volume_id, name) in self.running or (volume_id, name) in self._resting

    def dequeue(self, volume_id: int, name: str) -> None:
        self._queued.remove((volume_id, name))
        self.to_visit.add(volume_id)

    @contextlib.contextmanager
    def claiming(self, volume_ids: Iterable[int], name: str) -> Iterator[None]:
        runs = {(each, name) for each in volume_ids}
        self.running |= runs
        try:
            yield
        finally:
            self.running -= runs
            self.to_visit.update(volume_id for volume_id, _ in runs)

    def rest(self, volume_id: int, name: str, seconds: float) -> None:
        def wake() -> None:
            self._resting[run] -= 1
            if not self._resting[run]:
                del self._resting[run]
            self.to_visit.add(volume_id)

        self._resting[run := (volume_id, name)] += 1
        asyncio.get_running_loop().call_later(jittered(seconds), wake)


class Schedules:
    """One per process; `run` is a duty of the leader."""

    def __init__(
        self, replicator: Replicator, snapshots: VolumeSnapshots, attention: Attention
    ) -> None:
        self._replicator = replicator
        self._snapshots = snapshots
        self._attention = attention

    async def run(self) -> None:
        agenda, watches = _Agenda(self._replicator), self._replicator.watches
        with watches.collecting(lambda changes: agenda.to_visit.update(changes.volumes)):
            async with asyncio.TaskGroup() as group:
                for _ in range(_RUNS_AT_ONCE):
                    group.create_task(self._work_off(agenda))
                await repeat(agenda.one_pass, watches.everything())

    async def _work_off(self, agenda: _Agenda) -> None:
        task = asyncio.current_task()
        while task and not task.cancelling():  # an error of an order can replace a cancellation
            volume_id, name = await agenda.due.get()
            if not agenda.is_claimed(volume_id, name):
                await self._run_group(agenda, volume_id, name)
            agenda.dequeue(volume_id, name)
            await asyncio.sleep(0)

    def _schedule(self, volume_id: int, name: str) -> Schedule | None:
        state = self._replicator.state
        is_running = volume_id in state.snapshots.scheduled
        return state.volumes[volume_id].schedule(name) if is_running else None

    async def _group_of(self, agenda: _Agenda, volume_id: int, name: str) -> dict[int, Schedule]:
        state, own = self._replicator.state, self._schedule(volume_id, name)
        if own is None or not must_run(state, own, clock.now_ms()):
            return {}
        if not own.policy or (volume_id, name) in agenda.apart:
            return {volume_id: own}
        ids = await agenda.groups.around(state, own.policy, state.volumes[volume_id])
        found = ((i, self._schedule(i, name)) for i in ids if (i, name) not in agenda.apart)
        return {i: schedule for i, schedule in found if schedule}

    async def _run_group(self, agenda: _Agenda, volume_id: int, name: str) -> None:
        """Does nothing if the run has to wait, for the agenda finds it again at its next tick."""
        group, state = await self._group_of(agenda, volume_id, name), self._replicator.state
        due = [i for i, each in group.items() if must_run(state, each, clock.now_ms())]
        if volume_id not in due or agenda.is_claimed(volume_id, name):
            return
        # The members follow a change of their policy in batches, and the first wait for the last.
        if any((i, name) in agenda.running or not is_in_force(state, group[i]) for i in group):
            for i in due:
                agenda.rest(i, name, _TICK_SECONDS)
            return
        is_retry = all(group[i].failure for i in due)
        with agenda.claiming(group, name):
            if is_retry and len(due) < len(group) and not await self._take(list(group), name):
                return
            while due and (setback := await self._take(due, name)):
                if setback.is_of_cut and is_retry:
                    agenda.apart.update((i, name) for i in setback.failures)
                for i in setback.failures:
                    agenda.rest(i, name, min(group[i].every_seconds, _RETRY_SECONDS_MAX))
                await asyncio.gather(*(self._note(i, name, e) for i, e in setback.failures.items()))
                if setback.is_of_quota:
                    await asyncio.gather(
                        *(self._displace(agenda, i, name) for i in setback.failures)
                    )
                due = [i for i in due if i not in setback.failures]
            agenda.apart.difference_update((i, name) for i in due)

    async def _take(self, volume_ids: list[int], name: str) -> _Setback | None:
        """Takes all snapshots or none, and tries for as long as only overload holds it up. Returns
        None also if they are no longer wanted, or have to wait for the next tick.
        """
        began = clock.monotonic()
        while wanted := self._wanted(volume_ids, name):
            holdup = Holdup()
            try:
                await self._snapshots.take(b"", wanted, _RUN_SECONDS, holdup)
            except CurveError as error:
                had_time = self._attention.seconds_since(began) > _RUN_SECONDS - _TICK_SECONDS
                if had_time or not isinstance(error, BusyError | CurveTimeoutError):
                    return self._setback(wanted, error, holdup)
                await asyncio.sleep(jittered(_TICK_SECONDS))
            else:
                break
        return None

    def _wanted(self, volume_ids: list[int], name: str) -> BeginSnapshots | None:
        state = self._replicator.state
        schedules = [self._schedule(each, name) for each in volume_ids]
        if not all(each and is_in_force(state, each) for each in schedules):
            return None
        if not any(each and must_run(state, each, clock.now_ms()) for each in schedules):
            return None
        stamp = time.strftime("%Y%m%d-%H%M%S", time.gmtime(clock.now_ms() // 1000))
        short_name = f"{name.replace(':', '-')}-{stamp}"
        names = (f"{state.volumes[each].name}@{short_name}" for each in volume_ids)
        if name.startswith(POLICY_MARK) and any(state.find_volume(each, 0) for each in names):
            return None  # a second run within one second
        new = tuple(NewSnapshot("", each, short_name) for each in volume_ids)
        return BeginSnapshots(0, 0, new, schedule=name)

    def _setback(self, wanted: BeginSnapshots, error: CurveError, holdup: Holdup) -> _Setback:
        if isinstance(error, UsedQuotaError):
            return _Setback(dict(error.by_volume), is_of_cut=False, is_of_quota=True)
        state, failures = self._replicator.state, {}
        for new in wanted.snapshots:
            try:
                volumes_of(state, replace(wanted, snapshots=(new,)))
            except RefusedError as refused:
                failures[new.volume_id] = error_of(refused.refusal)
        if failures:
            return _Setback(failures, is_of_cut=False)
        ids = [new.volume_id for new in wanted.snapshots]
        culprits = holdup.culprits(state, (state.volumes[each] for each in ids))
        return _Setback(dict.fromkeys(culprits or ids, error), holdup.has_paused_writes)

    async def _displace(self, agenda: _Agenda, volume_id: int, name: str) -> None:
        """Deletes the oldest snapshot that the refused run would have displaced and no one uses."""
        state, schedule = self._replicator.state, self._schedule(volume_id, name)
        if schedule is None or (run := (volume_id, name)) in agenda.displacing:
            return
        own = snapshots_by(state, volume_id, schedule)
        intact = [each for each in own if not facts_of(each).damaged]
        kept_ids = {schedule.backed_up_id, *(each.volume_id for each in intact[-1:])}
        for old in own:
            if old.volume_id in kept_ids or not is_outlived(schedule, old, clock.now_ms()):
                continue
            reason = f"The schedule '{name}' keeps it no longer."
            with contextlib.suppress(CurveError):
                command = DeleteSnapshot(b"", "", old.volume_id, force=False)
                if isinstance(await self._replicator.submit(command, reason), Deleted):
                    agenda.displacing.add(run)
                    loop = asyncio.get_running_loop()
                    loop.call_later(schedule.every_seconds, agenda.displacing.discard, run)
                    return

    async def _note(self, volume_id: int, name: str, error: CurveError) -> None:
        schedule, failure = (
            self._schedule(volume_id, name),
            f"{error.message} {error.remedy}".strip(),
        )
        if schedule and failure != schedule.failure and not isinstance(error, NotLeaderError):
            about = {"volume": volume_id, "schedule": name, "error": failure}
            _log.warning("a scheduled snapshot failed", extra=about)
            with contextlib.suppress(CurveError):
                await self._replicator.submit(NoteScheduleFailure(volume_id, name, failure))
