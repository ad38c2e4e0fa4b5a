"""What the controller needs to know of pools: their zones and their room. Thread: the asyncio loop.

Nothing is kept but the cluster's id, which never changes.
"""

from __future__ import annotations

from dataclasses import dataclass

from csi_driver.failures import invalid
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.space import free_bytes, usable_bytes
from curve_py.service.meta_client import AsyncMetaClient
from curve_py.types import volume_uuid

DEFAULT_POOL = "default"


@dataclass(frozen=True, slots=True)
class PoolView:
    name: str
    zones: frozenset[str]
    free_bytes: int  # replicas and failure domains taken into account
    is_full: bool  # at least one of its stores is
    provisionable_bytes: int | None  # what its limits still admit; None: it has none
    even_free_bytes: int  # what evenly spread writes can add before the first store is full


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
        replicas = pool.replica_count
        lost = (pb.CHUNKSERVER_STATE_GONE, pb.CHUNKSERVER_STATE_FAILED)
        known = [s for s in servers if s.state not in lost and s.usage.capacity_bytes]
        sizes = [(each, free_bytes(each.usage)) for each in known]
        free = usable_bytes(sizes, pool.failure_domain, replicas)
        up = [each.usage for each in known if each.state == pb.CHUNKSERVER_STATE_UP]
        # Stores get replicas in proportion to their capacity, so the fullest one decides.
        capacity = sum(usage.capacity_bytes for usage in up)
        even = min((capacity * free_bytes(each) // each.capacity_bytes for each in up), default=0)
        zones, is_full = frozenset(s.zone for s in servers), any(s.usage.full for s in servers)
        admitted = pool.provisionable_bytes if pool.HasField("provisionable_bytes") else None
        return PoolView(pool.name, zones, free, is_full, admitted, min(free, even // replicas))

    async def record(self, name: str) -> pb.Pool:
        """Raises CsiError (INVALID_ARGUMENT)."""
        name = name or DEFAULT_POOL
        answer: pb.ListPoolsResponse = await self._client.call("ListPools", pb.ListPoolsRequest())
        pool = next((each for each in answer.pools if each.name == name), None)
        if pool is None:
            raise invalid(f"There is no pool '{name}'. See `curve pool list`.")
        return pool

    async def uuid_of(self, volume_id: int) -> str:
        """Of a volume of this cluster, whether or not there is one."""
        if not self._cluster_id:
            info = await self._client.call("GetClusterInfo", pb.GetClusterInfoRequest())
            self._cluster_id = info.cluster_id
        return volume_uuid(self._cluster_id, volume_id)
