"""The calls that attach volumes as block devices of this node."""

from __future__ import annotations

from pathlib import Path
from typing import Any, Self

import grpc

from curve_py.base import clock
from curve_py.client.agent.calls import (
    ATTACH_SECONDS,
    CALL_SECONDS,
    CHANNEL_OPTIONS,
    ROUTE_SECONDS,
    Attempts,
)
from curve_py.linux.read_ahead import parse_read_ahead
from curve_py.parsing.user_files import expand_home
from curve_py.proto import agent_pb2 as pb
from curve_py.proto.agent_pb2_grpc import NodeAgentStub
from curve_py.service.forks import before_connecting


class AgentClient:
    """A context manager. Every method blocks and raises CurveError. Any thread may use it."""

    def __init__(self, socket: Path | str) -> None:
        self.socket = expand_home(socket).absolute()
        before_connecting()
        self._channel = grpc.insecure_channel(f"unix:{self.socket}", options=CHANNEL_OPTIONS)
        self._stub = NodeAgentStub(self._channel)

    def _call(self, method: str, request: Any, seconds: float) -> Any:
        rpc = getattr(self._stub, method)
        attempts = Attempts(self.socket, seconds)
        while True:
            try:
                return rpc(request, timeout=seconds)
            except grpc.RpcError as error:
                pause_seconds = attempts.pause_after(error)
            clock.sleep(pause_seconds)

    def attach(
        self,
        *,
        volume_name: str = "",
        volume_id: int = 0,
        device_type: pb.DeviceType = pb.DEVICE_TYPE_UNSPECIFIED,
        read_only: bool = False,
        shared: bool = False,
        steal: bool = False,
        spares_others: bool = False,
        raw: bool = False,
        volume_uuid: str = "",
        published: bool = False,
        migrate: bool = False,
        persist: bool = False,
        partitions: bool = False,
        read_ahead_bytes: int | None = None,
        seconds: float = ATTACH_SECONDS,
    ) -> pb.Device:
        """Attaches the volume, and returns its device once that is ready for I/O."""
        if read_ahead_bytes is not None:
            read_ahead_bytes = parse_read_ahead(read_ahead_bytes)
        request = pb.AttachDeviceRequest(
            volume_name=volume_name,
            volume_id=volume_id,
            device_type=device_type,
            read_only=read_only,
            shared=shared,
            steal=steal,
            spares_others=spares_others,
            raw=raw,
            volume_uuid=volume_uuid,
            published=published,
            migrate=migrate,
            persist=persist,
            partitions=partitions,
            read_ahead_bytes=read_ahead_bytes,
        )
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
        """Removes the device, and returns whether there was one. An open device causes a
        ConflictError, unless `force` is set.
        """
        request = pb.DetachDeviceRequest(
            volume_name=volume_name,
            volume_id=volume_id,
            force=force,
            stays_persistent=stays_persistent,
        )
        answer: pb.DetachDeviceResponse = self._call("Detach", request, seconds)
        return answer.found

    def list(
        self, seconds: float = CALL_SECONDS, *, volume_id: int = 0, explain_waits: bool = False
    ) -> pb.ListDevicesResponse:
        """`volume_id` asks for one volume's device."""
        request = pb.ListDevicesRequest(volume_id=volume_id, explain_waits=explain_waits)
        answer: pb.ListDevicesResponse = self._call("List", request, seconds)
        return answer

    def refresh(
        self, *, volume_name: str = "", volume_id: int = 0, seconds: float = CALL_SECONDS
    ) -> pb.Device:
        """Gives the device the volume's present size, and returns it. Raises NotFoundError."""
        request = pb.RefreshDeviceRequest(volume_name=volume_name, volume_id=volume_id)
        device: pb.Device = self._call("Refresh", request, seconds)
        return device

    def route_share(self, volume_id: int, seconds: float = ROUTE_SECONDS) -> pb.RoutedShare:
        """Returns the address at which this node mounts a share that is published to it."""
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

    def __exit__(self, *_: object) -> None:
        self.close()
