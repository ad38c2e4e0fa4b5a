"""Measures the used space of projects and pools, and the I/O of projects.

One count serves all projects and all callers. The leader counts when a caller waits for it, and
otherwise seldom. Invariant: it counts only while there is a project or a quota of used space.
Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from curve_py.base import clock
from curve_py.base.supervisor import wait_for
from curve_py.base.types import name_prefix
from curve_py.errors import CurveTimeoutError, UnavailableError
from curve_py.proto.activity_pb2 import VolumeActivity
from curve_py.proto.meta_pb2 import NearLimit
from curve_py.proto.project_pb2 import ProjectUse
from curve_py.rules.health.findings import NEARLY_FULL_PERCENT
from metaserver.domain import quotas
from metaserver.domain.layer_ports import OwnerSpace, SpaceGateway
from metaserver.domain.quotas import Tenant
from metaserver.domain.state import MetaState
from metaserver.features.pools.records import Pool
from metaserver.features.projects.charges import Charges, charges_of, readers_of
from metaserver.features.projects.records import Project
from metaserver.features.space.counting import PoolCount, count_pool
from metaserver.service.acting_key import own_project, visible_pools, visible_projects
from metaserver.service.health import Health
from metaserver.service.passes import Pace, in_slices, repeat, until
from metaserver.service.replicator import Replicator

IO_RATES = ("read_iops", "write_iops", "read_bytes_per_second", "write_bytes_per_second")
Io = Mapping[tuple[str, int], Mapping[str, float]]  # by project and pool id, and by rate

REST_SECONDS_MIN = 10.0
_REST_FACTOR = 20  # times the duration of a count
_WAIT_SECONDS = 30.0  # for a count that is under way, and the next one
_READ_SECONDS = 1.0  # less than a client waits for one try
_READ_AGE_SECONDS = 1.0
_LOOK_SECONDS = 0.005
_HEARTBEAT_SECONDS = 1.2


@dataclass(slots=True)
class Count:
    began: float  # monotonic seconds, like the next
    ended: float = 0.0
    is_complete: bool = True  # False: no replica of some copyset has answered
    pools: dict[int, Charges] = field(default_factory=dict)
    owners: dict[int, OwnerSpace] = field(default_factory=dict)
    # Before it began: the sizes of the volumes, by pool id and by project.
    provisioned: Counter[int | str] = field(default_factory=Counter)

    @property
    def seconds(self) -> float:
        return self.ended - self.began

    def used_bytes(self, tenant: Tenant) -> int | None:
        """None for a pool that it has left out."""
        if isinstance(tenant, Project):
            return sum(each.by_prefix[tenant.name] for each in self.pools.values())
        return self.pools[tenant.pool_id].pool_bytes if tenant.pool_id in self.pools else None


def key_of(tenant: Tenant) -> int | str:
    return tenant.pool_id if isinstance(tenant, Pool) else tenant.name


class UsageMeter:
    """One per process; `run` is a duty of the leader."""

    def __init__(
        self,
        replicator: Replicator,
        health: Health,
        gateway: SpaceGateway,
        read_activity: Callable[[], Awaitable[Sequence[VolumeActivity]]],
    ) -> None:
        self._replicator = replicator
        self._health = health
        self._gateway = gateway
        self._read_activity = read_activity
        self._wanted = asyncio.Event()
        self._is_counting = False
        self._count: Count | None = None

    @property
    def last(self) -> Count | None:
        """None also if it has left out a pool, since a project was created after it."""
        count = self._count
        pool_ids = {each.pool_id for each in _counted_pools(self._replicator.state)}
        return count if count and pool_ids <= count.pools.keys() else None

    async def count_that(
        self, is_fresh: Callable[[Count], bool], seconds: float = _WAIT_SECONDS
    ) -> Count:
        """The last count if it is fresh, or else a later one. Raises CurveError."""

        def has_one() -> bool:
            if (count := self.last) and is_fresh(count):
                return True
            if not self._is_counting:
                self._wanted.set()
            return False

        if not await until(self._replicator, has_one, seconds, _LOOK_SECONDS):
            message = "The chunkservers have not counted the used space in time."
            raise CurveTimeoutError(message, "Try again. See: curve health")
        assert self._count is not None
        return self._count

    async def read(self) -> tuple[Count | None, Io]:
        """Recent figures for display. It does not wait for slow stores."""
        now = clock.monotonic()

        def is_recent(count: Count) -> bool:
            return now - count.ended < max(_READ_AGE_SECONDS, _REST_FACTOR * count.seconds)

        async def await_count() -> None:
            with contextlib.suppress(CurveTimeoutError):
                await self.count_that(is_recent, _READ_SECONDS)

        _, io = await asyncio.gather(await_count(), self.read_io())
        return self.last, io

    async def read_io(self) -> Io:
        state = self._replicator.state
        io: dict[tuple[str, int], dict[str, float]] = defaultdict(lambda: defaultdict(float))
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_READ_SECONDS):
                busy = await self._read_activity()
            async for each in in_slices(busy):
                if (record := state.stored_as(each.volume_id)) and not record.hidden:
                    for rate in IO_RATES:
                        io[name_prefix(record.name), record.pool_id][rate] += getattr(
                            each.rates, rate
                        )
        return io

    def near_quotas(self) -> list[NearLimit]:
        """For `curve health`. A project's key sees those of its project alone."""
        state, count = self._replicator.state, self.last
        tenants: list[Tenant] = [*visible_projects(state)]
        tenants += [] if own_project() else visible_pools(state)
        return [
            NearLimit(
                kind=f"{quotas.kind_of(each)}:{option}", subject=each.name, used=used, limit=limit
            )
            for each in tenants
            for option, used, limit in _quota_uses(state, each, count)
            if limit and 100 * used >= NEARLY_FULL_PERCENT * limit
        ]

    async def run(self) -> None:
        try:
            await repeat(self._one_pass)
        finally:
            self._count, self._is_counting = None, False

    async def _one_pass(self) -> Pace:
        seconds = self._count.seconds if self._count else 0.0
        await wait_for(self._wanted, max(REST_SECONDS_MIN, _REST_FACTOR * seconds))
        self._wanted.clear()
        self._is_counting = True
        self._count = await self._measure(self._replicator.state)
        self._is_counting = False
        return Pace(_LOOK_SECONDS if self._count else 0.1)

    async def _measure(self, state: MetaState) -> Count | None:
        if not (pools := _counted_pools(state)):
            return None
        count = Count(clock.monotonic())
        count.provisioned.update(
            {each.pool_id: state.provisioned_bytes[each.pool_id] for each in pools}
        )
        for (prefix, _), size_bytes in state.prefix_bytes.items():
            count.provisioned[prefix] += size_bytes
        found = await asyncio.gather(*(self._count_pool(state, each) for each in pools))
        count.is_complete = not any(each.uncounted for each in found)
        if not count.is_complete:
            try:
                self._health.check_heard(
                    [i for i, s in state.chunkservers.items() if not s.is_removed]
                )
            except UnavailableError:  # this leader is new, and the stores have yet to find it
                return None
        readers = await readers_of(state)
        for pool, each in zip(pools, found, strict=True):
            count.pools[pool.pool_id] = await charges_of(state, pool.pool_id, each.owners, readers)
            count.owners |= each.owners
        count.ended = clock.monotonic()
        return count

    async def _count_pool(self, state: MetaState, pool: Pool) -> PoolCount:
        """The copysets of a new pool can have data before a heartbeat has reported them."""
        found = await count_pool(state, self._health.heard(), self._gateway, pool)
        if None in found.uncounted.values() and state.volume_count(pool.pool_id):
            await asyncio.sleep(_HEARTBEAT_SECONDS)
            return await count_pool(state, self._health.heard(), self._gateway, pool)
        return found


