"""What the agent decides about its devices, with stand-ins for the metaservers and the kernel."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from csi_driver.node.device_source import AgentDevices
from csi_driver.request.handle import Handle
from curve_py.client.agent import AsyncAgentClient
from curve_py.errors import ConflictError, CurveTimeoutError, UnavailableError
from curve_py.proto import agent_pb2 as pb
from curve_py.proto import meta_pb2
from curve_py.records.volumes import VolumeInfo, volume_info
from node_agent.devices import Devices
from node_agent.identity import Identity
from node_agent.records import Record, Records
from node_agent.served import Served
from node_agent.servicer import AgentServicer

UUID = "9f2c"


class StandIns:
    """The cluster, its client, and a type of devices."""

    type = pb.DEVICE_TYPE_FUSE

    def __init__(self) -> None:
        self.client = self
        self.volume = meta_pb2.Volume(id=1, name="v", uuid=UUID)
        self.outage = False
        self.listing, self.let = asyncio.Event(), asyncio.Event()  # a list has begun, and may end
        self.ended: list[int] = []  # attachments

    def node(self) -> None:
        """The native part."""

    async def call(self, method: str, request: Any, _seconds: float = 0) -> Any:
        if self.outage:
            raise UnavailableError("no leader")
        if method == "DetachVolume":
            self.ended.append(request.attachment_id)
        return self.volume

    def volumes(self) -> StandIns:
        return self

    async def list(self, _node_id: str) -> AsyncIterator[VolumeInfo]:
        if self.outage:
            raise UnavailableError("no leader")
        self.listing.set()
        yield volume_info(self.volume)
        await self.let.wait()

    def drop(self, _key: str) -> None:
        """The holder's."""

    def path(self, number: int) -> str:
        return f"/dev/loop{number}"


@pytest.fixture
def world() -> StandIns:
    return StandIns()


@pytest.fixture
async def devices(world: StandIns, tmp_path: Path) -> Devices:
    records = Records(tmp_path)
    records.make()
    return Devices(world, Identity("n1", "a1", False), records, world)  # type: ignore[arg-type]


def served_by(devices: Devices, world: Any) -> Served:
    record = Record(1, "v", UUID, "fuse", 3, False, False, 11, 12, 13)
    served = devices._served[1] = Served(record, world, pb.DEVICE_STATE_SERVING)
    return served


@pytest.mark.parametrize("has_device", [False, True])
async def test_nobody_is_given_by_hand_what_kubernetes_will_take_away(
    devices: Devices, world: StandIns, has_device: bool
) -> None:
    """With the publication every attachment of the node ends: an fsck would be cut off."""
    world.volume.publications.add(node_id="n1", mode=meta_pb2.ATTACH_MODE_EXCLUSIVE)
    if has_device:  # the driver's, of a staging that failed
        served_by(devices, world)
    with pytest.raises(ConflictError, match="published to this node") as refused:
        await devices.attach(pb.AttachDeviceRequest(volume_name="v"))
    assert "curve volume unpublish v --node n1" in refused.value.remedy
    if has_device:
        request = pb.AttachDeviceRequest(volume_name="v", published=True)
        assert (await devices.attach(request)).device == "/dev/loop3"


async def test_a_device_that_is_being_taken_up_does_not_say_an_old_size(
    devices: Devices, world: StandIns
) -> None:
    """Its volume is open again, and has grown meanwhile; its export is not there yet."""
    served = served_by(devices, world)
    served.state, served.size_bytes = pb.DEVICE_STATE_STARTING, 1 << 20
    opened: Any = AsyncMock(size=2 << 20, lost_reason="")
    served.volume = opened
    with pytest.raises(UnavailableError, match="not served now"):
        await devices.refresh(pb.RefreshDeviceRequest(volume_id=1))


