"""curve internal host-services, which the node agent runs for another host's `curve upgrade`."""

from __future__ import annotations

from google.protobuf.json_format import MessageToJson

from curve_py.client.discovery.host_layout import Layout
from curve_py.host.restarting import HostServices


def run(restart: str = "") -> None:
    """Print which services of this host are outdated, after restarting one of them."""
    print(MessageToJson(HostServices(Layout()).report(restart), preserving_proto_field_name=True))
