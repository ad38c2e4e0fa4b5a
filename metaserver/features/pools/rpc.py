"""The RPCs about pools."""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any

from curve_py.base import clock
from curve_py.errors import InvalidError
from curve_py.proto import meta_pb2 as pb
from metaserver.api.convert import request_id_of, seconds_left
from metaserver.api.rpc import ADMINS, ALL, CLUSTER_ADMINS, MOUNTERS, Calls, rpc, to
from metaserver.api.tenant_settings import settings_from
from metaserver.domain import key_scope, quotas
from metaserver.domain.key_scope import forbid
from metaserver.domain.limits import check_pool_settings
from metaserver.domain.placement import Sharing, count_domains, find_sharing
from metaserver.domain.results import RefusedError
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.domain.tenant_settings import QUOTA_MAX
from metaserver.domain.ties import as_returned
from metaserver.domain.touches import VOLUME
from metaserver.features.access.records import KeyRecord
from metaserver.features.members.records import Member
from metaserver.features.pools import commands
from metaserver.features.pools.commands import CreatePool, DeletePool, UpdatePool, updated_pool
from metaserver.features.pools.duties import Pools
from metaserver.features.pools.growth import advised_count, growth_of, neighbours
from metaserver.features.pools.headroom import Headroom
from metaserver.features.pools.locality import locality_of
from metaserver.features.pools.protection import (
    check_enough_replicas,
    check_no_risk,
    check_replica_count,
    check_space,
    check_stores_break_ties,
    check_tie_breakers,
    implied_domain,
    stored_min_replicas,
)
from metaserver.features.pools.records import (
    DEFAULT_POOL,
    FailureDomain,
    Growth,
    Pool,
    PoolSettings,
)
from metaserver.features.pools.space import filling_of, raw_cost
from metaserver.service.acting_key import own_project, provisioned_bytes, visible_ids, visible_pools
from metaserver.service.health import Heard
from metaserver.service.metaserver import error_of
from metaserver.service.passes import until

_FORMING_SECONDS = 2.0  # that GrowPool waits for the new copysets


def _growth_of(request: pb.CreatePoolRequest | pb.GrowPoolRequest) -> Growth:
    if not request.HasField("auto_grow"):
        return Growth.UNSTATED
    return Growth.AUTOMATIC if request.auto_grow else Growth.MANUAL


def _settings_of(message: pb.PoolSettings) -> PoolSettings:
    settings, _ = settings_from(PoolSettings, message)
    if complaint := check_pool_settings(settings):
        raise InvalidError(complaint)
    return settings


def failure_domain_of(text: str) -> FailureDomain | None:
    if not text:
        return None
    try:
        return FailureDomain(text)
    except ValueError:
        raise InvalidError(f"'{text}' is no failure domain: zone, server or chunkserver.") from None


def _checked(state: MetaState, command: UpdatePool) -> Pool:
    """The pool as the update would leave it. Raises CurveError."""
    try:
        return updated_pool(state, command)
    except RefusedError as error:
        raise error_of(error.refusal) from None


def _with_min_replicas(state: MetaState, command: UpdatePool, replica_count: int) -> UpdatePool:
    """Gives the setting the form that the log has, and names it only if it changes."""
    others = tuple(name for name in command.changed if name != "min_replicas")
    without = replace(command, settings=replace(command.settings, min_replicas=0), changed=others)
    pool = _checked(state, replace(without, changed=()))
    stored = stored_min_replicas(command.settings.min_replicas, replica_count or pool.replica_count)
    if stored == pool.settings.min_replicas:
        return without
    return replace(command, settings=replace(command.settings, min_replicas=stored))


def automatic_headroom(state: MetaState, key: KeyRecord, request: Any) -> None:
    if not request.automatic or request.name:
        forbid(key, "open the headroom by hand")
    key_scope.check_writer(state, key, request)


