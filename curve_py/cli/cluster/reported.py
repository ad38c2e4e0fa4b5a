"""The services of `curve status` as the cluster itself reports them. Pure."""

from __future__ import annotations

from typing import Any

from curve_py.client import ChunkserverInfo
from curve_py.proto import meta_pb2 as pb
from curve_py.records.status import metaserver_info
from curve_py.rules.health.survey import Survey


def reported_metaservers(survey: Survey) -> list[dict[str, Any]]:
    """Each with its host and its pid there."""
    rows = []
    for meta in map(metaserver_info, survey.status.leader.members):
        answer = survey.nodes.get(meta.grpc_address)
        node = answer if isinstance(answer, pb.NodeStatus) else None
        rows.append(
            {
                "name": f"metaserver on {node.hostname}" if node else "metaserver",
                "role": meta.state,
                "state": "up" if node else "down",
                "pid": node.pid if node else None,
                "address": meta.grpc_address,
                "http_address": node.http_address if node else "",
                "version": node.version if node else "",
                "hostname": node.hostname if node else "",
            }
        )
    return rows


def reported_chunkserver(chunkserver: ChunkserverInfo) -> dict[str, Any]:
    return {
        "name": chunkserver.name,
        "role": "chunkserver",
        "state": chunkserver.condition,
        "pid": chunkserver.pid or None,
        "address": chunkserver.data_address,
        "http_address": chunkserver.http_address,
        "version": chunkserver.version,
        "hostname": chunkserver.hostname,
    }
