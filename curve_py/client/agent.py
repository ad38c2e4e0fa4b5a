"""The node agent's control interface, which makes volumes devices (docs/reference/agent.md).

Owns: the calls, and their errors as CurveErrors. AgentClient blocks and may be used by any thread;
AsyncAgentClient belongs to one asyncio loop.
"""

from __future__ import annotations

import asyncio
import time
from pathlib import Path
from types import TracebackType
from typing import Any, Self

import grpc
import grpc.aio

from curve_py.client.core.attachment import ATTACH_SECONDS as ATTACHED_SECONDS
from curve_py.errors import UnavailableError, UnsupportedError
from curve_py.proto import agent_pb2 as pb
from curve_py.proto.agent_pb2_grpc import NodeAgentStub
from curve_py.service.connection_options import channel_options
from curve_py.service.rpc_errors import from_rpc_error
from curve_py.user_files import expand_home

# An attach waits for the fence on every copyset (R12), and for the device. Longer than the agent
# waits for the metaservers, so that its reason is heard.
ATTACH_SECONDS = ATTACHED_SECONDS + 30.0
CALL_SECONDS = 30.0
ROUTE_SECONDS = 60.0  # longer than the agent waits for a share's server
# An agent that is being replaced is back by then; every call may be made twice.
REPLACED_SECONDS = 5.0
_PAUSE_SECONDS = 0.05
_NEWER_FIELDS = ("migrate", "persist", "partitions")
_OPTIONS = channel_options(first_pause_ms=50, pause_ms_max=500)


def _check_understood(request: pb.AttachDeviceRequest, agent: pb.ListDevicesResponse) -> None:
    """An older agent would ignore these fields, and might fence the guest that is to migrate."""
    if agent.version in ("", "0.2.0"):
        option = next(each for each in _NEWER_FIELDS if getattr(request, each))
        raise UnsupportedError(
            f"The node agent is too old for --{option}.", "Restart it with: curve upgrade"
        )


class _Attempts:
    """Decides whether a failed call is repeated, which it is while the agent is being replaced."""

    def __init__(self, socket: Path, seconds: float) -> None:
        self._socket = socket
        self._deadline = time.monotonic() + min(seconds, REPLACED_SECONDS)

    def pause_after(self, error: grpc.RpcError) -> float:
        """Returns the pause before the next attempt, in seconds, or raises CurveError."""
        failure = from_rpc_error(error, f"The node agent at {self._socket}")
        if not isinstance(failure, UnavailableError) or time.monotonic() > self._deadline:
            raise failure from None
        return _PAUSE_SECONDS


class AgentClient:
    """Blocking. A context manager."""

    def __init__(self, socket: Path | str) -> None:
        self.socket = expand_home(socket).absolute()
        self._channel = grpc.insecure_channel(f"unix:{self.socket}", options=_OPTIONS)
        self._stub = NodeAgentStub(self._channel)

    def _call(self, method: str, request: Any, seconds: float) -> Any:
        attempts = _Attempts(self.socket, seconds)
        while True:
            try:
                return getattr(self._stub, method)(request, timeout=seconds)
            except grpc.RpcError as error:
                pause_seconds = attempts.pause_after(error)
            time.sleep(pause_seconds)

    def attach(
        self,
        *,
        volume_name: str = "",
        volume_id: int = 0,
        device_type: pb.DeviceType = pb.DEVICE_TYPE_UNSPECIFIED,
        read_only: bool = False,
        shared: bool = False,
        steal: bool = False,
        volume_uuid: str = "",
        published: bool = False,
        migrate: bool = False,
        persist: bool = False,
        partitions: bool = False,
        seconds: float = ATTACH_SECONDS,
    ) -> pb.Device:
        """The device, usable. Raises CurveError."""
        request = pb.AttachDeviceRequest(
            volume_name=volume_name,
            volume_id=volume_id,
            device_type=device_type,
            read_only=read_only,
            shared=shared,
            steal=steal,
            volume_uuid=volume_uuid,
            published=published,
            migrate=migrate,
            persist=persist,
            partitions=partitions,
        )
        if migrate or persist or partitions:
            _check_understood(request, self.list())
        device: pb.Device = self._call("Attach", request, seconds)
        return device

    def detach(
        self,
        *,
        volume_name: str = "",
        volume_id: int = 0,
        force: bool = False,
        stays_persistent: bool = False,
        seconds: float = CALL_SECONDS,
    ) -> bool:
        """Whether there was a device. Raises ConflictError while it is open, unless `force`."""
        request = pb.DetachDeviceRequest(
            volume_name=volume_name,
            volume_id=volume_id,
            force=force,
            stays_persistent=stays_persistent,
        )
        answer: pb.DetachDeviceResponse = self._call("Detach", request, seconds)
        return answer.found

    def list(self, seconds: float = CALL_SECONDS) -> pb.ListDevicesResponse:
        answer: pb.ListDevicesResponse = self._call("List", pb.ListDevicesRequest(), seconds)
        return answer

    def refresh(
        self, *, volume_name: str = "", volume_id: int = 0, seconds: float = CALL_SECONDS
    ) -> pb.Device:
        """The device, with the size that the volume has now. Raises NotFoundError."""
        request = pb.RefreshDeviceRequest(volume_name=volume_name, volume_id=volume_id)
        device: pb.Device = self._call("Refresh", request, seconds)
        return device

    def route_share(self, volume_id: int, seconds: float = ROUTE_SECONDS) -> pb.RoutedShare:
        """Where this node mounts a share that is published to it. Raises CurveError."""
        request = pb.RouteShareRequest(volume_id=volume_id)
        share: pb.RoutedShare = self._call("RouteShare", request, seconds)
        return share

    def doctor(self, seconds: float = CALL_SECONDS) -> pb.DoctorReport:
        report: pb.DoctorReport = self._call("Doctor", pb.DoctorRequest(), seconds)
        return report

    def close(self) -> None:
        self._channel.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.close()


