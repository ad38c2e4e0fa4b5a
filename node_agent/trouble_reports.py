"""Tells the metaservers' leader which devices do not work, for `curve health`.

The leader keeps a report only in its memory, so it is repeated while there is any trouble. An agent
without trouble sends one empty report and then nothing. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import islice

from curve_py.base import clock
from curve_py.base.backoff import Backoff
from curve_py.base.types import DEVICE_TROUBLES_MAX
from curve_py.errors import CurveError
from curve_py.proto import agent_pb2
from curve_py.proto.health_pb2 import DeviceTrouble, ReportDevicesRequest
from curve_py.service.meta_client import AsyncMetaClient
from node_agent.devices import Devices
from node_agent.identity import Identity
from node_agent.persistence import Persistence
from node_agent.records import Records

_LOOK_SECONDS = 1.0
_START_SECONDS = 10.0  # that devices may take to come back, before that counts as trouble
_CALL_SECONDS = 5.0
_RETRY_SECONDS_MAX = 10.0
_TEXT_CHARACTERS_MAX = 400
_NAMESAKE = "A newer volume of that name has a device there too, which is detached first. "


@dataclass
class TroubleReports:
    _client: AsyncMetaClient
    _identity: Identity
    _devices: Devices
    _persistence: Persistence
    _records: Records
    _has_reported: bool = False

    async def run(self, stop: asyncio.Event) -> None:
        """Returns once the agent is stopping, because it then removes devices on purpose."""
        backoff, began = Backoff(_LOOK_SECONDS, _RETRY_SECONDS_MAX), clock.monotonic()
        is_due = True  # the leader may still have a report of the previous worker
        while True:
            await asyncio.sleep(_LOOK_SECONDS)
            if stop.is_set():
                return
            found = self._troubles(is_starting=clock.monotonic() - began < _START_SECONDS)
            troubles = list(islice(found, DEVICE_TROUBLES_MAX))
            if is_due := is_due or bool(troubles):
                try:
                    await self._send(troubles, _CALL_SECONDS)
                    is_due = bool(troubles)
                    backoff.reset()
                except CurveError:  # the metaservers are away or older
                    await asyncio.sleep(backoff.next_seconds())

    async def withdraw(self) -> None:
        """After the devices have gone."""
        if self._has_reported:
            with contextlib.suppress(CurveError):  # the report also expires
                await self._send([], _LOOK_SECONDS)

    async def _send(self, troubles: list[DeviceTrouble], seconds: float) -> None:
        request = ReportDevicesRequest(
            node_id=self._identity.node_id, agent_id=self._identity.agent_id, troubles=troubles
        )
        self._has_reported |= bool(troubles)
        await self._client.call("ReportDevices", request, seconds)
        self._has_reported = bool(troubles)

    def _troubles(self, *, is_starting: bool) -> Iterator[DeviceTrouble]:
        served = self._devices.served()
        for each in served:
            volume_id, name = each.record.volume_id, each.record.volume_name
            if each.state == agent_pb2.DEVICE_STATE_LOST:
                newer = (s.record.volume_name for s in served if s.record.volume_id > volume_id)
                reason = _NAMESAKE + each.lost_reason if name in newer else each.lost_reason
                yield _trouble(DeviceTrouble.KIND_LOST, volume_id, name, each.device, reason)
            elif each.state == agent_pb2.DEVICE_STATE_STARTING and not is_starting:
                reason = "The volume cannot be opened yet."
                yield _trouble(DeviceTrouble.KIND_WAITING, volume_id, name, each.device, reason)
        for uuid in sorted(self._records.unread):
            link = str(self._records.link(uuid))
            yield _trouble(DeviceTrouble.KIND_WAITING, 0, uuid, link, "Its record cannot be read.")
        for gone in self._persistence.missing():
            if gone.given_up or not is_starting:
                facts = gone.volume_id, gone.volume_name, gone.link, gone.reason
                yield _trouble(DeviceTrouble.KIND_MISSING, *facts)


def _trouble(
    kind: DeviceTrouble.Kind, volume_id: int, name: str, path: str, reason: str
) -> DeviceTrouble:
    path, reason = path[:_TEXT_CHARACTERS_MAX], reason[:_TEXT_CHARACTERS_MAX]
    return DeviceTrouble(kind=kind, volume_id=volume_id, volume_name=name, path=path, reason=reason)
