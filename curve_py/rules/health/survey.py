"""The evidence that the health rules judge. curve_py/client/status/health.py collects it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from curve_py import clock
from curve_py.errors import CurveError
from curve_py.proto import common_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.records.gateways import GatewayList
from curve_py.records.security import SecurityStatus
from curve_py.records.shares import ShareList


@dataclass(frozen=True, slots=True)
class Survey:
    """What the metaservers answered."""

    status: pb.ClusterStatus
    nodes: Mapping[str, pb.NodeStatus | CurveError] = field(default_factory=dict)  # by address
    idle_tasks: Sequence[pb.Task] = ()  # the running moves, if none has copied anything lately
    copysets: Sequence[pb.Copyset] = ()  # of the pools that have a full store, if they came in time
    scrubs: Mapping[bytes, common_pb2.ScrubStatus] = field(default_factory=dict)  # of 0.1.0
    shares: ShareList | None = None  # if the cluster has any
    gateways: GatewayList | None = None  # likewise
    security: SecurityStatus | None = None  # if the metaservers know it
    gaps: Mapping[str, str] = field(default_factory=dict)  # the details that failed, and why
    now_ms: int = field(default_factory=clock.now_ms)

    @property
    def stores(self) -> list[pb.Chunkserver]:
        """The chunkservers that were not removed."""
        return [c for c in self.status.chunkservers if c.life != pb.CHUNKSERVER_LIFE_REMOVED]

    @property
    def stores_up(self) -> list[pb.Chunkserver]:
        """The chunkservers whose reports are current."""
        return [
            each
            for each in self.stores
            if each.state == pb.CHUNKSERVER_STATE_UP and not each.endangered_count
        ]

    @property
    def is_early(self) -> bool:
        """Whether the leader is so new that it has not heard every chunkserver yet."""
        return any(each.state == pb.CHUNKSERVER_STATE_UNSPECIFIED for each in self.stores)

    @property
    def is_one_machine(self) -> bool:
        return len({each.server for each in self.stores}) == 1

    def stores_of(self, pool: pb.Pool) -> list[pb.Chunkserver]:
        members = set(pool.store_ids)
        return [each for each in self.stores if each.store_id in members]

    def pool_conditions(self) -> list[tuple[pb.Pool, pb.PoolCondition]]:
        """The counts of each pool's troubled copysets. Empty while it is too early to judge."""
        if self.is_early:
            return []
        status = self.status
        pools = {pool.id: pool for pool in status.pools}
        conditions = status.pool_conditions or [  # version 0.1.0 counts only the whole cluster
            pb.PoolCondition(
                pool_id=status.pools[0].id if len(pools) == 1 else 0,
                copysets_degraded=status.copysets_degraded,
                copysets_at_risk=status.copysets_at_risk,
                copysets_without_leader=status.copysets_total - status.copysets_with_leader,
            )
        ]
        store_ids = [each.store_id for each in self.stores]
        whole = pb.Pool(copyset_count=status.copysets_total, store_ids=store_ids)
        return [(pools.get(each.pool_id, whole), each) for each in conditions]
