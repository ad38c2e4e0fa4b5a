"""Devices of the kernel's ublk driver (curve_py/linux/kernel_ublk.py, native/export/ublk_export.h).

The device belongs to the kernel and outlives every agent, so the holder keeps nothing. The record
names the device before it is created. The kernel admits a new server only after the last one has
exited, and then reissues what that one left unanswered. By then the new epoch has fenced the old
copies of those requests (R12, R13).

Invariant: whatever may wait for the cluster through a device runs in another program. A thread, or
a child that shares this process's memory, would keep /dev/ublkcN open after a kill, and no
successor could serve the device. Thread: see kinds.py.
"""

from __future__ import annotations

import contextlib
import logging
import os
import secrets
import stat
import threading
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from weakref import WeakValueDictionary

from curve_py.base import clock
from curve_py.base.host_errors import host_error
from curve_py.client.core.native import VolumeNode
from curve_py.errors import (
    BusyError,
    CurveError,
    CurveIoError,
    HostExhaustedError,
    UnsupportedError,
)
from curve_py.host.doctor import probe_ublk
from curve_py.linux import block_device, kernel_ublk
from curve_py.linux.device_users import unused_command
from curve_py.linux.kernel_ublk import Feature, block_entry, character_entry
from curve_py.linux.writeback_throttle import THROTTLE_RELAXED
from curve_py.proto import agent_pb2 as pb
from node_agent.handover import Holder
from node_agent.kinds import Keep, Kind, Shape
from node_agent.programs import succeeds
from node_agent.records import Record

_NUMBERS = range(1 << 19, 1 << 20)  # chosen at random, so that a name is not reused soon
_RECOVERY_SECONDS = 120.0  # Linux 6.12 may need a request timeout of 30 s to notice a dead server
_OPEN_SECONDS = 1.0  # udev opens a device for a moment
_PAUSE_SECONDS = 0.02
_log = logging.getLogger(__name__)