@dataclass
class PoolCalls(Calls):
    _pools: Pools
    _metaservers: Sequence[Member]
    _headroom: Headroom
    _revoke_keys_if_missing: Callable[[str], Awaitable[None]]

    @rpc(CLUSTER_ADMINS)
    async def CreatePool(self, request: pb.CreatePoolRequest, _: Any) -> pb.Pool:
        replica_count, settings = request.replica_count or 3, _settings_of(request.settings)
        min_replicas = stored_min_replicas(settings.min_replicas, replica_count)
        unplaced = CreatePool(
            request_id=request_id_of(request.header),
            at_ms=clock.now_ms(),
            name=request.name or DEFAULT_POOL,
            replica_count=replica_count,
            failure_domain=FailureDomain.CHUNKSERVER,
            stores=(),
            placements=(),
            growth=_growth_of(request),
            settings=replace(settings, min_replicas=min_replicas),
        )
        domain = failure_domain_of(request.failure_domain)
        locality = locality_of(request.locality)
        if min_replicas:
            self._check_tie_breaking(unplaced.name)
        if not request.accept_risk:
            check_enough_replicas(unplaced.name, replica_count, breaks_ties=bool(min_replicas))
        await self._revoke_keys_if_missing(unplaced.name)  # A deletion may have left some.
        pool = await self._pools.create(unplaced, request.copyset_count, domain, locality)
        return self._pool_message(pool.pool_id)

    @rpc(CLUSTER_ADMINS)
    async def GrowPool(self, request: pb.GrowPoolRequest, context: Any) -> pb.Pool:
        pool = await self._pools.grow(
            request_id_of(request.header),
            request.name or DEFAULT_POOL,
            request.copyset_count,
            _growth_of(request),
        )
        await until(
            self._replicator,
            lambda: not self._state.pools[pool.pool_id].unformed,
            min(seconds_left(context) / 2, _FORMING_SECONDS),
        )
        return self._pool_message(pool.pool_id)

    @rpc(CLUSTER_ADMINS)
    async def UpdatePool(self, request: pb.UpdatePoolRequest, _: Any) -> pb.Pool:
        command = UpdatePool(
            request_id_of(request.header),
            request.name or DEFAULT_POOL,
            _settings_of(request.settings),
            settings_from(PoolSettings, request.settings)[1],
        )
        locality = locality_of(request.locality)
        if request.replica_count or request.failure_domain or "min_replicas" in command.changed:
            command = await self._with_protection(command, request)
        if locality:
            state = await self._replicator.read_barrier()
            if _checked(state, command).locality is not locality:
                # An older leader of a copyset would not delay its fences for follower reads.
                await self._meta.version.require_stores()
                command = replace(command, locality=locality.value)
        pool = await self._meta.change(command)
        return self._pool_message(pool.pool_id)

    async def _with_protection(
        self, command: commands.UpdatePool, request: pb.UpdatePoolRequest
    ) -> commands.UpdatePool:
        if request.replica_count:
            check_replica_count(request.replica_count)
        state = await self._replicator.read_barrier()
        if "min_replicas" in command.changed:
            command = _with_min_replicas(state, command, request.replica_count)
        domain = failure_domain_of(request.failure_domain)
        domain = domain or implied_domain(state, command.name, request.replica_count)
        changed = replace(command, replica_count=request.replica_count, failure_domain=domain or "")
        after = _checked(state, changed)
        before = state.pools[after.pool_id]
        if after.breaks_ties and not before.breaks_ties:
            self._check_tie_breaking(after.name)
        elif replace(after, settings=before.settings) == before:
            return command
        if not request.accept_risk:
            check_no_risk(before, after)
        if after.replica_count > before.replica_count or after.failure_domain.is_wider_than(
            before.failure_domain
        ):
            self._meta.health.check_heard(disk.store_id for disk in state.disks_for(after))
            check_space(state, self._meta.health.live(), after)
        return changed

    def _check_tie_breaking(self, name: str) -> None:
        check_tie_breakers(name, self._metaservers)
        check_stores_break_ties(self._state, self._meta.health.live())

    @rpc(CLUSTER_ADMINS)
    async def DeletePool(self, request: pb.DeletePoolRequest, _: Any) -> pb.DeletePoolResponse:
        request_id = request_id_of(request.header)
        if not request.name:
            raise InvalidError("The request names no pool.", "See: curve pool list")
        command = DeletePool(request_id, clock.now_ms(), request.name)
        deleted = await self._meta.change(command)
        await self._revoke_keys_if_missing(request.name)
        return pb.DeletePoolResponse(pool_id=deleted.pool_id)

    @rpc(ALL)
    async def ListPools(self, request: pb.ListPoolsRequest, _: Any) -> pb.ListPoolsResponse:
        state = await self._replicator.read_barrier()
        own, heard = visible_pools(state), self._meta.health.live()
        return pb.ListPoolsResponse(pools=[pool_message(state, each, heard) for each in own])

    def _pool_message(self, pool_id: int) -> pb.Pool:
        state = self._state
        return pool_message(state, state.pools[pool_id], self._meta.health.live())

    @rpc(ADMINS | to(*MOUNTERS, when=automatic_headroom), VOLUME)
    async def OpenHeadroom(self, request: pb.OpenHeadroomRequest, _: Any) -> pb.VolumeHeadroom:
        volume = await self._volume_of(request)
        return await self._headroom.open(volume, request.seconds, request.automatic)


