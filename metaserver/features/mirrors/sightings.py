"""What the workers have last found in the repositories of mirrors, and how well each mirror is.

Only the leader's memory has the sightings; the workers repeat them to a new leader. Thread: the
asyncio loop.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import NamedTuple

from curve_py import clock
from curve_py.errors import ErrorKind
from curve_py.proto.mirror_pb2 import MirrorSighting
from curve_py.rules.health.findings import MIRROR_GRACE_SECONDS, MIRROR_LAG_INTERVALS
from metaserver.domain.transfers import is_paused
from metaserver.features.mirrors.records import Mirror, MirrorRole
from metaserver.features.transfers.records import Progress
from metaserver.features.transfers.workers import Workers
from metaserver.service.passes import until, wait_for
from metaserver.service.replicator import Replicator

STATES = ("ok", "lagging", "split", "stopped")


class Verdict(NamedTuple):
    state: str
    problem: str = ""
    remedy: str = ""
    kind: str = ErrorKind.CONFLICT.value


class Sightings:
    """One per process."""

    def __init__(
        self, replicator: Replicator, workers: Workers, copied_at_ms: Callable[[], int]
    ) -> None:
        self.copied_at_ms = copied_at_ms
        self._replicator = replicator
        self._workers = workers
        self._found: dict[str, MirrorSighting] = {}  # by site, like the next two
        self._woken_at_ms: dict[str, int] = {}
        self._news: dict[str, asyncio.Event] = {}

    def of(self, mirror: Mirror) -> MirrorSighting:
        """One from before the mirror's present role says nothing."""
        found = self._found.get(mirror.site)
        return found if found and found.after_ms > mirror.since_ms else MirrorSighting()

    def is_of_copy(self, mirror: Mirror) -> bool:
        return mirror.copied_at_ms != self.copied_at_ms()

    def wake(self, mirror: Mirror) -> None:
        """Has the worker look at the mirror and its repository at once."""
        self._woken_at_ms[mirror.site] = clock.now_ms()
        if news := self._news.pop(mirror.site, None):
            news.set()

    async def wait(self, mirror: Mirror, found: MirrorSighting, seconds: float) -> None:
        """For the worker, until it is woken."""
        if mirror.site not in self._found:
            sites = {each.site for each in self._replicator.state.mirrors.values()}
            for table in (self._found, self._woken_at_ms, self._news):
                for site in table.keys() - sites:
                    del table[site]
        self._found[mirror.site] = found
        if not found.after_ms <= self._woken_at_ms.get(mirror.site, 0) <= clock.now_ms():
            await wait_for(self._news.setdefault(mirror.site, asyncio.Event()), seconds)

    async def fresh(self, mirror: Mirror, seconds: float) -> MirrorSighting | None:
        """A sighting that the worker begins after this call, or None if none comes in time."""
        asked_at_ms = clock.now_ms()
        self.wake(mirror)
        has_come = await until(
            self._replicator, lambda: self.of(mirror).after_ms > asked_at_ms, seconds
        )
        return self.of(mirror) if has_come else None

    def progress(self, mirror: Mirror) -> Progress:
        return self._workers.view(self._replicator.state.transfers.open[mirror.transfer_id])[2]

    def lag_ms(self, mirror: Mirror) -> int:
        """The age of the standby's data. It does not age while neither side may write."""
        is_at_rest = mirror.head is not None and mirror.head.final and mirror.current is None
        if mirror.role is MirrorRole.ENDING or (is_at_rest and self._has_no_primary(mirror)):
            return 0
        return max(0, clock.now_ms() - (mirror.synced_at_ms or mirror.created_at_ms))

    def _has_no_primary(self, mirror: Mirror) -> bool:
        found = self.of(mirror)
        return found.peer_role == MirrorRole.STANDBY and found.settled

    def verdict(self, mirror: Mirror) -> Verdict:
        if stop := self._stop(mirror):
            return stop
        found, progress = self.of(mirror), self.progress(mirror)
        limit_ms = 1000 * (
            MIRROR_LAG_INTERVALS * mirror.schedule.every_seconds + MIRROR_GRACE_SECONDS
        )
        is_late = min(self.lag_ms(mirror), clock.now_ms() - mirror.since_ms) > limit_ms
        state = found.state or ("lagging" if is_late else "ok")
        if progress.error and not found.state:
            return Verdict(state, progress.error, progress.remedy, progress.error_kind)
        return Verdict(state, found.problem, found.remedy)

    def _stop(self, mirror: Mirror) -> Verdict | None:
        state, name = self._replicator.state, mirror.name
        task = state.transfers.open[mirror.transfer_id]
        if self.is_of_copy(mirror):
            remedy = f"Run `curve mirror disable {name}`, which leaves the original's mirror alone."
            return Verdict("stopped", "This cluster is a copy of the one that has it.", remedy)
        if mirror.halted:
            keep = f"`curve mirror promote {name} --force` keeps this cluster's data"
            if mirror.role is MirrorRole.STANDBY:
                keep = f"`curve mirror disable {name}` frees the volumes, perhaps in mid-round"
            take = f"`curve mirror resync {name}` takes the data of the other cluster"
            return Verdict("stopped", mirror.halted, f"{take}, if that is the primary. {keep}.")
        if is_paused(state, task.remote):
            remedy = f"If you trust its repository, run `curve backup adopt {name}`."
            return Verdict("stopped", "The key that has set it up was revoked.", remedy)
        if not task.is_active:
            remedy = "Repeat `curve mirror enable` or `curve mirror follow`."
            return Verdict("stopped", task.progress.error, remedy)
        if mirror.role is MirrorRole.RESYNCING:
            remedy = f"If it was interrupted, repeat `curve mirror resync {name}`."
            return Verdict("stopped", "A resync has not finished.", remedy)
        if mirror.role is MirrorRole.ENDING and (error := self.progress(mirror).error):
            remedy = f"`curve mirror disable {name} --force` ends it without the repository."
            return Verdict("stopped", error, remedy)
        return None