class UblkKind(Kind):
    name = "ublk"
    type = pb.DEVICE_TYPE_UBLK

    def __init__(self, node: VolumeNode, holder: Holder) -> None:
        super().__init__(node, holder)
        self._locks: WeakValueDictionary[int, threading.Lock] = WeakValueDictionary()  # by number
        self._finding_lock = threading.Lock()
        # Exports by device number, for a forced detach that began before take_up returned.
        self._recovered: dict[int, int] = {}

    def path(self, number: int) -> str:
        return f"/dev/ublkb{number}"

    def device_number(self, number: int) -> tuple[int, int]:
        return block_device.device_number(block_entry(number))

    def size_bytes(self, number: int) -> int:
        return kernel_ublk.size_bytes(number)

    def is_device_of(self, number: int, uuid: str) -> bool:
        try:
            return block_entry(number).exists() and _own(number, uuid) is not None
        except OSError:  # Forgetting a device needs proof. Each change checks the mark again.
            return True

    def numbers(self) -> list[int]:
        return []  # a record is written before each, so a kill leaves no strays

    def any_waits(self) -> bool:
        """Whether a device of this machine waits for a server."""
        try:
            return bool(kernel_ublk.quiesced())
        except (FileNotFoundError, PermissionError):  # this agent has no access to the driver
            return False

    def remove_abandoned(self, uuid: str) -> bool:
        """Removes the volume's devices that nobody serves. Returns whether there was one."""
        mark = kernel_ublk.mark_of(uuid)
        numbers = [number for number, found in kernel_ublk.quiesced().items() if found == mark]
        for number in numbers:
            self.detach(Record(0, "", uuid, self.name, number, False, False, 0, 0, 0), True)
            _log.warning(
                "a device without a record is removed", extra={"device": self.path(number)}
            )
        return bool(numbers)

    def make(self, record: Record, volume: int, shape: Shape, keep: Keep) -> tuple[int, Record]:
        finding, _ = probe_ublk()
        if not finding.ok:
            raise UnsupportedError(finding.detail, finding.remedy)
        record = self._add(record, keep)
        try:
            with (
                self._changing(record, "started"),
                self._new_export(record, volume, kernel_ublk.QUEUE_DEPTH) as export,
            ):
                kernel_ublk.start(
                    record.number, shape.size_bytes, record.read_only, shape.sector_bytes
                )
                _create_node(block_entry(record.number), stat.S_IFBLK)
        except BaseException:
            self.remove_remains(record)
            raise
        _tune_queue(record.number)
        return export, record

    def _add(self, record: Record, keep: Keep) -> Record:
        while True:
            record = replace(record, number=secrets.choice(_NUMBERS))
            keep(record)
            with self._changing(record, "created"), contextlib.suppress(FileExistsError):
                kernel_ublk.add(record.number, record.volume_uuid)
                return record

    def why_lost(self, descriptor: int) -> str:
        return ""

    def take_up(self, record: Record, volume: int, descriptor: int) -> int:
        number = record.number
        for _ in clock.attempts(_RECOVERY_SECONDS, _PAUSE_SECONDS):
            with self._changing(record, "recovered"):
                info = _own(number, record.volume_uuid)
                if info is None:
                    raise CurveIoError(f"{self.path(number)} has been removed.")
                if kernel_ublk.start_recovery(number):
                    _create_node(block_entry(number), stat.S_IFBLK)
                    with self._new_export(record, volume, info.depth) as export:
                        _end_recovery(number)
                    self._recovered[number] = export
                    return export
        raise CurveIoError(
            f"I/O waits, because another process has /dev/ublkc{number} open. Stop that process "
            "and send SIGHUP to curve-agent, or detach the volume by force."
        )

    def give_up(self, record: Record, descriptor: int) -> int:
        # The device stays, so that no other volume gets its minor while a container has its node.
        return self.take_up(record, 0, descriptor)

    def cannot_continue(self, export: int) -> str:
        return ""

    def grow(self, export: int, record: Record, size_bytes: int) -> None:
        with self._changing(record, "resized"):
            if Feature.UPDATE_SIZE not in kernel_ublk.features():
                raise UnsupportedError(
                    f"{self.path(record.number)} keeps its size: this kernel cannot resize a ublk "
                    "device (Linux 6.16 can).",
                    "Detach the volume and attach it again. The device type `auto` always grows.",
                )
            # Some drivers crash if they resize a device that has been stopped.
            if not (
                _own(record.number, record.volume_uuid) and block_entry(record.number).exists()
            ):
                raise CurveIoError(
                    f"{self.path(record.number)} has been removed.", "Detach the volume."
                )
            kernel_ublk.resize(record.number, size_bytes)

    def detach(self, record: Record, force: bool, export: int = 0) -> None:
        number = record.number
        with self._changing(record, "removed"):
            if info := _own(number, record.volume_uuid):
                attempts = clock.attempts(_OPEN_SECONDS, _PAUSE_SECONDS)
                if not force and not any(self._may_remove(number, info) for _ in attempts):
                    raise BusyError(f"{self.path(number)} is held open.")
                # This fails the requests in flight, for which the removal would wait.
                self._node.ublk_end(export or self._recovered.get(number, 0))
                kernel_ublk.remove(number)
            self._recovered.pop(number, None)
            for entry in (block_entry(number), character_entry(number)):
                if not entry.exists():
                    Path("/dev", entry.name).unlink(missing_ok=True)  # in a container's own /dev

    def _may_remove(self, number: int, info: kernel_ublk.Info) -> bool:
        if not block_entry(number).exists():
            return True
        if Feature.SAFE_STOP_DEV in info.features:
            return kernel_ublk.stop_if_unused(number)
        return succeeds(*unused_command(self.path(number)))

    def remove_remains(self, record: Record) -> None:
        with contextlib.suppress(CurveError):
            self.detach(record, True)

    def stop(self, export: int) -> None:
        self._node.ublk_stop(export)

    def revive(self, export: int, record: Record, volume: int) -> int:
        return 0  # the block device has gone

    def stats(self, export: int) -> dict[str, int]:
        return self._node.ublk_stats(export)

    @contextlib.contextmanager
    def _changing(self, record: Record, verb: str) -> Iterator[None]:
        """Keeps a recovery and a forced detach apart, and delays a reload, because the driver does
        not survive its server's death at every step. Turns OSError into CurveError.
        """
        with self._finding_lock:
            lock = self._locks.setdefault(record.number, threading.Lock())
        try:
            with lock, self._holder.kill_deferred():
                yield
        except OSError as error:
            text = f"{self.path(record.number)} cannot be {verb}: {error.strerror}."
            raise host_error(error) or CurveIoError(text) from None

    @contextlib.contextmanager
    def _new_export(self, record: Record, volume: int, depth: int) -> Iterator[int]:
        """Stops the export again if the block raises."""
        _create_node(character_entry(record.number), stat.S_IFCHR)
        export = self._node.ublk_serve(volume, record.number, depth)
        try:
            yield export
        except BaseException:
            self.stop(export)
            raise


def _own(number: int, uuid: str) -> kernel_ublk.Info | None:
    info = kernel_ublk.info(number)
    return info if info and info.mark == kernel_ublk.mark_of(uuid) else None


def _end_recovery(number: int) -> None:
    """Outlasts a lack of descriptors or memory, because a failure would remove the device."""
    while True:
        try:
            kernel_ublk.end_recovery(number)
            return
        except (OSError, MemoryError) as error:
            if not isinstance(host_error(error), HostExhaustedError):
                raise
        time.sleep(_PAUSE_SECONDS)


def _create_node(entry: Path, file_type: int) -> None:
    """The kernel creates no nodes in a container's own /dev."""
    path, device = Path("/dev", entry.name), os.makedev(*block_device.device_number(entry))
    if not path.exists() or path.stat().st_rdev != device:
        path.unlink(missing_ok=True)
        os.mknod(path, file_type | 0o600, device)


def _tune_queue(number: int) -> None:
    """An I/O scheduler would only cost CPU time. One tag stays unused, because Linux 6.12 notices
    a dead server at once only by the command of an idle tag.
    """
    script = (
        f'cd "$0/queue" && echo none >scheduler && echo "$1" >nr_requests && {THROTTLE_RELAXED}'
    )
    with contextlib.suppress(OSError):
        if succeeds("sh", "-c", script, str(block_entry(number)), f"{kernel_ublk.QUEUE_DEPTH - 1}"):
            return
    extra = {"device": block_entry(number).name, "remedy": "Give the agent a writable /sys."}
    _log.warning("a device keeps the kernel's default I/O scheduler or throttle", extra=extra)
