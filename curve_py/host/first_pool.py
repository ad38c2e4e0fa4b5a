"""Creates the pool `default` once three hosts have disks, unless the operator has a choice to make.

Blocks (network).
"""

from __future__ import annotations

import contextlib

from curve_py.base import clock
from curve_py.client import Cluster
from curve_py.errors import ExistsError

_REPLICAS = 3
_HEARTBEATS_SECONDS = 15
_TWO_REPLICAS = (
    " With a third metaserver, these two are enough for `curve pool create --replicas 2 "
    "--min-replicas 1` (docs/guides/two-replicas.md)."
)


def ensure_first_pool(cluster: Cluster, *, may_create: bool) -> str:
    """Returns what the operator should know; nothing if there was a pool. Raises CurveError."""
    if cluster.pools():
        return ""
    # A new leader of the metaservers has yet to hear from the chunkservers.
    clock.poll(
        lambda: all(s.state != "unknown" for s in cluster.chunkservers()), _HEARTBEATS_SECONDS, 0.2
    )
    stores = [s for s in cluster.chunkservers() if s.state == "up" and s.life == "in_service"]
    zones = {store.zone for store in stores}
    domain = "server" if zones <= {"default"} else "zone"
    count = len(zones if domain == "zone" else {store.server for store in stores})
    hint = _TWO_REPLICAS if count == 2 else ""
    if not may_create:
        return f"There is no pool yet. `curve pool create` creates one.{hint}"
    if len({store.disk_class for store in stores} - {""}) > 1:
        return (
            "There is no pool yet, and the disks are of several classes. Create one with "
            "`curve pool create`, whose --disk-class limits it to one class."
        )
    if count < _REPLICAS:
        return (
            f"There is no pool yet. It is created when {_REPLICAS} "
            f"{'zones' if domain == 'zone' else 'hosts'} have disks (now {count}), or by "
            f"`curve pool create`.{hint}"
        )
    with contextlib.suppress(ExistsError):  # another host has joined at the same time
        cluster.create_pool(replica_count=_REPLICAS, copyset_count=None, failure_domain=domain)
    return f"The pool 'default' was created, with {_REPLICAS} replicas on different {domain}s."
