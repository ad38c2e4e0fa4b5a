"""The calls of curve.v1.MetaService about pools. Thread: the asyncio loop."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from curve_py.access.credential import Credential
from curve_py.errors import InvalidError
from curve_py.proto import meta_pb2 as pb
from metaserver.bootstrap import Member
from metaserver.domain import admin_commands
from metaserver.domain.commands import CreatePool
from metaserver.domain.entities import (
    DeletedPool,
    FailureDomain,
    Growth,
    Pool,
    PoolSettings,
)
from metaserver.domain.limits import check_pool_settings
from metaserver.entrypoints import convert
from metaserver.entrypoints.servicer_base import ServicerBase
from metaserver.service.disk_classes import record_disk_classes
from metaserver.service.metaserver import DEFAULT_POOL, Metaserver, now_ms
from metaserver.service.passes import until
from metaserver.service.pools import Pools

_FORMING_SECONDS = 2.0  # that GrowPool waits for the new copysets


def _growth_of(request: pb.CreatePoolRequest | pb.GrowPoolRequest) -> Growth:
    if not request.HasField("auto_grow"):
        return Growth.UNSTATED
    return Growth.AUTOMATIC if request.auto_grow else Growth.MANUAL


def _settings_of(message: pb.PoolSettings) -> PoolSettings:
    settings = PoolSettings(**{field.name: value for field, value in message.ListFields()})
    if complaint := check_pool_settings(settings):
        raise InvalidError(complaint)
    return settings


class PoolServicer(ServicerBase):
    def __init__(
        self,
        metaserver: Metaserver,
        pools: Pools,
        members: Sequence[Member],
        credential: Credential,
    ) -> None:
        ServicerBase.__init__(self, metaserver, members, credential)
        self._pools = pools

    async def CreatePool(self, request: pb.CreatePoolRequest, _: Any) -> pb.Pool:
        unplaced = CreatePool(
            request_id=convert.request_id_of(request.header),
            at_ms=now_ms(),
            name=request.name or DEFAULT_POOL,
            replica_count=request.replica_count or 3,
            failure_domain=FailureDomain.CHUNKSERVER,
            stores=(),
            placements=(),
            growth=_growth_of(request),
            settings=_settings_of(request.settings),
        )
        domain = convert.failure_domain_of(request.failure_domain)
        await self._prepare(unplaced.settings)
        pool = await self._pools.create(unplaced, request.copyset_count, domain)
        return self._pool_message(pool.pool_id)

    async def GrowPool(self, request: pb.GrowPoolRequest, context: Any) -> pb.Pool:
        pool = await self._pools.grow(
            convert.request_id_of(request.header),
            request.name or DEFAULT_POOL,
            request.copyset_count,
            _growth_of(request),
        )
        await until(
            self._replicator,
            lambda: not self._replicator.state.pools[pool.pool_id].unformed,
            min(convert.seconds_left(context) / 2, _FORMING_SECONDS),
        )
        return self._pool_message(pool.pool_id)

    async def UpdatePool(self, request: pb.UpdatePoolRequest, _: Any) -> pb.Pool:
        command = admin_commands.UpdatePool(
            convert.request_id_of(request.header),
            request.name or DEFAULT_POOL,
            _settings_of(request.settings),
            tuple(field.name for field, _ in request.settings.ListFields()),
        )
        await self._prepare(command.settings)
        pool = await self._meta.change(command)
        assert isinstance(pool, Pool)
        return self._pool_message(pool.pool_id)

    async def _prepare(self, settings: PoolSettings) -> None:
        if settings.disk_class:  # a new leader must first hear the classes that are not recorded
            stores = (await self._replicator.read_barrier()).chunkservers
            self._meta.health.check_heard(stores)
            await record_disk_classes(self._meta, stores)

    async def DeletePool(self, request: pb.DeletePoolRequest, _: Any) -> pb.DeletePoolResponse:
        request_id = convert.request_id_of(request.header)
        if not request.name:
            raise InvalidError("The request names no pool.", "See: curve pool list")
        command = admin_commands.DeletePool(request_id, now_ms(), request.name)
        deleted = await self._meta.change(command)
        assert isinstance(deleted, DeletedPool)
        return pb.DeletePoolResponse(pool_id=deleted.pool_id)

    async def ListPools(self, request: pb.ListPoolsRequest, _: Any) -> pb.ListPoolsResponse:
        convert.check_header(request.header)
        state = await self._replicator.read_barrier()
        return pb.ListPoolsResponse(pools=map(self._pool_message, state.pools))

    def _pool_message(self, pool_id: int) -> pb.Pool:
        state = self._replicator.state
        return convert.pool_message(state, state.pools[pool_id])
