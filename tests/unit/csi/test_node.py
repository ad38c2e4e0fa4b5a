"""What the node's service does without being asked."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import grpc
import pytest

from csi_driver.failures import CsiError
from csi_driver.in_flight import InFlight
from csi_driver.mounter.client import MountError
from csi_driver.node import service as node_module
from csi_driver.node.service import Node
from csi_driver.node.staging import Staging
from csi_driver.proto import csi_pb2 as csi
from csi_driver.request.capabilities import Access
from csi_driver.request.handle import Handle
from csi_driver.settings import CsiSettings
from curve_py.errors import UnavailableError
from curve_py.proto import agent_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.records.volumes import AttachMode


async def test_a_node_answers_before_it_is_registered_and_registers_again(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Soon where no metaserver answered; later, since it may have been forgotten."""
    monkeypatch.setattr(node_module, "_REGISTER_SECONDS", 0)
    monkeypatch.setattr(node_module, "_RETRY_SECONDS", 0)
    calls: list[pb.RegisterNodeRequest] = []
    again = asyncio.Event()

    class Client:
        async def call(self, method: str, request: Any) -> None:
            assert method == "RegisterNode"
            calls.append(request)
            if len(calls) <= 2:
                raise UnavailableError("no leader")
            if len(calls) == 4:
                again.set()

    class Devices:
        async def node_id(self) -> str:
            return "n1"

    settings = CsiSettings(
        secret_file=Path("/s"),
        endpoint="unix:///s",
        metaservers=["127.0.0.1:1"],
        node_id="n1",
        zone="z",
        volumes_max=3,
    )
    client: Any = Client()
    devices: Any = Devices()
    nothing: Any = None
    node = Node(settings, client, devices, nothing, nothing, nothing, nothing)
    info = await node.NodeGetInfo(csi.NodeGetInfoRequest(), None)
    assert (info.node_id, info.max_volumes_per_node) == ("n1", 3)
    task = asyncio.create_task(node.keep_registered())
    await again.wait()
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)
    assert calls[-1] == pb.RegisterNodeRequest(node_id="n1", zone="z", volumes_max=3)


async def test_a_device_that_has_not_grown_yet_is_asked_again() -> None:
    """The kubelet gives up an expansion that is answered FAILED_PRECONDITION."""
    device = agent_pb2.Device(size_bytes=1 << 20)
    devices: Any = AsyncMock(**{"find.return_value": device, "refresh.return_value": device})
    nothing: Any = None
    node = Node(nothing, nothing, devices, nothing, InFlight(), nothing, nothing)
    request = csi.NodeExpandVolumeRequest(
        volume_id=str(Handle(1, "6a1c0f7e-1111-5000-8000-00000000c511")),
        volume_path="/x",
        capacity_range=csi.CapacityRange(required_bytes=2 << 20),
    )
    with pytest.raises(CsiError) as refused:
        await node.NodeExpandVolume(request, None)
    assert refused.value.status is grpc.StatusCode.UNAVAILABLE


@pytest.mark.parametrize(
    ("context", "mode"),
    [
        ({"attachMode": "shared", "readOnly": "false"}, AttachMode.SHARED),
        ({"attachMode": "read_only"}, AttachMode.READ_ONLY),
        ({"readOnly": "true"}, AttachMode.READ_ONLY),  # of a controller that says no more
        ({}, AttachMode.EXCLUSIVE),
    ],
)
def test_a_volume_is_attached_as_it_was_published(
    context: dict[str, str], mode: AttachMode
) -> None:
    request = csi.NodeStageVolumeRequest(publish_context=context)
    access = Access(csi.VolumeCapability.AccessMode.SINGLE_NODE_WRITER, "")
    assert node_module._mode_of(request, access) is mode


async def test_an_unmount_outlasts_a_look_at_the_mount_but_not_a_user(monkeypatch) -> None:
    handle, busy = Handle(1, "6a1c0f7e-1111-5000-8000-00000000c511"), MountError("busy", "In use.")
    mounter = AsyncMock()
    staging = Staging(AsyncMock(), AsyncMock(), mounter)
    mounter.mounts.side_effect = [["mount"], ["mount"], []]
    mounter.unmount.side_effect = [busy, None]
    await staging.unmount(handle, "/x")
    assert mounter.unmount.await_count == 2

    monkeypatch.setattr("csi_driver.node.staging._BUSY_SECONDS", 0.1)
    mounter.mounts.side_effect, mounter.unmount.side_effect = lambda _: ["mount"], busy
    with pytest.raises(MountError, match="In use"):
        await staging.unmount(handle, "/x")
