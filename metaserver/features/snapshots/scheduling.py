"""The leader's duty that takes scheduled snapshots.

The schedules are in the replicated state (domain/schedules.py). A run that fails stays due, and is
tried again after a pause; its reason is committed, so that it shows in the schedule and in `curve
health`. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time

from curve_py import clock
from curve_py.errors import CurveError, NotLeaderError
from metaserver.domain.schedules import must_run
from metaserver.features.snapshots.commands.schedules import NoteScheduleFailure
from metaserver.features.snapshots.commands.snapshots import BeginSnapshots, NewSnapshot
from metaserver.features.snapshots.records import Schedule
from metaserver.features.snapshots.taking import VolumeSnapshots
from metaserver.service.passes import Pace, on_change, repeat
from metaserver.service.replicator import Replicator

_log = logging.getLogger(__name__)

_TICK_SECONDS = 0.5
_RUN_SECONDS = 10.0
_RETRY_SECONDS_MAX = 60
_RUNS_AT_ONCE = 16


class Schedules:
    """One per process; `run` is a duty of the leader."""

    def __init__(self, replicator: Replicator, snapshots: VolumeSnapshots) -> None:
        self._replicator = replicator
        self._snapshots = snapshots

    async def run(self) -> None:
        started: set[tuple[int, str]] = set()  # running, waiting for a turn, or pausing
        turns = asyncio.Semaphore(_RUNS_AT_ONCE)

        async def run_once(volume_id: int, schedule: Schedule) -> None:
            async with turns:
                has_succeeded = await self._take(volume_id, schedule.name)
            if not has_succeeded:
                await asyncio.sleep(min(schedule.every_seconds, _RETRY_SECONDS_MAX))
            started.remove((volume_id, schedule.name))

        async def one_pass() -> Pace:
            state, now = self._replicator.state, clock.now_ms()
            for volume_id in state.snapshots.scheduled:
                for schedule in state.volumes[volume_id].schedules:
                    if must_run(state, schedule, now) and (volume_id, schedule.name) not in started:
                        started.add((volume_id, schedule.name))
                        group.create_task(run_once(volume_id, schedule))
            return Pace(_TICK_SECONDS) if state.snapshots.scheduled else on_change()

        async with asyncio.TaskGroup() as group:
            await repeat(one_pass, self._replicator.watches.everything())

    async def _take(self, volume_id: int, name: str) -> bool:
        volume = self._replicator.state.find_volume("", volume_id)
        schedule = volume.schedule(name) if volume else None
        if not (volume and schedule) or not must_run(
            self._replicator.state, schedule, clock.now_ms()
        ):
            return True
        stamp = time.strftime("%Y%m%d-%H%M%S", time.gmtime(clock.now_ms() // 1000))
        short_name = f"{name.replace(':', '-')}-{stamp}"
        if schedule.policy and self._replicator.state.find_volume(f"{volume.name}@{short_name}", 0):
            return True  # a second run within one second waits for the next tick
        wanted = BeginSnapshots(0, 0, (NewSnapshot("", volume_id, short_name),), schedule=name)
        try:
            await self._snapshots.take(b"", wanted, _RUN_SECONDS)
        except NotLeaderError:
            return False
        except CurveError as error:
            failure = f"{error.message} {error.remedy}".strip()
            if failure != schedule.failure and volume_id in self._replicator.state.volumes:
                about = {"volume": volume_id, "schedule": name, "error": failure}
                _log.warning("a scheduled snapshot failed", extra=about)
                with contextlib.suppress(CurveError):
                    await self._replicator.submit(NoteScheduleFailure(volume_id, name, failure))
            return False
        return True
