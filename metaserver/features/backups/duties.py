"""The leader's duty that begins each scheduled backup of the metadata."""

from __future__ import annotations

from curve_py.base import clock
from metaserver.domain.schedules import is_due
from metaserver.features.backups.commands.backups import RunMetadataSchedule
from metaserver.service.passes import Pace, on_change, repeat
from metaserver.service.replicator import Replicator


async def back_up_metadata(replicator: Replicator) -> None:
    async def one_pass() -> Pace:
        schedule = replicator.state.metadata_schedule
        if schedule and is_due(schedule, clock.now_ms()):
            await replicator.submit(RunMetadataSchedule(clock.now_ms()))
        return on_change(unfinished=schedule is not None)

    await repeat(one_pass, replicator.watches.everything())
