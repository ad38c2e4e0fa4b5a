"""The Prometheus metrics of each process, from the declarations that its collector uses."""

from __future__ import annotations

from chunkserver import metrics as chunkserver
from csi_driver.node import upkeep
from csi_driver.share_server import metrics as share_server
from curve_py.programs.exporter import metrics as export_metrics
from curve_py.programs.gateway import metrics as gateway
from curve_py.service import rpc_metrics, volume_metrics
from curve_py.service.metric_spec import MetricSpec
from metaserver.entrypoints import metrics as metaserver
from metaserver.features.gateways import metrics as gateway_metrics
from metaserver.features.mirrors import metrics as mirror_metrics
from metaserver.features.projects import metrics as quota_metrics
from metaserver.features.shares import metrics as share_metrics
from metaserver.features.status import cluster_metrics, health_metrics, transfer_metrics
from metaserver.features.status import volume_metrics as each_volume
from node_agent import metrics as agent

from doctools.markdown import code, prose, table

_METRICS = {
    "cluster": (
        *health_metrics.METRICS,
        *cluster_metrics.METRICS,
        *share_metrics.METRICS,
        *gateway_metrics.METRICS,
        *transfer_metrics.METRICS,
        *mirror_metrics.METRICS,
        *quota_metrics.METRICS,
        *each_volume.METRICS,
    ),
    "volume": volume_metrics.METRICS,
    "metaserver": metaserver.METRICS,
    "chunkserver": chunkserver.METRICS,
    "agent": agent.METRICS,
    "csi": upkeep.METRICS,
    "share-server": share_server.METRICS,
    "export": export_metrics.METRICS,
    "gateway": gateway.METRICS,
    "rpc": rpc_metrics.METRICS,
}


def blocks() -> dict[str, str]:
    return {
        f"metrics/{process}": table(
            ("metric and labels", "meaning"),
            ((_series(spec), prose(spec.help)) for spec in specs),
        )
        for process, specs in _METRICS.items()
    }


def _series(spec: MetricSpec) -> str:
    """Names the type only where the page's rule, which goes by the suffix, would be wrong."""
    name = f"{spec.name}_total" if spec.kind == "counter" else spec.name
    labels = "{" + ",".join(spec.labels) + "}" if spec.labels else ""
    implied = "counter" if name.endswith("_total") else "gauge"
    return code(name + labels) + ("" if spec.kind == implied else f" ({spec.kind})")
