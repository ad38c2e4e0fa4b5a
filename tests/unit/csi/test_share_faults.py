"""What a share server makes of fences, silent devices and absent metaservers, on stand-ins."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from harness.wait import eventually_async
from prometheus_client import CollectorRegistry

from csi_driver.request.handle import Handle
from csi_driver.share_server.helper.client import Helper
from csi_driver.share_server.metrics import ServerMetrics
from csi_driver.share_server.paths import SharePaths
from csi_driver.share_server.record import ShareRecord
from csi_driver.share_server.share import Share
from csi_driver.share_server.shares import Shares
from curve_py.base.supervisor import first_of
from curve_py.errors import FencedError, UnavailableError
from curve_py.proto import agent_pb2
from curve_py.proto import share_pb2 as pb

pytestmark = pytest.mark.virtual_time


class SilentDeviceHelper(Helper):
    """It has no process. A read of a device hangs, and every other command succeeds."""

    def __init__(self):
        self.reads = []

    async def _call(self, command, *_, **arguments):
        if command.__name__ == "read_device":
            self.reads.append(arguments["device"])
            await asyncio.Future()
        return True


@pytest.fixture
def parts():
    metrics = ServerMetrics(CollectorRegistry())
    staging = SimpleNamespace(repairs=SimpleNamespace(running=set()))
    return SimpleNamespace(
        node_id="n1", helper=SilentDeviceHelper(), metrics=metrics, staging=staging
    )


@pytest.fixture
def record(tmp_path):
    handle = Handle(1, "6a1c0f7e-0000-5000-8000-000000000001")
    made = ShareRecord(handle, SharePaths(tmp_path), asyncio.Event())
    made.assign(pb.ShareAssignment(name="s"))
    return made


@pytest.mark.parametrize("is_deleted", [False, True])
async def test_the_fence_of_a_deleted_share_is_no_fault(parts, record, caplog, is_deleted):
    if is_deleted:  # the heartbeat's answer arrives after the fence
        asyncio.get_running_loop().call_soon(record.assign, None)
    await Share(parts, record)._stop_after_fault(FencedError("The volume is fenced."), 1.0)
    assert ("share stopped by a fault" in caplog.messages) != is_deleted


async def test_a_device_that_is_silent_during_staging_is_reported(parts, record):
    parts.devices = SimpleNamespace(find=AsyncMock(return_value=agent_pb2.Device(device="disk")))
    await first_of(
        Share(parts, record)._watch_staging(),
        eventually_async(lambda: record.report.failure, seconds=60),
    )
    assert "volume has not answered" in record.report.failure
    assert parts.helper.reads == ["disk"]


async def test_each_outage_of_the_metaservers_is_logged_once(parts, tmp_path, caplog):
    away = UnavailableError("No leader.")
    answers = [away, away, pb.ShareHeartbeatResponse(), away, away]

    async def call(*_):
        answer = answers.pop(0) if answers else await asyncio.Future()
        if answer is away:
            raise away
        return answer

    parts.client = SimpleNamespace(call=call)
    await first_of(Shares(parts, tmp_path, "")._beat(), eventually_async(lambda: not answers))
    assert caplog.messages.count("no heartbeat; shares stay served") == 2
