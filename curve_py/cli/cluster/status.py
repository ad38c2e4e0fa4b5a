"""curve status: the cluster at one glance."""

from __future__ import annotations

import socket
import textwrap
from collections.abc import Iterator
from dataclasses import asdict
from typing import Any

from curve_py.cli.chunkserver.names import Names
from curve_py.cli.cluster.reported import reported_chunkserver, reported_metaservers
from curve_py.cli.cluster.verdict import finding_lines, health_fields
from curve_py.cli.options import AnyDirOption, JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.cli.pool.settings import settings_sentences
from curve_py.cli.task.words import progress_sentence
from curve_py.client import Cluster, GatewayList, ShareList
from curve_py.client.agent import AgentClient
from curve_py.client.core import calls
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.client.pools.operations import pool_info
from curve_py.client.status import health
from curve_py.errors import CurveError, UnavailableError
from curve_py.host.lost_addresses import with_lost_addresses
from curve_py.host.operator_notes import with_operator_findings
from curve_py.local.agent import LocalAgent
from curve_py.local.processes import SHARE_SERVER, Processes
from curve_py.local.running import check_running
from curve_py.local.share_server import LocalShareServer
from curve_py.parsing.sizes import format_size
from curve_py.records.chunkservers import ChunkserverInfo, chunkserver_info
from curve_py.records.pools import PoolInfo
from curve_py.records.status import cluster_status
from curve_py.rules.health.features import feature_states
from curve_py.rules.health.survey import Survey
from curve_py.service.meta_client import DEFAULT_TIMEOUT_SECONDS

_COLUMNS = ("service", "role", "state", "+#pid", "address", "+metrics", "version", "+host")
_AGENT_SECONDS = 2.0
_INDENT = " " * len("pool       ")
_POOL_FIELDS = (
    "name",
    "replica_count",
    "failure_domain",
    "copysets_sharing_server",
    "copysets_sharing_zone",
    "shared_servers",
    "shared_zones",
    "placement_warning",
    "disk_class",
    "used_bytes",
    "free_bytes",
    "provisionable_bytes",
    "trash_count",
)


