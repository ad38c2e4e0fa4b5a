"""Reads how large the stores' records of volumes and snapshots are."""

from __future__ import annotations

from curve_py.client import Cluster
from curve_py.proto import meta_pb2 as pb


def record_bytes(cluster: Cluster) -> list[int]:
    """Of each store, as of its last heartbeat."""
    answer = cluster.client.call("ListChunkservers", pb.ListChunkserversRequest())
    return [each.usage.record_bytes for each in answer.chunkservers]
