"""The operations that collect what `curve health` and `curve status` judge.

The leader runs `survey` and the rules (curve_py/rules/health). A client runs them itself if the
leader is older than version 0.4.0, with only the RPCs of that leader's version. It imports
them only then, because they take long to load.
"""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from dataclasses import replace

from curve_py.access.key import Role
from curve_py.access.remedies import remedy_for
from curve_py.chart import own_release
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
    UnsupportedError,
)
from curve_py.proto import common_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.health_pb2 import GetHealthRequest
from curve_py.records.shares import ShareList
from curve_py.rules.health.findings import Finding, HealthReport, report_of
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
        from curve_py.rules.health.disks import metaserver_disk_findings
        from curve_py.rules.health.kubernetes import site_of_nodes
        from curve_py.rules.health.losses import contradicted_metaservers
        from curve_py.rules.health.metaservers import not_served

        if isinstance(error, ForbiddenError):
            with contextlib.suppress(CurveError):  # every role may ask this, but no revoked key
                yield Rpc("GetClusterInfo", pb.GetClusterInfoRequest(), _RETRY_SECONDS)
                return report_of([not_permitted(error.message)])
        nodes = yield from ask_nodes(addresses)
        causes = [*metaserver_disk_findings(nodes), *contradicted_metaservers(nodes)]
        site = site_of_nodes(nodes, own_release())
        return report_of(map(site.worded, [not_served(error, nodes), *causes]))


def verdict(timeout_seconds: float) -> Operation[HealthReport]:
    """Raises CurveError if no leader of the metaservers answers in time."""
    for _ in range(2):  # the leader may change during its evaluation
        # This short call finds the leader, so that the long one waits for no hung metaserver.
        cluster = yield Rpc("GetClusterInfo", pb.GetClusterInfoRequest(), timeout_seconds)
        if not cluster.evaluates_health:
            break
        with contextlib.suppress(UnavailableError, CurveTimeoutError, UnsupportedError):
            answer = yield Rpc("GetHealth", GetHealthRequest(), _RETRY_SECONDS)
            return (yield from for_own_key(health_report(answer)))
    from curve_py.rules.health.diagnosis import diagnose

    found = yield from survey(timeout_seconds)
    if cluster.evaluates_health:
        cause = "The leader answers other calls, but twice gave no verdict."
        found = replace(found, gaps={**found.gaps, "the cluster": cause})
    return (yield from for_own_key(diagnose(found)))


def for_own_key(report: HealthReport) -> Operation[HealthReport]:
    """Says of each remedy that the caller's key cannot carry out who can."""
    if not (report.findings or report.notices):
        return report
    try:
        key = yield from own_key(_RETRY_SECONDS)
    except CurveError:  # metaservers without keys, or an election
        return report

    def told(found: Sequence[Finding]) -> tuple[Finding, ...]:
        role = Role(key.role)
        return tuple(
            replace(each, remedy=remedy_for(role, key.pool, each.remedy)) for each in found
        )

    return replace(report, findings=told(report.findings), notices=told(report.notices))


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
        except UnsupportedError:  # the leader's version has no such thing
            return None
        except CurveError as error:
            gaps[name] = error.message
            return None

    tasks = yield from detail("the moves", _idle_tasks(status))
    copysets = yield from detail("the copysets on full stores", _copysets_on_full_stores(status))
    scrubs = yield from detail("the scrubs", _scrubs_of_release(status))
    shares, gateways, security = None, None, None
    if status.share_count:
        shares = yield from detail("the shares", _shares())
    if status.gateway_count or status.export_count:
        gateways = yield from detail("the gateways", gateway_operations.list_all(_ANSWER_SECONDS))
    if leader.version:  # 0.1.0 states none
        security = yield from detail("the keyring", security_operations.status(_ANSWER_SECONDS))
    return Survey(
        status, nodes, tasks or (), copysets or (), scrubs or {}, shares, gateways, security, gaps
    )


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
    answer = yield Rpc("ScrubStores", request, _ANSWER_SECONDS)
    return {scrub.store_id: scrub for scrub in answer.stores}
