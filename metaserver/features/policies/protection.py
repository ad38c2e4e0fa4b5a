"""Judges how well each volume is protected, from the state alone: it opens no repository.

A page judges all volumes that its filters admit, and reads the snapshots only of those that it
lists. Thread: the asyncio loop.
"""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import AsyncIterator, Callable, Container, Iterator, Sequence
from dataclasses import dataclass, field

from curve_py.base import clock
from curve_py.base.types import CLAIM_LABEL, name_prefix
from curve_py.errors import InvalidError, NotFoundError
from curve_py.proto import policy_pb2 as pb
from curve_py.records.policies import PROTECTION_STATES as STATES
from curve_py.rules.selection import Selection, is_selector
from metaserver.domain.key_scope import mirror_in_scope
from metaserver.domain.snapshot_index import By, common_ids
from metaserver.domain.state import MetaState
from metaserver.features.mirrors.sightings import Sightings
from metaserver.features.policies.commands.policies import need_policy
from metaserver.features.policies.troubles import find_suspects, schedule_trouble, uncovered_trouble
from metaserver.features.transfers.workers import Workers
from metaserver.features.volumes.records import Volume, facts_of
from metaserver.service.acting_key import acting_key, own_project, visible_ids
from metaserver.service.passes import in_slices

PAGE_MAX = 1000
_ID_END = 2**50  # ids are larger after a restore, and a cursor must fit a JavaScript number


