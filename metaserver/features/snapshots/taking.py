"""Takes snapshots, so that all volumes of one request show the same point in time (R15).

One attempt has four steps: commit the pending snapshots, hold the volumes' writes on every copyset
that they reach, cut on the same leaders once all of them hold, and commit the end. Writes wait only
from the hold to the cut, so the leaders are found and connected before, and nothing is committed in
between. An attempt that fails is deleted, and the next one has new ids and a longer hold.

Invariant: a pending snapshot that no call of this process is taking gets deleted, which covers
those of an earlier leader. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import logging
import secrets
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace

from curve_py.base import clock
from curve_py.errors import CurveError, CurveTimeoutError
from metaserver.domain.layer_ports import Hold, LayerItem, LayerStep
from metaserver.domain.reach import reached_copysets
from metaserver.domain.results import Postponed, RefusedError
from metaserver.domain.state import MetaState
from metaserver.features.snapshots.chain_keeper import ChainKeeper
from metaserver.features.snapshots.commands.snapshots import (
    POLICY_GROUP_SIZE_MAX,
    AbortSnapshots,
    BeginSnapshots,
    FinishSnapshots,
    volumes_of,
)
from metaserver.features.snapshots.layer_orders import Items, LayerOrders, by_copyset
from metaserver.features.snapshots.records import SnapshotsTaken
from metaserver.features.volumes.records import Volume, data_id, facts_of, plain_id
from metaserver.service.metaserver import STUCK_REMEDY, Metaserver, error_of
from metaserver.service.passes import Pace, on_change, repeat
from metaserver.service.sync_orders import SYNC_SECONDS

_log = logging.getLogger(__name__)

HOLD_MS_MIN = 60
HOLD_MS_MAX = 1000
# The cut ends a hold. Under load it comes later, and a hold that expires first was in vain.
_TRIPS_PER_HOLD = 4
_NO_LEADER = "a copyset of the volumes has no leader that answers"
_NO_LAYER = "clones are still being flattened to make room in the chain"
_NOT_IN_TIME = "not every copyset has held its writes and applied the cut in time"


@dataclass(slots=True)
class Holdup:
    """What keeps one call of `take` from its end."""

    trouble: str = _NO_LEADER
    volume_ids: set[int] = field(default_factory=set)  # that wait for a layer, or are busy
    leaderless: set[int] = field(default_factory=set)  # copysets, like the next
    late: set[int] = field(default_factory=set)  # for the last hold or cut that has failed

    @property
    def has_paused_writes(self) -> bool:
        return self.trouble == _NOT_IN_TIME and not self.volume_ids

    def culprits(self, state: MetaState, volumes: Iterable[Volume]) -> set[int]:
        """The ids of the volumes without which the others may succeed. Empty if that is unknown."""
        copyset_ids = self.late or self.leaderless
        return self.volume_ids or {
            volume.volume_id
            for volume in volumes
            if volume.volume_id in state.volumes
            and any(each.copyset_id in copyset_ids for each in reached_copysets(state, volume))
        }


class VolumeSnapshots:
    """One per process; `abort_abandoned` is a duty of the leader."""

    def __init__(self, metaserver: Metaserver, orders: LayerOrders) -> None:
        self._meta = metaserver
        self._replicator = metaserver.replicator
        self._orders = orders
        self.chains = ChainKeeper(metaserver)
        self._attempts: set[int] = set()  # that calls of this process are making

    async def take(
        self,
        request_id: bytes,
        wanted: BeginSnapshots,
        seconds: float,
        holdup: Holdup | None = None,
        *,
        syncs: bool = True,
    ) -> tuple[int, ...]:
        """Returns the ids of the finished snapshots. `attempt` and `at_ms` of `wanted` are chosen
        here. With `syncs`, the nodes first write out the caches of the volumes' file systems.
        Raises CurveError, which `holdup` then explains.
        """
        holdup, hold_ms = holdup or Holdup(), HOLD_MS_MIN
        try:
            async with asyncio.timeout(seconds):
                if request_id not in self._replicator.state.remembered:
                    await self._make_room(wanted, holdup)
                    if syncs:
                        await self._sync(wanted, min(SYNC_SECONDS, 0.6 * seconds))
                while request_id not in (await self._replicator.read_barrier()).remembered:
                    leaders, trip_ms = await self._prepare(wanted, holdup)
                    hold_ms = min(max(hold_ms, _TRIPS_PER_HOLD * trip_ms), HOLD_MS_MAX)
                    holdup.trouble = _NOT_IN_TIME
                    if ids := await self._attempt(request_id, wanted, leaders, hold_ms, holdup):
                        return ids
                    await asyncio.sleep(2 * hold_ms / 1000)  # the holds expire, and writes catch up
                    hold_ms = min(2 * hold_ms, HOLD_MS_MAX)
        except TimeoutError:
            message = f"No snapshot was taken: {holdup.trouble}."
            raise CurveTimeoutError(message, STUCK_REMEDY) from None
        except CurveError:
            # An earlier copy of this request may have taken the names meanwhile.
            if request_id not in self._replicator.state.remembered:
                raise
        first = await self._meta.change(FinishSnapshots(request_id, 0))  # answered from memory
        return first.snapshot_ids

    async def _make_room(self, wanted: BeginSnapshots, holdup: Holdup) -> None:
        for new in wanted.snapshots[:POLICY_GROUP_SIZE_MAX]:
            if volume := self._replicator.state.find_volume(new.volume_name, new.volume_id):
                holdup.trouble, holdup.volume_ids = _NO_LAYER, {volume.volume_id}
                await self.chains.make_room(volume.volume_id, is_hidden=wanted.hidden)
        holdup.trouble, holdup.volume_ids = _NO_LEADER, set()

    async def _sync(self, wanted: BeginSnapshots, seconds: float) -> None:
        try:
            volumes = volumes_of(self._replicator.state, wanted)
        except RefusedError:
            return  # `_prepare` says why
        mounts = ((each.node_id, v.volume_id) for v in volumes for each in v.publications)
        if late := await self._meta.health.sync_orders.sync(mounts, seconds):
            _log.warning("a snapshot does not wait for a sync", extra={"nodes": " ".join(late)})

    async def _prepare(
        self, wanted: BeginSnapshots, holdup: Holdup
    ) -> tuple[dict[int, bytes], int]:
        """Returns the leaders, and the milliseconds in which they have answered. A request that
        cannot succeed ends or waits here, and uses no id.
        """
        try:
            volumes = volumes_of(self._replicator.state, wanted)
        except RefusedError as refused:
            raise error_of(refused.refusal) from None
        await self._meta.version.require_stores()
        state = self._replicator.state
        reached = {c.copyset_id for volume in volumes for c in reached_copysets(state, volume)}
        began = clock.monotonic()
        holdup.leaderless = set(reached)
        leaders = await self._orders.find_leaders(reached, missing=holdup.leaderless)
        return leaders, int(1000 * (clock.monotonic() - began))

    async def _attempt(
        self,
        request_id: bytes,
        wanted: BeginSnapshots,
        leaders: dict[int, bytes],
        hold_ms: int,
        holdup: Holdup,
    ) -> tuple[int, ...]:
        """Returns no ids if it has failed."""
        attempt = 1 + secrets.randbits(52)
        self._attempts.add(attempt)
        try:
            is_busy = self._replicator.state.is_busy
            holdup.volume_ids = {
                new.volume_id for new in wanted.snapshots if is_busy(new.volume_id)
            }
            begun = await self._meta.change(replace(wanted, attempt=attempt, at_ms=clock.now_ms()))
            holdup.volume_ids = set()
            volumes = self._replicator.state.volumes
            items = self._cuts_of(volumes[i] for i in begun.snapshot_ids if i in volumes)
            if grown := items.keys() - leaders.keys():  # a volume was resized since `_prepare`
                leaders |= await self._orders.find_leaders(grown)
            leaders = {copyset_id: leaders[copyset_id] for copyset_id in items}
            if not await self._cut(leaders, items, Hold(attempt, hold_ms), holdup):
                return ()
            result = await self._replicator.submit(FinishSnapshots(request_id, attempt))
            if isinstance(result, SnapshotsTaken):
                for volume_id in {plain_id(i.volume_id) for each in items.values() for i in each}:
                    self.chains.note(volume_id)
                return result.snapshot_ids
            assert isinstance(result, Postponed) or request_id in self._replicator.state.remembered
            return ()
        finally:
            self._attempts.remove(attempt)
            self._replicator.watches.notify_everything()

    def _cuts_of(self, snapshots: Iterable[Volume]) -> Items:
        return by_copyset(
            LayerItem(copyset.copyset_id, owner_id, snapshot.data_id, facts.serial)
            for snapshot in snapshots
            for facts in [facts_of(snapshot)]
            for owner_id in [data_id(facts.volume_id, snapshot.moves)]
            for copyset in reached_copysets(self._replicator.state, snapshot)
        )

    async def _cut(
        self, leaders: Mapping[int, bytes], items: Items, hold: Hold, holdup: Holdup
    ) -> bool:
        """Whether every copyset has applied the cut."""
        if len(items) == 1:  # one log entry is one point in time
            answers = await self._orders.send_until_answered(LayerStep.CUT, items)
            return answers.applied >= items.keys()
        began = clock.monotonic()
        for step in (LayerStep.HOLD, LayerStep.CUT):
            answers = await self._orders.send_once(leaders, step, items, hold)
            if missing := items.keys() - answers.applied:
                holdup.late = answers.no_space or missing
                answers.check_space()
                about = {"step": step, "copysets": len(missing), "hold_ms": hold.duration_ms}
                _log.info("an attempt to take a snapshot failed", extra=about)
                return False
        pause_ms = round(1000 * (clock.monotonic() - began), 1)
        _log.debug("snapshot cut", extra={"copysets": len(items), "pause_ms": pause_ms})
        return True

    async def abort_abandoned(self) -> None:
        """The tombstone of each deleted id also makes the copysets refuse a late cut."""

        async def one_pass() -> Pace:
            pending = self._replicator.state.snapshots.attempts()
            abandoned = [AbortSnapshots(a) for a in pending if a not in self._attempts]
            if abandoned:
                await asyncio.gather(*map(self._replicator.submit, abandoned))
            return on_change()

        await repeat(one_pass, self._replicator.watches.everything())
