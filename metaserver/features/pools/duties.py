"""Creates pools, lets them grow on request and when disks are added, and forms their copysets.

The leader places the copysets, commits that as their genesis (R1, R16), and then forms them on
their chunkservers. Thread: the asyncio loop; placement runs in a worker thread.
"""

from __future__ import annotations

import asyncio
import logging
import secrets
from collections import Counter
from collections.abc import Callable, Coroutine
from dataclasses import replace
from functools import partial
from typing import Any

from curve_py.base import clock
from curve_py.base.types import COPYSETS_MAX
from curve_py.errors import CurveError, InvalidError, NoPlacementError, NotFoundError
from metaserver.domain.disks import count_disks, on_found_disks
from metaserver.domain.health_view import StoreState
from metaserver.domain.placement import ImpossiblePlacementError, Placement, count_domains, place
from metaserver.domain.pool_names import check_name_is_free
from metaserver.domain.ports import ChunkserverGateway, Genesis, UnreachableError
from metaserver.domain.state import MetaState
from metaserver.features.chunkservers.commands.lives import domains_after_drain
from metaserver.features.chunkservers.foreign_stores import ForeignStores, foreign_error
from metaserver.features.chunkservers.peers import Peers
from metaserver.features.chunkservers.records import Chunkserver, ChunkserverLife
from metaserver.features.pools.commands import (
    CLASS_REMEDY,
    ConfirmFormed,
    CreatePool,
    GrowPool,
    UpdatePool,
)
from metaserver.features.pools.growth import advised_count, growth_of, implied_growth, neighbours
from metaserver.features.pools.locality import default_locality
from metaserver.features.pools.protection import check_replica_count
from metaserver.features.pools.records import (
    NO_SETTINGS,
    FailureDomain,
    Growth,
    Locality,
    Pool,
    PoolSettings,
)
from metaserver.service.metaserver import Metaserver
from metaserver.service.passes import Pace, every, on_change, repeat, soon
from metaserver.service.replicator import Replicator

_log = logging.getLogger(__name__)

VOLUME_IDS_AT_ONCE = 4096  # of one pool, one after the other
_LOOKS_PER_DELAY = 10


