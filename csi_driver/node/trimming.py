"""Returns the free space to the pool that the mount option `discard` misses.

The kernel never discards what was deleted before the mount, and ext4 drops the discards that still
wait at an unmount. A file system is therefore trimmed once after its mount, and before its unmount.
A mount of an earlier driver has no `discard`, which XFS cannot get by a remount, so it is trimmed
again and again until it is staged anew.

Invariants: a mount with its user's own `nodiscard` is trimmed only at the volume's `trimInterval`;
a node trims one slice at a time, and a call for the volume waits for at most one slice. Thread: the
asyncio loop.
"""

from __future__ import annotations

import asyncio
import logging
import math
import random
import time
from collections.abc import Collection
from dataclasses import dataclass

from prometheus_client import CollectorRegistry, Counter

from csi_driver.failures import CsiError
from csi_driver.in_flight import InFlight
from csi_driver.mounter.client import Mounter
from csi_driver.mounter.programs import LONG_SECONDS
from csi_driver.node.devices import Devices, Owner
from csi_driver.request.handle import Handle
from csi_driver.request.parameters import parse_interval
from csi_driver.request.volume_request import context_of
from curve_py.errors import CurveError
from curve_py.linux.mount_table import Mount
from curve_py.proto import agent_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient
from curve_py.service.metric_spec import MetricSpec

_log = logging.getLogger(__name__)

_REST_FACTOR = 20  # a file system rests so many times as long as its trims take
_QUICK_SLICE_SECONDS = 0.25  # the slice after a quicker one is twice as large
_SLICE_STEPS_MAX = 64
_LAST_TRIM_SECONDS = 5.0  # the Pod's successor may be waiting for the volume

TRIMMED = MetricSpec(
    "curve_csi_trimmed_bytes", "counter", "Free bytes of mounted file systems that were trimmed."
)


@dataclass(slots=True)
class _Watched:
    """One mount of a volume. Times are monotonic seconds."""

    identity: tuple[object, ...]
    keeps_free_space: bool
    rest_seconds: float  # at least, between two trims
    trim_at: float
    is_loading: bool
    busy_seconds: float = 0.0  # of the last trim
    from_bytes: int = 0  # where the last trim had to end


