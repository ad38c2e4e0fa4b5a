"""The conventional ports. The services have no defaults, so the chart's templates define them."""

from __future__ import annotations

import re

from doctools.markdown import described, table
from doctools.tables.chart import CHART

# The templates are Go templates, which no YAML parser reads.
_PORT = re.compile(r"\{ name: (\w+), containerPort: (\d+) \}")
_USES = {
    ("metaserver", "grpc"): "`grpc_listen`: gRPC for clients, chunkservers, agents and the driver",
    ("metaserver", "peer"): "`peer_listen`: Raft among the metaservers",
    ("metaserver", "http"): "`http_listen`: REST API, dashboard, metrics and health checks",
    ("chunkserver", "data"): "`data_listen`: I/O of clients, and replication among chunkservers",
    ("chunkserver", "admin"): "`admin_listen`: gRPC for the metaservers",
    ("chunkserver", "http"): "`http_listen`: metrics and health checks",
    ("gateway", "nvme"): "`nvme_listen`: NVMe/TCP for hosts, with discovery",
    ("gateway", "http"): "`http_listen`: metrics and health checks",
    ("worker", "http"): "`http_listen`: metrics and health checks",
    ("operator", "http"): "health checks of `curve-operator` (Kubernetes only)",
    ("controller", "metadata"): "changed blocks for backup programs, over TLS (Kubernetes only)",
    ("controller", "health"): "liveness probe of the CSI controller (Kubernetes only)",
}


def blocks() -> dict[str, str]:
    rows = []
    for template in sorted((CHART / "templates").glob("*.yaml")):
        for name, port in _PORT.findall(template.read_text("utf-8")):
            what = f"The port '{name}' of {template.name}"
            remedy = "Add it to tools/doctools/tables/ports.py."
            use = described(_USES.get((template.stem, name)), what, remedy)
            rows.append((port, template.stem, use))
    rows.sort(key=lambda row: int(row[0]))
    return {"ports": table(("TCP port", "service", "setting and purpose"), rows)}