def run(
    wide: WideOption = False,
    dir: AnyDirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Show services, capacity and health of the cluster."""
    output = Output(json, wide)
    directory = ClusterDirectory(dir)
    elsewhere = directory.exists and directory.load().elsewhere
    try:
        check_running(directory)
        with Cluster.connect(directory.path) as cluster:
            report = calls.run(cluster.client, health.verdict(DEFAULT_TIMEOUT_SECONDS))
            look = health.survey(DEFAULT_TIMEOUT_SECONDS, waits_for_elections=False)
            survey = calls.run(cluster.client, look)
    except UnavailableError:
        if not (json or elsewhere):  # with --json, the error must be the only object
            output.table({}, _COLUMNS, _rows(_services(directory, None)))
        raise
    report = with_operator_findings(with_lost_addresses(report))
    status = cluster_status(survey.status)
    pools = [pool_info(message) for message in survey.status.pools]
    services, names = _services(directory, survey), Names(directory)
    output.table(
        {
            "directory": str(directory.path),
            "cluster_id": status.cluster_id,
            "services": services,
            "volume_count": status.volume_count,
            "volume_bytes": status.volume_bytes,
            "attachment_count": status.attachment_count,
            "share_count": status.share_count,
            "gateway_count": status.gateway_count,
            "export_count": status.export_count,
            "deletions_pending": status.deletions_pending,
            "capacity_bytes": status.capacity_bytes,
            "used_bytes": status.used_bytes,
            "pools": [{name: getattr(pool, name) for name in _POOL_FIELDS} for pool in pools],
            "copysets_total": status.copysets_total,
            "copysets_with_leader": status.copysets_with_leader,
            "copysets_degraded": status.copysets_degraded,
            "copysets_at_risk": status.copysets_at_risk,
            "copysets_sharing_server": sum(pool.copysets_sharing_server for pool in pools),
            "copysets_sharing_zone": sum(pool.copysets_sharing_zone for pool in pools),
            "recovery": asdict(status.recovery),
            "features": [asdict(feature) for feature in feature_states(survey)],
            **health_fields(report, names),
        },
        _COLUMNS,
        _rows(services),
    )
    if not json:
        output.result(
            {},
            f"copysets   {status.copysets_total}, {status.copysets_with_leader} with a leader, "
            f"{status.copysets_degraded} degraded, {status.copysets_at_risk} at risk"
            + _sharing(pools),
            *(line for pool in pools for line in _pool_lines(pool)),
            f"recovery   {progress_sentence(status.recovery)}",
            f"space      {format_size(status.used_bytes)} used of "
            f"{format_size(status.capacity_bytes)}, replicas counted" + _unusable(survey),
            f"volumes    {status.volume_count} of {format_size(status.volume_bytes)} in sum, "
            f"{status.attachment_count} attachments",
            *_share_lines(survey.shares),
            *_gateway_lines(survey.gateways),
            f"health     {report.health}",
            *finding_lines(report.findings, names),
        )


def _unusable(survey: Survey) -> str:
    more_bytes = sum(each.capacity_bytes for each in survey.stores) - survey.status.capacity_bytes
    if 100 * more_bytes <= survey.status.capacity_bytes:
        return ""
    return f"; unequal failure domains leave {format_size(more_bytes)} more unused"


def _gateway_lines(listed: GatewayList | None) -> Iterator[str]:
    if listed and (listed.gateways or listed.exports):
        up = sum(gateway.state == "up" for gateway in listed.gateways)
        served = sum(not export.problem for export in listed.exports)
        yield (
            f"gateways   {len(listed.gateways)}, {up} up; "
            f"{served} of {len(listed.exports)} exports served"
        )


def _share_lines(listed: ShareList | None) -> Iterator[str]:
    if listed and listed.shares:
        served = sum(not share.problem for share in listed.shares)
        yield (
            f"shares     {len(listed.shares)}, {served} served; "
            f"{len(listed.servers_up)} of {len(listed.servers)} share servers up"
        )


def _sharing(pools: list[PoolInfo]) -> str:
    """Healthy replicas in one place are not "at risk", so that count must not stand alone."""
    counts = {
        "server": sum(pool.copysets_sharing_server for pool in pools),
        "zone": sum(pool.copysets_sharing_zone for pool in pools),
    }
    return "".join(f", {n} with replicas that share a {place}" for place, n in counts.items() if n)


def _pool_lines(pool: PoolInfo) -> Iterator[str]:
    yield f"pool       {pool.name}: {_replicas(pool.replica_count)}"
    yield from (_INDENT + sentence for sentence in settings_sentences(pool))
    if pool.placement_warning:
        yield from textwrap.wrap(
            pool.placement_warning,
            100,
            initial_indent=_INDENT,
            subsequent_indent=_INDENT,
            break_on_hyphens=False,
            break_long_words=False,
        )
    if pool.used_bytes is not None and pool.free_bytes is not None:
        yield f"{_INDENT}{format_size(pool.used_bytes)} used, {format_size(pool.free_bytes)} free"


def _replicas(count: int) -> str:
    return f"{count} replicas" if count > 1 else "1 replica: what a chunkserver loses is lost"


def _rows(services: list[dict[str, Any]]) -> list[tuple[object, ...]]:
    fields = ("name", "role", "state", "pid", "address", "http_address", "version", "hostname")
    return [tuple(service[field] or "-" for field in fields) for service in services]


def _services(directory: ClusterDirectory, survey: Survey | None) -> list[dict[str, Any]]:
    """The services of the directory, then those that only the cluster knows. Without a survey,
    what this machine knows.
    """
    description = directory.load()
    metaservers = reported_metaservers(survey) if survey else []
    known = map(chunkserver_info, survey.status.chunkservers) if survey else ()
    chunkservers = [each for each in known if each.life != "removed"]
    if description.elsewhere:
        return [*metaservers, *map(reported_chunkserver, chunkservers), *_agent(directory)]
    processes = Processes(directory)
    members = {row["address"]: row for row in metaservers}
    up = {each.data_address: each for each in chunkservers}
    rows = []
    for meta in description.metaservers:
        pid = processes.pid(meta.name)
        member = members.get(meta.grpc_address, {})
        rows.append(
            {
                "name": meta.name,
                "role": member.get("role", "no member" if survey else "metaserver"),
                "state": "up" if pid else "down",
                "pid": pid,
                "address": meta.grpc_address,
                "http_address": meta.http_address,
                "version": member.get("version", ""),
                "hostname": socket.gethostname(),
            }
        )
    for local in description.chunkservers:
        seen = up.pop(local.data_address, None)
        pid = processes.pid(local.name)
        rows.append(
            {
                "name": local.name,
                "role": "chunkserver",
                "state": _state(seen, pid),
                "pid": pid,
                "address": local.data_address,
                "http_address": local.http_address,
                "version": seen.version if seen else "",
                "hostname": socket.gethostname(),
            }
        )
    return [
        *rows,
        *map(reported_chunkserver, up.values()),
        *_agent(directory),
        *_share_server(directory),
    ]


def _share_server(directory: ClusterDirectory) -> list[dict[str, Any]]:
    """The directory's own, if it has one. `curve share list` shows those of the whole cluster."""
    server = LocalShareServer(directory)
    if not (state := server.state):
        return []
    return [
        {
            "name": SHARE_SERVER,
            "role": "share server",
            "state": state,
            "pid": server.pid,
            "address": "",
            "http_address": "",
            "version": "",
            "hostname": socket.gethostname(),
        }
    ]


def _agent(directory: ClusterDirectory) -> list[dict[str, Any]]:
    """The node agent's entry in the list of services; none if no agent has ever run here."""
    agent = LocalAgent(directory)
    if not (state := agent.state):
        return []
    return [
        {
            "name": "agent",
            "role": "agent",
            "state": state,
            "pid": agent.pid,
            "address": str(agent.socket),
            "http_address": "",
            "version": "" if state == "down" else _agent_version(agent),
            "hostname": socket.gethostname(),
        }
    ]


def _agent_version(agent: LocalAgent) -> str:
    """Returns nothing if the agent does not answer, or belongs to another user."""
    try:
        with AgentClient(agent.socket) as client:
            return client.list(seconds=_AGENT_SECONDS).version
    except (CurveError, OSError):
        return ""


def _state(seen: ChunkserverInfo | None, pid: int | None) -> str:
    """What the metaserver says, or "down" where the process is known not to run."""
    condition = seen.condition if seen else "unknown"
    if pid or condition.startswith("gone"):
        return condition
    return "down, maintenance" if seen and seen.maintenance_until_ms else "down"
