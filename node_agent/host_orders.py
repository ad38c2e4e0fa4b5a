"""Carries out the orders of `curve upgrade` on this host (curve_py/host/upgrading.py).

The installed `curve` does the work, because it may be newer than this process. An order can only
restart a Curve service that is outdated. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os

from curve_py.base.backoff import jittered
from curve_py.client.discovery.host_layout import Layout
from curve_py.errors import CurveError
from curve_py.host.record import HostRecord
from curve_py.linux.programs import run_program
from curve_py.local.processes import console_script
from curve_py.proto import host_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient
from node_agent.systemd_store import ENV_IS_KEPT

_CALL_SECONDS = 60.0
_RETRY_SECONDS = 3.0


async def follow_orders(client: AsyncMetaClient, node_id: str) -> None:
    """Runs until it is cancelled. It returns at once unless this is a joined host's own agent."""
    record = None
    with contextlib.suppress(CurveError, OSError):
        record = HostRecord.load(Layout().record_file) if ENV_IS_KEPT in os.environ else None
    if record is None or record.name != node_id:
        return
    finished_id, report = 0, pb.HostReport()
    while True:
        request = pb.TakeHostOrderRequest(
            node_id=node_id, address=record.address, finished_id=finished_id, report=report
        )
        try:
            order = await client.call("TakeHostOrder", request, _CALL_SECONDS)
        except CurveError:  # the metaservers are away or older
            await asyncio.sleep(jittered(_RETRY_SECONDS))
            continue
        if order.id:
            finished_id, report = order.id, await asyncio.to_thread(_carry_out, order)


def _carry_out(order: pb.HostOrder) -> pb.HostReport:
    try:
        command = ("internal", "host-services", f"--restart={order.restart}")
        return pb.HostReport(**json.loads(run_program(console_script("curve"), *command).stdout))
    except (CurveError, OSError, ValueError) as error:
        return pb.HostReport(error=str(error))
