"""The DeviceSource of the transport nvme-tcp: multipath devices of the kernel's NVMe initiator.

The kernel owns the devices, so they outlive the driver and need no agent. When the gateways refuse
a fenced node, its kernel removes the device, even under a mounted file system. Invariant: `attach`
returns only a device of the current publication that has a working path. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from collections.abc import AsyncIterator

from csi_driver.failures import CsiError, failed_precondition, not_found, unavailable
from csi_driver.mounter.client import Mounter
from csi_driver.node.device_source import EXTENDED_MAJOR
from csi_driver.node.nvme.initiator import Connection, Initiator
from csi_driver.node.nvme.paths import Route, is_fenced
from csi_driver.node.nvme.routes import Routes
from csi_driver.request.handle import Handle
from curve_py.base import supervisor
from curve_py.proto import agent_pb2 as pb
from curve_py.records.volumes import AttachMode

_log = logging.getLogger(__name__)

_NO_PATH_SECONDS = 35.0  # longer than a failover between gateways
_RESIZE_SECONDS = 10.0
_RETRY_SECONDS = 1.0
_POLL_SECONDS = 0.1


class NvmeDevices:
    majors: tuple[int, ...] = (EXTENDED_MAJOR,)

    def __init__(self, routes: Routes, initiator: Initiator, mounter: Mounter) -> None:
        self._routes = routes
        self._initiator = initiator
        self._mounter = mounter

    async def all(self) -> list[pb.Device]:
        found = await self._initiator.connections()
        handles = await self._routes.handles({each.uuid for each in found})
        return [_device(handles[c.uuid], c) for c in found if c.disk and c.uuid in handles]

    async def find(self, handle: Handle) -> pb.Device | None:
        connection = await self._initiator.connection(handle.uuid)
        return _device(handle, connection) if connection.controllers else None

    async def attach(self, handle: Handle, mode: AttachMode) -> pb.Device:
        await self._mounter.check_nvme_initiator()
        deadline = time.monotonic() + _NO_PATH_SECONDS
        while True:
            async with self._initiator.lock(handle.uuid):
                route = await self._route(handle)
                if route.read_only and mode is not AttachMode.READ_ONLY:
                    raise failed_precondition(f"Volume {handle} is published here read-only.")
                connection = await self._initiator.connection(handle.uuid)
                failures = await self._initiator.follow(connection, route)
            connection = await self._wait_until_ready(handle, route, _RETRY_SECONDS)
            if _is_ready(connection, route):
                return _device(handle, connection)
            if time.monotonic() > deadline:
                remedy = route.problem or "Check that the node reaches the gateways."
                cause = f"No gateway serves volume {handle} here: {connection.describe_paths()}."
                raise unavailable(" ".join([cause, *failures, remedy]))

    async def refresh(self, handle: Handle) -> pb.Device:
        """The gateways announce a new size. If they are late, the device still has the old one."""
        connection = await self._wait_until_ready(
            handle, await self._route(handle), _RESIZE_SECONDS
        )
        if connection.disk is None:
            raise not_found(f"There is no volume {handle} on this node.")
        return _device(handle, connection)

    async def detach(self, handle: Handle, *, force: bool) -> None:
        connection = await self._initiator.connection(handle.uuid)
        if connection.disk and connection.carries_io and not force:
            await self._mounter.check_unclaimed(f"/dev/{connection.disk.name}")
        await self._initiator.disconnect(handle.uuid)

    @contextlib.asynccontextmanager
    async def unmounting(self, handle: Handle) -> AsyncIterator[None]:
        watchdog = supervisor.keep(self._disconnect_without_path, handle)
        try:
            yield
        finally:
            watchdog.cancel()
            await asyncio.wait([watchdog])

    async def _disconnect_without_path(self, handle: Handle) -> None:
        """An unmount writes to the device, and cannot be interrupted while it waits for a path."""
        served_at = time.monotonic()
        while True:
            await asyncio.sleep(_RETRY_SECONDS)
            try:
                if (await self._initiator.connection(handle.uuid)).carries_io:
                    served_at = time.monotonic()
                elif time.monotonic() - served_at > _NO_PATH_SECONDS:
                    _log.warning(
                        "no gateway serves the volume; writes that were never synced may be lost",
                        extra={"volume": str(handle)},
                    )
                    await self._initiator.disconnect(handle.uuid)
                    return
            except CsiError as error:
                _log.warning("the paths are checked again", extra={"error": error.message})

    async def _route(self, handle: Handle) -> Route:
        route = await self._routes.find(handle)
        if route is None:
            raise failed_precondition(
                f"Volume {handle} is not published to this node through gateways. "
                "ControllerPublishVolume does that first."
            )
        return route

    async def _wait_until_ready(self, handle: Handle, route: Route, seconds: float) -> Connection:
        """Returns the connection as it is after at most `seconds`."""
        deadline = time.monotonic() + seconds
        while True:
            connection = await self._initiator.connection(handle.uuid)
            if _is_ready(connection, route) or time.monotonic() > deadline:
                return connection
            await asyncio.sleep(_POLL_SECONDS)


def _is_ready(connection: Connection, route: Route) -> bool:
    return (
        connection.carries_io
        and connection.disk is not None
        and connection.disk.size_bytes >= route.size_bytes
        and not is_fenced(connection.controllers, route)
    )


def _device(handle: Handle, connection: Connection) -> pb.Device:
    device = pb.Device(volume_id=handle.volume_id, volume_uuid=handle.uuid)
    disk = connection.disk
    if disk is None:
        device.state = pb.DEVICE_STATE_LOST
        device.lost_reason = f"The kernel has no device for it: {connection.describe_paths()}."
        return device
    device.device = device.link = f"/dev/{disk.name}"
    device.major, device.minor = disk.major, disk.minor
    device.size_bytes, device.read_only = disk.size_bytes, disk.read_only
    device.state = pb.DEVICE_STATE_SERVING
    if not connection.carries_io:
        device.state = pb.DEVICE_STATE_STARTING
        device.lost_reason = f"I/O waits for a gateway: {connection.describe_paths()}."
    return device