async def test_one_sweep_is_for_all_that_an_outage_leaves(
    devices: Devices, world: StandIns, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("node_agent.attachments._RETRY_SECONDS", 0)
    world.volume.attachments.add(id=21, node_id="n1", holder="agent a1 pid 7", mode=1)

    async def left() -> None:
        world.outage = True
        await devices._forget(served_by(devices, world))
        world.outage = False

    for _ in range(3):
        await left()
    await world.listing.wait()
    await left()  # perhaps of a volume that was listed already
    await left()
    world.let.set()
    await asyncio.gather(*devices._tasks)
    assert world.ended == [21, 21]


async def test_a_forced_detach_ends_although_the_kernel_does_not(devices, world, monkeypatch):
    monkeypatch.setattr("node_agent.removal._KERNEL_SECONDS", 0.05)
    served, kernel = served_by(devices, world), threading.Event()
    world.detach = Mock(side_effect=lambda *_: kernel.wait(30))
    request = pb.DetachDeviceRequest(volume_id=1, force=True)
    for _ in range(2):
        with pytest.raises(CurveTimeoutError, match="kernel has not removed /dev/loop3"):
            await devices.detach(request)
    assert (served.state, world.ended) == (pb.DEVICE_STATE_LOST, [11, 11])
    assert world.detach.call_count <= 1
    kernel.set()
    monkeypatch.undo()
    assert await devices.detach(request)
    assert not devices.served()


async def test_a_forced_detach_ends_an_attach_that_waits_for_the_device(devices, world) -> None:
    """The kernel reads the partition table while it creates a loop device."""
    reading, failed = threading.Event(), threading.Event()

    def make(record: Record, *_: object) -> tuple[int, Record]:
        reading.set()
        assert failed.wait(30)
        return 7, record

    kind = Mock(make=make, numbers=list, size_bytes=int, device_number=lambda _: (7, 0))
    devices._kinds, devices._kind_for = (kind,), AsyncMock(return_value=kind)
    devices._attachments.open = AsyncMock()
    devices._node = Mock(lose=lambda _: failed.set())
    attach = asyncio.create_task(devices.attach(pb.AttachDeviceRequest(volume_name="v")))
    await asyncio.to_thread(reading.wait, 30)
    await devices.detach(pb.DetachDeviceRequest(volume_name="v", force=True))
    with pytest.raises(ConflictError, match="by force"):
        await attach
    kind.stop.assert_called_once_with(7)
    assert not devices.served()


async def test_a_refresh_says_what_it_waits_for(devices, world, monkeypatch) -> None:
    monkeypatch.setattr("node_agent.devices._GROW_SECONDS", 0)
    served = served_by(devices, world)
    served.volume = AsyncMock()
    async with served.growing:
        with pytest.raises(CurveTimeoutError, match="requests in flight"):
            await devices.refresh(pb.RefreshDeviceRequest(volume_id=1))


def serve_120(devices: Devices, world: Any) -> None:
    for number in range(1, 121):
        record = Record(number, f"v{number}", f"u{number}", "fuse", number, False, False, 1, 1, 1)
        devices._served[number] = Served(record, world, pb.DEVICE_STATE_SERVING, export=number)


async def test_finding_one_device_describes_no_other(devices, world, tmp_path) -> None:
    serve_120(devices, world)
    devices.message = Mock(wraps=devices.message)
    servicer = AgentServicer(devices, Mock(described=lambda d: d), None, Mock(node_id="n1"), None)
    async with AsyncAgentClient(tmp_path / "agent.sock") as agent:
        agent._call = lambda _method, request, _seconds: servicer.List(request, None)
        assert (await AgentDevices(agent).find(Handle(77, "u77"))).device == "/dev/loop77"
        assert await AgentDevices(agent).find(Handle(121, "u121")) is None
    assert devices.message.call_count == 1


@pytest.mark.virtual_time
async def test_one_change_of_thread_finds_all_ended_devices(devices, world, monkeypatch) -> None:
    serve_120(devices, world)
    devices._node, devices._revive = Mock(ended_devices=lambda: {5, 77}), AsyncMock()
    to_thread = AsyncMock(side_effect=lambda work, *arguments: work(*arguments))
    monkeypatch.setattr(asyncio, "to_thread", to_thread)
    async with devices._exclusively(5):  # it is being detached
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(devices._look_after(), 3)
    assert to_thread.await_count == 1
    devices._revive.assert_awaited_once_with(devices._served[77])


@pytest.mark.virtual_time
async def test_the_pool_is_watched_only_for_devices_with_errors(
    devices, world, monkeypatch
) -> None:
    serve_120(devices, world)
    devices._node, devices._look_at_pool = Mock(device_errors=lambda: {77: 3}), AsyncMock()
    to_thread = AsyncMock(side_effect=lambda work, *arguments: work(*arguments))
    monkeypatch.setattr(asyncio, "to_thread", to_thread)
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(devices._watch_pools(), 3)
    assert to_thread.await_count == 1
    failing = devices._served[77]
    devices._look_at_pool.assert_awaited_once_with(failing, failing.full_pool.look)
