"""The leader's work for mirrors that needs neither a worker nor the repository.

It settles a mirror that has changed, wakes its worker, and frees space. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
from functools import cache, partial

from curve_py.base import clock
from metaserver.domain import mirrors
from metaserver.domain.schedules import is_due
from metaserver.domain.state import MetaState
from metaserver.features.mirrors.commands.roles import SyncMirror
from metaserver.features.mirrors.commands.rounds import ReleaseRounds
from metaserver.features.mirrors.commands.settling import SettleMirror, is_settled
from metaserver.features.mirrors.records import Mirror, MirrorRole
from metaserver.features.mirrors.sightings import Sightings
from metaserver.features.mirrors.space import FILL_THIN, next_suspects, relief
from metaserver.features.transfers.room import fill_of
from metaserver.service.health import Health
from metaserver.service.passes import Pace, in_slices, on_change, repeat
from metaserver.service.replicator import Replicator
from metaserver.service.unreadable import with_lost_sectors

_PASS_SECONDS = 1.0
_RELIEF_PASSES = 4  # for a heartbeat, a release, its merges, and the next heartbeat


async def settle(replicator: Replicator, name: str) -> bool:
    """Returns whether there was anything to do."""
    mirror = replicator.state.mirrors.get(name)
    if mirror is None or is_settled(replicator.state, mirror):
        return False
    await replicator.submit(SettleMirror(clock.now_ms(), name))
    return True


async def wait_for_relief(state: MetaState, health: Health, mirror: Mirror) -> None:
    """Delays a primary's cut while rounds pile up. Each cut pins more data, so cuts must not follow
    each other faster than `MirrorUpkeep` learns the fill and releases older rounds.
    """
    if mirror.role is not MirrorRole.PRIMARY or len(mirror.rounds) <= 2:
        return
    for _ in range(_RELIEF_PASSES):
        await asyncio.sleep(_PASS_SECONDS)
        fills = (fill_of(state, health, each) for each in _pool_ids(state, mirror.name))
        if all(each.fraction < FILL_THIN for each in fills):
            return


def _pool_ids(state: MetaState, name: str) -> set[int]:
    return {state.volumes[each].pool_id for each in mirrors.member_ids(state, name)}


class MirrorUpkeep:
    """One per process; `run` is a duty of the leader."""

    def __init__(self, replicator: Replicator, health: Health, sightings: Sightings) -> None:
        self._replicator = replicator
        self._health = health
        self._sightings = sightings
        self._versions: dict[str, int] = {}  # by mirror, like the next two
        self._fills: dict[str, tuple[str, float]] = {}  # a round, and the lowest fill since its cut
        self._suspects: dict[str, tuple[str, ...] | None] = {}

    async def run(self) -> None:
        self._suspects.clear()  # the stores may have filled anew under another leader
        await repeat(self._one_pass, self._replicator.watches.everything())

    async def _one_pass(self) -> Pace:
        state = self._replicator.state
        for table in (self._versions, self._fills, self._suspects):
            for name in table.keys() - state.mirrors.keys():
                del table[name]
        if not state.mirrors:
            return on_change(pause_seconds=_PASS_SECONDS)
        fill = cache(partial(fill_of, state, self._health))
        lost = with_lost_sectors(state, self._health)
        async for name in in_slices(state.mirrors, 20):
            if lost and (mirror := state.mirrors.get(name)):
                await self._drop_unsendable_round(mirror, lost)
            if mirror := state.mirrors.get(name):
                fills = list(map(fill, _pool_ids(state, name)))
                fullest = max((each.fraction for each in fills), default=0.0)
                await self._free_space(mirror, fullest, is_full=any(each.is_full for each in fills))
                await self._notice_change(mirror)
        return Pace(_PASS_SECONDS)

    async def _drop_unsendable_round(self, mirror: Mirror, lost: set[int]) -> None:
        """A round's snapshots never heal. Once their volumes have, a new round can succeed."""
        state, current = self._replicator.state, mirror.current
        if mirror.role is not MirrorRole.PRIMARY or current is None:
            return
        is_unsendable = any(part.snapshot_id in lost for part in current.parts)
        if is_unsendable and lost.isdisjoint(mirrors.member_ids(state, mirror.name)):
            await self._replicator.submit(
                ReleaseRounds(mirror.name, mirror.token, (current.round_id,), has_lost_sectors=True)
            )

    async def _notice_change(self, mirror: Mirror) -> None:
        if self._versions.get(mirror.name) != mirror.version:
            await settle(self._replicator, mirror.name)
            self._versions[mirror.name] = mirror.version
            if self._sightings.of(mirror).version < mirror.version:
                self._sightings.wake(mirror)

    async def _free_space(self, mirror: Mirror, fill: float, *, is_full: bool) -> None:
        if not fill or (base := mirror.head or mirror.current) is None:
            return
        if mirror.current and not base.has_snapshots:
            base = mirror.current
        round_id, lowest = self._fills.get(mirror.name, ("", fill))
        lowest = min(lowest, fill) if round_id == base.round_id else fill
        self._fills[mirror.name] = base.round_id, lowest
        is_stalled = self._sightings.is_stalled(mirror)
        known = next_suspects(mirror, self._suspects.get(mirror.name), fill, is_full=is_full)
        self._suspects[mirror.name] = known
        suspects = known if known and is_full else ()
        wanted = relief(mirror, fill, lowest, is_stalled=is_stalled, suspects=suspects)
        if wanted.released:
            await self._replicator.submit(ReleaseRounds(mirror.name, mirror.token, wanted.released))
        elif wanted.cuts_early and not is_due(mirror.schedule, clock.now_ms()):
            await self._replicator.submit(SyncMirror(b"", clock.now_ms(), mirror.name))
            self._sightings.wake(mirror)
