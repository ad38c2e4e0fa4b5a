"""The leader's duty that takes scheduled snapshots.

The schedules are in the replicated state (domain/schedules.py). A run that fails stays due, and is
tried again after a pause; its reason is committed, so that it shows in the schedule and in `curve
health`. A run that only the overload of the leader has held up does not fail.
Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time

from curve_py import clock
from curve_py.backoff import jittered
from curve_py.errors import BusyError, CurveError, CurveTimeoutError, NotLeaderError
from metaserver.domain.schedules import must_run
from metaserver.features.snapshots.commands.schedules import NoteScheduleFailure
from metaserver.features.snapshots.commands.snapshots import BeginSnapshots, NewSnapshot
from metaserver.features.snapshots.taking import VolumeSnapshots
from metaserver.service.attention import Attention
from metaserver.service.passes import Pace, in_slices, on_change, repeat
from metaserver.service.replicator import Replicator

_log = logging.getLogger(__name__)

_TICK_SECONDS = 0.5
_RUN_SECONDS = 10.0
_RETRY_SECONDS_MAX = 60
_RUNS_AT_ONCE = 16
_HORIZON_MS = 60_000


class _Agenda:
    """Finds the runs that are due. It visits all scheduled volumes once per horizon and when a
    policy changes, and otherwise only those that have changed or are due within the horizon.
    """

    def __init__(self, replicator: Replicator) -> None:
        self.to_visit: set[int] = set()
        self.due: asyncio.Queue[tuple[int, str]] = asyncio.Queue()
        self._replicator = replicator
        self._started: set[tuple[int, str]] = set()  # running, waiting for a turn, or pausing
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
                if (run := (volume_id, schedule.name)) in self._started:
                    continue
                if must_run(state, schedule, now):
                    self._started.add(run)
                    self.due.put_nowait(run)
                elif must_run(state, schedule, self._horizon_ms):
                    self.to_visit.add(volume_id)
        return Pace(_TICK_SECONDS) if state.snapshots.scheduled else on_change()

    def end(self, volume_id: int, name: str) -> None:
        self._started.remove((volume_id, name))
        self.to_visit.add(volume_id)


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
            run = await agenda.due.get()
            began = clock.monotonic()
            while (pause := await self._take(*run, began)) is None:  # noqa: ASYNC110
                await asyncio.sleep(jittered(_TICK_SECONDS))
            asyncio.get_running_loop().call_later(jittered(pause), agenda.end, *run)
            await asyncio.sleep(0)

    async def _take(self, volume_id: int, name: str, began: float) -> float | None:
        """Returns the pause before the schedule may run again; None if overload has held it up."""
        volume = self._replicator.state.find_volume("", volume_id)
        schedule = volume.schedule(name) if volume else None
        if not (volume and schedule) or not must_run(
            self._replicator.state, schedule, clock.now_ms()
        ):
            return 0.0
        stamp = time.strftime("%Y%m%d-%H%M%S", time.gmtime(clock.now_ms() // 1000))
        short_name = f"{name.replace(':', '-')}-{stamp}"
        if schedule.policy and self._replicator.state.find_volume(f"{volume.name}@{short_name}", 0):
            return 0.0  # a second run within one second waits for the next tick
        wanted = BeginSnapshots(0, 0, (NewSnapshot("", volume_id, short_name),), schedule=name)
        try:
            await self._snapshots.take(b"", wanted, _RUN_SECONDS)
        except NotLeaderError:
            return min(schedule.every_seconds, _RETRY_SECONDS_MAX)
        except CurveError as error:
            had_time = self._attention.seconds_since(began) > _RUN_SECONDS - _TICK_SECONDS
            if isinstance(error, BusyError | CurveTimeoutError) and not had_time:
                return None
            failure = f"{error.message} {error.remedy}".strip()
            if failure != schedule.failure and volume_id in self._replicator.state.volumes:
                about = {"volume": volume_id, "schedule": name, "error": failure}
                _log.warning("a scheduled snapshot failed", extra=about)
                with contextlib.suppress(CurveError):
                    await self._replicator.submit(NoteScheduleFailure(volume_id, name, failure))
            return min(schedule.every_seconds, _RETRY_SECONDS_MAX)
        return 0.0
