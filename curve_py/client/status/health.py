"""The operations that collect what `curve health` and `curve status` judge.

The leader runs `survey` and the rules (curve_py/rules/health). A client only explains why no leader
gives a verdict. It imports those rules only then, because they take long to load.
"""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from dataclasses import replace

from curve_py.access.key import Role
from curve_py.access.remedies import remedy_for
from curve_py.base.chart import own_release
from curve_py.client.access import security as security_operations
from curve_py.client.access.keys import own_key
from curve_py.client.core.calls import AskEach, Operation, Pause, Result, Rpc
from curve_py.client.gateways import operations as gateway_operations
from curve_py.client.shares import operations as share_operations
from curve_py.errors import (
    CurveError,
    CurveTimeoutError,
    ForbiddenError,
    NotFoundError,
    UnavailableError,
)
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.health_pb2 import GetHealthRequest
from curve_py.records.shares import ShareList
from curve_py.rules.health.findings import Finding, HealthReport
from curve_py.rules.health.messages import health_report
from curve_py.rules.health.space import is_used_up
from curve_py.rules.health.survey import Survey

# Long enough for an election, and to get past two metaservers that hang.
_ANSWER_SECONDS = 6.0
_RETRY_SECONDS = 2.0  # for a call to the leader that has answered a moment ago
# The metaservers learn of a change of leader from heartbeats, a second or two late. A copyset
# therefore counts as leaderless only if some copyset still is after these further looks.
_LOOKS_AGAIN = 6
_LOOK_PAUSE_SECONDS = 0.5


def check(addresses: Sequence[str]) -> Operation[HealthReport]:
    """`addresses` are those of the metaservers that the client knows."""
    try:
        return (yield from verdict(_ANSWER_SECONDS))
    except CurveError as error:
        from curve_py.rules.health.diagnosis import not_permitted
        from curve_py.rules.health.losses import contradicted_metaservers
        from curve_py.rules.health.metaservers import not_served
        from curve_py.rules.health.platforms import Site, site_of_nodes
        from curve_py.rules.health.servers import metaserver_disk_findings

        if isinstance(error, ForbiddenError):
            with contextlib.suppress(CurveError):  # every role may ask this, but no revoked key
                yield Rpc("GetClusterInfo", pb.GetClusterInfoRequest(), _RETRY_SECONDS)
                return Site().report([not_permitted(error.message)])
        nodes = yield from ask_nodes(addresses)
        faults = [*metaserver_disk_findings(nodes), *contradicted_metaservers(nodes)]
        return site_of_nodes(nodes, own_release()).report([not_served(error, nodes), *faults])


def verdict(timeout_seconds: float) -> Operation[HealthReport]:
    """Raises CurveError if no leader of the metaservers answers in time."""
    # This short call finds the leader, so that the long one waits for no hung metaserver.
    find_leader = Rpc("GetClusterInfo", pb.GetClusterInfoRequest(), timeout_seconds)
    yield find_leader
    for _ in range(2):  # the leader may change during its evaluation
        with contextlib.suppress(UnavailableError, CurveTimeoutError):
            answer = yield Rpc("GetHealth", GetHealthRequest(), _RETRY_SECONDS)
            return (yield from for_own_key(health_report(answer)))
        yield find_leader
    from curve_py.rules.health.diagnosis import unknown
    from curve_py.rules.health.platforms import Site

    cause = "The leader answers other calls, but twice gave no verdict."
    return Site().report([unknown("the cluster", cause)])


def for_own_key(report: HealthReport) -> Operation[HealthReport]:
    """Says of each remedy that the caller's key cannot carry out who can."""
    if not (report.findings or report.notices):
        return report
    try:
        key = yield from own_key(_RETRY_SECONDS)
    except CurveError:  # an election
        return report

    def told(found: Finding) -> Finding:
        remedy = remedy_for(Role(key.role), key.pool, found.remedy, key.project)
        return replace(found, remedy=remedy)

    findings, notices = map(told, report.findings), map(told, report.notices)
    return replace(report, findings=tuple(findings), notices=tuple(notices))


def survey(timeout_seconds: float, *, waits_for_elections: bool = True) -> Operation[Survey]:
    """Raises CurveError if no leader of the metaservers answers in time."""
    status = yield Rpc("GetClusterStatus", pb.GetClusterStatusRequest(), timeout_seconds)
    for _ in range(_LOOKS_AGAIN if waits_for_elections else 0):
        if status.copysets_with_leader == status.copysets_total and not Survey(status).is_early:
            break
        yield Pause(_LOOK_PAUSE_SECONDS)
        status = yield Rpc("GetClusterStatus", pb.GetClusterStatusRequest(), timeout_seconds)
    leader = status.leader
    others = [m.grpc_address for m in leader.members if m.grpc_address and not m.is_leader]
    nodes = yield from ask_nodes(others)
    nodes |= {member.grpc_address: leader for member in leader.members if member.is_leader}
    gaps: dict[str, str] = {}

    def detail(name: str, operation: Operation[Result]) -> Operation[Result | None]:
        """A missing detail is a finding of its own, and does not hide the others."""
        try:
            return (yield from operation)
        except CurveError as error:
            gaps[name] = error.message
            return None

    tasks = yield from detail("the moves", _idle_tasks(status))
    copysets = yield from detail("the copysets on full stores", _copysets_on_full_stores(status))
    shares, gateways = None, None
    if status.share_count:
        shares = yield from detail("the shares", _shares())
    if status.gateway_count or status.export_count:
        gateways = yield from detail("the gateways", gateway_operations.list_all(_ANSWER_SECONDS))
    security = yield from detail("the keyring", security_operations.status(_ANSWER_SECONDS))
    return Survey(status, nodes, tasks or (), copysets or (), shares, gateways, security, gaps)


def ask_nodes(addresses: Sequence[str]) -> Operation[dict[str, pb.NodeStatus | CurveError]]:
    answers = yield AskEach(addresses, "GetNodeStatus", pb.GetNodeStatusRequest)
    return dict(zip(addresses, answers, strict=True))


def _idle_tasks(status: pb.ClusterStatus) -> Operation[list[pb.Task]]:
    if not status.recovery.running or status.recovery.bytes_per_second:
        return []
    request = pb.ListTasksRequest(page={"limit": 1})
    return list((yield Rpc("ListTasks", request, _ANSWER_SECONDS)).running)


def _copysets_on_full_stores(status: pb.ClusterStatus) -> Operation[list[pb.Copyset]]:
    """Returns all copysets of the pools that have a full store."""
    full = {each.store_id for each in status.chunkservers if is_used_up(each)}
    copysets: list[pb.Copyset] = []
    for pool in status.pools:
        if full.intersection(pool.store_ids):
            request = pb.ListCopysetsRequest(pool_id=pool.id)
            answer = yield Rpc("ListCopysets", request, _ANSWER_SECONDS)
            copysets += answer.copysets
    return copysets


def _shares() -> Operation[ShareList]:
    """Returns the shares, with the directories of those whose server cannot enforce sizes."""
    listed = yield from share_operations.list_shares(_ANSWER_SECONDS)
    shares = list(listed.shares)
    for index, share in enumerate(shares):
        if share.directory_count and share.usage and not share.usage.enforces_sizes:
            with contextlib.suppress(NotFoundError):  # it was deleted meanwhile
                shares[index] = yield from share_operations.get(share.name, _ANSWER_SECONDS)
    return replace(listed, shares=tuple(shares))