class Pools:
    """One per process; `keep_growing` is a duty of the leader."""

    def __init__(
        self, metaserver: Metaserver, foreign_stores: ForeignStores, grow_after_seconds: float
    ) -> None:
        self._meta = metaserver
        self._replicator = metaserver.replicator
        self._health = metaserver.health
        self._foreign_stores = foreign_stores
        self._grow_after_seconds = grow_after_seconds
        self._running: dict[bytes, asyncio.Task[Pool]] = {}  # by request
        self._growing = asyncio.Lock()

    async def _once(self, request_id: bytes, work: Callable[[], Coroutine[Any, Any, Pool]]) -> Pool:
        """Placement may take longer than a client's try, so the work goes on if the caller gives
        up. A retry with the same request id joins it.
        """
        task = self._running.get(request_id)
        if task is None:
            task = self._running[request_id] = asyncio.create_task(work())
            task.add_done_callback(partial(self._ended, request_id))
        return await asyncio.shield(task)

    def _ended(self, request_id: bytes, task: asyncio.Task[Pool]) -> None:
        del self._running[request_id]
        if not task.cancelled():
            task.exception()  # perhaps nobody waits for it any more

    # --- Creation -------------------------------------------------------------------------------

    async def create(
        self,
        wanted: CreatePool,
        count: int,
        domain: FailureDomain | None,
        locality: Locality | None = None,
    ) -> Pool:
        """Places `count` copysets (0: the advised count) and commits `wanted` with them."""
        if count:
            _check_count(count)
        check_replica_count(wanted.replica_count)
        return await self._once(
            wanted.request_id, partial(self._create, wanted, count, domain, locality)
        )

    async def _create(
        self,
        wanted: CreatePool,
        count: int,
        domain: FailureDomain | None,
        locality: Locality | None,
    ) -> Pool:
        state = await self._replicator.read_barrier()
        command = replace(wanted, growth=Growth.UNSTATED)  # answered from memory, or refused
        if wanted.request_id not in state.remembered and state.pool_of_name(wanted.name) is None:
            check_name_is_free(state, wanted.name)
            up = self._chunkservers_up(state, wanted.settings)
            growth = wanted.growth
            if not count:
                count = advised_count(up, wanted.replica_count, neighbours(state, wanted.settings))
                growth = Growth.AUTOMATIC if growth is Growth.UNSTATED else growth
            placement = await self._place(
                wanted.settings, count, wanted.replica_count, domain, Counter()
            )
            command = replace(
                wanted,
                failure_domain=placement.failure_domain,
                stores=placement.stores,
                placements=placement.copysets,
                # The first pool takes the ids between those of the others.
                volume_ids=VOLUME_IDS_AT_ONCE if state.pools else 0,
                growth=Growth.UNSTATED if growth is implied_growth(count) else growth,
                locality=locality or default_locality(state, placement),
            )
        return await self._meta.change(command)

    # --- Growth ---------------------------------------------------------------------------------

    async def grow(self, request_id: bytes, name: str, count: int, growth: Growth) -> Pool:
        """Appends copysets until the pool has `count`, and sets its growth unless that is UNSTATED.

        `count` 0 is the advised count, or the present one if `growth` is MANUAL.
        """
        if count:
            _check_count(count)
        return await self._once(request_id, partial(self._grow, request_id, name, count, growth))

    async def _grow(self, request_id: bytes, name: str, count: int, growth: Growth) -> Pool:
        async with self._growing:
            state = await self._replicator.read_barrier()
            pool = state.pool_of_name(name)
            if pool is None:
                raise NotFoundError(f"There is no pool '{name}'.", "See: curve pool list")
            command = GrowPool(request_id, pool.pool_id, growth)
            if request_id not in state.remembered:
                if not count and growth is not Growth.MANUAL:
                    count = self._advised(state, pool)
                if count and count != pool.copyset_count:
                    command = await self._with_copysets(command, pool, count)
                elif growth in (Growth.UNSTATED, growth_of(pool)):
                    return pool
            await self._meta.change(command)
            return self._replicator.state.pools[pool.pool_id]

    async def _with_copysets(self, command: GrowPool, pool: Pool, count: int) -> GrowPool:
        if count < pool.copyset_count:
            raise InvalidError(
                f"Pool '{pool.name}' has {pool.copyset_count} copysets, and a pool cannot shrink.",
                "Name a higher number, or create another pool.",
            )
        state = self._replicator.state
        held = Counter(store for copyset in state.copysets_of(pool) for store in copyset.replicas)
        placement = await self._place(
            pool.settings,
            count - pool.copyset_count,
            pool.replica_count,
            pool.failure_domain,
            held,
        )
        return replace(
            command,
            first_index=pool.copyset_count,
            stores=placement.stores,
            placements=placement.copysets,
        )

    async def keep_growing(self) -> None:
        """Grows each automatic pool once its advised count has been the same for a while, so that
        disks that are added together all get new copysets.
        """
        seen: dict[int, tuple[int, float]] = {}  # by pool: the advised count, and since when
        complaints: dict[int, str] = {}

        async def one_pass() -> None:
            nonlocal seen
            now = clock.monotonic()
            seen = {
                pool_id: seen[pool_id] if seen.get(pool_id, (0, now))[0] == count else (count, now)
                for pool_id, count in self._too_small().items()
            }
            for pool_id, (count, since) in seen.items():
                if now - since < self._grow_after_seconds:
                    continue
                name = self._replicator.state.pools[pool_id].name
                try:
                    await self._grow(b"", name, count, Growth.UNSTATED)
                    _log.info("a pool grows", extra={"pool": name, "copysets": count})
                except CurveError as error:
                    if complaints.get(pool_id) != error.message:
                        complaints[pool_id] = error.message
                        _log.warning(
                            "a pool cannot grow", extra={"pool": name, "error": str(error)}
                        )
                break  # the advice for the other pools depends on this one

        await every(self._grow_after_seconds / _LOOKS_PER_DELAY, one_pass)

    def _too_small(self) -> dict[int, int]:
        """The advised count of each automatic pool that has fewer copysets, by pool id."""
        state = self._replicator.state
        disks = list(state.chunkservers.values())
        if any(disk.maintenance_until_ms for disk in disks):
            return {}
        if any(self._health.state_of(disk.store_id) is StoreState.UNKNOWN for disk in disks):
            return {}
        return {
            pool.pool_id: count
            for pool in state.pools.values()
            if growth_of(pool) is Growth.AUTOMATIC
            and not pool.unformed
            and (count := self._advised(state, pool)) > pool.copyset_count
        }

    def _advised(self, state: MetaState, pool: Pool) -> int:
        others = neighbours(state, pool.settings, pool.pool_id)
        count = advised_count(
            self._chunkservers_up(state, pool.settings), pool.replica_count, others
        )
        return max(count, pool.copyset_count)

    async def narrow(self, drained: Chunkserver) -> None:
        """Records that an operator has accepted the risk of this drain. No replica could leave the
        store otherwise, because the failure domain is a rule (R26).
        """
        reason = f"The risk of draining chunkserver {drained.data_address} was accepted."
        for pool, _, level in list(domains_after_drain(self._replicator.state, drained)):
            command = UpdatePool(b"", pool.name, NO_SETTINGS, (), failure_domain=level.value)
            await self._meta.settle(partial(self._replicator.submit, command, reason))

    # --- Placement ------------------------------------------------------------------------------

    async def _place(
        self,
        settings: PoolSettings,
        count: int,
        replica_count: int,
        domain: FailureDomain | None,
        held: Counter[bytes],
    ) -> Placement:
        state = self._replicator.state
        self._check_nothing_earlier(state, self._chunkservers_up(state, PoolSettings()))
        up = self._chunkservers_up(state, settings)
        found = self._health.found_disks()
        if count_disks(known := [*on_found_disks(up, found).values()], found) >= replica_count:
            up = known
        if domain is None:  # a host that is down for a moment must not weaken a pool for good
            domain = _promised_domain(state, settings, replica_count)
        try:
            return await asyncio.to_thread(
                place, up, count, replica_count, domain, secrets.randbits(63), held
            )
        except ImpossiblePlacementError as error:
            if settings.disk_class:
                message = f"With the disk class '{settings.disk_class}', {error}"
                raise NoPlacementError(message, f"{CLASS_REMEDY} They must be up.") from None
            remedy = "Start more chunkservers, or ask for fewer replicas."
            if held:
                remedy = "Only chunkservers that are up count. Start those that are down."
            elif domain in (FailureDomain.ZONE, FailureDomain.SERVER):
                remedy = (
                    f"Only chunkservers that are up count. Start some with another `{domain}`, "
                    "or ask for a narrower failure domain, which protects against less."
                )
            raise NoPlacementError(str(error), remedy) from None

    def _chunkservers_up(self, state: MetaState, settings: PoolSettings) -> list[Chunkserver]:
        """Those in service. Raises UnavailableError as long as a new leader cannot know them."""
        in_service = {
            store_id: chunkserver
            for store_id, chunkserver in state.chunkservers.items()
            if chunkserver.life is ChunkserverLife.IN_SERVICE
        }
        self._health.check_heard(in_service)
        return [
            chunkserver
            for store_id, chunkserver in in_service.items()
            if self._health.state_of(store_id) is StoreState.UP and settings.accepts(chunkserver)
        ]

    def _check_nothing_earlier(self, state: MetaState, up: list[Chunkserver]) -> None:
        """Raises ConflictError if a chunkserver has copysets that this state never made. The pool
        would get their ids, and its volumes those, and the data, of earlier ones (R1, R12).
        """
        if not state.pools and (foreign := self._foreign_stores.addresses()):
            raise foreign_error(foreign[0])  # the operator probably needs a restore
        for chunkserver in up:
            heartbeat = self._health.heartbeat(chunkserver.store_id)
            unknown = heartbeat.replicas.keys() - state.copysets.keys() if heartbeat else ()
            if any(copyset_id >> 32 not in state.deleted_pools for copyset_id in unknown):
                raise foreign_error(chunkserver.data_address)


