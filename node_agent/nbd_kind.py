"""Devices of the kernel's nbd (curve_py/linux/kernel_nbd.py, native/export/nbd_device.h).

The device is the kernel's, and outlives every agent: what was sent on a connection that has ended
waits for another one. So nothing is with the holder, and an agent that is started after both were
killed takes up its devices too. The record names the device before it is made. Invariant (R13): a
device gets another connection only when nothing is left of what came on the one before: its
process has ended, or its export has (NbdDevice::ended). Thread: see kinds.py.
"""

from __future__ import annotations

import contextlib
import time
from dataclasses import replace

from curve_py.errors import BusyError, CurveError, CurveIoError, NotFoundError, UnsupportedError
from curve_py.linux import kernel_nbd
from curve_py.linux.read_ahead import read_ahead_kept
from curve_py.proto import agent_pb2 as pb
from node_agent import partitions
from node_agent.kinds import Keep, Kind, Shape
from node_agent.records import Record

_TRIES_MAX = 50
_PAUSE_SECONDS = 0.02


class NbdKind(Kind):
    name = "nbd"
    type = pb.DEVICE_TYPE_NBD

    def path(self, number: int) -> str:
        return kernel_nbd.path_of(number)

    def device_number(self, number: int) -> tuple[int, int]:
        return kernel_nbd.device_number(number)

    def size_bytes(self, number: int) -> int:
        return kernel_nbd.size_bytes(number)

    def is_device_of(self, number: int, uuid: str) -> bool:
        return kernel_nbd.identity(number) == uuid

    def numbers(self) -> list[int]:
        return []  # a record names each: no strays

    def make(self, record: Record, volume: int, shape: Shape, keep: Keep) -> tuple[int, Record]:
        if missing := kernel_nbd.missing():
            raise UnsupportedError(
                missing, "Try: modprobe nbd max_part=0; see `curve node doctor`."
            )
        uuid, flags = record.volume_uuid, self._node.nbd_flags(record.read_only)
        for number in kernel_nbd.free_numbers():
            made = replace(record, number=number)
            keep(made)
            partitions.hide(self.path(number))  # of a device that was disconnected by force
            try:
                descriptor = kernel_nbd.connect(
                    number, uuid, shape.size_bytes, flags, shape.sector_bytes
                )
                return self._node.nbd_serve(volume, descriptor, record.read_only), made
            except BusyError:  # somebody was quicker
                continue
            except BaseException:
                if kernel_nbd.identity(number) == uuid:
                    self._disconnect(number)
                raise
        raise CurveIoError("Somebody else always takes the nbd device that was free.")

    def why_lost(self, descriptor: int) -> str:
        return ""

    def take_up(self, record: Record, volume: int, descriptor: int) -> int:
        connection = kernel_nbd.reconnect(record.number, record.volume_uuid)
        return self._node.nbd_serve(volume, connection, record.read_only)

    def give_up(self, record: Record, descriptor: int) -> int:
        # It stays, so that its number goes to nobody else while it is mounted somewhere.
        return self.take_up(record, 0, descriptor)

    def cannot_continue(self, export: int) -> str:
        return ""

    def grow(self, export: int, record: Record, size_bytes: int) -> None:
        kernel_nbd.wait_for_requests(record.number)
        with self._holder.kill_deferred(), read_ahead_kept(self.path(record.number)):
            kernel_nbd.resize(record.number, record.volume_uuid, size_bytes)

    def detach(self, record: Record, force: bool, export: int = 0) -> None:
        number, uuid = record.number, record.volume_uuid
        if kernel_nbd.identity(number) != uuid:
            self.reset_settings(record)
            return
        if force:
            self._disconnect(number)
        elif not self._close_last(number, uuid):
            raise BusyError(f"{self.path(number)} is held open.")
        partitions.hide(self.path(number))  # the kernel would show them for the next volume

    def reset_settings(self, record: Record) -> None:
        if record.number in kernel_nbd.free_numbers():
            kernel_nbd.restore(record.number)

    def _close_last(self, number: int, uuid: str) -> bool:
        """The kernel knows who has it open: it goes with the last one, and that is to be us."""
        kernel_nbd.goes_with_last_close(number, uuid, True)
        with contextlib.suppress(BusyError, NotFoundError):
            self._node.open_and_close_device(self.path(number))
            if self._goes(number, uuid):
                kernel_nbd.restore(number)
                return True
        with contextlib.suppress(CurveIoError):  # it may be going just now
            kernel_nbd.goes_with_last_close(number, uuid, False)
        return kernel_nbd.identity(number) != uuid

    def stop(self, export: int) -> None:
        self._node.nbd_stop(export)

    def revive(self, export: int, record: Record, volume: int) -> int:
        if kernel_nbd.identity(record.number) != record.volume_uuid:
            return 0
        try:
            return self.take_up(record, volume, -1)
        except CurveError:  # it was disconnected, and goes with the last one who has it open
            return 0

    def stats(self, export: int) -> dict[str, int]:
        return self._node.nbd_device_stats(export)

    def _goes(self, number: int, uuid: str) -> bool:
        """At once, mostly; unless udev has it open for a moment."""
        for _ in range(_TRIES_MAX):
            if kernel_nbd.identity(number) != uuid:
                return True
            time.sleep(_PAUSE_SECONDS)
        return False

    def _disconnect(self, number: int) -> None:
        with contextlib.suppress(CurveIoError):
            kernel_nbd.disconnect(number)
        kernel_nbd.restore(number)
