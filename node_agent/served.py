"""One device that the agent serves, or has served. Only devices.py and removal.py change it."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field

from curve_py.client import AsyncVolume
from curve_py.client.core.full_pool import FullPoolWatch
from curve_py.proto import agent_pb2 as pb
from node_agent.kinds import Kind
from node_agent.records import Record


@dataclass(slots=True)
class Served:
    """One device, as it is now."""

    record: Record
    kind: Kind
    state: pb.DeviceState = pb.DEVICE_STATE_STARTING
    lost_reason: str = ""
    volume: AsyncVolume | None = None
    export: int = 0  # of the native node; 0: none
    size_bytes: int = 0
    numbers: tuple[int, int] = (0, 0)  # major and minor
    growing: asyncio.Lock = field(default_factory=asyncio.Lock)
    full_pool: FullPoolWatch = field(default_factory=FullPoolWatch)
    # Of an earlier agent's device: what it lives by (-1: none), until an export has that; and who
    # makes that export.
    descriptor: int = -1
    taking_up: asyncio.Task[None] | None = None
    removal: asyncio.Task[None] | None = None  # the last call of a detach into the kernel

    @property
    def device(self) -> str:
        return self.kind.path(self.record.number)

    def is_there(self) -> bool:
        """Whether the device still exists, and its number has not passed to another volume."""
        return self.kind.is_device_of(self.record.number, self.record.volume_uuid)
