"""The leader's duty that keeps the volumes' schedules in step with the policies, and begins runs.

The snapshots and backups themselves are the work of the schedules. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio

from curve_py.base import clock
from metaserver.domain.policies import is_stopped
from metaserver.domain.state import MetaState
from metaserver.features.policies.commands.coverage import CoverVolumes, covered
from metaserver.features.policies.commands.policies import AdvancePolicy
from metaserver.features.policies.records import Policy
from metaserver.features.policies.times import next_run_ms
from metaserver.service.passes import Pace, in_slices, on_change, repeat
from metaserver.service.replicator import Replicator

_VOLUMES_AT_ONCE = 100
_PAUSE_SECONDS = 0.5
_SLACK_MS = 3 * 3600_000  # more than a change of daylight saving, or the skew between leaders


class PolicyKeeper:
    """One per process; `run` is a duty of the leader."""

    def __init__(self, replicator: Replicator) -> None:
        self._replicator = replicator
        self._lock = asyncio.Lock()
        self._revisions: list[int] | None = None  # of the policies, if the last pass was complete

    async def run(self) -> None:
        async def one_pass() -> Pace:
            await self.cover()
            for policy in list(self._replicator.state.policies.values()):
                await self._advance(policy)
            has_policies = bool(self._replicator.state.policies)
            return on_change(unfinished=has_policies, pause_seconds=_PAUSE_SECONDS)

        await repeat(one_pass, self._replicator.watches.everything())

    async def _advance(self, policy: Policy) -> None:
        now, planned = clock.now_ms(), policy.runs.next_at_ms
        is_waiting = now < planned <= now + 1000 * policy.every_seconds + _SLACK_MS
        if is_waiting or is_stopped(self._replicator.state, policy):
            return
        if (following := next_run_ms(policy, now)) != planned:
            command = AdvancePolicy(now, policy.name, policy.revision, following)
            await self._replicator.submit(command)

    async def cover(self) -> None:
        """Returns once the volumes of this moment are up to date. Raises CurveError."""
        async with self._lock:
            state = self._replicator.state
            revisions = [each.revision for each in state.policies.values()]
            ids, state.unmatched = state.unmatched, set()
            if revisions != self._revisions:
                ids.update(state.plain_ids, state.trash)
            self._revisions = None
            if state.policies or state.snapshots.policy_names():
                outdated = [i async for i in in_slices(sorted(ids)) if _is_outdated(state, i)]
                for start in range(0, len(outdated), _VOLUMES_AT_ONCE):
                    batch = tuple(outdated[start : start + _VOLUMES_AT_ONCE])
                    await self._replicator.submit(CoverVolumes(clock.now_ms(), batch))
            self._revisions = revisions


def _is_outdated(state: MetaState, volume_id: int) -> bool:
    volume = state.volumes.get(volume_id)
    return volume is not None and not volume.hidden and covered(state, volume, 0) is not volume
