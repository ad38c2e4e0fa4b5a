"""What the workers have last found in the repositories of mirrors, and how well each mirror is.

Only the leader's memory has the sightings; the workers repeat them to a new leader. Thread: the
asyncio loop.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from typing import NamedTuple

from curve_py.base import clock
from curve_py.base.command_text import command_text
from curve_py.base.supervisor import wait_for
from curve_py.errors import ErrorKind
from curve_py.proto.mirror_pb2 import MirrorGap, MirrorSighting
from curve_py.rules.health.findings import MIRROR_GRACE_SECONDS, MIRROR_LAG_INTERVALS
from metaserver.domain.transfers import is_paused
from metaserver.features.mirrors.gaps import applied_round, own_gaps, peer_gaps
from metaserver.features.mirrors.records import Mirror, MirrorRole, Round
from metaserver.features.transfers.records import Progress
from metaserver.features.transfers.workers import Workers
from metaserver.features.volumes.records import Volume
from metaserver.service.passes import until
from metaserver.service.replicator import Replicator

STATES = ("ok", "lagging", "split", "stopped", "failing", "incomplete", "unknown")
_SKEW_MS_MAX = 1000 * MIRROR_GRACE_SECONDS
_HURRIED_SECONDS_MIN = 0.5


class Verdict(NamedTuple):
    state: str
    problem: str = ""
    remedy: str = ""
    kind: str = ErrorKind.CONFLICT.value


def _lag_ms_max(mirror: Mirror) -> int:
    return 1000 * (MIRROR_LAG_INTERVALS * mirror.schedule.every_seconds + MIRROR_GRACE_SECONDS)


def _has_lost_standby(mirror: Mirror) -> bool:
    """Whether no standby has been seen since a forced promotion."""
    is_promoted = mirror.role is MirrorRole.PRIMARY and mirror.since_ms != mirror.created_at_ms
    return is_promoted and not mirror.synced_at_ms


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

    def note(self, mirror: Mirror, found: MirrorSighting) -> None:
        if mirror.site not in self._found:
            sites = {each.site for each in self._replicator.state.mirrors.values()}
            for table in (self._found, self._woken_at_ms, self._news):
                for site in table.keys() - sites:
                    del table[site]
        self._found[mirror.site] = found

    async def wait(self, mirror: Mirror, found: MirrorSighting, seconds: float) -> None:
        """For the worker, until it is woken. It looks more often while a trouble is recent."""
        self.note(mirror, found)
        woken_at_ms, now = self._woken_at_ms.get(mirror.site, 0), clock.now_ms()
        hurried = max(_HURRIED_SECONDS_MIN, (now - woken_at_ms) / 4000)
        if hurried < seconds and self.verdict(mirror).state != "ok":
            seconds = hurried
        if not found.after_ms <= woken_at_ms <= now:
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

    def _has_worker(self, mirror: Mirror) -> bool:
        task = self._replicator.state.transfers.open[mirror.transfer_id]
        return bool(self._workers.view(task)[1])

    def is_stalled(self, mirror: Mirror) -> bool:
        """Whether a primary would not send a round that is due."""
        found = self.of(mirror)
        is_held = found.state or (found.peer_role and found.problem)
        return bool(is_held or self.progress(mirror).error or self.stop(mirror))

    def _standby_round(self, mirror: Mirror) -> Round | None:
        """A side that has handed over speaks of the other one, until that is promoted."""
        found, head = self.of(mirror), mirror.head
        has_handed_over = head and head.final and not mirror.is_handed_over
        if mirror.is_sending or (has_handed_over and found.peer_role == MirrorRole.STANDBY):
            return applied_round(mirror, found) if found.peer_role == MirrorRole.STANDBY else None
        return mirror.complete if mirror.role is MirrorRole.STANDBY else None

    def synced_at_ms(self, mirror: Mirror) -> int:
        """The time of the standby's data; 0 if it has none. Without a sighting, the last known."""
        if mirror.is_sending and not self.of(mirror).after_ms:
            return mirror.synced_at_ms
        return applied.taken_at_ms if (applied := self._standby_round(mirror)) else 0

    def standby_at_ms(self, volume: Volume) -> int:
        """The time of the standby's data of one volume; 0 if none is known."""
        if (place := volume.mirror) is None:
            return 0
        applied = self._standby_round(self._replicator.state.mirrors[place.name])
        has_it = applied and any(part.key == place.key for part in applied.parts)
        return applied.taken_at_ms if applied and has_it else 0

    def is_lag_known(self, mirror: Mirror) -> bool:
        applied = self._standby_round(mirror)
        return applied is not None and applied.taken_at_ms <= clock.now_ms() + _SKEW_MS_MAX

    def lag_ms(self, mirror: Mirror) -> int:
        """The age of the standby's data, or else that of the mirror. It is 0 only in a switch. If
        that lasts, the other side may have been promoted without the repository.
        """
        age_ms = max(1, abs(clock.now_ms() - (self.synced_at_ms(mirror) or mirror.created_at_ms)))
        return 0 if self._is_in_switch(mirror) and age_ms <= _lag_ms_max(mirror) else age_ms

    def _is_in_switch(self, mirror: Mirror) -> bool:
        """Whether both sides are seen to have the final round, and neither may write."""
        found, head = self.of(mirror), mirror.head
        is_handed = head is not None and head.final and applied_round(mirror, found) is head
        is_seen = found.settled and self._has_worker(mirror) and not self.progress(mirror).error
        return is_handed and is_seen and found.peer_role == mirror.role == MirrorRole.STANDBY

    def _is_late(self, mirror: Mirror) -> bool:
        """The data of a final round began to age when the other side was promoted."""
        lag_ms, found = self.lag_ms(mirror), self.of(mirror)
        if mirror.role is MirrorRole.PRIMARY and found.peer_is_final:
            lag_ms = min(lag_ms, clock.now_ms() - mirror.since_ms)
        elif mirror.head and mirror.head.final and found.peer_role == MirrorRole.PRIMARY:
            lag_ms = min(lag_ms, clock.now_ms() - max(mirror.since_ms, found.peer_since_ms))
        return lag_ms > _lag_ms_max(mirror)

    def gaps(self, mirror: Mirror) -> Iterator[MirrorGap]:
        if mirror.role is not MirrorRole.ENDING:
            yield from own_gaps(self._replicator.state, mirror)
            yield from peer_gaps(self._replicator.state, mirror, self.of(mirror))

    def verdict(self, mirror: Mirror) -> Verdict:
        if stop := self.stop(mirror):
            return stop
        found, progress = self.of(mirror), self.progress(mirror)
        if found.state:
            return Verdict(found.state, found.problem, found.remedy)
        if mirror.role is MirrorRole.ENDING:
            return Verdict("ok")
        is_late = self._is_late(mirror)
        if progress.error:
            state = "lagging" if is_late else "failing"
            problem, remedy = progress.error, progress.remedy
            if not found.after_ms and _has_lost_standby(mirror):
                problem = f"No cluster is known to follow it since its promotion. {problem}"
                remedy = (
                    f"{remedy} When the repository answers, "
                    + command_text(
                        "run `curve mirror resync {}` in the other cluster if that is still a "
                        "primary.",
                        mirror.name,
                    )
                ).strip()
            return Verdict(state, problem, remedy, progress.error_kind)
        if self.synced_at_ms(mirror) > clock.now_ms() + _SKEW_MS_MAX:
            problem = "Its newest round has a time in the future, so its age is not known."
            return Verdict("unknown", problem, "Set the clocks of both clusters' metaservers.")
        if is_late and self._is_in_switch(mirror):
            remedy = command_text("Finish the switch with `curve mirror promote {}`.", mirror.name)
            return Verdict("unknown", "The repository shows no cluster as the primary.", remedy)
        if not (is_late or (found.after_ms and self._has_worker(mirror))):
            return Verdict("unknown")
        if is_late or found.problem or not self.is_lag_known(mirror):
            return Verdict("lagging", found.problem, found.remedy)
        return Verdict("ok" if next(self.gaps(mirror), None) is None else "incomplete")

    def stop(self, mirror: Mirror) -> Verdict | None:
        state, name = self._replicator.state, mirror.name
        task = state.transfers.open[mirror.transfer_id]
        if self.is_of_copy(mirror):
            remedy = command_text(
                "Run `curve mirror disable {}`, which leaves the original's mirror alone.", name
            )
            return Verdict("stopped", "This cluster is a copy of the one that has it.", remedy)
        if mirror.halted:
            keep = command_text("`curve mirror promote {} --force` keeps this cluster's data", name)
            if mirror.role is MirrorRole.STANDBY:
                keep = command_text(
                    "`curve mirror disable {}` frees the volumes, perhaps in mid-round", name
                )
            take = command_text(
                "`curve mirror resync {}` takes the data of the other cluster", name
            )
            return Verdict("stopped", mirror.halted, f"{take}, if that is the primary. {keep}.")
        if is_paused(state, task.remote):
            remedy = command_text("If you trust its repository, run `curve backup adopt {}`.", name)
            return Verdict("stopped", "The key that has set it up was revoked.", remedy)
        if not task.is_active:
            remedy = "Repeat `curve mirror enable` or `curve mirror follow`."
            return Verdict("stopped", task.progress.error, remedy)
        if mirror.role is MirrorRole.RESYNCING:
            remedy = command_text("If it was interrupted, repeat `curve mirror resync {}`.", name)
            return Verdict("stopped", "A resync has not finished.", remedy)
        if mirror.role is MirrorRole.ENDING and (error := self.progress(mirror).error):
            remedy = command_text(
                "`curve mirror disable {} --force` ends it without the repository.", name
            )
            return Verdict("stopped", error, remedy)
        return None
