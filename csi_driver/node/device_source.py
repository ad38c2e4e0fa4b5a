"""The interface through which a transport provides block devices, and the agent as a transport.

A source creates, lists and removes devices, and describes them with the agent's `Device` message.
It knows nothing of mounts, and devices.py checks the identity of what it returns. The other source
is nvme/devices.py. Thread: the asyncio loop.
"""

from __future__ import annotations

from contextlib import AbstractAsyncContextManager, nullcontext
from typing import Protocol

from csi_driver.request.handle import Handle
from curve_py.client.agent import AsyncAgentClient
from curve_py.proto import agent_pb2 as pb
from curve_py.records.volumes import AttachMode

EXTENDED_MAJOR = 259  # of NVMe and ublk devices, and of many partitions


class DeviceSource(Protocol):
    """Every call can be repeated, and raises CsiError or CurveError."""

    majors: tuple[int, ...]  # of the numbers that its devices can have

    async def all(self) -> list[pb.Device]: ...

    async def find(self, handle: Handle) -> pb.Device | None: ...

    async def attach(self, handle: Handle, mode: AttachMode) -> pb.Device:
        """Succeeds only while the volume is published to this node."""

    async def refresh(self, handle: Handle) -> pb.Device:
        """Gives the device the size that the volume has now."""

    async def detach(self, handle: Handle, *, force: bool) -> None: ...

    def unmounting(self, handle: Handle) -> AbstractAsyncContextManager[None]:
        """Surrounds the last unmount. The source may fail I/O that would otherwise wait forever."""


class AgentDevices:
    """The loop, nbd and ublk devices of the node agent."""

    majors: tuple[int, ...] = (7, 43, EXTENDED_MAJOR)

    def __init__(self, agent: AsyncAgentClient) -> None:
        self._agent = agent

    async def node_id(self) -> str:
        return (await self._agent.list()).node_id

    async def all(self) -> list[pb.Device]:
        return list((await self._agent.list()).devices)

    async def find(self, handle: Handle) -> pb.Device | None:
        for device in (await self._agent.list(volume_id=handle.volume_id)).devices:
            if device.volume_id == handle.volume_id and device.volume_uuid == handle.uuid:
                return device
        return None

    async def attach(self, handle: Handle, mode: AttachMode) -> pb.Device:
        return await self._agent.attach(
            volume_id=handle.volume_id,
            volume_uuid=handle.uuid,
            read_only=mode is AttachMode.READ_ONLY,
            shared=mode is AttachMode.SHARED,
            published=True,
            raw=handle.encrypted,
        )

    async def refresh(self, handle: Handle) -> pb.Device:
        return await self._agent.refresh(volume_id=handle.volume_id)

    async def detach(self, handle: Handle, *, force: bool) -> None:
        await self._agent.detach(volume_id=handle.volume_id, force=force)

    def unmounting(self, handle: Handle) -> AbstractAsyncContextManager[None]:
        return nullcontext()
