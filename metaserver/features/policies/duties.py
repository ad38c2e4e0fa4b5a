"""The leader's duty that keeps the volumes' schedules in step with the policies, and begins runs.

The snapshots and backups themselves are the work of the schedules. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping

from curve_py import clock
from metaserver.domain.key_scope import is_revoked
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
        self._version = -1  # of the state when the last complete pass began
        self._settings: object = None
        # By volume, the records that were up to date under those settings.
        self._checked: Mapping[int, object] = {}

    async def run(self) -> None:
        self._version = -1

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
        if is_waiting or is_revoked(self._replicator.state, policy.owner):
            return
        if (following := next_run_ms(policy, now)) != planned:
            command = AdvancePolicy(now, policy.name, policy.revision, following)
            await self._replicator.submit(command)

    async def cover(self) -> None:
        """Returns once the volumes of this moment are up to date. Raises CurveError."""
        async with self._lock:
            state = self._replicator.state
            version = state.counters.version
            if not (state.policies or state.snapshots.policy_names()):
                self._checked = {}
            elif version != self._version:
                ids = await self._outdated()
                for start in range(0, len(ids), _VOLUMES_AT_ONCE):
                    batch = tuple(ids[start : start + _VOLUMES_AT_ONCE])
                    await self._replicator.submit(CoverVolumes(clock.now_ms(), batch))
                self._version = version

    async def _outdated(self) -> list[int]:
        state, ids, checked = self._replicator.state, [], {}
        settings = [each.revision for each in state.policies.values()]
        before = self._checked if settings == self._settings else {}
        plain = state.volumes_after(0, state.plain_volume_count)
        async for volume_id in in_slices([*(each.volume_id for each in plain), *state.trash]):
            if (volume := state.volumes.get(volume_id)) is None:
                continue
            records = volume, state.shares.get(volume_id)
            if before.get(volume_id) == records or covered(state, volume, 0) is volume:
                checked[volume_id] = records
            else:
                ids.append(volume_id)
        self._settings, self._checked = settings, checked
        return ids