class AsyncAgentClient:
    """The same for asyncio. An async context manager."""

    def __init__(self, socket: Path | str) -> None:
        self.socket = expand_home(socket).absolute()
        self._channel = grpc.aio.insecure_channel(f"unix:{self.socket}", options=_OPTIONS)
        self._stub = NodeAgentStub(self._channel)

    async def _call(self, method: str, request: Any, seconds: float) -> Any:
        attempts = _Attempts(self.socket, seconds)
        while True:
            try:
                return await getattr(self._stub, method)(request, timeout=seconds)
            except grpc.RpcError as error:
                pause_seconds = attempts.pause_after(error)
            await asyncio.sleep(pause_seconds)

    async def attach(
        self,
        *,
        volume_name: str = "",
        volume_id: int = 0,
        device_type: pb.DeviceType = pb.DEVICE_TYPE_UNSPECIFIED,
        read_only: bool = False,
        shared: bool = False,
        steal: bool = False,
        volume_uuid: str = "",
        published: bool = False,
        migrate: bool = False,
        persist: bool = False,
        partitions: bool = False,
        seconds: float = ATTACH_SECONDS,
    ) -> pb.Device:
        """As AgentClient.attach."""
        request = pb.AttachDeviceRequest(
            volume_name=volume_name,
            volume_id=volume_id,
            device_type=device_type,
            read_only=read_only,
            shared=shared,
            steal=steal,
            volume_uuid=volume_uuid,
            published=published,
            migrate=migrate,
            persist=persist,
            partitions=partitions,
        )
        if migrate or persist or partitions:
            _check_understood(request, await self.list())
        device: pb.Device = await self._call("Attach", request, seconds)
        return device

    async def detach(
        self,
        *,
        volume_name: str = "",
        volume_id: int = 0,
        force: bool = False,
        stays_persistent: bool = False,
        seconds: float = CALL_SECONDS,
    ) -> bool:
        """As AgentClient.detach."""
        request = pb.DetachDeviceRequest(
            volume_name=volume_name,
            volume_id=volume_id,
            force=force,
            stays_persistent=stays_persistent,
        )
        answer: pb.DetachDeviceResponse = await self._call("Detach", request, seconds)
        return answer.found

    async def list(self, seconds: float = CALL_SECONDS) -> pb.ListDevicesResponse:
        answer: pb.ListDevicesResponse = await self._call("List", pb.ListDevicesRequest(), seconds)
        return answer

    async def refresh(
        self, *, volume_name: str = "", volume_id: int = 0, seconds: float = CALL_SECONDS
    ) -> pb.Device:
        """As AgentClient.refresh."""
        request = pb.RefreshDeviceRequest(volume_name=volume_name, volume_id=volume_id)
        device: pb.Device = await self._call("Refresh", request, seconds)
        return device

    async def route_share(self, volume_id: int, seconds: float = ROUTE_SECONDS) -> pb.RoutedShare:
        """As AgentClient.route_share."""
        request = pb.RouteShareRequest(volume_id=volume_id)
        share: pb.RoutedShare = await self._call("RouteShare", request, seconds)
        return share

    async def doctor(self, seconds: float = CALL_SECONDS) -> pb.DoctorReport:
        report: pb.DoctorReport = await self._call("Doctor", pb.DoctorRequest(), seconds)
        return report

    async def close(self) -> None:
        await self._channel.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        await self.close()
