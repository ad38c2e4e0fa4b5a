"""Tells the metaservers' leader which Pods of this node have a mount that no longer works.

Health shows the report, and the operator replaces those Pods (operator/lost_pods.py). Invariant: a
Pod is named only if mount_check.py finds a fault in its own mount, so a Pod that has the volume's
next mount is not. The kubelet's paths name the Pod, and its file beside each mount names the driver
and the volume. A file system that is too damaged to mount is reported without Pods, because a new
Pod would fare no better. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
import os
import random
import re
import time
from dataclasses import dataclass
from pathlib import Path

from csi_driver.failures import CsiError
from csi_driver.mounter.client import Mounter
from csi_driver.node.devices import SUB_PATHS, Devices
from csi_driver.node.mount_check import GONE, Fault, MountCheck
from csi_driver.node.repairs import Damage
from csi_driver.node.shares.mounts import share_name_of
from csi_driver.request.handle import Handle, ShareHandle, parse_handle, parse_share_handle
from csi_driver.settings import CsiSettings
from curve_py.base.types import DEVICE_TROUBLES_MAX
from curve_py.errors import CurveError
from curve_py.linux.mount_table import Mount
from curve_py.proto import agent_pb2
from curve_py.proto.health_pb2 import DeviceTrouble, ReportDevicesRequest
from curve_py.service.meta_client import AsyncMetaClient

_POD = r"(?P<pod>[0-9a-f-]{36})"
# The kubelet's targets for file systems, subPaths and raw block devices, and its file about each.
_TARGETS = {
    re.compile(rf"(.*/pods/{_POD}/volumes/kubernetes\.io~csi/(?P<name>[^/]+))/mount"): r"\1",
    re.compile(rf"(.*/pods/{_POD}){SUB_PATHS}(?P<name>[^/]+)/[^/]+/\d+"): (
        r"\1/volumes/kubernetes.io~csi/\g<name>"
    ),
    re.compile(rf"(.*/volumeDevices)/publish/(?P<name>[^/]+)/{_POD}"): r"\1/\g<name>/data",
}
_REPORTER = "csi-node"  # in place of an agent's id
_LOOK_SECONDS_MAX = 10.0  # the leader gives the operator only recent reports
_CALL_SECONDS = 5.0
_DAMAGE_SECONDS = 300.0  # the kubelet repeats a failed mount about every two minutes
_PODS_MAX = 64  # of one volume, so that its entry fits into a report
_TEXT_CHARACTERS_MAX = 250
_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class _Use:
    pod_uid: str
    volume_name: str  # of the PersistentVolume
    handle: Handle | ShareHandle


class LostMounts:
    def __init__(
        self,
        settings: CsiSettings,
        client: AsyncMetaClient,
        devices: Devices,
        mounter: Mounter,
        check: MountCheck,
        unbound: dict[str, Mount],
        damage: dict[str, Damage],
    ) -> None:
        """`unbound` and `damage` are those of Staging. This class removes outdated entries."""
        self._settings, self._client, self._check = settings, client, check
        self._devices, self._mounter, self._unbound = devices, mounter, unbound
        self._damage = damage

    async def run(self) -> None:
        """Runs until it is cancelled."""
        is_due = True  # the leader may still have a report of the previous process
        while True:
            await asyncio.sleep(min(self._settings.watch_seconds, _LOOK_SECONDS_MAX))
            try:
                troubles = await self._troubles() + await self._damaged()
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

    async def _damaged(self) -> list[DeviceTrouble]:
        """Forgets a volume that has left this node, or that the kubelet no longer tries."""
        if not self._damage:
            return []
        devices = {each.volume_uuid: each for each in await self._devices.all()}
        troubles = []
        for uuid, damage in list(self._damage.items()):
            device = devices.get(uuid)
            is_old = time.monotonic() > damage.found_at + _DAMAGE_SECONDS
            if is_old or not device or device.state == agent_pb2.DEVICE_STATE_LOST:
                del self._damage[uuid]
                continue
            trouble = DeviceTrouble(
                kind=DeviceTrouble.KIND_DAMAGED,
                volume_id=device.volume_id,
                volume_name=device.volume_name,
                reason=damage.reason[:_TEXT_CHARACTERS_MAX],
            )
            troubles.append(trouble)
        return troubles

    async def _troubles(self) -> list[DeviceTrouble]:
        """The mounts are read before the devices, so no mount is newer than its volume's device."""
        unbound = dict(self._unbound)
        mounts = {mount.target: mount for mount in await self._mounter.mounts()}
        for target, dead in list(unbound.items()):
            is_back = mounts.get(target) == dead  # the new device has the same number
            if is_back or not (
                target in mounts or await asyncio.to_thread(os.path.lexists, target)
            ):
                del unbound[target]
                self._unbound.pop(target, None)
        mounts |= unbound
        uses = await asyncio.to_thread(_uses, list(mounts), self._settings.driver_name)
        has_devices = any(isinstance(use.handle, Handle) for use in uses.values())
        devices = {d.volume_uuid: d for d in await self._devices.all()} if has_devices else {}
        bound = {target: use for target, use in uses.items() if target not in unbound}
        faults = await self._faults(bound, mounts, devices) | dict.fromkeys(unbound, GONE)
        found: dict[tuple[int, int], DeviceTrouble] = {}
        for target, use in uses.items():
            if fault := faults.get(target):
                device = devices.get(use.handle.uuid)
                name = device.volume_name if device else share_name_of(mounts[target])
                trouble = DeviceTrouble(
                    kind=fault.kind,
                    volume_id=use.handle.volume_id,
                    volume_name=name or use.volume_name,
                    path="The device",
                    reason=fault.reason[:_TEXT_CHARACTERS_MAX],
                )
                pods = found.setdefault((trouble.volume_id, trouble.kind), trouble).pod_uids
                if len(pods) < _PODS_MAX and use.pod_uid not in pods:
                    pods.append(use.pod_uid)
        return list(found.values())

    async def _faults(
        self, uses: dict[str, _Use], mounts: dict[str, Mount], devices: dict[str, agent_pb2.Device]
    ) -> dict[str, Fault]:
        """The faults by target. All mounts are asked at once, so that the waits for silent ones
        overlap.
        """
        questions = (
            self._check.fault_of(use.handle, mounts[target], devices.get(use.handle.uuid))
            for target, use in uses.items()
        )
        answers = zip(uses, await asyncio.gather(*questions), strict=True)
        faults = {target: fault for target, fault in answers if fault}
        # A Pod that has left meanwhile may have taken the volume's device or publication with it.
        remaining = set(await self._mounter.mounts()) if faults else set()
        return {target: fault for target, fault in faults.items() if mounts[target] in remaining}


def _uses(targets: list[str], driver_name: str) -> dict[str, _Use]:
    """Finds the targets at which a Pod has a volume of this driver. Blocks."""
    found = {}
    for target in targets:
        for pattern, directory in _TARGETS.items():
            if parts := pattern.fullmatch(target):
                with contextlib.suppress(OSError, ValueError, KeyError):  # the Pod is leaving
                    facts = json.loads(Path(parts.expand(directory), "vol_data.json").read_text())
                    handle: Handle | ShareHandle | None = parse_share_handle(facts["volumeHandle"])
                    if SUB_PATHS not in target:  # only on a share can a subPath fail by itself
                        handle = handle or parse_handle(facts["volumeHandle"])
                    if handle and facts["driverName"] == driver_name:
                        found[target] = _Use(parts["pod"], parts["name"], handle)
    return found
