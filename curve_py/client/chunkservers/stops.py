"""The operations that ask whether servers may stop, and that take turns to stop them."""

from __future__ import annotations

from collections.abc import Set

from curve_py.base import clock
from curve_py.client.core.calls import Operation, Pause, Rpc
from curve_py.client.status.health import ask_nodes
from curve_py.errors import ConflictError
from curve_py.proto import common_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.stopping import Evidence, Server

_CALL_SECONDS = 10.0
_HAND_OVER_SECONDS = 30.0
_POLL_SECONDS = 0.5


def request_stop(
    need: pb.StopNeed,
    stopping: Set[Server] = frozenset(),
    *,
    leaving: Set[Server] = frozenset(),
    holder: str = "",
    hand_over: bool = False,
    stays_open: bool = False,
    patience_seconds: float = 0.0,
) -> Operation[None]:
    """Returns if the servers may stop now, and raises ConflictError once the patience is over.
    `RequestStopRequest` in meta.proto explains the other arguments.
    """
    request = pb.RequestStopRequest(
        need=need,
        stopping=_message(stopping),
        leaving=_message(leaving),
        holder=holder,
        hand_over=hand_over,
        stays_open=stays_open,
    )
    began, granted_at = clock.monotonic(), 0.0
    while True:
        try:
            answer = yield Rpc("RequestStop", request, _CALL_SECONDS)
            granted_at = granted_at or clock.monotonic()
            # A leadership that does not move costs only an election.
            if not answer.leader_count or clock.monotonic() > granted_at + _HAND_OVER_SECONDS:
                return
        except ConflictError:  # a copyset also looks unwell while its leadership moves
            handed_over_at = granted_at + _HAND_OVER_SECONDS if granted_at else 0.0
            if clock.monotonic() >= max(began + patience_seconds, handed_over_at):
                raise
        yield Pause(_POLL_SECONDS)


def end_turn(holder: str) -> Operation[None]:
    """Does nothing unless `holder` has the turn."""
    yield Rpc("EndTurn", pb.EndTurnRequest(holder=holder), _CALL_SECONDS)


def _message(servers: Set[Server]) -> pb.Servers:
    return pb.Servers(
        store_ids=[each for each in servers if isinstance(each, bytes)],
        metaservers=[each for each in servers if isinstance(each, str)],
    )


def gather() -> Operation[Evidence]:
    """The evidence for the rule, as a client can learn it."""
    status = yield from _fresh_status()
    moves = (yield Rpc("ListTasks", pb.ListTasksRequest(page={"limit": 1}), _CALL_SECONDS)).running
    demoted = {m.copyset_id: m.target for m in moves if m.reason == pb.MOVE_REASON_RETURN}
    filling = (m for m in moves if m.step != pb.MOVE_STEP_REMOVE and m.copyset_id not in demoted)
    learners = {move.copyset_id: move.target for move in filling}
    stores = {each.store_id: each for each in status.chunkservers}
    reports: dict[bytes, dict[int, common_pb2.ReplicaReport]] = {}
    voters = []
    for pool in status.pools:
        listed = yield Rpc("ListCopysets", pb.ListCopysetsRequest(pool_id=pool.id), _CALL_SECONDS)
        for copyset in listed.copysets:
            replicas = [r for r in copyset.replicas if r.store_id != learners.get(copyset.id)]
            voters.append((copyset.id, [replica.store_id for replica in replicas]))
            for replica in replicas:
                stores.setdefault(replica.store_id, pb.Chunkserver())  # it has registered since
                if replica.HasField("report"):
                    reports.setdefault(replica.store_id, {})[copyset.id] = replica.report
    nodes = yield from ask_nodes([m.grpc_address for m in status.leader.members if m.grpc_address])
    behind = (each.store_id for each in status.store_lags if each.behind_count)
    lagging = {(store_id, each) for store_id in behind for each in reports.get(store_id, ())}
    survivors = {i: s for i, each in voters if i in demoted for s in each if s != demoted[i]}
    return Evidence(stores, reports, voters, nodes, lagging, survivors=survivors)


def _fresh_status() -> Operation[pb.ClusterStatus]:
    """Waits until each chunkserver has reported again or counts as down, which takes up to 5 s."""
    began = clock.monotonic()
    while True:
        yield Pause(_POLL_SECONDS)
        waited_ms = 1000 * (clock.monotonic() - began)
        status: pb.ClusterStatus = yield Rpc(
            "GetClusterStatus", pb.GetClusterStatusRequest(), _CALL_SECONDS
        )
        up = (each for each in status.chunkservers if each.state == pb.CHUNKSERVER_STATE_UP)
        if all(each.heartbeat_age_ms < waited_ms for each in up):
            return status
