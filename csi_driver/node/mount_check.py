"""Decides whether a Pod's mount still works. NodeGetVolumeStats and lost_mounts.py both ask here.

A mount has a fault if only a new mount can help: its device is lost, its file system has shut down
or become read-only, or its share no longer knows it. Invariants: a fault needs evidence, so a
device that waits, a frozen file system and a share's takeover are none; nothing is written; every
look at a mount runs in the mount helper, with a time limit. Thread: the asyncio loop.
"""

from __future__ import annotations

import contextlib
from dataclasses import dataclass

from csi_driver.failures import CsiError
from csi_driver.mounter.client import Mounter
from csi_driver.node.devices import Devices, Owner, is_dead, number_of
from csi_driver.node.shares.staleness import Staleness
from csi_driver.request.handle import Handle, ShareHandle, Transport
from curve_py.errors import CurveError
from curve_py.linux.mount_table import Mount
from curve_py.proto import agent_pb2 as pb
from curve_py.proto.health_pb2 import DeviceTrouble


@dataclass(frozen=True, slots=True)
class Fault:
    kind: DeviceTrouble.Kind
    reason: str

    @property
    def condition(self) -> str:
        """The text of the volume condition that the kubelet gets."""
        loss = "The volume was taken away: " if self.kind == DeviceTrouble.KIND_LOST else ""
        return f"{loss}{self.reason} Delete the Pods that use it on this node."


GONE = Fault(DeviceTrouble.KIND_LOST, "The device that some Pods have mounted is gone.")
STOPPED = Fault(
    DeviceTrouble.KIND_MOUNT_BROKEN, "Its file system has shut down or become read-only."
)


@dataclass(frozen=True, slots=True)
class MountCheck:
    _devices: Devices
    _mounter: Mounter
    _staleness: Staleness

    async def fault_of(
        self, handle: Handle | ShareHandle, mount: Mount, device: pb.Device | None = None
    ) -> Fault | None:
        """None if it works, or if that cannot be told now. Never raises.

        `device` is the volume's, as found after `mount` was read. It only saves questions.
        """
        with contextlib.suppress(CurveError, CsiError):  # no answer is no evidence
            if isinstance(handle, ShareHandle):
                reason = await self._staleness.reason(handle, mount)
                return Fault(DeviceTrouble.KIND_MOUNT_BROKEN, reason) if reason else None
            if not (device and _is_alive_under(device, mount)):
                device = await self._devices.find(handle)
            if device and handle.transport is Transport.AGENT and not device.device_type:
                # Only a mapping is left (`vanished`), and the device below it may be waiting.
                return GONE if await self._has_failed(mount) else None
            if device and device.state == pb.DEVICE_STATE_LOST:
                return Fault(GONE.kind, device.lost_reason or GONE.reason)
            if device and device.state != pb.DEVICE_STATE_SERVING:
                return None
            if device and _is_alive_under(device, mount):
                return STOPPED if await self._has_stopped(mount) else None
            if await self._devices.owner(mount, mount.target, handle) is Owner.NOBODY:
                return GONE
        return None

    async def _has_stopped(self, mount: Mount) -> bool:
        return not _is_raw(mount) and await self._devices.has_stopped(mount)

    async def _has_failed(self, mount: Mount) -> bool:
        """A device that only waits lets the read time out, which is no evidence."""
        if await self._has_stopped(mount):
            return True
        try:
            await self._mounter.try_reading(mount.target if _is_raw(mount) else mount.source)
        except CsiError as error:
            return is_dead(error)
        return False


def raw_mount(device: pb.Device, path: str) -> Mount:
    """Stands for a raw block device at a path that is no mount point, such as a link."""
    return Mount((0, 0), device.device.removeprefix("/dev"), path, (), "devtmpfs", "")


def _is_raw(mount: Mount) -> bool:
    return mount.file_system == "devtmpfs"


def _is_alive_under(device: pb.Device, mount: Mount) -> bool:
    is_its_node = _is_raw(mount) and f"/dev{mount.root}" == device.device
    is_its_own = is_its_node or mount.device == number_of(device)
    return is_its_own and device.state != pb.DEVICE_STATE_LOST