def _promised_domain(state: MetaState, settings: PoolSettings, count: int) -> FailureDomain | None:
    """The widest that the chunkservers in service allow, if that is a zone or a server."""
    disks = [each for each in state.chunkservers.values() if settings.accepts(each)]
    levels = FailureDomain.ZONE, FailureDomain.SERVER
    return next((level for level in levels if count_domains(disks, level) >= count), None)


def _check_count(count: int) -> None:
    if not 1 <= count <= COPYSETS_MAX or count & (count - 1):
        raise InvalidError(f"A pool has 1, 2, 4, ... {COPYSETS_MAX} copysets, not {count}.")


class Forming:
    def __init__(self, replicator: Replicator, gateway: ChunkserverGateway, peers: Peers) -> None:
        self._replicator = replicator
        self._gateway = gateway
        self._peers = peers

    async def run(self) -> None:
        """R1: what was committed as genesis is formed on its chunkservers, and on nobody else."""

        async def one_pass() -> Pace:
            state = self._replicator.state
            formed = await asyncio.gather(
                *(
                    self._form(pool, store, genesis)
                    for pool in state.pools.values()
                    for store, genesis in _genesis_by_store(state, pool).items()
                    # R1: its copysets may have other members by now.
                    if not state.chunkservers[store].is_removed
                )
            )
            return on_change() if all(formed) else soon()

        await repeat(one_pass, self._replicator.watches.servers())

    async def _form(self, pool: Pool, store_id: bytes, genesis: list[Genesis]) -> bool:
        chunkserver = self._replicator.state.chunkservers[store_id]
        if not await self._peers.ensure(chunkserver):
            return False
        try:
            formed = await self._gateway.form_copysets(chunkserver.admin_address, store_id, genesis)
        except UnreachableError as error:
            self._peers.complain(store_id, "copysets are not formed yet", error)
            return False
        if not all(record.copyset_id in formed for record in genesis):
            return False
        await self._replicator.submit(ConfirmFormed(pool.pool_id, store_id))
        return True


def _genesis_by_store(state: MetaState, pool: Pool) -> dict[bytes, list[Genesis]]:
    """For each unformed store. R1: the copysets from before the pool's last growth are left out,
    because their members may have changed since their own genesis.
    """
    found: dict[bytes, list[Genesis]] = {store: [] for store in pool.unformed}
    for copyset in state.copysets_of(pool, pool.previous_count) if found else ():
        genesis = Genesis(copyset.copyset_id, copyset.replicas, copyset.preferred_leader)
        for store in found.keys() & copyset.replicas:
            found[store].append(genesis)
    return found
