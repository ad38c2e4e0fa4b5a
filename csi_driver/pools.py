"""What the controller needs to know of pools: their zones and their room. Thread: the asyncio loop.

Nothing is kept but the cluster's id, which never changes.
"""

from __future__ import annotations

from dataclasses import dataclass

from csi_driver.failures import invalid, unavailable
from curve_py.base.types import volume_uuid
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.space import free_bytes
from curve_py.service.meta_client import AsyncMetaClient

DEFAULT_POOL = "default"


@dataclass(frozen=True, slots=True)
class PoolView:
    name: str
    zones: frozenset[str]
    disk_free_bytes: int | None  # the leader's figure, without the pool's limits; None: unknown
    is_full: bool  # at least one of its stores is
    provisionable_bytes: int | None  # what its limits still admit; None: it has none
    even_free_bytes: int  # what evenly spread writes can add before the first store is full

    @property
    def free_bytes(self) -> int:
        """Raises CsiError (UNAVAILABLE), on which Kubernetes keeps the capacity that it knew."""
        if self.disk_free_bytes is None:
            raise unavailable(
                f"The free space of pool '{self.name}' is not known yet, because the leading "
                "metaserver was just elected. Try again."
            )
        return self.disk_free_bytes


class Pools:
    def __init__(self, client: AsyncMetaClient) -> None:
        self._client = client
        self._cluster_id = b""

    async def find(self, name: str) -> PoolView:
        """Raises CsiError (INVALID_ARGUMENT)."""
        pool = await self.record(name)
        answer = await self._client.call("ListChunkservers", pb.ListChunkserversRequest())
        members = frozenset(pool.store_ids)
        servers = [each for each in answer.chunkservers if each.store_id in members]
        known = [each for each in servers if each.usage.capacity_bytes]
        free = pool.disk_free_bytes if pool.HasField("disk_free_bytes") else None
        up = [each.usage for each in known if each.state == pb.CHUNKSERVER_STATE_UP]
        # Stores get replicas in proportion to their capacity, so the fullest one decides.
        capacity = sum(usage.capacity_bytes for usage in up)
        even = min((capacity * free_bytes(each) // each.capacity_bytes for each in up), default=0)
        zones, is_full = frozenset(s.zone for s in servers), any(s.usage.full for s in servers)
        admitted = pool.provisionable_bytes if pool.HasField("provisionable_bytes") else None
        even //= pool.replica_count
        even = even if free is None else min(free, even)
        return PoolView(pool.name, zones, free, is_full, admitted, even)

    async def record(self, name: str) -> pb.Pool:
        """Raises CsiError (INVALID_ARGUMENT)."""
        name = name or DEFAULT_POOL
        answer: pb.ListPoolsResponse = await self._client.call("ListPools", pb.ListPoolsRequest())
        pool = next((each for each in answer.pools if each.name == name), None)
        if pool is None:
            raise invalid(
                f"There is no pool '{name}' that the driver's key may use. See `curve pool list`."
            )
        return pool

    async def uuid_of(self, volume_id: int) -> str:
        """The UUID that a volume with this id has in this cluster, whether or not it exists."""
        if not self._cluster_id:
            info = await self._client.call("GetClusterInfo", pb.GetClusterInfoRequest())
            self._cluster_id = info.cluster_id
        return volume_uuid(self._cluster_id, volume_id)
