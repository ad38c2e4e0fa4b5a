"""Tells the metaservers' leader which Pods of this node hold a device that is lost for good.

The operator replaces those Pods (operator/lost_pods.py). Invariant: a Pod is named only on evidence
about its own mount, so neither a device that waits nor an agent that is away counts, and neither
does a Pod that has the volume's next device. The kubelet's paths name the Pod, and its file beside
each mount names the driver and the volume. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
import os
import random
import re
from dataclasses import dataclass
from pathlib import Path

from csi_driver.failures import CsiError
from csi_driver.mounter.client import Mounter
from csi_driver.node.devices import Devices, Owner, is_dead, number_of
from csi_driver.request.handle import Handle, Transport, parse_handle
from csi_driver.settings import CsiSettings
from curve_py.errors import CurveError
from curve_py.linux.mount_table import Mount
from curve_py.proto import agent_pb2
from curve_py.proto.health_pb2 import DeviceTrouble, ReportDevicesRequest
from curve_py.service.meta_client import AsyncMetaClient
from curve_py.types import DEVICE_TROUBLES_MAX

_POD = r"(?P<pod>[0-9a-f-]{36})"
# The kubelet's targets for file systems and for raw block devices, and its file about each.
_TARGETS = {
    re.compile(rf"(.*/pods/{_POD}/volumes/kubernetes\.io~csi/(?P<name>[^/]+))/mount"): r"\1",
    re.compile(rf"(.*/volumeDevices)/publish/(?P<name>[^/]+)/{_POD}"): r"\1/\g<name>/data",
}
_REPORTER = "csi-node"  # in place of an agent's id
_LOOK_SECONDS_MAX = 10.0  # the leader gives the operator only recent reports
_CALL_SECONDS = 5.0
_PODS_MAX = 64  # of one volume, so that its entry fits into a report
_TEXT_CHARACTERS_MAX = 250
_GONE = "The device that some Pods have mounted is gone."
_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class _Use:
    pod_uid: str
    volume_name: str  # of the PersistentVolume
    handle: Handle


class LostMounts:
    def __init__(
        self,
        settings: CsiSettings,
        client: AsyncMetaClient,
        devices: Devices,
        mounter: Mounter,
        unbound: dict[str, Mount],
    ) -> None:
        """`unbound` is that of Staging. This class removes the entries that are outdated."""
        self._settings, self._client = settings, client
        self._devices, self._mounter, self._unbound = devices, mounter, unbound

    async def run(self) -> None:
        """Runs until it is cancelled."""
        is_due = True  # the leader may still have a report of the previous process
        while True:
            await asyncio.sleep(min(self._settings.watch_seconds, _LOOK_SECONDS_MAX))
            try:
                troubles = await self._troubles()
                if is_due := is_due or bool(troubles):
                    # Pods that stay must not keep the others out of every report.
                    some = random.sample(troubles, min(len(troubles), DEVICE_TROUBLES_MAX))
                    request = ReportDevicesRequest(
                        node_id=self._settings.node_id, agent_id=_REPORTER, troubles=some
                    )
                    await self._client.call("ReportDevices", request, _CALL_SECONDS)
                    is_due = bool(troubles)
            except (CurveError, CsiError) as error:
                _log.debug("lost mounts are reported later", extra={"error": str(error)})

    async def _troubles(self) -> list[DeviceTrouble]:
        """The mounts are read before the devices, so no mount is newer than its volume's device."""
        unbound = dict(self._unbound)
        mounts = {mount.target: mount for mount in await self._mounter.mounts()}
        for target in list(unbound):
            if target in mounts or not await asyncio.to_thread(os.path.lexists, target):
                del unbound[target], self._unbound[target]
        mounts |= unbound
        uses = await asyncio.to_thread(_uses, list(mounts), self._settings.driver_name)
        devices = {each.volume_uuid: each for each in await self._devices.all()} if uses else {}
        found: dict[Handle, DeviceTrouble] = {}
        for target, use in uses.items():
            mount, device, reason = mounts[target], devices.get(use.handle.uuid), ""
            if target in unbound:
                reason = _GONE
            elif not (device and _is_alive_under(device, mount)):
                with contextlib.suppress(CurveError, CsiError):  # no answer is no evidence
                    reason = await self._why_lost(use.handle, mount)
            if reason:
                trouble = DeviceTrouble(
                    kind=DeviceTrouble.KIND_LOST,
                    volume_id=use.handle.volume_id,
                    volume_name=(device and device.volume_name) or use.volume_name,
                    path="The device",
                    reason=reason[:_TEXT_CHARACTERS_MAX],
                )
                pods = found.setdefault(use.handle, trouble).pod_uids
                if len(pods) < _PODS_MAX:
                    pods.append(use.pod_uid)
        return list(found.values())

    async def _why_lost(self, handle: Handle, mount: Mount) -> str:
        """Empty unless it is. A device that the agent does not know may only be waiting."""
        device = await self._devices.find(handle)
        if device and handle.transport is Transport.AGENT and not device.device_type:
            # Only a mapping is left (`vanished`), and the device below it may be waiting.
            return _GONE if await self._has_failed(mount) else ""
        if device and device.state == agent_pb2.DEVICE_STATE_LOST:
            return device.lost_reason or _GONE
        if device and (
            device.state != agent_pb2.DEVICE_STATE_SERVING or _is_alive_under(device, mount)
        ):
            return ""
        owner = await self._devices.owner(mount, mount.target, handle)
        return _GONE if owner is Owner.NOBODY else ""

    async def _has_failed(self, mount: Mount) -> bool:
        """A device that only waits lets the read time out, which is no evidence."""
        if mount.has_shut_down:
            return True
        try:
            await self._mounter.try_reading(
                mount.target if mount.file_system == "devtmpfs" else mount.source
            )
        except CsiError as error:
            return is_dead(error)
        return False


def _is_alive_under(device: agent_pb2.Device, mount: Mount) -> bool:
    is_its_node = mount.file_system == "devtmpfs" and f"/dev{mount.root}" == device.device
    is_its_own = is_its_node or mount.device == number_of(device)
    return is_its_own and device.state != agent_pb2.DEVICE_STATE_LOST


def _uses(targets: list[str], driver_name: str) -> dict[str, _Use]:
    """Those at which a Pod has a block volume of this driver. Blocks."""
    found = {}
    for target in targets:
        for pattern, directory in _TARGETS.items():
            if parts := pattern.fullmatch(target):
                with contextlib.suppress(OSError, ValueError, KeyError):  # the Pod is leaving
                    facts = json.loads(Path(parts.expand(directory), "vol_data.json").read_text())
                    handle = parse_handle(facts["volumeHandle"])
                    if handle and facts["driverName"] == driver_name:
                        found[target] = _Use(parts["pod"], parts["name"], handle)
    return found
