"""The evidence that the health rules judge. curve_py/client/status/health.py collects it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property

from curve_py.base import clock
from curve_py.base.types import uuid_text
from curve_py.errors import CurveError
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.health_pb2 import ServerPod
from curve_py.records.gateways import GatewayList
from curve_py.records.security import SecurityStatus
from curve_py.records.shares import ShareList


@dataclass(frozen=True)
class Survey:
    """What the metaservers answered."""

    status: pb.ClusterStatus
    nodes: Mapping[str, pb.NodeStatus | CurveError] = field(default_factory=dict)  # by address
    idle_tasks: Sequence[pb.Task] = ()  # the running moves, if none has copied anything lately
    copysets: Sequence[pb.Copyset] = ()  # of the pools that have a full store, if they came in time
    shares: ShareList | None = None  # if the cluster has any
    gateways: GatewayList | None = None  # likewise
    security: SecurityStatus | None = None
    gaps: Mapping[str, str] = field(default_factory=dict)  # the details that failed, and why
    now_ms: int = field(default_factory=clock.now_ms)

    @cached_property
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
        pools = {pool.id: pool for pool in self.status.pools}
        conditions = () if self.is_early else self.status.pool_conditions
        return [(pools[each.pool_id], each) for each in conditions if each.pool_id in pools]

    def pod_of(self, server_id: bytes) -> ServerPod:
        """With the operator's plans for it. Empty if the operator has not named it."""
        return self._pods.get(uuid_text(server_id)) or ServerPod()

    @cached_property
    def _pods(self) -> dict[str, ServerPod]:
        pods = self.status.operator_report.plans.pods
        return {server_id: pod for pod in pods for server_id in pod.server_ids}
