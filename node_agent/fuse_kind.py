"""Loop devices over FUSE files (native/export/fuse_export.h, loop_device.h).

The descriptor of /dev/fuse is what such a device lives by: it is with the holder before the device
exists, and a successor continues with it. Thread: see kinds.py.
"""

from __future__ import annotations

import contextlib
import os
from dataclasses import replace
from functools import cached_property
from pathlib import Path

from curve_py.errors import CurveError
from curve_py.linux import block_device
from curve_py.proto import agent_pb2 as pb
from node_agent import loop_settings
from node_agent.kinds import Keep, Kind, Shape
from node_agent.records import Record

_BLOCK = Path("/sys/block")


class FuseKind(Kind):
    name = "fuse"
    type = pb.DEVICE_TYPE_FUSE

    def path(self, number: int) -> str:
        return f"/dev/loop{number}"

    def device_number(self, number: int) -> tuple[int, int]:
        return block_device.device_number(_BLOCK / f"loop{number}")

    def size_bytes(self, number: int) -> int:
        return self._node.loop_size_bytes(number)

    def is_device_of(self, number: int, uuid: str) -> bool:
        return self._node.loop_identity(number) == uuid

    def numbers(self) -> list[int]:
        entries = os.listdir("/sys/block")
        return [int(e[4:]) for e in entries if e.startswith("loop") and e[4:].isdigit()]

    def make(self, record: Record, volume: int, shape: Shape, keep: Keep) -> tuple[int, Record]:
        uuid, read_only = record.volume_uuid, record.read_only
        export = self._node.fuse_start(volume, uuid, read_only)
        try:
            self._holder.put(uuid, self._node.fuse_fd(export), record.attached_at_ms)
            options = read_only, shape.sector_bytes, shape.partitions
            made = replace(record, number=self._node.fuse_attach(export, uuid, *options))
            keep(made)
        except BaseException:
            self._node.fuse_stop(export)
            self._holder.drop(uuid)
            raise
        # Only now, so that the next agent finds every device that it has to reset.
        if not read_only:
            loop_settings.tune(_BLOCK / f"loop{made.number}", uuid)
        return export, made

    def why_lost(self, descriptor: int) -> str:
        if descriptor < 0:
            return "The agent and its holder were killed, and the device with them."
        return ""

    def take_up(self, record: Record, volume: int, descriptor: int) -> int:
        uuid, read_only = record.volume_uuid, record.read_only
        return self._node.fuse_start(volume, uuid, read_only, descriptor)

    def give_up(self, record: Record, descriptor: int) -> int:
        os.close(descriptor)  # all that waits there fails
        self._holder.drop(record.volume_uuid)
        return 0

    def cannot_continue(self, export: int) -> str:
        if self._node.fuse_can_resend(export):
            return ""
        # What the last agent had not answered would wait for ever: let it fail instead.
        return "The agent was killed, and this kernel cannot ask a new one again."

    def grow(self, export: int, record: Record, size_bytes: int) -> None:
        self._node.fuse_grew(export)
        self._node.loop_grow(record.number)

    def detach(self, record: Record, force: bool, export: int = 0) -> None:
        if force:  # the kernel releases it with its last user, when no agent knows it any more
            self.reset_settings(record)
            self._forced.add((record.number, record.volume_uuid))
        self._node.loop_detach(record.number, record.volume_uuid, force)
        if not force:  # it remains if a program has opened it at the last moment
            self.reset_settings(record)

    @cached_property
    def _forced(self) -> set[tuple[int, str]]:
        """The numbers and UUIDs of devices that wait for their last user, also older ones."""
        found = set()
        for number in self.numbers() if os.access(_BLOCK, os.R_OK) else ():
            with contextlib.suppress(OSError):  # it has no file
                is_ending = (_BLOCK / f"loop{number}/loop/autoclear").read_text() == "1\n"
                if is_ending and (uuid := self._node.loop_identity(number)):
                    found.add((number, uuid))
        return found

    def remove_released(self) -> None:
        """The last user's close only takes the file from a loop device, and leaves the device."""
        for number, uuid in self._forced.copy():
            if self._node.loop_identity(number) == uuid:
                continue
            entry = _BLOCK / f"loop{number}"
            if entry.exists() and not (entry / "loop").exists():
                with contextlib.suppress(CurveError):  # the next turn tries again
                    self._node.loop_detach(number, uuid, True)
            else:  # it is gone, or another program has given it a file
                self._forced.discard((number, uuid))

    def reset_settings(self, record: Record) -> None:
        if self._node.loop_identity(record.number) in ("", record.volume_uuid):
            loop_settings.reset(_BLOCK / f"loop{record.number}", record.volume_uuid)

    def stop(self, export: int) -> None:
        self._node.fuse_stop(export)

    def revive(self, export: int, record: Record, volume: int) -> int:
        return 0  # the device has gone with its file system

    def stats(self, export: int) -> dict[str, int]:
        return self._node.fuse_stats(export)
