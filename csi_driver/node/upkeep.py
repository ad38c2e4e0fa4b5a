"""What is done to volumes without anybody asking: growing and trimming, and an end to what is lost.

Owns: the look at all mounted volumes of the node every so often. A volume whose maker has opted in
(autoGrow...: parameters.py) grows by a step when its file system is fuller than its threshold, up
to its limit. A volume near its threshold, or one that grew lately, is looked at more often. Every
writable mount goes to trimming.py. A lost device that nobody will unstage is detached. A growth
that waits for space is tried again. Invariants: each volume has tasks of its own, so that none
waits for another's; never beside another call for a volume (in_flight.py): what is busy has its
turn later; nothing here is needed for correctness, so failures are logged and tried again. Thread:
the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
import time
from collections.abc import Coroutine
from dataclasses import dataclass, replace
from typing import Any

from prometheus_client import CollectorRegistry, Counter

from csi_driver.failures import CsiError
from csi_driver.in_flight import InFlight
from csi_driver.mounter.client import Mounter
from csi_driver.node.devices import Devices, number_of
from csi_driver.node.growth import Growth
from csi_driver.node.trimming import TRIMMED, Trimming
from csi_driver.request.handle import Handle, Transport
from csi_driver.request.parameters import AutoGrow, parse_auto_grow, wanted_read_ahead
from csi_driver.request.volume_request import context_of
from curve_py.base import supervisor
from curve_py.errors import ConflictError, CurveError, NotFoundError
from curve_py.linux.mount_table import Mount
from curve_py.proto import agent_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient
from curve_py.service.metric_spec import MetricSpec

_log = logging.getLogger(__name__)


_QUICK_SECONDS = 1.0  # between two looks at a volume that may be full soon
_NEAR_PERCENT = 10  # a volume this close to its threshold may be full soon
_LATELY_SECONDS = 60.0
_FORMATTED = (pb.VOLUME_CONTENT_EXT4, pb.VOLUME_CONTENT_XFS)
_LOG_BYTES = 128 << 20  # statfs counts neither the log, nor some percent for inode tables

_GROWN = MetricSpec("curve_csi_volumes_grown", "counter", "Times that a volume grew automatically.")
METRICS = (_GROWN, TRIMMED)


@dataclass(slots=True)
class _Care:
    """What one volume wants, which never changes, and what was done."""

    auto_grow: AutoGrow | None
    look_at: float = 0.0  # monotonic seconds, as the others
    grown_at: float = -math.inf
    filled_bytes: int = 0  # size of the device that the file system is known to fill
    may_be_short: bool = False  # its growth may have been postponed before this process began
    retry_at: float = 0.0  # of a postponed growth


class Upkeep:
    """Runs until cancelled."""

    def __init__(
        self,
        client: AsyncMetaClient,
        devices: Devices,
        mounter: Mounter,
        growth: Growth,
        in_flight: InFlight,
        seconds: float,
        registry: CollectorRegistry,
    ) -> None:
        self._client = client
        self._devices = devices
        self._mounter = mounter
        self._growth = growth
        self._in_flight = in_flight
        self._seconds = seconds
        self._quick_seconds = min(seconds, _QUICK_SECONDS)
        self._cares: dict[int, _Care] = {}
        self._tending: dict[int, asyncio.Task[None]] = {}
        self._trims: dict[int, asyncio.Task[None]] = {}
        self._read_aheads: dict[int, int | None] = {}  # that NVMe volumes ask for
        self._tuning: dict[int, asyncio.Task[None]] = {}
        self._trimming = Trimming(client, devices, mounter, in_flight, seconds, registry)
        self._grown = Counter(_GROWN.name, _GROWN.help, registry=registry)

    async def run(self) -> None:
        try:
            while True:
                await asyncio.sleep(self._pause_seconds())
                try:
                    await self.look()
                except (CurveError, CsiError) as error:
                    _log.debug("volumes are looked at later", extra={"error": str(error)})
        finally:
            await supervisor.cancel(self.tasks())

    def tasks(self) -> list[asyncio.Task[None]]:
        """What is being done."""
        found = [*self._tending.values(), *self._trims.values(), *self._tuning.values()]
        return [task for task in found if not task.done()]

    def _pause_seconds(self) -> float:
        now = time.monotonic()
        soonest = min((care.look_at - now for care in self._cares.values()), default=math.inf)
        return max(self._quick_seconds, min(self._seconds, soonest))

    async def look(self) -> None:
        """Once at every volume that is due, each in a task. Raises when the agent or the mount
        helper does not answer.
        """
        devices = await self._devices.all()
        mounts = await self._mounter.mounts()
        writable = {mount.device: mount for mount in reversed(mounts) if not mount.read_only}
        held = {device.volume_id for device in devices}
        self._cares = {number: care for number, care in self._cares.items() if number in held}
        self._tending, self._trims = _running(self._tending), _running(self._trims)
        self._read_aheads = {n: size for n, size in self._read_aheads.items() if n in held}
        self._tuning = _running(self._tuning)
        self._trimming.keep_only(held)
        now = time.monotonic()
        for device in devices:
            if device.state == agent_pb2.DEVICE_STATE_LOST:
                if not await self._devices.mounted(mounts, device):
                    self._start(
                        self._tending, device, self._let_go(self._devices.handle_of(device))
                    )
                continue
            if self._devices.handle_of(device).transport is Transport.NVME_TCP:
                self._start(self._tuning, device, self._keep_read_ahead(device))
            mount = writable.get(number_of(device))
            if mount is None or device.read_only or device.state != agent_pb2.DEVICE_STATE_SERVING:
                continue
            if not (device.lost_reason or mount.has_shut_down):  # a trim would hang, or fail
                self._start(self._trims, device, self._trimming.tend(device, mount))
            care = self._cares.get(device.volume_id)
            is_due = care is None or care.look_at <= now or self._is_retry_due(device, care)
            if is_due and await self._devices.mounted([mount], device):
                self._start(self._tending, device, self._tend(device, mount))

    def _start(
        self,
        tasks: dict[int, asyncio.Task[None]],
        device: agent_pb2.Device,
        work: Coroutine[Any, Any, None],
    ) -> None:
        """Starts the work, unless `tasks` has a task for the volume already. Failures are
        logged.
        """

        async def logged() -> None:
            try:
                await work
            except (CurveError, CsiError) as error:
                extra = {"volume": str(self._devices.handle_of(device)), "error": str(error)}
                _log.info("not tended", extra=extra)

        before = tasks.get(device.volume_id)
        if before is not None and not before.done():
            work.close()
            return
        tasks[device.volume_id] = supervisor.start(logged())

    async def _care(self, handle: Handle) -> _Care:
        care = self._cares.get(handle.volume_id)
        if care is None:
            volume = await self._client.call(
                "GetVolume", pb.GetVolumeRequest(volume_id=handle.volume_id)
            )
            care = _Care(parse_auto_grow(context_of(volume)))
            care.may_be_short = volume.content in _FORMATTED and bool(volume.publications)
            self._cares[handle.volume_id] = care
        return care

    async def _tend(self, device: agent_pb2.Device, mount: Mount) -> None:
        handle = self._devices.handle_of(device)
        care = await self._care(handle)
        care.look_at = time.monotonic() + self._quick_seconds  # when it is busy, or fails
        await self._catch_up(handle, device, mount, care)
        is_near = False
        rule, size = care.auto_grow, device.size_bytes
        if rule is not None and not (care.filled_bytes == size == rule.next_size(size)):
            if await self._is_full(mount, rule.threshold_percent):
                with self._in_flight.tending(str(handle)):
                    if mount in await self._mounter.mounts(mount.target):
                        await self._grow(handle, device, mount, care, rule)
            is_near = await self._is_full(mount, max(1, rule.threshold_percent - _NEAR_PERCENT))
        now = time.monotonic()
        lately = now - care.grown_at < _LATELY_SECONDS
        care.look_at = now + (self._quick_seconds if is_near or lately else self._seconds)
        if rule is None:
            care.look_at = math.inf

    async def _keep_read_ahead(self, device: agent_pb2.Device) -> None:
        """The kernel may reset it whenever it scans the namespace: after growth or a reconnect."""
        number = device.volume_id
        if number not in self._read_aheads:
            volume = await self._client.call("GetVolume", pb.GetVolumeRequest(volume_id=number))
            self._read_aheads[number] = wanted_read_ahead(context_of(volume))
        await self._devices.set_read_ahead(device, self._read_aheads[number])

    # --- Lost devices ---------------------------------------------------------------------------

    async def _let_go(self, handle: Handle) -> None:
        """The kubelet unstages only what was staged. What is left of a staging that failed is lost
        when the controller takes the volume from the node, and no call comes for it any more.
        """
        if await self._is_published(handle):
            return  # it may be staged, and is replaced when it is used next
        # The device of an encrypted volume that was never unlocked looks like a plain one.
        other = replace(handle, encrypted=not handle.encrypted)
        with self._in_flight.tending(str(handle)), self._in_flight.tending(str(other)):
            device = await self._devices.find(handle)
            if device is None or device.state != agent_pb2.DEVICE_STATE_LOST:
                return
            if await self._devices.mounted(await self._mounter.mounts(), device):
                return  # it was staged
            await self._devices.detach(handle)
        _log.info("a lost device is detached", extra={"volume": str(handle)})

    async def _is_published(self, handle: Handle) -> bool:
        """Whether the volume is published to this node."""
        try:
            volume = await self._client.call(
                "GetVolume", pb.GetVolumeRequest(volume_id=handle.volume_id)
            )
        except NotFoundError:
            return False
        node_id = await self._devices.node_id()
        return any(publication.node_id == node_id for publication in volume.publications)

    # --- Growing --------------------------------------------------------------------------------

    def _is_retry_due(self, device: agent_pb2.Device, care: _Care) -> bool:
        return device.volume_id in self._growth.postponed and care.retry_at <= time.monotonic()

    async def _catch_up(
        self, handle: Handle, device: agent_pb2.Device, mount: Mount, care: _Care
    ) -> None:
        """Tries a postponed growth again, which the kubelet does not do while the Pod runs."""
        if care.may_be_short:
            total_bytes = (await self._mounter.usage(mount.target))["total_bytes"]
            care.may_be_short = total_bytes < 0.95 * device.size_bytes - _LOG_BYTES
        if not (care.may_be_short or self._is_retry_due(device, care)):
            return
        with self._in_flight.tending(str(handle)):
            care.may_be_short, care.retry_at = False, time.monotonic() + self._seconds
            if mount in await self._mounter.mounts(mount.target):
                await self._fill(device, mount, care)

    async def _grow(
        self,
        handle: Handle,
        device: agent_pb2.Device,
        mount: Mount,
        care: _Care,
        rule: AutoGrow,
    ) -> None:
        if care.filled_bytes != device.size_bytes:  # a growth that was cut off, or another's
            await self._fill(device, mount, care)
            if not await self._is_full(mount, rule.threshold_percent):
                return
        size = rule.next_size(device.size_bytes)
        if size == device.size_bytes:
            return
        # A resize never shrinks: where somebody was quicker, the larger size stays.
        with contextlib.suppress(ConflictError):
            await self._client.call(
                "ResizeVolume",
                pb.ResizeVolumeRequest(
                    volume_id=handle.volume_id, size_bytes=size + handle.header_bytes
                ),
            )
        device = await self._devices.refresh(handle)
        await self._fill(device, mount, care)
        care.grown_at = time.monotonic()
        self._grown.inc()
        _log.info("grown", extra={"volume": str(handle), "size_bytes": device.size_bytes})

    async def _is_full(self, mount: Mount, percent: int) -> bool:
        usage = await self._mounter.usage(mount.target)
        used, free = usage["used_bytes"], usage["available_bytes"]
        return used * 100 >= (used + free) * percent

    async def _fill(self, device: agent_pb2.Device, mount: Mount, care: _Care) -> None:
        await self._growth.grow(device, mount.file_system, mount.target)
        care.filled_bytes = device.size_bytes


def _running(tasks: dict[int, asyncio.Task[None]]) -> dict[int, asyncio.Task[None]]:
    return {number: task for number, task in tasks.items() if not task.done()}
