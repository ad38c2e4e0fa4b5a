"""The operator's calls of the metaservers about servers. They block, and raise CurveError."""

from __future__ import annotations

from collections.abc import Iterable, Sequence, Set

from curve_py.client import Cluster
from curve_py.client.chunkservers.stops import end_turn, gather, request_stop
from curve_py.client.core.calls import run
from curve_py.parsing.addresses import numeric_address
from curve_py.proto import meta_pb2 as pb
from curve_py.records.chunkservers import chunkserver_info
from curve_py.rules.stopping import Evidence, Server
from kube_operator.hearing import heard_nodes
from kube_operator.servers.snapshot import Leader

ROLLOUT, DRAIN = "the operator's rollout", "the drain of a node"  # holders of the turn
_CALL_SECONDS = 5.0


class Metaservers:
    def __init__(self, cluster: Cluster, addresses: Sequence[str]) -> None:
        """`addresses` are the chart's, by ordinal."""
        self.cluster, self.addresses, self._client = cluster, addresses, cluster.client

    def look(self) -> Leader:
        status = self._client.call("GetClusterStatus", pb.GetClusterStatusRequest(), _CALL_SECONDS)
        return Leader(
            [chunkserver_info(store) for store in status.chunkservers],
            self.cluster.membership().list().members,
            [numeric_address(address) for address in self.addresses],
            [pool.replica_count for pool in status.pools],
            status.recovery.running > 0,
        )

    def hear(self, nodes: Iterable[str]) -> dict[str, bool | None]:
        return heard_nodes(self._client, nodes)

    def has_only_copy(self, leader: Leader, node: str) -> bool:
        """Whether the node may have a write that no other node has."""
        ids = [s.store_id for s in leader.stores if s.server == node and s.life != "removed"]
        return bool(ids and self.cluster.assess_loss(store_ids=ids).copyset_count)

    def evidence(self) -> Evidence:
        return run(self._client, gather())

    def take_turn(self, holder: str, stopping: Set[Server], leaving: Set[Server]) -> None:
        """A drain begins no maintenance, which would hold up rebuilds while a node is only
        cordoned. Without `stopping`, it asks whether any one server may stop.
        """
        self.end_turn(ROLLOUT)
        if holder == ROLLOUT:
            self.end_turn(DRAIN)
        asking = request_stop(
            pb.STOP_NEED_MAJORITY if stopping and holder == DRAIN else pb.STOP_NEED_ALL,
            stopping,
            leaving=leaving,
            holder=holder,
            hand_over=holder == ROLLOUT,
            stays_open=not stopping,
        )
        run(self._client, asking)

    def end_turn(self, holder: str) -> None:
        run(self._client, end_turn(holder))

    def check_caught_up(self) -> None:
        self.end_turn(ROLLOUT)
        run(self._client, request_stop(pb.STOP_NEED_NONE))

    def admit(self, leader: Leader, ordinal: int, node_id: str) -> None:
        """The leader refuses a successor while its predecessor still answers at their address."""
        old = leader.member(ordinal)
        self.cluster.membership().add(
            old.grpc_address, old.peer_address, node_id=node_id, replaces=old.node_id
        )
