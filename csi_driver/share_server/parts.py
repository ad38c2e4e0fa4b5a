"""What all shares of one server use. Thread: the asyncio loop."""

from __future__ import annotations

from dataclasses import dataclass

from csi_driver.in_flight import InFlight
from csi_driver.node.devices import Devices
from csi_driver.node.staging import Staging
from csi_driver.share_server.helper.client import Helper
from csi_driver.share_server.metrics import ServerMetrics
from csi_driver.share_server.settings import ShareServerSettings
from curve_py.service.meta_client import AsyncMetaClient


@dataclass(frozen=True, slots=True)
class Parts:
    settings: ShareServerSettings
    node_id: str
    ganesha: str  # the program's path
    client: AsyncMetaClient
    helper: Helper
    devices: Devices
    staging: Staging
    in_flight: InFlight
    metrics: ServerMetrics
