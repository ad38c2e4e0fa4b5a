"""The leader's duty that copies snapshots with many clones (commands/image_copies.py says why).

It makes one copy at a time, and nothing waits for it. Invariant: a hidden volume exists only while
this duty writes to it. A copy that was interrupted, by an error or a change of leader, is deleted
and begun again. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import logging
import secrets
from collections.abc import Coroutine
from typing import Any

from curve_py.base import clock
from curve_py.errors import CurveError, NoSpaceError, NotFoundError, NotLeaderError
from metaserver.domain.layer_ports import ImageCopier
from metaserver.domain.state import MetaState
from metaserver.features.snapshots.commands import image_copies as policy
from metaserver.features.snapshots.commands.image_copies import BeginImageCopy
from metaserver.features.snapshots.commands.snapshots import (
    BeginSnapshots,
    DiscardHidden,
    NewSnapshot,
)
from metaserver.features.snapshots.taking import VolumeSnapshots
from metaserver.features.volumes.records import Volume
from metaserver.service.metaserver import Metaserver
from metaserver.service.passes import PASS_SECONDS, Pace, on_change, repeat

_log = logging.getLogger(__name__)

FILL_PERCENT_MAX = 80  # of the stores that get a copy; the rest is for the users' own data
_RETRY_SECONDS = 60.0
_SNAPSHOT_SECONDS = 60.0
_CANDIDATE_COUNT = 16


class ImageCopies:
    """One per process; `run` is a duty of the leader."""

    def __init__(
        self, metaserver: Metaserver, snapshots: VolumeSnapshots, copier: ImageCopier
    ) -> None:
        self._meta = metaserver
        self._replicator = metaserver.replicator
        self._snapshots = snapshots
        self._copier = copier

    @property
    def _state(self) -> MetaState:
        return self._replicator.state

    async def run(self) -> None:
        paused_until: dict[int, float] = {}  # by snapshot

        async def one_pass() -> Pace:
            nonlocal paused_until
            await self._discard_unfinished()
            now = clock.monotonic()
            paused_until = {i: until for i, until in paused_until.items() if until > now}
            crowded = (s for s in self._crowded() if s.volume_id not in paused_until)
            if (snapshot := next(crowded, None)) is None:
                return on_change(pause_seconds=PASS_SECONDS)
            if not await self._try_copy(snapshot):
                paused_until[snapshot.volume_id] = clock.monotonic() + _RETRY_SECONDS
            return Pace()

        await repeat(one_pass, self._replicator.watches.everything())

    async def _discard_unfinished(self) -> None:
        volumes = self._state.volumes
        for volume_id in [i for i in self._state.snapshots.hidden if not volumes[i].snapshot]:
            await self._replicator.submit(DiscardHidden(volume_id))

    def _crowded(self) -> list[Volume]:
        state = self._state
        parents = map(state.volumes.get, state.lineage.with_children(policy.CLONES_PER_PLACEMENT))
        # While a snapshot loads, all of it counts as data, and reading that fetches it.
        loaded = (each for each in parents if each and not state.load_of(each.volume_id))
        return [each for each in loaded if policy.is_crowded(state, each)]

    async def _try_copy(self, snapshot: Volume) -> bool:
        if len(policy.placements_of(self._state, snapshot)) > policy.copies_max(
            self._state, snapshot
        ):
            return False
        try:
            await self._copy(snapshot)
        except NotLeaderError:
            raise
        except CurveError as error:
            about = {"snapshot": snapshot.name, "error": str(error)}
            _log.info("an image is not copied now", extra=about)
            return False
        _log.info("image copied", extra={"snapshot": snapshot.name})
        return True

    async def _copy(self, snapshot: Volume) -> None:
        candidates = [secrets.choice(policy.COPY_PLACEMENTS) for _ in range(_CANDIDATE_COUNT)]
        placement_id = policy.best_placement(self._state, snapshot, candidates)
        self._check_space(policy.placed(self._state, snapshot, placement_id))
        command = BeginImageCopy(clock.now_ms(), snapshot.volume_id, placement_id)
        copy = await self._meta.change(command)
        await self._watch(self._copier.copy(snapshot.name, copy.name), copy)
        wanted = BeginSnapshots(0, 0, (NewSnapshot("", copy.volume_id, ""),), hidden=True)
        await self._snapshots.take(b"", wanted, _SNAPSHOT_SECONDS)

    async def _watch(self, copying: Coroutine[Any, Any, None], copy: Volume) -> None:
        """Runs the copy for as long as it is wanted and there is space for it."""
        task = asyncio.create_task(copying)
        try:
            while True:
                await asyncio.wait([task], timeout=PASS_SECONDS)
                # The copier opened the snapshot by name, so this check must also follow its end.
                if copy.copy_of not in self._state.volumes:
                    raise NotFoundError("The snapshot was deleted.")
                if task.done():
                    return task.result()
                self._check_space(copy)
        finally:
            # Not awaited: it detaches through the metaservers, and this one may be stepping down.
            task.cancel()
            task.add_done_callback(lambda _: task.cancelled() or task.exception())

    def _check_space(self, copy: Volume) -> None:
        for store_id in policy.stores_of(self._state, copy):
            if heartbeat := self._meta.health.heartbeat(store_id):
                usage = heartbeat.report.usage
                taken_bytes = usage.used_bytes + usage.reserved_bytes
                if 100 * taken_bytes > FILL_PERCENT_MAX * usage.capacity_bytes:
                    raise NoSpaceError(f"A store is more than {FILL_PERCENT_MAX} % full.")
