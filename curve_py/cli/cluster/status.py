"""curve status: the cluster at one glance."""

from __future__ import annotations

import textwrap
from collections.abc import Iterator
from dataclasses import asdict
from typing import Any

from curve_py.cli.chunkserver.names import Names
from curve_py.cli.cluster.reported import reported_services
from curve_py.cli.options import AnyDirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.task.words import progress_sentence
from curve_py.client import Cluster
from curve_py.client.directory import ClusterDirectory
from curve_py.client.records import ChunkserverInfo, ClusterStatus, PoolInfo
from curve_py.errors import UnavailableError
from curve_py.local.agent import LocalAgent
from curve_py.local.processes import Processes
from curve_py.local.running import check_running
from curve_py.sizes import format_size

_COLUMNS = ("service", "role", "state", "#pid", "address", "metrics")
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
)


def run(dir: AnyDirOption = None, json: JsonOption = False) -> None:  # noqa: A002
    """Show services, capacity and health of the cluster."""
    output = Output(json)
    directory = ClusterDirectory(dir)
    elsewhere = directory.exists and directory.load().elsewhere
    try:
        check_running(directory)
        with Cluster.connect(directory.path) as cluster:
            status = cluster.status()
            pools = cluster.pools()
            reported = reported_services(cluster, status) if elsewhere else []
    except UnavailableError:
        if not (json or elsewhere):  # of an error there is one object
            output.table({}, _COLUMNS, _rows(_services(directory, None)))
        raise
    services = reported + _agent(directory) if elsewhere else _services(directory, status)
    output.table(
        {
            "directory": str(directory.path),
            "cluster_id": status.cluster_id,
            "services": services,
            "volume_count": status.volume_count,
            "volume_bytes": status.volume_bytes,
            "attachment_count": status.attachment_count,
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
        },
        _COLUMNS,
        _rows(services),
    )
    if not json:
        names = Names(directory)
        output.result(
            {},
            f"copysets   {status.copysets_total}, {status.copysets_with_leader} with a leader, "
            f"{status.copysets_degraded} degraded, {status.copysets_at_risk} at risk"
            + _sharing(pools),
            *(line for pool in pools for line in _pool_lines(pool)),
            f"recovery   {progress_sentence(status.recovery)}",
            *(f"{_INDENT}{names.told(note)}" for note in status.recovery.notes),
            f"space      {format_size(status.used_bytes)} used of "
            f"{format_size(status.capacity_bytes)}, replicas counted",
            f"volumes    {status.volume_count} of {format_size(status.volume_bytes)} in sum, "
            f"{status.attachment_count} attachments",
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
    if pool.placement_warning:
        yield from textwrap.wrap(
            pool.placement_warning,
            100,
            initial_indent=_INDENT,
            subsequent_indent=_INDENT,
            break_on_hyphens=False,
            break_long_words=False,
        )


def _replicas(count: int) -> str:
    return f"{count} replicas" if count > 1 else "1 replica: what a chunkserver loses is lost"


def _rows(services: list[dict[str, Any]]) -> list[tuple[object, ...]]:
    return [
        (s["name"], s["role"], s["state"], s["pid"] or "-", s["address"], s["http_address"])
        for s in services
    ]


def _services(directory: ClusterDirectory, status: ClusterStatus | None) -> list[dict[str, Any]]:
    """Without a status what this machine knows."""
    description = directory.load()
    processes = Processes(directory)
    chunkservers = status.chunkservers if status else ()
    up = {c.data_address: c for c in chunkservers if c.life != "removed"}
    rows = []
    roles = {meta.grpc_address: meta.state for meta in status.metaservers} if status else {}
    for meta in description.metaservers:
        pid = processes.pid(meta.name)
        rows.append(
            {
                "name": meta.name,
                "role": roles.get(meta.grpc_address, "no member" if status else "metaserver"),
                "state": "up" if pid else "down",
                "pid": pid,
                "address": meta.grpc_address,
                "http_address": meta.http_address,
            }
        )
    for local in description.chunkservers:
        seen = up.get(local.data_address)
        pid = processes.pid(local.name)
        rows.append(
            {
                "name": local.name,
                "role": "chunkserver",
                "state": _state(seen, pid),
                "pid": pid,
                "address": local.data_address,
                "http_address": local.http_address,
            }
        )
    return rows + _agent(directory)


def _agent(directory: ClusterDirectory) -> list[dict[str, Any]]:
    """None when there never was one."""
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
        }
    ]


def _state(seen: ChunkserverInfo | None, pid: int | None) -> str:
    """What the metaserver says, or "down" where the process is known not to run."""
    condition = seen.condition if seen else "unknown"
    return condition if pid or condition.startswith("gone") else "down"
