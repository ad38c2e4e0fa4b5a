"""Collects what the servers say: the cluster's state while it has a leader, and always what each
server that answers knows about itself. Blocks (network), for a bounded time.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import urllib3
from google.protobuf.json_format import MessageToDict

from curve_py.client import Cluster
from curve_py.client.core import calls
from curve_py.client.status import health
from curve_py.errors import CurveError, UnavailableError
from curve_py.host.diagnostics.archive import Archive
from curve_py.parsing.addresses import split_address

EVENTS_MAX = 1000
METRICS_BYTES_MAX = 16 << 20
_SCRAPES_AT_ONCE = 16
_TIMEOUT = urllib3.Timeout(connect=2, read=5)


def add_cluster(archive: Archive, cluster: Cluster, since_ms: int) -> set[str]:
    """Returns the HTTP addresses of the servers that it has learnt of."""
    report = cluster.health()
    archive.add("cluster/health.json", lambda: report)
    addresses, metaservers = set(), list(cluster.client.metaservers)
    if unserved := [f.message for f in report.findings if f.code.startswith("metaservers_")]:
        archive.missing["cluster/status.json"] = unserved[0]
    else:
        for name, collect in _state(cluster, since_ms).items():
            archive.add(f"cluster/{name}.json", collect)
        with contextlib.suppress(CurveError):
            status = cluster.status()
            metaservers += [each.grpc_address for each in status.metaservers if each.grpc_address]
            addresses |= {
                reachable(each.http_address, each.data_address)
                for each in status.chunkservers
                if each.http_address and each.life != "removed"
            }
    nodes = calls.run(cluster.client, health.ask_nodes(sorted(set(metaservers))))
    for address, node in nodes.items():
        name = f"metaservers/{_file_name(address)}.json"
        if isinstance(node, CurveError):
            archive.missing[name] = str(node)
        else:
            archive.add(name, partial(MessageToDict, node, preserving_proto_field_name=True))
            addresses |= {reachable(node.http_address, address)} if node.http_address else set()
    return addresses


def add_metrics(archive: Archive, addresses: Iterable[str]) -> None:
    listed = sorted(addresses)
    with ThreadPoolExecutor(_SCRAPES_AT_ONCE) as pool:
        for first in range(0, len(listed), _SCRAPES_AT_ONCE):  # so that few wait in memory
            batch = listed[first : first + _SCRAPES_AT_ONCE]
            for address, scrape in [(each, pool.submit(_scrape, each)) for each in batch]:
                archive.add(f"metrics/{_file_name(address)}.txt", scrape.result)


def reachable(listen: str, other_address: str) -> str:
    """A port on all interfaces is reached at the host of the server's other address."""
    host, port = split_address(listen)
    return f"{other_address.rpartition(':')[0]}:{port}" if host in ("0.0.0.0", "::") else listen


def _state(cluster: Cluster, since_ms: int) -> dict[str, Callable[[], object]]:
    return {
        "status": cluster.status,
        "features": cluster.features,
        "metaservers": cluster.membership().list,
        "security": cluster.security().status,
        "pools": cluster.pools,
        "copysets": cluster.copysets,
        "volumes": cluster.volumes().list,
        "tasks": cluster.tasks,
        "events": partial(cluster.events, since_ms=since_ms, limit=EVENTS_MAX),
    }


def _scrape(address: str) -> str:
    try:
        with (
            urllib3.PoolManager(timeout=_TIMEOUT, retries=False) as pool,
            pool.request("GET", f"http://{address}/metrics", preload_content=False) as response,
        ):
            return response.read(METRICS_BYTES_MAX).decode(errors="replace")
    except urllib3.exceptions.HTTPError:
        raise UnavailableError(f"{address} does not answer.") from None


def _file_name(address: str) -> str:
    return "".join(each if each.isalnum() or each in ".-" else "_" for each in address)
