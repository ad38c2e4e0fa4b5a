"""From a device to a mounted file system, and back.

Owns: whether a file system is made. Invariants: mkfs only on a volume whose content the metaservers
know to be NEW (nobody has ever mounted it), asked once the attachment keeps all others out (R12),
whose device has proved its identity (devices.py), and on which a probe that succeeded found
nothing: a file system that is whole is used, whoever made it; the content is marked before the
first mount; a file system is checked before it is mounted for writing; mounts are never stacked,
and none is taken away but the volume's own and dead ones. An encrypted volume gets its header by
the same rule as a file system, and stays NEW until the decrypted device is formatted or handed out.
Thread: the asyncio loop; one volume at a time (in_flight.py).
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time

from csi_driver import first_mount
from csi_driver.failures import (
    CsiError,
    already_exists,
    failed_precondition,
    no_staging_directory,
    not_found,
)
from csi_driver.mounter.client import Mounter, MountError
from csi_driver.mounter.mount_options import with_discard
from csi_driver.node.devices import Devices, Owner, number_of
from csi_driver.node.full_pool import naming_a_full_pool, open_headroom
from csi_driver.node.growth import Growth
from csi_driver.node.repairs import Repairs
from csi_driver.request import encryption
from csi_driver.request.capabilities import Access
from csi_driver.request.handle import Handle
from csi_driver.request.mkfs_options import checked_mkfs_options, split_mkfs_options
from csi_driver.request.parameters import wanted_read_ahead
from csi_driver.request.volume_request import context_of
from curve_py.client.core.calls import run_async
from curve_py.client.volumes.encryption import mark_encrypted
from curve_py.errors import ConflictError, CurveError
from curve_py.linux.luks.header import SIGNATURE
from curve_py.linux.luks.passphrase import Passphrase
from curve_py.linux.mount_table import Mount, mounts_apart_from
from curve_py.proto import agent_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.records.volumes import AttachMode
from curve_py.service.meta_client import AsyncMetaClient

_log = logging.getLogger(__name__)
_CONTENT_OF = {"ext4": pb.VOLUME_CONTENT_EXT4, "xfs": pb.VOLUME_CONTENT_XFS}
_KIND_OF = {content: kind for kind, content in _CONTENT_OF.items()}
_UNTOUCHED = (pb.VOLUME_CONTENT_NEW, pb.VOLUME_CONTENT_UNSPECIFIED)
# The same UUID may be mounted here: a dead device's remains, or what the volume is a copy of.
_OPTIONS = {"ext4": [], "xfs": ["nouuid"]}
_WITHOUT_SUPERBLOCK = ("", "xfs_external_log")  # what a probe finds of such a file system
_RELEASE_SECONDS = 10.0  # for an unmounted file system to release its device
_RELEASE_PAUSE_SECONDS = 0.25
_BUSY_SECONDS = 2.0  # the driver's own looks at a mount keep it busy for a moment


class Staging:
    def __init__(self, client: AsyncMetaClient, devices: Devices, mounter: Mounter) -> None:
        self._client = client
        self._devices = devices
        self._mounter = mounter
        self.growth = Growth(client, mounter)
        self.repairs = Repairs(client, mounter)
        # By target: dead mounts that only their Pods' containers still have, for lost_mounts.py.
        self.unbound: dict[str, Mount] = {}

    # --- Stage ----------------------------------------------------------------------------------

    async def stage(
        self,
        handle: Handle,
        access: Access,
        mode: AttachMode,
        path: str,
        passphrase: Passphrase | None = None,
    ) -> None:
        """The volume attached; with a file system also mounted at `path`. Raises CsiError."""
        volume = await self.volume(handle)
        await self._clear_lost(handle, path, may_unlock=passphrase is not None)
        if not handle.encrypted:
            encryption.check_handle(handle, volume, {})
            encryption.check_plain(volume, passphrase)
        is_locked = handle.encrypted and not await self._devices.is_unlocked(handle)
        if is_locked and passphrase is None:
            raise encryption.no_passphrase(volume)
        if not access.is_block and first_mount.is_due(volume, mode):
            await self._mount_first(handle, access, path, passphrase)
        device = await self._devices.attach(handle, mode)
        if device.state == agent_pb2.DEVICE_STATE_LOST:
            raise failed_precondition(f"Volume {handle} was taken away: {device.lost_reason}")
        # Only now: until the attachment another node may have written to it. From here on its epoch
        # fails whatever is written after somebody else has it.
        volume = await self.volume(handle)
        try:
            if handle.encrypted:
                encryption.check_one_formatter(volume)
                is_new = volume.content == pb.VOLUME_CONTENT_NEW
                async with naming_a_full_pool(self._client, volume.id):
                    device = await self._devices.unlock(handle, device, passphrase, is_new=is_new)
                await run_async(self._client, mark_encrypted(volume))
            await self._devices.set_read_ahead(device, wanted_read_ahead(context_of(volume)))
            await self._use(handle, volume, device, access, mode, path)
        except (CsiError, CurveError):
            if is_locked:  # the kubelet does not unstage after a failure, so the key would stay
                with contextlib.suppress(CsiError, CurveError):
                    await self._devices.lock(handle)
            raise

    async def _use(
        self,
        handle: Handle,
        volume: pb.Volume,
        device: agent_pb2.Device,
        access: Access,
        mode: AttachMode,
        path: str,
    ) -> None:
        """Marks a raw block device, or prepares and mounts the file system."""
        if access.is_block:
            await self._mark_raw(volume, mode)
            return
        if await self._is_staged(handle, access, mode, path):
            await self._grow(device, access, path, mode)
            return
        kind, _, _ = await self._mounter.look(path, follow=False)
        if kind != "directory":
            raise no_staging_directory(path)
        elsewhere = await self._devices.mounted(await self._mounter.mounts(), device)
        if elsewhere:
            raise failed_precondition(
                f"Volume {handle} is mounted at {elsewhere[0].target}, but not at the staging "
                "path. Delete the Pods that still use it on this node."
            )
        await self._thaw_unmounted(volume, device)
        reads_only = mode is AttachMode.READ_ONLY
        # The headroom is for deleting files: neither a new file system nor growth may use it up.
        has_files = volume.content != pb.VOLUME_CONTENT_NEW
        on_headroom = has_files and not reads_only and await open_headroom(self._client, volume)
        options = [*access.mount_flags, *_OPTIONS[access.file_system]]
        if reads_only:  # with its journal, or files that were synced could be missing
            options.append("ro")
        else:
            options = with_discard(options)
        async with naming_a_full_pool(self._client, volume.id):
            with self.repairs.noting_damage(volume, reads_only=reads_only):
                await self._prepare(volume, device, access.file_system, reads_only, on_headroom)
                await self._mounter.mount(device.device, path, access.file_system, options)
        await self._grow(device, access, path, mode)

    async def _thaw_unmounted(self, volume: pb.Volume, device: agent_pb2.Device) -> None:
        """A file system that was unmounted while it was frozen still holds its device."""
        kind = _KIND_OF.get(volume.content)
        if kind and await self._mounter.thaw_unmounted(device.device, kind):
            _log.warning("a frozen file system was thawed", extra={"volume": volume.name})

    async def _mount_first(
        self, handle: Handle, access: Access, path: str, passphrase: Passphrase | None
    ) -> None:
        """Replays the journal of a read-only clone and grows it (../first_mount.py)."""
        device = await self._devices.find(handle)
        if device is None or not device.read_only:
            await self.stage(
                handle, first_mount.for_writing(access), AttachMode.SHARED, path, passphrase
            )
            await self.unstage(handle, path)

    async def volume(self, handle: Handle) -> pb.Volume:
        """Raises CsiError, CurveError."""
        volume: pb.Volume = await self._client.call(
            "GetVolume", pb.GetVolumeRequest(volume_id=handle.volume_id)
        )
        if volume.uuid != handle.uuid:
            raise not_found(f"There is no volume {handle} in this cluster.")
        return volume

    async def _clear_lost(self, handle: Handle, path: str, *, may_unlock: bool) -> None:
        """The remains of a device whose attachment was taken away, or whose agent died; and a
        device on which Pods keep a file system that has stopped.

        Other pods' dead file systems stay, and keep the device's number: below them are directories
        of the node, which the pods would go on writing to.
        """
        device = await self._devices.find(handle)
        if device is None:
            return
        if device.state != agent_pb2.DEVICE_STATE_LOST:
            is_renewable = may_unlock or not handle.encrypted
            if not (is_renewable and await self._devices.is_held_stopped(device, path)):
                return
        _log.warning("a dead device is replaced", extra={"volume": str(handle)})
        for mount in await self._devices.mounted(await self._mounter.mounts(), device):
            is_node = mount.device != number_of(device)
            if is_node or mount.target == path:
                await self._mounter.unmount(mount.target, lazily=True)
            if is_node:
                self.unbound[mount.target] = mount
        await self._devices.detach(handle, force=True)

    async def _mark_raw(self, volume: pb.Volume, mode: AttachMode) -> None:
        """Records that the volume is used as a raw device, after which its content is unknown."""
        if mode is not AttachMode.READ_ONLY and volume.content in _UNTOUCHED:
            await self._mark(volume, pb.VOLUME_CONTENT_RAW)

    async def _mark(self, volume: pb.Volume, content: pb.VolumeContent) -> None:
        await self._client.call(
            "SetVolumeContent", pb.SetVolumeContentRequest(volume_id=volume.id, content=content)
        )

    async def _is_staged(self, handle: Handle, access: Access, mode: AttachMode, path: str) -> bool:
        """What is mounted at `path` is the volume, and alive. Others' mounts are an error."""
        while found := await self._mounter.mounts(path):
            mount = found[-1]
            owner = await self._devices.owner(mount, path, handle)
            if owner is Owner.ANOTHER:
                raise failed_precondition(f"{path} has {mount.source} mounted, not this volume.")
            if owner is Owner.VOLUME:
                reads_only = mode is AttachMode.READ_ONLY or access.mounts_read_only
                if mount.file_system != access.file_system or mount.read_only != reads_only:
                    raise already_exists(f"{path} has the volume mounted in another way.")
                return True
            await self._mounter.unmount(path, lazily=True)
            await self._mounter.renew_directory(path)
        return False

    async def _prepare(
        self,
        volume: pb.Volume,
        device: agent_pb2.Device,
        wanted: str,
        reads_only: bool,
        on_headroom: bool,
    ) -> None:
        """A file system of the kind that is wanted, checked."""
        known = _KIND_OF.get(volume.content)
        if volume.content == pb.VOLUME_CONTENT_RAW or known not in (None, wanted):
            held = known or "data of a raw block device"
            raise failed_precondition(f"Volume '{volume.name}' holds {held}, not {wanted}.")
        found = await self._mounter.probe(device.device)
        if volume.content == pb.VOLUME_CONTENT_NEW and not reads_only and not found:
            words = split_mkfs_options(context_of(volume).get("mkfsOptions", ""))
            options = checked_mkfs_options(words, wanted)
            await self.growth.format(device, wanted, volume.uuid, options)
            found = wanted
        elif (
            (known if found in _WITHOUT_SUPERBLOCK else found) == wanted
            and not reads_only
            and await self.repairs.run_if_requested(volume, device, wanted, is_full=on_headroom)
        ):
            found = await self._mounter.probe(device.device)
        if found == SIGNATURE:
            raise failed_precondition(
                f"Volume '{volume.name}' has {found} on it, and is left as it is. Use a "
                'StorageClass with `encrypted: "true"` and its Secret, or in a static '
                "PersistentVolume a volumeHandle that begins with curve-luks-."
            )
        if known == "ext4" and not found:
            await self.repairs.refuse_if_beyond_repair(volume, device)
        if found != wanted:
            raise MountError(
                "damaged" if known and found in _WITHOUT_SUPERBLOCK else "refused",
                f"Volume '{volume.name}' has {found or 'nothing that is known'} on it, not "
                f"{wanted}, and is not known to be new: no file system is made on it.",
            )
        if reads_only:
            return
        await self._mounter.check(device.device, wanted)
        if wanted == "ext4" and not on_headroom:
            await self._grow_unmounted(device)
        if known is None:
            if not volume.load_id:  # the Pod would wait for the whole journal of an image
                await self._mounter.allocate_log(device.device, wanted)
            await self._mark(volume, _CONTENT_OF[wanted])

    async def _grow_unmounted(self, device: agent_pb2.Device) -> None:
        """Grows an ext4 on a node that cannot grow it mounted. A failure is only logged."""
        try:
            await self.growth.grow_unmounted(device)
        except CsiError as error:
            _log.warning("it does not grow", extra={"device": device.device, "error": str(error)})
            await self._mounter.check(device.device, "ext4")

    async def _grow(
        self, device: agent_pb2.Device, access: Access, path: str, mode: AttachMode
    ) -> None:
        """The other half of an expansion, however long ago the first one was. What keeps it from
        growing keeps nobody from using it; NodeExpandVolume says so.
        """
        if mode is AttachMode.READ_ONLY or access.mounts_read_only:
            return
        try:
            await self.growth.grow(device, access.file_system, path)
        except CsiError as error:
            _log.warning("it does not grow", extra={"device": device.device, "error": str(error)})

    # --- Unstage --------------------------------------------------------------------------------

    async def unstage(self, handle: Handle, path: str) -> None:
        """Raises CsiError (FAILED_PRECONDITION) while anything holds the device. It is not staged
        where something else is mounted: that stays.
        """
        device = await self._devices.find(handle)
        lost = device is not None and device.state == agent_pb2.DEVICE_STATE_LOST
        mounts = await self._mounter.mounts()
        of_device = await self._devices.mounted(mounts, device) if device else []
        held = mounts_apart_from(of_device, path)
        if held and not lost:
            raise failed_precondition(f"Volume {handle} is still mounted at {held[0].target}.")
        async with self._devices.unmounting(handle):
            await self.unmount(handle, path, leave_others=True)
            for mount in held:
                await self._mounter.unmount(mount.target, lazily=True)
            await self._mounter.renew_directory(path)
        self.growth.postponed.pop(handle.volume_id, None)
        if device is not None:
            await self._detach_once_released(handle, device, force=lost)

    async def _detach_once_released(
        self, handle: Handle, device: agent_pb2.Device, *, force: bool
    ) -> None:
        """A container that starts or exits holds a copy of the node's mounts for a moment. If its
        copy is the last, our unmount returns while that process still writes the file system back.
        """
        deadline = time.monotonic() + _RELEASE_SECONDS
        may_be_frozen = not force
        while True:
            try:
                await self._devices.detach(handle, force=force)
                return
            except (ConflictError, MountError) as error:
                is_in_use = isinstance(error, ConflictError) or error.kind == "refused"
                if not is_in_use or time.monotonic() >= deadline:
                    raise
            _log.info("the device is still in use", extra={"volume": str(handle)})
            if may_be_frozen:
                may_be_frozen = False
                with contextlib.suppress(CsiError, CurveError):  # the next detach says what is left
                    await self._devices.check_identity(device, handle)
                    await self._thaw_unmounted(await self.volume(handle), device)
            await asyncio.sleep(_RELEASE_PAUSE_SECONDS)

    async def unmount(self, handle: Handle, path: str, *, leave_others: bool = False) -> None:
        """Whatever of the volume is mounted there, and remains of devices that are gone.

        Raises CsiError (FAILED_PRECONDITION) when it is in use, or another's.
        """
        deadline = time.monotonic() + _BUSY_SECONDS
        while found := await self._mounter.mounts(path):
            owner = await self._devices.owner(found[-1], path, handle)
            if owner is Owner.ANOTHER and leave_others:
                return
            if owner is Owner.ANOTHER:
                raise failed_precondition(
                    f"{path} has {found[-1].source} mounted, not volume {handle}."
                )
            try:
                await self._mounter.unmount(path, lazily=owner is Owner.NOBODY)
            except MountError as error:
                if error.kind == "missing":  # somebody was quicker
                    return
                if error.kind != "busy" or time.monotonic() >= deadline:
                    raise
                await asyncio.sleep(_RELEASE_PAUSE_SECONDS)
