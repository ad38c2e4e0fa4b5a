"""What types of devices have in common, for Devices: each way to make one of an open volume.

Invariant: everything here blocks for the kernel at most, and runs on threads of its own, never on
the asyncio loop. A kind keeps no lasting state of devices: records, the holder and the kernel do.
"""

from __future__ import annotations

import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import ClassVar, NamedTuple

from curve_py.client.core.native import VolumeNode
from curve_py.proto import agent_pb2 as pb
from node_agent.handover import Holder
from node_agent.records import Record

# Durable; called before anybody hears of the device.
Keep = Callable[[Record], None]

_TRIES_MAX = 50
_PAUSE_SECONDS = 0.02


class Shape(NamedTuple):
    """What a new device shows."""

    size_bytes: int
    sector_bytes: int
    partitions: bool  # the kernel may read the partition table by itself


class Kind(ABC):
    """One type of device. An export is a number of the native node; 0: none."""

    name: ClassVar[str]  # in records
    type: ClassVar[pb.DeviceType]

    def __init__(self, node: VolumeNode, holder: Holder) -> None:
        self._node, self._holder = node, holder

    @abstractmethod
    def path(self, number: int) -> str: ...

    @abstractmethod
    def device_number(self, number: int) -> tuple[int, int]:
        """Major and minor. Raises CurveIoError: there is none."""

    @abstractmethod
    def size_bytes(self, number: int) -> int:
        """0: there is none."""

    @abstractmethod
    def is_device_of(self, number: int, uuid: str) -> bool:
        """Whether the kernel has this device, for the volume with this UUID."""

    @abstractmethod
    def numbers(self) -> list[int]:
        """Returns the numbers of all devices of this type on the machine, also of foreign ones."""

    @abstractmethod
    def make(self, record: Record, volume: int, shape: Shape, keep: Keep) -> tuple[int, Record]:
        """Creates the device. Returns its export, and the record with the device's number.

        Raises CurveError. It then leaves nothing behind, except what an interrupted kernel call may
        still create.
        """

    @abstractmethod
    def why_lost(self, descriptor: int) -> str:
        """Returns why a device of an earlier agent cannot be taken up, or "" if it can."""

    @abstractmethod
    def take_up(self, record: Record, volume: int, descriptor: int) -> int:
        """Replaces the export of an earlier agent, and returns the new export.

        `volume` was opened with a new epoch (R12). Requests that the earlier agent has not answered
        are sent again. Raises CurveError.
        """

    @abstractmethod
    def give_up(self, record: Record, descriptor: int) -> int:
        """Makes all I/O to the device of an earlier agent fail from now on.

        Returns the export that fails the requests, or 0. Raises CurveError if the device has gone.
        """

    @abstractmethod
    def cannot_continue(self, export: int) -> str:
        """Is called after `take_up`. Returns why the requests that the earlier agent has left would
        wait for ever, or "" if they continue.
        """

    @abstractmethod
    def grow(self, export: int, record: Record, size_bytes: int) -> None:
        """May wait for the requests in flight. Raises CurveError."""

    @abstractmethod
    def detach(self, record: Record, force: bool, export: int = 0) -> None:
        """Raises BusyError while it is open, unless forced: then it goes when the last one closes
        it. `export` is the device's, if it has one. May wait for the requests in flight.
        """

    def reset_settings(self, record: Record) -> None:  # noqa: B027
        """Takes back what the next user of a lost or released device would inherit."""

    def remove_released(self) -> None:  # noqa: B027
        """Removes the devices that were detached by force, and whose last user has left since."""

    def remove_remains(self, record: Record) -> None:
        """Removes what the kernel still has of a device that is gone or was never completed."""
        self.reset_settings(record)

    @abstractmethod
    def stop(self, export: int) -> None:
        """Returns when the volume has given back all requests."""

    @abstractmethod
    def revive(self, export: int, record: Record, volume: int) -> int:
        """After the kernel has ended it: an export in its place if the device is there, or 0."""

    @abstractmethod
    def stats(self, export: int) -> dict[str, int]: ...

    def has_io(self, export: int) -> bool:
        """Requests are in flight, and not only for a moment."""
        for _ in range(_TRIES_MAX):
            if self.stats(export)["inflight"] == 0:
                return False
            time.sleep(_PAUSE_SECONDS)
        return True
