"""The operations (calls.py) that collect what `curve health` and `curve status` judge.

With metaservers of version 0.1.0, they use only the RPCs of that version. diagnosis.py
turns the answers into findings.
"""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from curve_py.access.key import Role
from curve_py.access.remedies import remedy_for
from curve_py.client import gateway_operations, security_operations, share_operations
from curve_py.client.calls import AskEach, Operation, Pause, Rpc
from curve_py.client.gateway_records import GatewayList
from curve_py.client.keys import own_key
from curve_py.client.share_records import ShareList
from curve_py.errors import CurveError
from curve_py.proto import common_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.diagnosis import diagnose
from curve_py.rules.health.disks import metaserver_disk_findings
from curve_py.rules.health.findings import Finding, HealthReport, report_of
from curve_py.rules.health.metaservers import not_served
from curve_py.rules.health.space import is_full
from curve_py.rules.health.survey import Survey

# Long enough for an election, and to get past two metaservers that hang.
_ANSWER_SECONDS = 6.0
# The metaservers learn of a change of leader from heartbeats, a second or two late. A copyset
# therefore counts as leaderless only if some copyset still is after these further looks.
_LOOKS_AGAIN = 6
_LOOK_PAUSE_SECONDS = 0.5


def check(addresses: Sequence[str]) -> Operation[HealthReport]:
    """`addresses` are those of the metaservers that the client knows."""
    try:
        found = yield from survey(_ANSWER_SECONDS)
    except CurveError as error:
        nodes = yield from ask_nodes(addresses)
        return report_of([not_served(error, nodes), *metaserver_disk_findings(nodes)])
    return (yield from for_own_key(diagnose(found)))


def for_own_key(report: HealthReport) -> Operation[HealthReport]:
    """Says of each remedy that the caller's key cannot carry out who can."""
    if not (report.findings or report.notices):
        return report
    try:
        key = yield from own_key()
    except CurveError:  # metaservers without keys, or an election
        return report

    def told(found: Sequence[Finding]) -> tuple[Finding, ...]:
        role = Role(key.role)
        return tuple(
            replace(each, remedy=remedy_for(role, key.pool, each.remedy)) for each in found
        )

    return replace(report, findings=told(report.findings), notices=told(report.notices))


def survey(timeout_seconds: float) -> Operation[Survey]:
    """Raises CurveError if no leader of the metaservers answers in time."""
    status = yield Rpc("GetClusterStatus", pb.GetClusterStatusRequest(), timeout_seconds)
    for _ in range(_LOOKS_AGAIN):
        if status.copysets_with_leader == status.copysets_total and not Survey(status).is_early:
            break
        yield Pause(_LOOK_PAUSE_SECONDS)
        status = yield Rpc("GetClusterStatus", pb.GetClusterStatusRequest(), timeout_seconds)
    leader = status.leader
    others = [m.grpc_address for m in leader.members if m.grpc_address and not m.is_leader]
    nodes = yield from ask_nodes(others)
    nodes |= {member.grpc_address: leader for member in leader.members if member.is_leader}
    tasks = []
    if status.recovery.running and not status.recovery.bytes_per_second:
        listed = yield from _detail("ListTasks", pb.ListTasksRequest(), pb.ListTasksResponse())
        tasks = list(listed.running)
    copysets = yield from _copysets_on_full_stores(status)
    scrubs = yield from _scrubs_of_release(status)
    shares = (yield from _shares()) if status.share_count else ShareList()
    gateways = GatewayList()
    if status.gateway_count or status.export_count:
        with contextlib.suppress(CurveError):
            gateways = yield from gateway_operations.list_all(_ANSWER_SECONDS)
    security = None
    if leader.version:  # 0.1.0 states none
        with contextlib.suppress(CurveError):
            security = yield from security_operations.status(_ANSWER_SECONDS)
    return Survey(status, nodes, tasks, copysets, scrubs, shares, gateways, security)


def ask_nodes(addresses: Sequence[str]) -> Operation[dict[str, pb.NodeStatus | CurveError]]:
    answers = yield AskEach(addresses, "GetNodeStatus", pb.GetNodeStatusRequest)
    return dict(zip(addresses, answers, strict=True))


def _detail(method: str, request: Any, empty: Any) -> Operation[Any]:
    """Returns the answer, or `empty`: a detail that is missing must not hide the other findings."""
    try:
        return (yield Rpc(method, request, _ANSWER_SECONDS))
    except CurveError:
        return empty


def _copysets_on_full_stores(status: pb.ClusterStatus) -> Operation[list[pb.Copyset]]:
    """Returns all copysets of the pools that have a full store."""
    full = {each.store_id for each in status.chunkservers if is_full(each)}
    copysets: list[pb.Copyset] = []
    for pool in status.pools:
        if full.intersection(pool.store_ids):
            request = pb.ListCopysetsRequest(pool_id=pool.id)
            answer = yield from _detail("ListCopysets", request, pb.ListCopysetsResponse())
            copysets += answer.copysets
    return copysets


def _shares() -> Operation[ShareList]:
    """Returns the shares, with the directories of those whose server cannot enforce sizes."""
    try:
        listed = yield from share_operations.list_shares(_ANSWER_SECONDS)
    except CurveError:
        return ShareList()
    shares = list(listed.shares)
    with contextlib.suppress(CurveError):
        for index, share in enumerate(shares):
            if share.directory_count and share.usage and not share.usage.enforces_sizes:
                shares[index] = yield from share_operations.get(share.name, _ANSWER_SECONDS)
    return replace(listed, shares=tuple(shares))


def _scrubs_of_release(status: pb.ClusterStatus) -> Operation[dict[bytes, common_pb2.ScrubStatus]]:
    """Heartbeats of version 0.1.0 carry no scrub findings, so those stores are asked."""
    stores = [
        each.store_id
        for each in status.chunkservers
        if each.state == pb.CHUNKSERVER_STATE_UP and not each.HasField("scrub_findings")
    ]
    if not stores:
        return {}
    request = pb.ScrubStoresRequest(store_ids=stores)
    answer = yield from _detail("ScrubStores", request, pb.ScrubStoresResponse())
    return {scrub.store_id: scrub for scrub in answer.stores}