def _counted_pools(state: MetaState) -> list[Pool]:
    return [p for p in state.pools.values() if state.projects or p.settings.used_quota_bytes]


def _quota_uses(
    state: MetaState, tenant: Tenant, count: Count | None
) -> Iterator[tuple[str, int, int]]:
    """The option, the use and the limit. The sizes in a pool have the finding `pool_near_limit`."""
    settings = tenant.settings
    if isinstance(tenant, Project):
        yield "quota", quotas.provisioned_bytes(state, tenant), settings.quota_bytes
    yield "volume-quota", quotas.volume_count(state, tenant), settings.volume_quota
    if count and (used_bytes := count.used_bytes(tenant)):
        yield "used-quota", used_bytes, settings.used_quota_bytes


def uses_of(state: MetaState, project: Project, count: Count | None, io: Io) -> list[ProjectUse]:
    """For each pool in which it has volumes or data, by name."""
    uses = []
    for pool in sorted(state.pools.values(), key=lambda each: each.name):
        place, charges = (project.name, pool.pool_id), count and count.pools.get(pool.pool_id)
        used_bytes = charges.by_prefix[project.name] if charges else None
        if state.prefix_counts[place] or used_bytes:
            use = ProjectUse(
                pool_name=pool.name,
                volume_count=state.prefix_counts[place],
                provisioned_bytes=state.prefix_bytes[place],
                used_bytes=used_bytes,
                **io.get(place, {}),
            )
            uses.append(use)
    return uses
