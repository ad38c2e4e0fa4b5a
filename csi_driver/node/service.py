"""csi.v1.Node: volumes of this node as mounts and devices.

Keeps nothing: what is staged and published is read from the mount table and asked of the agent.
Invariants: every call can be repeated; a second call for a volume is ABORTED while one works; the
target is made and removed here, the staging directory by the kubelet. Calls about shares go on to
shares/service.py. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import logging
import os
from typing import Any

from csi_driver.failures import (
    CsiError,
    already_exists,
    failed_precondition,
    invalid,
    not_found,
    unavailable,
)
from csi_driver.in_flight import InFlight
from csi_driver.mounter.client import Mounter
from csi_driver.node.devices import Devices, Owner, is_dead, number_of
from csi_driver.node.full_pool import naming_a_full_pool
from csi_driver.node.mount_check import Fault, MountCheck, raw_mount
from csi_driver.node.shares.mounts import owner_of
from csi_driver.node.shares.service import ShareNode
from csi_driver.node.staging import Staging
from csi_driver.node.targets import check_only_target, confirm_target
from csi_driver.node.trimming import trim_before_unmount
from csi_driver.proto import csi_pb2 as csi
from csi_driver.proto.csi_pb2_grpc import NodeServicer
from csi_driver.request.capabilities import Access, parse_access
from csi_driver.request.encryption import passphrase_of
from csi_driver.request.handle import Handle, ShareHandle, parse_handle, parse_share_handle
from csi_driver.request.publish_context import CONTEXT_FILE_SYSTEM, CONTEXT_MODE, CONTEXT_READ_ONLY
from csi_driver.settings import CsiSettings
from curve_py.base.backoff import jittered
from curve_py.errors import CurveError, UnavailableError
from curve_py.linux.mount_table import Mount, mounts_apart_from, mounts_at
from curve_py.proto import agent_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.records.volumes import AttachMode
from curve_py.rules.data_loss import loss_problem
from curve_py.service.meta_client import AsyncMetaClient

_log = logging.getLogger(__name__)

_REGISTER_SECONDS = 600.0
_RETRY_SECONDS = 2.0
_INFO_SECONDS = 5.0
_AGENT_SECONDS = 2.0
_LOSS_SECONDS = 2.0
_Rpc = csi.NodeServiceCapability.RPC
_CAPABILITIES = (
    _Rpc.STAGE_UNSTAGE_VOLUME,
    _Rpc.GET_VOLUME_STATS,
    _Rpc.EXPAND_VOLUME,
    _Rpc.VOLUME_CONDITION,
    _Rpc.SINGLE_NODE_MULTI_WRITER,
)


class Node(NodeServicer):
    def __init__(
        self,
        settings: CsiSettings,
        client: AsyncMetaClient,
        devices: Devices,
        mounter: Mounter,
        in_flight: InFlight,
        shares: ShareNode,
        check: MountCheck,
    ) -> None:
        self._settings = settings
        self._client = client
        self._devices = devices
        self._mounter = mounter
        self._in_flight = in_flight
        self._shares = shares
        self._staging = Staging(client, devices, mounter)
        self._check = check
        self.growth, self.unbound = self._staging.growth, self._staging.unbound
        self.damage = self._staging.repairs.damage

    # --- Stage ----------------------------------------------------------------------------------

    async def NodeStageVolume(
        self, request: csi.NodeStageVolumeRequest, _: Any
    ) -> csi.NodeStageVolumeResponse:
        access = _access_of(request)
        path = await self._path(request.staging_target_path, "staging_target_path")
        if share := parse_share_handle(request.volume_id):
            async with self._in_flight.holding(str(share), "mounting"):
                await self._shares.stage(share, access, path)
            return csi.NodeStageVolumeResponse()
        handle = _handle_of(request.volume_id)
        async with self._in_flight.holding(str(handle), "mounting"):
            await self._stage(request, handle, access, path)
        return csi.NodeStageVolumeResponse()

    async def _stage(
        self,
        request: csi.NodeStageVolumeRequest | csi.NodePublishVolumeRequest,
        handle: Handle,
        access: Access,
        path: str,
    ) -> None:
        mode, passphrase = _mode_of(request, access), passphrase_of(request.secrets)
        await self._staging.stage(handle, access, mode, path, passphrase)

    async def NodeUnstageVolume(
        self, request: csi.NodeUnstageVolumeRequest, _: Any
    ) -> csi.NodeUnstageVolumeResponse:
        _need(request.volume_id, "volume_id")
        path = await self._path(request.staging_target_path, "staging_target_path")
        handle = parse_handle(request.volume_id)
        if handle is not None:
            async with self._in_flight.holding(str(handle), "unmounting"):
                await trim_before_unmount(self._devices, self._mounter, handle, path)
                await self._staging.unstage(handle, path)
        elif share := parse_share_handle(request.volume_id):
            async with self._in_flight.holding(str(share), "unmounting"):
                await self._shares.unstage(share, path)
        return csi.NodeUnstageVolumeResponse()

    # --- Publish --------------------------------------------------------------------------------

    async def NodePublishVolume(
        self, request: csi.NodePublishVolumeRequest, _: Any
    ) -> csi.NodePublishVolumeResponse:
        access = _access_of(request)
        target = await self._path(request.target_path, "target_path")
        staging = await self._path(request.staging_target_path, "staging_target_path")
        if share := parse_share_handle(request.volume_id):
            async with self._in_flight.holding(str(share), "mounting"):
                await self._shares.publish(share, access, staging, target, request.readonly)
            return csi.NodePublishVolumeResponse()
        handle = _handle_of(request.volume_id)
        async with self._in_flight.holding(str(handle), "mounting"):
            await self._unmount_if_made_read_only(handle, access, staging)
            mounts = await self._mounter.mounts()
            await self._check_same_kind(request, access, mounts_at(mounts, target), handle)
            if not await self._is_staged(handle, access, mounts_at(mounts, staging), staging):
                # The kubelet stages once for all pods of the node. What was lost since then, also
                # in a call before that failed half-way, it does not stage again for the next pod.
                # Who may have the volume is decided anew (R12).
                await self._stage(request, handle, access, staging)
                mounts = await self._mounter.mounts()
            device = await self._staged_device(handle)
            if access.is_block:
                # A read-only mount does not keep a device node from being written. For a volume
                # that the node has for writing, the kubelet does that, with the device cgroup.
                source, reads_only = device.device, request.readonly or device.read_only
                if any(mount.device == number_of(device) for mount in mounts):
                    raise failed_precondition(
                        f"Volume {handle} is staged as a file system, not as a raw block device."
                    )
            else:
                staged = mounts_at(mounts, staging)[-1]
                if not _has_file_system(staged, request, access):
                    raise failed_precondition(
                        f"Volume {handle} holds {staged.file_system}, not {access.file_system}."
                    )
                source = staging
                reads_only = request.readonly or device.read_only or access.mounts_read_only
            if await self._is_published(handle, target, reads_only):
                return csi.NodePublishVolumeResponse()
            if access.single_writer:
                check_only_target(await self._devices.mounted(mounts, device), staging, target)
            if access.is_block:
                await self._mounter.make_file(target)
            else:
                await self._mounter.make_directory(target)
            await self._mounter.bind(source, target, read_only=reads_only)
        return csi.NodePublishVolumeResponse()

    async def _unmount_if_made_read_only(
        self, handle: Handle, access: Access, staging: str
    ) -> None:
        """After `mount -o remount,ro` on the staging path, and once the Pods have gone, the mount
        table no longer shows that the file system was mounted for writing.
        """
        found = await self._mounter.mounts(staging)
        if not found or not found[-1].read_only or access.is_block or access.mounts_read_only:
            return
        device = await self._devices.find(handle)
        if device and not device.read_only and found[-1].device == number_of(device):
            mounts = await self._devices.mounted(await self._mounter.mounts(), device)
            if not mounts_apart_from(mounts, staging):
                await self._staging.unmount(handle, staging)

    async def _check_same_kind(
        self,
        request: csi.NodePublishVolumeRequest,
        access: Access,
        found: list[Mount],
        handle: Handle,
    ) -> None:
        """Raises ALREADY_EXISTS if the volume is published at the target as a raw block device and
        a file system is asked for, or the other way round, or with another file system.
        """
        if not found:
            return
        mount = found[-1]
        if await self._devices.owner(mount, mount.target, handle) is not Owner.VOLUME:
            return
        is_block = (await self._mounter.look(mount.target))[0] == "device"
        if is_block != access.is_block or not _has_file_system(mount, request, access):
            held = "a raw block device" if is_block else mount.file_system
            raise already_exists(f"The volume is published at {mount.target} already, as {held}.")

    async def _is_staged(
        self, handle: Handle, access: Access, found: list[Mount], staging: str
    ) -> bool:
        """And alive: its device may be gone, or its file system have shut down. `found`: what is
        mounted there.
        """
        if handle.encrypted and not await self._devices.is_unlocked(handle):
            return False
        if access.is_block:
            device = await self._devices.find(handle)
            return device is not None and device.state != agent_pb2.DEVICE_STATE_LOST
        return bool(found) and (
            await self._devices.owner(found[-1], staging, handle) is Owner.VOLUME
        )

    async def _staged_device(self, handle: Handle) -> agent_pb2.Device:
        device = await self._devices.find(handle)
        if device is None:
            raise failed_precondition(f"Volume {handle} is not staged on this node.")
        if device.state == agent_pb2.DEVICE_STATE_LOST:
            raise failed_precondition(f"Volume {handle} was taken away: {device.lost_reason}")
        await self._devices.check_identity(device, handle)
        return device

    async def _is_published(self, handle: Handle, target: str, reads_only: bool) -> bool:
        """Whether the volume is mounted at `target` already. It removes dead mounts there, and
        raises CsiError if something else is mounted.
        """
        while found := await self._mounter.mounts(target):
            owner = await self._devices.owner(found[-1], target, handle)
            if owner is Owner.ANOTHER:
                raise failed_precondition(
                    f"{target} has {found[-1].source} mounted, not this volume."
                )
            if owner is Owner.VOLUME:
                await confirm_target(self._mounter, found[-1], reads_only)
                return True
            await self._mounter.unmount(target, lazily=True)
            # A kubelet that restarts publishes again, but the Pod's containers keep what they have.
            self.unbound[target] = found[-1]
        return False

    async def NodeUnpublishVolume(
        self, request: csi.NodeUnpublishVolumeRequest, _: Any
    ) -> csi.NodeUnpublishVolumeResponse:
        _need(request.volume_id, "volume_id")
        target = await self._path(request.target_path, "target_path")
        handle = parse_handle(request.volume_id)
        if handle is not None:
            async with self._in_flight.holding(str(handle), "unmounting"):
                await self._staging.unmount(handle, target)
                await self._mounter.remove(target)
                self.unbound.pop(target, None)
        elif share := parse_share_handle(request.volume_id):
            async with self._in_flight.holding(str(share), "unmounting"):
                await self._shares.unpublish(share, target)
        return csi.NodeUnpublishVolumeResponse()

    # --- Stats, expansion -----------------------------------------------------------------------

    async def NodeGetVolumeStats(
        self, request: csi.NodeGetVolumeStatsRequest, _: Any
    ) -> csi.NodeGetVolumeStatsResponse:
        _need(request.volume_id, "volume_id")
        _need(request.volume_path, "volume_path")
        path = await self._volume_path(request.volume_path)
        handle = parse_share_handle(request.volume_id) or _handle_of(request.volume_id)
        if isinstance(handle, ShareHandle):
            response, fault = await self._share_stats(handle, path)
        else:
            response, fault = await self._device_stats(handle, path)
        condition = response.volume_condition
        if fault:
            condition.abnormal, condition.message = True, fault.condition
        if loss := await self._loss_of(handle):
            condition.message = f"{condition.message} {loss}" if condition.abnormal else loss
            condition.abnormal = True
        return response

    async def _loss_of(self, handle: Handle | ShareHandle) -> str:
        """Empty if the volume has lost no data, or if no metaserver answers in time."""
        request = pb.GetVolumeRequest(volume_id=handle.volume_id)
        try:
            volume: pb.Volume = await self._client.call("GetVolume", request, _LOSS_SECONDS)
        except CurveError as error:
            _log.debug("a volume's losses are unknown", extra={"error": str(error)})
            return ""
        if volume.uuid != handle.uuid or not volume.lost_at_ms:
            return ""
        return f"The volume has lost data. {loss_problem(volume.name, volume.lost_at_ms)}"

    async def _share_stats(
        self, handle: ShareHandle, path: str
    ) -> tuple[csi.NodeGetVolumeStatsResponse, Fault | None]:
        found = await self._mounter.mounts(path)
        if not found or owner_of(found[-1]) != handle:
            raise not_found(f"Volume {handle} is not at {path}.")
        return await self._shares.stats(handle), await self._check.fault_of(handle, found[-1])

    async def _device_stats(
        self, handle: Handle, path: str
    ) -> tuple[csi.NodeGetVolumeStatsResponse, Fault | None]:
        found = await self._mounter.mounts(path)
        device = await self._devices.find(handle)
        mount = await self._mount_of(device, found, path) if device else None
        asked = mount or next(reversed(found), None)
        fault = await self._check.fault_of(handle, asked, device) if asked else None
        if mount is None and fault is None:
            raise not_found(f"Volume {handle} is not at {path}.")
        device = device or agent_pb2.Device()
        # An NVMe device that has no path for now has a `lost_reason` too.
        warning = device.lost_reason or self.growth.postponed.get(device.volume_id, "")
        condition = csi.VolumeCondition(abnormal=bool(warning), message=warning or "in order")
        response = csi.NodeGetVolumeStatsResponse(volume_condition=condition)
        if fault or mount is None or mount.device != number_of(device):
            response.usage.add(unit=csi.VolumeUsage.BYTES, total=device.size_bytes)
            return response, fault
        usage = await self._mounter.usage(path)
        for unit, name in ((csi.VolumeUsage.BYTES, "bytes"), (csi.VolumeUsage.INODES, "inodes")):
            response.usage.add(
                unit=unit,
                available=usage[f"available_{name}"],
                total=usage[f"total_{name}"],
                used=usage[f"used_{name}"],
            )
        return response, None

    async def _mount_of(
        self, device: agent_pb2.Device, found: list[Mount], path: str
    ) -> Mount | None:
        """None unless the device, or its file system, is at `path`. `found` is mounted there."""
        if found and found[-1].device == number_of(device):
            return found[-1]
        try:
            kind, number, _ = await self._mounter.look(path)
        except CsiError as error:
            if not is_dead(error):
                raise
            return None
        return raw_mount(device, path) if (kind, number) == ("device", number_of(device)) else None

    async def NodeExpandVolume(
        self, request: csi.NodeExpandVolumeRequest, _: Any
    ) -> csi.NodeExpandVolumeResponse:
        _need(request.volume_id, "volume_id")
        _need(request.volume_path, "volume_path")
        if share := parse_share_handle(request.volume_id):
            size_bytes = await self._shares.size(share)  # its server has grown the file system
            return csi.NodeExpandVolumeResponse(capacity_bytes=size_bytes)
        handle = _handle_of(request.volume_id)
        async with self._in_flight.holding(str(handle), "growing"):
            await self._device_here(handle)
            device = await self._devices.refresh(handle, passphrase_of(request.secrets))
            if request.capacity_range.required_bytes > device.size_bytes:
                # The kubelet would give up an expansion that is FAILED_PRECONDITION.
                raise unavailable(
                    f"The device has {device.size_bytes} bytes yet; the controller expands the "
                    "volume first."
                )
            # Not by volume_path: of a raw block device the kubelet names the pod that had it last,
            # which may have gone; and a file system grows by a mount that can be written.
            ours = await self._devices.mounted(await self._mounter.mounts(), device)
            here = [m for m in ours if m.device == number_of(device) and not m.read_only]
            is_block = request.volume_capability.HasField("block")  # what is on it is its user's
            if here and not device.read_only and not is_block:
                async with naming_a_full_pool(self._client, handle.volume_id):
                    await self.growth.grow(device, here[0].file_system, here[0].target)
        return csi.NodeExpandVolumeResponse(capacity_bytes=device.size_bytes)

    async def _device_here(self, handle: Handle) -> agent_pb2.Device:
        device = await self._devices.find(handle)
        if device is None:
            raise not_found(f"There is no volume {handle} on this node.")
        return device

    # --- The node -------------------------------------------------------------------------------

    async def NodeGetCapabilities(
        self, request: csi.NodeGetCapabilitiesRequest, _: Any
    ) -> csi.NodeGetCapabilitiesResponse:
        return csi.NodeGetCapabilitiesResponse(
            capabilities=[csi.NodeServiceCapability(rpc=_Rpc(type=k)) for k in _CAPABILITIES]
        )

    async def NodeGetInfo(self, request: csi.NodeGetInfoRequest, _: Any) -> csi.NodeGetInfoResponse:
        """Also while no metaserver serves it, or no agent: without it the kubelet has no driver for
        the volumes that are there. Only those that are published need the node registered.
        """
        try:
            async with asyncio.timeout(_INFO_SECONDS):
                await self._register()
        except (CurveError, TimeoutError) as error:
            _log.warning("the node registers later", extra={"error": str(error)})
        settings = self._settings
        return csi.NodeGetInfoResponse(
            node_id=settings.node_id,
            max_volumes_per_node=settings.volumes_max,
            accessible_topology=csi.Topology(segments={settings.topology_key: settings.zone}),
        )

    async def keep_registered(self) -> None:
        """Until cancelled. Of very many nodes the metaservers forget one without volumes."""
        while True:
            pause = _REGISTER_SECONDS
            try:
                await self._register()
            except (CurveError, CsiError) as error:
                _log.debug("the node registers later", extra={"error": str(error)})
                pause = jittered(_RETRY_SECONDS)
            await asyncio.sleep(pause)

    async def _register(self) -> None:
        settings = self._settings
        try:
            async with asyncio.timeout(_AGENT_SECONDS):
                agents = await self._devices.node_id()
        except (UnavailableError, TimeoutError):
            agents = settings.node_id  # a node without an agent can still use gateways
        if agents != settings.node_id:
            raise failed_precondition(
                f"This driver is for node '{settings.node_id}', its agent is '{agents}'."
            )
        await self._client.call(
            "RegisterNode",
            pb.RegisterNodeRequest(
                node_id=settings.node_id, zone=settings.zone, volumes_max=settings.volumes_max
            ),
        )

    async def _volume_path(self, path: str) -> str:
        return await self._path(path, "volume_path") if path.startswith("/") else path

    async def _path(self, path: str, name: str) -> str:
        """Checks a path of a request, and returns it as the mount table writes it."""
        _need(path, name)
        if not os.path.isabs(path) or "\0" in path:
            raise invalid(f"{name} is not an absolute path: {path!r}.")
        return await self._mounter.canonical(path)


def _need(text: str, name: str) -> None:
    if not text:
        raise invalid(f"The request has no {name}.")


def _access_of(request: csi.NodeStageVolumeRequest | csi.NodePublishVolumeRequest) -> Access:
    _need(request.volume_id, "volume_id")
    if isinstance(request, csi.NodePublishVolumeRequest):
        _need(request.target_path, "target_path")
    else:
        _need(request.staging_target_path, "staging_target_path")
    if not request.HasField("volume_capability"):
        raise invalid("The request has no volume capability.")
    return parse_access(
        request.volume_capability,
        request.publish_context.get(CONTEXT_FILE_SYSTEM, ""),
        of_share=parse_share_handle(request.volume_id) is not None,
    )


def _has_file_system(mount: Mount, request: csi.NodePublishVolumeRequest, access: Access) -> bool:
    """A request that names no file system takes the one that is there."""
    return not request.volume_capability.mount.fs_type or mount.file_system == access.file_system


def _mode_of(
    request: csi.NodeStageVolumeRequest | csi.NodePublishVolumeRequest, access: Access
) -> AttachMode:
    """The mode in which the volume was published. The kubelet passes only the first of a claim's
    access modes, so the publish context decides.
    """
    context = request.publish_context
    if CONTEXT_MODE not in context:
        return access.attach_mode(context.get(CONTEXT_READ_ONLY) == "true")
    try:
        return AttachMode(context[CONTEXT_MODE])
    except ValueError:
        raise invalid(f"There is no {CONTEXT_MODE} '{context[CONTEXT_MODE]}'.") from None


def _handle_of(volume_id: str) -> Handle:
    handle = parse_handle(volume_id)
    if handle is None:
        raise not_found(f"There is no volume {volume_id}.")
    return handle
