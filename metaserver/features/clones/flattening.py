"""The leader's duties that carry flattenings to the copysets, and that end their tasks.

A copyset's leader works only for some seconds after each order. The order is repeated for as long
as the admission allows it, and is revoked when the flattening is cancelled or lacks room. What has
been copied stays, because it lies in one layer with the clone's own writes. Thread: the asyncio
loop.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

from curve_py.base import clock
from metaserver.domain.layer_ports import Hold, LayerItem, LayerStep
from metaserver.domain.log_version import LOG_0_7
from metaserver.domain.reach import reached_copysets
from metaserver.domain.state import MetaState
from metaserver.features.snapshots.commands.flattening import ConfirmFlattened, flattening_of
from metaserver.features.snapshots.layer_orders import TRIES, LayerOrders
from metaserver.features.transfers.admission import Admission
from metaserver.features.transfers.commands import CancelTransfer, ReportTransfer
from metaserver.features.volumes.records import Volume
from metaserver.service.metaserver import Metaserver
from metaserver.service.passes import Pace, for_each, in_slices, on_change, repeat
from metaserver.service.unreadable import inherits_lost_sectors

_AT_ONCE = 4  # of each pool
_LOOK_SECONDS = 0.05
_STOP = Hold(duration_ms=1)


class Flattenings:
    """One per process; `all` returns duties of the leader."""

    def __init__(self, metaserver: Metaserver, orders: LayerOrders, admission: Admission) -> None:
        self._meta = metaserver
        self._replicator = metaserver.replicator
        self._orders = orders
        self._admission = admission

    def all(self) -> list[Callable[[], Awaitable[None]]]:
        return [self._flatten_volumes, self._settle_tasks]

    @property
    def _state(self) -> MetaState:
        return self._replicator.state

    async def _flatten_volumes(self) -> None:
        def wanted() -> list[int]:
            ready = self._state.snapshots.flattening - self._state.snapshots.branching
            return sorted(filter(self._admission.may_flatten, ready))

        def pool_of(volume_id: int) -> int:
            return self._state.volumes[volume_id].pool_id

        await for_each(self._replicator.watches, wanted, self._flatten, _AT_ONCE, pool_of)

    def _goes_on(self, volume_id: int) -> bool:
        is_wanted = volume_id in self._state.snapshots.flattening
        return is_wanted and self._admission.may_flatten(volume_id)

    async def _flatten(self, volume_id: int) -> bool:
        if not self._goes_on(volume_id):
            return False
        clone = self._state.volumes[volume_id]
        leaders: dict[int, bytes] = {}  # of the copysets that work at it
        self._admission.flattening_ids.add(volume_id)
        copying = asyncio.create_task(self._copy(clone, leaders))
        try:
            # A copyset without a leader delays the orders, but must not delay the stop.
            while self._goes_on(volume_id) and not copying.done():
                await asyncio.wait([copying], timeout=_LOOK_SECONDS)
        finally:
            self._admission.flattening_ids.discard(volume_id)
            copying.cancel()
        await asyncio.wait([copying])
        if not copying.cancelled() and copying.result():
            await self._replicator.submit(ConfirmFlattened(volume_id))
            return True
        await self._orders.send_once(leaders, LayerStep.FLATTEN, _items(clone, leaders), _STOP)
        return False

    async def _copy(self, clone: Volume, leaders: dict[int, bytes]) -> bool:
        """Returns whether no copyset inherits anything. Keeps `leaders` up to date."""
        done: set[int] = set()
        began = clock.monotonic()
        while volume := self._state.volumes.get(clone.volume_id):
            left = {each.copyset_id for each in reached_copysets(self._state, volume)} - done
            if not left:
                return True
            if not (found := await self._orders.find_leaders(left, TRIES)):
                break
            leaders.update(found)
            answers = await self._orders.send_once(found, LayerStep.FLATTEN, _items(clone, found))
            done |= answers.applied
            if not left <= done:
                await asyncio.sleep(clock.poll_pause(began))
                if inherits_lost_sectors(self._state, self._meta.health, clone.volume_id):
                    leaders.clear()  # they go on with the sectors that they can read
                    break  # it gives way to other flattenings until the lost ones are overwritten
        return False

    async def _settle_tasks(self) -> None:
        """Ends the task of a clone that is flat, moved or deleted. Gives a task to a flattening
        from before version 14 of the log.
        """

        async def one_pass() -> Pace:
            submit = self._replicator.submit
            async for task in in_slices(self._state.transfers.flattenings.values()):
                clone, at_ms = self._state.volumes.get(task.volume_id), clock.now_ms()
                if clone is None:
                    await submit(CancelTransfer(b"", at_ms, task.transfer_id))
                elif not clone.source_id:
                    progress = self._admission.flattened(task)
                    await submit(ReportTransfer(at_ms, task.transfer_id, task.run, progress, True))
            state = self._state
            if state.log_version >= LOG_0_7:
                for clone_id in state.snapshots.flattening - state.transfers.flattenings.keys():
                    if clone_id in state.snapshots.flattening:
                        await submit(flattening_of(state, clone_id, clock.now_ms()))
            return on_change(pause_seconds=_LOOK_SECONDS)

        await repeat(one_pass, self._replicator.watches.everything())


def _items(clone: Volume, leaders: dict[int, bytes]) -> dict[int, list[LayerItem]]:
    return {copyset_id: [LayerItem(copyset_id, clone.data_id)] for copyset_id in leaders}