@dataclass
class Protection:
    """For one request."""

    _state: MetaState
    _workers: Workers
    _sightings: Sightings
    _damaged: Container[str]  # backups, as VOLUME@ID
    _mirror_problems: dict[str, str] = field(default_factory=dict)  # by mirror

    async def page(self, request: pb.ListProtectionRequest) -> pb.ProtectionList:
        """A cursor holds the id and the state of a page's last volume. Raises CurveError."""
        if request.state not in ("", *STATES):
            message = f"There is no state {request.state!r:.80}."
            raise InvalidError(message, f"Give one of: {', '.join(STATES)}.")
        after, limit = divmod(request.after, len(STATES))[::-1], request.limit or PAGE_MAX
        counts: Counter[str] = Counter(dict.fromkeys(STATES, 0))
        later = []
        ids, matches = list(self._admitted(request)), _matcher(request.search)
        suspects = set(await find_suspects(self._state, self._workers) if ids[1:] else ids)
        async for volume_id in in_slices(ids):
            volume = self._state.find_volume("", volume_id)
            if volume and matches(volume):
                verdict, reason = self._judge(volume, is_suspect=volume_id in suspects)
                counts[verdict] += 1
                place = STATES.index(verdict), volume_id % _ID_END
                if place > after and request.state in ("", verdict):
                    later.append((*place, volume_id, reason))
        answer = pb.ProtectionList(counts=counts, now_ms=clock.now_ms())
        listed = heapq.nsmallest(min(limit, PAGE_MAX), later)
        async for rank, short_id, volume_id, reason in in_slices(listed):
            if volume := self._state.find_volume("", volume_id):
                answer.volumes.append(self._row(volume, STATES[rank], reason))
            if len(later) > len(listed):
                answer.next = short_id * len(STATES) + rank
        return answer

    async def of_each(self, ids: Sequence[int]) -> AsyncIterator[tuple[Volume, str, int]]:
        """Each of these volumes that still exists, its state, and the time of its newest backup."""
        suspects = set(await find_suspects(self._state, self._workers))
        async for volume_id in in_slices(ids):
            if volume := self._state.find_volume("", volume_id):
                verdict, _ = self._judge(volume, is_suspect=volume_id in suspects)
                yield volume, verdict, self._backup_at_ms(volume)

    def _admitted(self, request: pb.ListProtectionRequest) -> Sequence[int]:
        state = self._state
        if request.pool_name and state.pool_of_name(request.pool_name) is None:
            message = f"There is no pool {request.pool_name!r:.80}."
            raise NotFoundError(message, "See: curve pool list")
        lists = [visible_ids(state, pool_name=request.pool_name)]
        if request.volume_name:
            lists.append([state.need_plain_volume(request.volume_name, 0, "protected").volume_id])
        elif request.policy and own_project() in ("", name_prefix(request.policy)):
            # For any other name, a project's key gets the same answer whether it exists or not.
            need_policy(state, request.policy)
        if request.policy:
            lists.append(state.snapshots.find(By.POLICY, request.policy))
        return common_ids(*lists)

    def _judge(self, volume: Volume, *, is_suspect: bool) -> tuple[str, str]:
        problem = next(self._schedule_problems(volume), "") if is_suspect else ""
        problem = problem or self._problem_of_copies(volume)
        if not (volume.schedules or volume.mirror):
            return "unprotected", problem
        if problem:
            return "failing", problem
        backs_up = not volume.is_standby and any(each.backup for each in volume.schedules)
        if not (backs_up or volume.mirror):
            return "snapshots_only", ""
        if self._sightings.standby_at_ms(volume) or (
            backs_up and self._has_scheduled_backup(volume)
        ):
            return "protected", ""
        return "pending", ""

    def _schedule_problems(self, volume: Volume) -> Iterator[str]:
        state = self._state
        for policy in filter(None, map(state.policies.get, volume.uncovered)):
            if trouble := uncovered_trouble(state, policy, volume):
                yield f"Policy '{policy.name}': {trouble.reason}"
        for each in () if volume.is_standby else volume.schedules:
            if trouble := schedule_trouble(state, self._workers, volume, each):
                subject = f"Policy '{each.policy}'" if each.policy else f"Schedule '{each.name}'"
                yield f"{subject}: {trouble.reason}"

    def _problem_of_copies(self, volume: Volume) -> str:
        if volume.last_backup and volume.last_backup.backup in self._damaged:
            return "The newest backup is damaged."
        if volume.mirror:
            if (name := volume.mirror.name) not in self._mirror_problems:
                self._mirror_problems[name] = self._mirror_problem(name)
            return self._mirror_problems[name]
        return ""

    def _mirror_problem(self, name: str) -> str:
        """The details can name any member, so they are only for the keys that see the mirror."""
        verdict, key = self._sightings.verdict(self._state.mirrors[name]), acting_key.get()
        if verdict.state == "ok" and not verdict.problem:
            return ""
        if key and not mirror_in_scope(self._state, key, name):
            return f"Mirror '{name}': It has a problem, which an admin of the cluster can see."
        return f"Mirror '{name}': {verdict.problem or f'Its state is {verdict.state}.'}"

    def _has_scheduled_backup(self, volume: Volume) -> bool:
        return any(e.backed_up_at_ms for e in volume.schedules) and self._backup_at_ms(volume) > 0

    def _backup_at_ms(self, volume: Volume) -> int:
        """Before version 11 of the log, only the schedules remember their backups."""
        if last := volume.last_backup:
            return 0 if last.backup in self._damaged else last.taken_at_ms
        bases = filter(None, (self._state.volumes.get(e.backed_up_id) for e in volume.schedules))
        return max((each.created_at_ms for each in bases), default=0)

    def _row(self, volume: Volume, verdict: str, reason: str) -> pb.VolumeProtection:
        state = self._state
        taken = (state.volumes[i] for i in state.snapshots.find(By.VOLUME_ID, volume.volume_id))
        intact = (each.created_at_ms for each in taken if not facts_of(each).damaged)
        return pb.VolumeProtection(
            volume_id=volume.volume_id,
            name=volume.name,
            pool=state.pools[volume.pool_id].name,
            claim=_claim(volume),
            state=verdict,
            reason=reason,
            snapshot_at_ms=max(intact, default=0),
            backup_at_ms=self._backup_at_ms(volume),
            verified_at_ms=max((each.verified_at_ms for each in volume.schedules), default=0),
            standby_at_ms=self._sightings.standby_at_ms(volume),
            policies=[each.policy for each in volume.schedules if each.policy],
            schedules=[each.name for each in volume.schedules if not each.policy],
            mirror=volume.mirror.name if volume.mirror else "",
            is_standby=volume.is_standby,
        )


def _matcher(search: str) -> Callable[[Volume], bool]:
    """Raises InvalidError for a bad selector."""
    if is_selector(search):
        wanted = Selection(None, [search])
        return lambda volume: wanted.admits_labels(dict(volume.labels))
    part = search.lower()
    return lambda volume: not part or part in f"{volume.name}\n{_claim(volume)}".lower()


def _claim(volume: Volume) -> str:
    return dict(volume.labels).get(CLAIM_LABEL, "")
