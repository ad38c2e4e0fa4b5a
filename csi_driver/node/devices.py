"""The node's devices, of whichever transport, and the proof that a device is the volume's.

Invariants: no path of a device goes from here to mkfs, fsck or mount unless its source
(device_source.py) says the volume's UUID, the node under /dev has the source's device number, the
link of that UUID leads to the same number, and the kernel names that UUID as what is behind the
device. A number alone says nothing: those of devices that are gone are used again, for other
volumes. So no mount is taken for a volume's unless its device names the volume now; one that is
mounted cannot change hands. Of an encrypted volume, only the decrypted device passes that proof.
Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
from enum import Enum, auto

from csi_driver.failures import CsiError, failed_precondition
from csi_driver.mounter.client import Mounter
from csi_driver.node.decrypted import decrypted, vanished
from csi_driver.node.device_source import EXTENDED_MAJOR, AgentDevices, DeviceSource
from csi_driver.request.handle import Handle, Transport
from curve_py.client.agent import AsyncAgentClient
from curve_py.errors import CurveError
from curve_py.linux.kernel_ublk import mark_of
from curve_py.linux.luks.mappings import is_mapping
from curve_py.linux.luks.passphrase import Passphrase
from curve_py.linux.mount_table import Mount, mounts_apart_from
from curve_py.proto import agent_pb2 as pb
from curve_py.records.volumes import AttachMode

SUB_PATHS = "/volume-subpaths/"  # in the targets of the kubelet's own bind mounts
_AGENT_SECONDS = 1.0  # how long a missing agent may delay the upkeep of other devices


class Owner(Enum):
    """The volume to which a mount belongs, compared with the volume of a request."""

    VOLUME = auto()
    ANOTHER = auto()  # not to be touched
    NOBODY = auto()  # the remains of a device that is gone, or of a file system that has shut down


class Devices:
    def __init__(
        self, agent: AsyncAgentClient, mounter: Mounter, nvme: DeviceSource | None = None
    ) -> None:
        self._agent = AgentDevices(agent)
        self._mounter = mounter
        self._sources: dict[Transport, DeviceSource] = {Transport.AGENT: self._agent}
        if nvme is not None:
            self._sources[Transport.NVME_TCP] = nvme
        self._majors = {m: kind for kind, source in self._sources.items() for m in source.majors}

    async def node_id(self) -> str:
        """The node id under which the agent attaches volumes."""
        return await self._agent.node_id()

    async def all(self) -> list[pb.Device]:
        """Raises if the agent does not answer, unless the node has devices that need no agent."""
        found = await self._of_all_sources()
        mappings = await self._mounter.luks_mappings() if found else []
        return [decrypted(device, mappings) for device in found]

    async def _of_all_sources(self) -> list[pb.Device]:
        nvme = self._sources.get(Transport.NVME_TCP)
        found = await nvme.all() if nvme else []
        if not found:
            return await self._agent.all()
        with contextlib.suppress(CurveError, TimeoutError):
            async with asyncio.timeout(_AGENT_SECONDS):
                found += await self._agent.all()
        return found

    def handle_of(self, device: pb.Device) -> Handle:
        """The handle of a device that `all` has returned. Only the agent lists devices without a
        number.
        """
        transport = self._majors.get(device.major, Transport.AGENT)
        is_encrypted = is_mapping(device.device)
        if device.device_type:  # which the agent's devices all have
            transport = Transport.AGENT
        elif is_encrypted:
            transport = Transport.NVME_TCP
        return Handle(device.volume_id, device.volume_uuid, transport, is_encrypted)

    async def find(self, handle: Handle) -> pb.Device | None:
        """None: the volume has no device here. Once it is unlocked, this is the decrypted one."""
        device = await self._sources[handle.transport].find(handle)
        if handle.encrypted and (mappings := await self._mounter.luks_mappings(handle.uuid)):
            return decrypted(device or vanished(handle), mappings)
        return device

    async def attach(self, handle: Handle, mode: AttachMode) -> pb.Device:
        """Attaches a volume that is published to this node. Raises CsiError, CurveError."""
        device = await self._sources[handle.transport].attach(handle, mode)
        if device.state != pb.DEVICE_STATE_LOST:
            await self._check_volume(device, handle)
        return device

    async def unlock(
        self, handle: Handle, device: pb.Device, passphrase: Passphrase | None, *, is_new: bool
    ) -> pb.Device:
        """The decrypted device over that of `attach`. Without a passphrase it must be there."""
        if passphrase is not None:
            await self._mounter.luks_open(
                device.device, handle.uuid, passphrase, is_new=is_new, read_only=device.read_only
            )
        device = decrypted(device, await self._mounter.luks_mappings(handle.uuid))
        await self.check_identity(device, handle)
        return device

    async def set_read_ahead(self, device: pb.Device, size_bytes: int | None) -> None:
        """None changes nothing. Neither does a device whose number is another volume's by now."""
        if size_bytes is None:
            return
        if _names(await self.behind(number_of(device)), device.volume_uuid):
            await self._mounter.set_read_ahead(device.device, size_bytes)

    async def is_unlocked(self, handle: Handle) -> bool:
        device = await self.find(handle)
        return device is not None and is_mapping(device.device)

    async def lock(self, handle: Handle, *, force: bool = False) -> None:
        """Removes the decrypted device. Those over dead devices go with their last users."""
        below = await self._sources[handle.transport].find(handle)
        for mapping in await self._mounter.luks_mappings(handle.uuid):
            is_current = below is not None and mapping.is_over(*number_of(below))
            await self._mounter.luks_close(mapping, deferred=force or not is_current)

    async def check_identity(self, device: pb.Device, handle: Handle) -> None:
        """Raises CsiError when the device is not proved to be the volume's."""
        if handle.encrypted and not is_mapping(device.device):
            raise failed_precondition(f"Volume {handle} is not decrypted here; stage it again.")
        await self._check_volume(device, handle)

    async def _check_volume(self, device: pb.Device, handle: Handle) -> None:
        number = number_of(device)
        for path in (device.device, device.link):
            kind, found, _ = await self._mounter.look(path)
            if kind != "device" or found != number:
                raise failed_precondition(
                    f"{path} is not the device {number[0]}:{number[1]} of volume {handle}."
                )
        if device.volume_uuid != handle.uuid:
            raise failed_precondition(f"{device.device} is not the device of volume {handle}.")
        backing = await self.behind(number)
        if not _names(backing, handle.uuid):
            raise failed_precondition(
                f"{device.device} is a device of '{backing}', not of volume {handle}."
            )

    async def behind(self, number: tuple[int, int]) -> str:
        """What a loop, nbd, ublk, NVMe or dm-crypt device says it is a device of, which may name
        a volume; empty for one that is not in use, and for other devices.
        """
        return await self._mounter.backing_file(number) if number[0] else ""

    async def mounted(self, mounts: list[Mount], device: pb.Device) -> list[Mount]:
        """File systems on the device, and the device itself mounted over a file (raw block).

        Nothing where its number belongs to something else by now.
        """
        number = number_of(device)
        if not device.device or not (number[0] in self._majors or is_mapping(device.device)):
            return []
        backing = await self.behind(number)
        if backing and not _names(backing, device.volume_uuid):
            return []
        node = "/" + device.device.rpartition("/")[2]
        return [
            mount
            for mount in mounts
            if mount.device == number or (mount.file_system == "devtmpfs" and mount.root == node)
        ]

    async def owner(self, mount: Mount, path: str, handle: Handle) -> Owner:
        """The owner of `mount`, the uppermost one at `path`. Raises CsiError if that
        mount hangs.
        """
        source = self._sources[handle.transport]
        if await self._has_vanished(mount.device):
            return Owner.NOBODY
        mine = await self.find(handle)
        lost = mine is not None and mine.state == pb.DEVICE_STATE_LOST
        try:
            kind, node, _ = await self._mounter.look(path)
            is_node = kind == "device"
            number = node if is_node else mount.device
            backing = await self.behind(number)
            if _names(backing, handle.uuid):
                if lost or (mine is not None and number_of(mine) != number):
                    return Owner.NOBODY  # an earlier device of the volume
                if mine is None:  # a stopped agent forgets it, which an idle ext4 does not notice
                    await self._mounter.try_reading(path if is_node else mount.source)
                return (
                    Owner.VOLUME if is_node or not await self.has_stopped(mount) else Owner.NOBODY
                )
            if not is_node:
                await self._mounter.usage(path)
                return Owner.ANOTHER
        except CsiError as error:
            if not is_dead(error):
                raise
            return Owner.NOBODY
        # A node that is mounted over a file keeps no number from being used again, by whomever.
        # This one was the volume's; who has the number now loses nothing with the mount.
        was_mapping = handle.encrypted and is_mapping(f"/dev{mount.root}")
        return Owner.NOBODY if was_mapping or number[0] in source.majors else Owner.ANOTHER

    async def has_stopped(self, mount: Mount) -> bool:
        """Whether the mount's file system has shut down, or has become read-only although it was
        mounted for writing. Raises CsiError if it does not answer.
        """
        mounts = [mount]
        if mount.read_only and "ro" in mount.state:  # only a writable mount shows the change
            # The kubelet's mount for a subPath can be writable on a file system that never was.
            table = await self._mounter.mounts()
            mounts += [m for m in table if m.device == mount.device and SUB_PATHS not in m.target]
        if any(each.has_shut_down for each in mounts):
            return True
        try:
            await self._mounter.usage(mount.target)
        except CsiError as error:
            if not is_dead(error):
                raise
            return True
        return False

    async def is_held_stopped(self, device: pb.Device, staging: str) -> bool:
        """Whether Pods still have a file system on the device that has stopped. The kernel gives
        that one to every new mount of the device, so only a new device helps the next Pod.
        """
        mounts = await self.mounted(await self._mounter.mounts(), device)
        held = [
            each
            for each in mounts_apart_from(mounts, staging)
            if each.device == number_of(device) and SUB_PATHS not in each.target
        ]
        return bool(held) and await self.has_stopped(held[0])

    async def _has_vanished(self, number: tuple[int, int]) -> bool:
        """Whether the kernel has removed the device under a file system that is still mounted."""
        if number[0] != EXTENDED_MAJOR:
            return False  # loop and nbd devices stay while they are open
        kind, _, _ = await self._mounter.look(f"/sys/dev/block/{number[0]}:{number[1]}")
        return kind == "missing"

    async def refresh(self, handle: Handle, passphrase: Passphrase | None = None) -> pb.Device:
        """Gives the device the size that the volume has now, and returns the device."""
        device = await self._sources[handle.transport].refresh(handle)
        if not handle.encrypted:
            return device
        await self._mounter.luks_grow(device.device, handle.uuid, passphrase)
        return decrypted(device, await self._mounter.luks_mappings(handle.uuid))

    def unmounting(self, handle: Handle) -> contextlib.AbstractAsyncContextManager[None]:
        """Surrounds the last unmount of the volume, as in DeviceSource."""
        return self._sources[handle.transport].unmounting(handle)

    async def detach(self, handle: Handle, *, force: bool = False) -> None:
        """Raises CsiError (FAILED_PRECONDITION) while something has it open."""
        if handle.encrypted:
            async with self.unmounting(handle):
                await self.lock(handle, force=force)
        await self._sources[handle.transport].detach(handle, force=force)


def _names(backing: str, uuid: str) -> bool:
    """A ublk device has room only for a hash of the UUID."""
    return uuid in backing or backing == mark_of(uuid)


def number_of(device: pb.Device) -> tuple[int, int]:
    return device.major, device.minor


def is_dead(error: CsiError) -> bool:
    """Whether it is the remains of a device that is gone."""
    return getattr(error, "kind", "") == "dead"
