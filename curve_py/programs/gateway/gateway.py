"""One gateway's exchange with the metaservers: it reports its exports, and applies the answer.

Invariants: the target listens only once it has all its subsystems, and no subsystem is removed at
a stop, because a host gives up for good on a path that refuses it; without an answer from the
metaservers, everything stays as it is. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import logging
import time

from curve_py.base import supervisor
from curve_py.base.backoff import jittered
from curve_py.base.types import new_uuid
from curve_py.base.version import VERSION
from curve_py.client.core.native import VolumeNode
from curve_py.errors import CurveError, ExistsError, InvalidError
from curve_py.programs.gateway.served_export import LOOK_SECONDS, ServedExport
from curve_py.programs.gateway.settings import GatewaySettings
from curve_py.proto import gateway_pb2 as pb
from curve_py.service.http import Health
from curve_py.service.meta_client import AsyncMetaClient

_log = logging.getLogger(__name__)

_CALL_SECONDS = 3.0
_RETRY_SECONDS = 0.3
_COMPLAIN_SECONDS = 60.0  # between two log lines about the same kind of error


class Gateway:
    def __init__(
        self, settings: GatewaySettings, address: str, node: VolumeNode, client: AsyncMetaClient
    ) -> None:
        self.exports: dict[int, ServedExport] = {}  # by volume
        self._settings = settings
        self._address = address
        self._node = node
        self._client = client
        self._instance_id = new_uuid()
        self._numbers = itertools.count(1)
        self._is_registered = self._is_listening = self._is_leaving = False
        self._is_known_to_listen = False
        self._quiet_until: dict[str, float] = {}  # by kind of error

    def readiness(self) -> Health:
        if self._is_leaving:
            return Health(False, "stopping")
        if not self._is_known_to_listen:
            return Health(False, "waiting for the metaservers; the log says why")
        return Health(True, "serving")

    async def run(self, stop: asyncio.Event) -> None:
        """Serves until `stop` is set, and then hands its exports over. Raises CurveError."""
        waking = supervisor.keep(self._wake_unsettled_exports)
        try:
            await self._serve(stop)
        finally:
            waking.cancel()

    async def _wake_unsettled_exports(self) -> None:
        while True:
            await asyncio.sleep(LOOK_SECONDS)
            if unsettled := self._node.unsettled_volumes():
                for export in self.exports.values():
                    if export.handle in unsettled:
                        export.wake()

    async def _serve(self, stop: asyncio.Event) -> None:
        while not stop.is_set():
            await self._beat()
        self._is_leaving = True
        deadline = time.monotonic() + self._settings.stop_seconds
        while any(each.is_chosen for each in self.exports.values()) and time.monotonic() < deadline:
            await self._beat()

    async def close(self) -> None:
        """Closes the node, and frees the name for the next process."""
        for export in self.exports.values():
            export.release()
        await asyncio.to_thread(self._node.close)
        if self._is_registered:
            request = self._request()
            request.listening, request.stopped = False, True
            with contextlib.suppress(CurveError):
                await self._client.call("GatewayHeartbeat", request, _CALL_SECONDS)

    def _request(self) -> pb.GatewayHeartbeatRequest:
        return pb.GatewayHeartbeatRequest(
            name=self._settings.name,
            instance_id=self._instance_id,
            address=self._address,
            version=VERSION,
            listening=self._is_listening,
            leaving=self._is_leaving,
            number=next(self._numbers),
        )

    async def _beat(self) -> None:
        request, status = self._request(), self._node.nvme_status()
        request.reports.extend(export.report(status) for export in self.exports.values())
        try:
            answer = await self._client.call("GatewayHeartbeat", request, _CALL_SECONDS)
        except CurveError as error:
            is_replaced = isinstance(error, ExistsError) and self._is_registered
            if is_replaced or isinstance(error, InvalidError):
                raise
            self._complain(error)
            await asyncio.sleep(jittered(_RETRY_SECONDS))
            return
        if self._quiet_until:
            _log.info("the metaservers take heartbeats")
            self._quiet_until.clear()
        self._is_registered, self._is_known_to_listen = True, request.listening
        self._apply(answer)

    def _complain(self, error: CurveError) -> None:
        if time.monotonic() < self._quiet_until.get(error.kind, 0):
            return
        self._quiet_until[error.kind] = time.monotonic() + _COMPLAIN_SECONDS
        _log.warning("a heartbeat failed", extra={"error": error.message, "remedy": error.remedy})

    def _apply(self, answer: pb.GatewayHeartbeatResponse) -> None:
        for volume_id in answer.ended_volume_ids:
            self.exports.pop(volume_id).end()
        for assignment in answer.assignments:
            if assignment.volume_id not in self.exports:
                export = ServedExport(self._settings.name, self._node, self._client)
                self.exports[assignment.volume_id] = export
            self.exports[assignment.volume_id].apply(assignment)
        if not self._is_listening and not answer.more:
            self._node.nvme_listen(self._settings.nvme_listen)
            self._is_listening = True
            _log.info("serving", extra={"nvme": self._address, "exports": len(self.exports)})
