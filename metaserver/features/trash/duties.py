"""The leader's duty that purges the volumes whose time in the trash is over.

The command carries the leader's time, and the state machine compares it again. A late command thus
cannot purge a volume that was restored meanwhile.
"""

from __future__ import annotations

import asyncio
from itertools import islice

from curve_py import clock
from metaserver.features.trash.commands import ExpireVolume
from metaserver.service.passes import Pace, repeat
from metaserver.service.replicator import Replicator

_LOOK_SECONDS = 1.0
_PURGES_AT_ONCE = 32


async def empty_trash(replicator: Replicator) -> None:
    async def one_pass() -> Pace:
        at_ms = clock.now_ms()
        due = (i for i, each in replicator.state.trash.items() if each.expires_at_ms <= at_ms)
        commands = [ExpireVolume(volume_id, at_ms) for volume_id in islice(due, _PURGES_AT_ONCE)]
        await asyncio.gather(*map(replicator.submit, commands))
        return Pace(0 if commands else _LOOK_SECONDS)

    await repeat(one_pass)
