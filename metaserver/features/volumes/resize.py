"""Grows a volume without letting a client reach a copyset that lacks the volume's fence (R12).

A larger volume may reach more copysets. Such a copyset has no fence of the volume, or an old one
that would refuse the present attachment and admit a former one. It therefore gets the present fence
before the new size is committed, and no client can learn the size earlier. The state machine
postpones the command if the fence has risen meanwhile. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
from dataclasses import replace
from functools import partial

from curve_py.base import clock
from curve_py.errors import CurveTimeoutError
from curve_py.parsing.sizes import round_to_sectors
from metaserver.domain.limits import check_size
from metaserver.domain.reach import newly_reached, resize_needs_fence
from metaserver.domain.results import Postponed, Refusal
from metaserver.features.volumes.commands.lifecycle import ResizeVolume
from metaserver.features.volumes.records import Volume
from metaserver.service.commander import order_fence
from metaserver.service.metaserver import ATTACH_SECONDS, Metaserver


async def resize(meta: Metaserver, command: ResizeVolume, seconds: float) -> Volume:
    """Raises CurveError."""
    return await meta.settle(partial(_submit, meta, command, min(seconds, ATTACH_SECONDS)))


async def _submit(
    meta: Metaserver, command: ResizeVolume, seconds: float
) -> Volume | Refusal | Postponed:
    deadline = clock.monotonic() + seconds
    while True:
        meta.replicator.require_leader()
        state, attempt = meta.replicator.state, command
        volume = state.find_volume(command.name, command.volume_id)
        if (
            volume is not None
            and command.request_id not in state.remembered
            and check_size(round_to_sectors(command.size_bytes)) is None
            and resize_needs_fence(state, volume, command.size_bytes)
        ):
            if not await _fence_ahead(meta, volume, command.size_bytes, deadline):
                continue
            attempt = replace(
                command, name="", volume_id=volume.volume_id, fence_seq=volume.fence_seq
            )
        result = await meta.replicator.submit(attempt)
        if not isinstance(result, Postponed) or result.volume_id:  # else the fence has risen
            return result


async def _fence_ahead(meta: Metaserver, volume: Volume, size_bytes: int, deadline: float) -> bool:
    """False if the work must be done again.

    A forced reconfiguration restores only the fences of volumes that reach the copyset already.
    It begins with the removal of a chunkserver, which raises the topology version.
    """
    replicator = meta.replicator
    topology_version = replicator.state.counters.topology_version

    def still_wanted() -> bool:
        replicator.require_leader()
        return volume.volume_id in replicator.state.volumes

    copysets = newly_reached(replicator.state, volume, size_bytes)
    try:
        async with asyncio.timeout_at(deadline):
            fenced = await order_fence(
                lambda: replicator.state,
                meta.health,
                meta.gateway,
                volume,
                copysets,
                still_wanted,
            )
    except TimeoutError:
        raise CurveTimeoutError(
            f"Volume '{volume.name}' keeps its size, because a copyset that it would grow into "
            "does not answer.",
            "Check with `curve health` that a majority of each copyset's chunkservers runs, "
            "and try again.",
        ) from None
    return fenced and replicator.state.counters.topology_version == topology_version
