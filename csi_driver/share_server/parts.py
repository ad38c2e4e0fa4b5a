"""What all shares of one server use. Thread: the asyncio loop."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from dataclasses import dataclass
from typing import Any

from csi_driver.devices import Devices
from csi_driver.in_flight import InFlight
from csi_driver.share_server.helper.client import Helper
from csi_driver.share_server.metrics import ServerMetrics
from csi_driver.share_server.settings import ShareServerSettings
from csi_driver.staging import Staging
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


async def first_of(*works: Coroutine[Any, Any, Any]) -> None:
    """Runs them until one ends, cancels the others, and raises the error of the one that ended."""
    tasks = [asyncio.create_task(work) for work in works]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
    next(task for task in tasks if task in done).result()