class Trimming:
    """`tend` is called for every writable mount, at least every `seconds`."""

    def __init__(
        self,
        client: AsyncMetaClient,
        devices: Devices,
        mounter: Mounter,
        in_flight: InFlight,
        seconds: float,
        registry: CollectorRegistry,
    ) -> None:
        self._client = client
        self._devices = devices
        self._mounter = mounter
        self._in_flight = in_flight
        self._seconds = seconds
        self._watched: dict[int, _Watched] = {}
        self._one_slice = asyncio.Semaphore()
        self._trimmed = Counter(TRIMMED.name, TRIMMED.help, registry=registry)

    def keep_only(self, volume_ids: Collection[int]) -> None:
        self._watched = {n: each for n, each in self._watched.items() if n in volume_ids}

    async def tend(self, device: agent_pb2.Device, mount: Mount) -> None:
        """Trims the mount if that is due. Raises CsiError, CurveError."""
        watched = self._watched.get(device.volume_id)
        if watched is None or watched.identity != _identity(device, mount):
            watched = self._watched[device.volume_id] = await self._watch(device, mount)
        if time.monotonic() < watched.trim_at:
            return
        if watched.keeps_free_space != await self._mounter.keeps_free_space(mount.target):
            self._watched.pop(device.volume_id, None)  # a new mount that looks like the former one
            return
        if watched.is_loading:  # each discard above a loading base leaves a hole in the pool
            watched.trim_at = time.monotonic() + watched.rest_seconds
            watched.is_loading = bool((await self._volume(device)).load_id)
        if not watched.is_loading:
            await self._trim(device, mount, watched)

    async def _volume(self, device: agent_pb2.Device) -> pb.Volume:
        request = pb.GetVolumeRequest(volume_id=device.volume_id)
        volume: pb.Volume = await self._client.call("GetVolume", request)
        return volume

    async def _watch(self, device: agent_pb2.Device, mount: Mount) -> _Watched:
        volume = await self._volume(device)
        rest_seconds, delay_seconds = 2 * self._seconds, self._seconds  # the Pod starts first
        if keeps := await self._mounter.keeps_free_space(mount.target):
            text = context_of(volume).get("trimInterval", "0s")
            rest_seconds = parse_interval("trimInterval", text) or math.inf
            delay_seconds = rest_seconds * (1 - random.random())  # not all volumes at once
        trim_at = time.monotonic() + delay_seconds
        return _Watched(
            _identity(device, mount), keeps, rest_seconds, trim_at, bool(volume.load_id)
        )

    async def _trim(self, device: agent_pb2.Device, mount: Mount, watched: _Watched) -> None:
        """Trims the mount slice by slice, beginning where the last trim had to stop."""
        key = str(self._devices.handle_of(device))
        trimmed_bytes, busy_seconds, steps, step_bytes = 0, 0.0, 1, 0
        try:
            while True:
                await self._in_flight.released(key)
                async with self._one_slice:
                    began = time.monotonic()
                    with self._in_flight.tending(key):
                        found = await self._mounter.mounts(mount.target)
                        if mount not in await self._devices.mounted(found, device):
                            return
                        step_bytes = step_bytes or await self._mounter.trim_step(
                            mount.target, mount.file_system
                        )
                        try:
                            trimmed_bytes += await self._slice(mount, watched, steps * step_bytes)
                        finally:
                            seconds = time.monotonic() - began
                            busy_seconds += seconds
                if not watched.from_bytes:
                    break
                steps = min(2 * steps, _SLICE_STEPS_MAX) if seconds < _QUICK_SLICE_SECONDS else 1
                # A series of calls, as for a new Pod, does not wait for a slice at each step.
                await asyncio.sleep(seconds)
        finally:
            # One slow trim says little: the first reads all bitmaps, and a device may stall.
            cost_seconds = min(busy_seconds, watched.busy_seconds)
            watched.busy_seconds = busy_seconds
            rest_seconds = max(watched.rest_seconds, _REST_FACTOR * cost_seconds)
            watched.trim_at = time.monotonic() + rest_seconds
            self._trimmed.inc(trimmed_bytes)
        if "discard" in mount.state:
            watched.trim_at = math.inf
        _log.debug("trimmed", extra={"volume": key, "bytes": trimmed_bytes})

    async def _slice(self, mount: Mount, watched: _Watched, size_bytes: int) -> int:
        total_bytes = (await self._mounter.usage(mount.target))["total_bytes"]
        offset = watched.from_bytes
        is_last = offset + size_bytes >= total_bytes
        trimmed = await self._mounter.trim(mount.target, offset, None if is_last else size_bytes)
        watched.from_bytes = 0 if is_last else offset + size_bytes
        return trimmed


def _identity(device: agent_pb2.Device, mount: Mount) -> tuple[object, ...]:
    """A volume can be staged anew between two looks, and the kernel reuses the ids of mounts."""
    return device.attachment_id, mount.mount_id, mount.device, "discard" in mount.state


async def trim_before_unmount(
    devices: Devices, mounter: Mounter, handle: Handle, path: str
) -> None:
    """Never fails, because the trim after the next mount makes up for it."""
    try:
        found = await mounter.mounts(path)
        if not found or found[-1].read_only:
            return
        if await devices.owner(found[-1], path, handle) is not Owner.VOLUME:
            return
        async with devices.unmounting(handle):
            await mounter.sync(path, LONG_SECONDS)  # the unmount would write the same
            if not await mounter.keeps_free_space(path):
                await mounter.trim(path, 0, None, _LAST_TRIM_SECONDS)
    except (CsiError, CurveError) as error:
        _log.info("not trimmed", extra={"volume": str(handle), "error": str(error)})
