"""curve internal host-services, which the node agent runs for another host's `curve upgrade`."""

from __future__ import annotations

from typing import Annotated

from google.protobuf.json_format import MessageToJson

from curve_py.cli.idle_options import Takes
from curve_py.client.discovery.host_layout import Layout
from curve_py.host.restarting import HostServices


# A node agent, also of the previous release, gives an empty value to restart nothing.
def run(restart: Annotated[str, Takes.EMPTY_VALUE] = "") -> None:
    """Print which services of this host are outdated, after restarting one of them."""
    print(MessageToJson(HostServices(Layout()).report(restart), preserving_proto_field_name=True))