def pool_message(state: MetaState, pool: Pool, heard: Heard) -> pb.Pool:
    held = Counter(store for c in state.copysets_of(pool) for store in state.members_of(c))
    forming = pb.POOL_STATE_READY if pool.is_ready else pb.POOL_STATE_FORMING
    chunkservers = state.chunkservers
    servers = find_sharing(state.copysets_of(pool), chunkservers, FailureDomain.SERVER)
    zones = Sharing()
    if pool.failure_domain is FailureDomain.ZONE:
        zones = find_sharing(state.copysets_of(pool), chunkservers, FailureDomain.ZONE)
    disks = state.disks_for(pool)
    others = neighbours(state, pool.settings, pool.pool_id)
    copysets = list(as_returned(state, state.copysets_of(pool)))
    counts = {len(copyset.replicas) for copyset in copysets}
    provisionable = quotas.provisionable_bytes(state, pool)
    provisioned = state.provisioned_bytes[pool.pool_id]
    space = filling_of(pool, copysets, chunkservers, heard, provisioned, provisionable)
    trash_ids, trash_bytes = (
        visible_ids(state, By.POOL_TRASH, pool.name),
        state.trash_bytes[pool.pool_id],
    )
    if own_project():
        trash_bytes = sum(state.volumes[i].size_bytes for i in trash_ids)
    return pb.Pool(
        id=pool.pool_id,
        name=pool.name,
        copyset_count=pool.copyset_count,
        replica_count=pool.replica_count,
        state=forming,
        created_at_ms=pool.created_at_ms,
        volume_count=len(visible_ids(state, By.POOL_VOLUME, pool.name)),
        store_ids=sorted(held),
        failure_domain=pool.failure_domain.value,
        copysets_sharing_server=servers.copyset_count,
        copysets_sharing_zone=zones.copyset_count,
        shared_servers=servers.domain_names,
        shared_zones=zones.domain_names,
        server_count=count_domains(disks, FailureDomain.SERVER),
        zone_count=count_domains(disks, FailureDomain.ZONE),
        auto_grow=growth_of(pool) is Growth.AUTOMATIC,
        copysets_forming=pool.copyset_count - pool.usable_count,
        advised_copyset_count=advised_count(disks, pool.replica_count, others),
        settings=asdict(pool.settings),
        provisioned_bytes=min(provisioned_bytes(state, pool), QUOTA_MAX),
        used_bytes=space.used_bytes if space.is_known else None,
        free_bytes=space.free_bytes if space.is_known else None,
        disk_free_bytes=space.disk_free_bytes if space.is_known else None,
        capacity_bytes=quotas.capacity_bytes(state, pool),
        provisionable_bytes=provisionable and min(provisionable, QUOTA_MAX),
        trash_count=len(trash_ids),
        trash_bytes=min(trash_bytes, QUOTA_MAX),
        replicas_fewest=min(counts),
        replicas_most=max(counts),
        locality=pool.locality.value,
        raw_bytes_per_usable_byte=raw_cost(pool, disks, heard),
        replicas_misplaced=sum(
            n for i, n in held.items() if not pool.settings.accepts(chunkservers[i])
        ),
    )
