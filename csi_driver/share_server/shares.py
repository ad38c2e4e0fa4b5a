"""The shares of this server, and the heartbeat that reports them and brings their assignments.

Invariants: a share is reported until nothing of it is left on the node; only an answer of the
metaservers, or the server's own exit, takes an assignment away. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from collections.abc import Sequence
from pathlib import Path

from csi_driver.request.handle import Handle, parse_handle
from csi_driver.share_server import floating
from csi_driver.share_server.parts import Parts
from csi_driver.share_server.paths import SharePaths
from csi_driver.share_server.record import ShareRecord
from csi_driver.share_server.share import Share
from curve_py.base import supervisor
from curve_py.base.backoff import jittered
from curve_py.base.supervisor import first_of
from curve_py.base.version import VERSION
from curve_py.errors import CurveError
from curve_py.proto import share_pb2 as pb

_log = logging.getLogger(__name__)

_HEARTBEAT_SECONDS = 5.0
_RETRY_SECONDS = 0.25
_GATHER_SECONDS = 0.02  # between two heartbeats, so that changes close together are sent as one
_INTERFACES_SECONDS = 10.0
_RELEASE_SECONDS = 10.0
_FAREWELL_SECONDS = 1.0


class Shares:
    def __init__(self, parts: Parts, directory: Path, address: str) -> None:
        self.is_heard = asyncio.Event()  # set by the first answer
        self._parts = parts
        self._directory = directory / "shares"
        self._address = address
        self._interfaces: list[str] = []
        self._records: dict[Handle, ShareRecord] = {}
        self._tasks = asyncio.TaskGroup()
        self._has_news = asyncio.Event()
        self._is_empty = asyncio.Event()
        self._is_empty.set()
        self._is_leaving = False
        self._is_closed = False  # once closed, the server takes no further assignment
        self._answered_at = time.monotonic()
        parts.metrics.shares.set_function(lambda: len(self._records))
        parts.metrics.shares_serving.set_function(lambda: len(self.serving()))
        parts.metrics.heartbeat_age_seconds.set_function(
            lambda: time.monotonic() - self._answered_at
        )

    def serving(self) -> set[Handle]:
        return {handle for handle, record in self._records.items() if record.report.serving}

    async def run(self) -> None:
        """Until cancelled."""
        remains = await asyncio.to_thread(self._remains)
        self._interfaces = await floating.own_addresses()
        async with self._tasks:
            for handle, floating_address in remains.items():
                _log.warning("clearing what a killed server left", extra={"volume": str(handle)})
                self._add(handle, floating_address)
            await first_of(self._beat(), self._watch_interfaces())

    async def hand_over(self) -> None:
        """Asks the metaservers to move all shares, and then stops those that are still here."""
        self._is_leaving = True
        self._has_news.set()
        await supervisor.wait_for(self._is_empty, self._parts.settings.stop_seconds)
        self._is_closed = True
        self._assign([])
        await supervisor.wait_for(self._is_empty, _RELEASE_SECONDS)
        # The next server's TakeShare waits until the leader has a heartbeat without the share.
        with contextlib.suppress(CurveError):
            await self._parts.client.call("ShareHeartbeat", self._request(), _FAREWELL_SECONDS)

    def _remains(self) -> dict[Handle, str]:
        """The shares of a killed server, with their floating addresses."""
        remains = {}
        for home in self._directory.glob("*"):
            if handle := parse_handle(home.name):
                note = SharePaths(home).floating_address
                remains[handle] = note.read_text() if note.exists() else ""
        return remains

    def _add(self, handle: Handle, floating_address: str = "") -> None:
        record = ShareRecord(handle, SharePaths(self._directory / str(handle)), self._has_news)

        async def live() -> None:
            await Share(self._parts, record, floating_address).run()
            _log.info("share released", extra={"share": record.name})
            del self._records[handle]
            self._has_news.set()
            if not self._records:
                self._is_empty.set()

        self._records[handle] = record
        self._is_empty.clear()
        self._tasks.create_task(live())

    # --- The heartbeat --------------------------------------------------------------------------

    async def _beat(self) -> None:
        problem = ""
        while True:
            self._has_news.clear()
            try:
                await first_of(self._poll(), self._has_news.wait())
                problem = ""
            except CurveError as error:
                if not problem:
                    _log.warning("no heartbeat; shares stay served", extra={"error": str(error)})
                problem = str(error)
                await asyncio.sleep(jittered(_RETRY_SECONDS))
            await asyncio.sleep(_GATHER_SECONDS)

    async def _watch_interfaces(self) -> None:
        while True:
            await asyncio.sleep(_INTERFACES_SECONDS)
            self._interfaces = await floating.own_addresses()

    async def _poll(self) -> None:
        answer: pb.ShareHeartbeatResponse = await self._parts.client.call(
            "ShareHeartbeat", self._request(), _HEARTBEAT_SECONDS
        )
        self._answered_at = time.monotonic()
        self.is_heard.set()
        if not self._is_closed:
            self._assign(answer.assignments)

    def _request(self) -> pb.ShareHeartbeatRequest:
        records = sorted(self._records.values(), key=lambda record: record.is_assigned)
        return pb.ShareHeartbeatRequest(
            node_id=self._parts.node_id,
            address=self._address,
            interfaces=self._interfaces,
            version=VERSION,
            leaving=self._is_leaving,
            # Remains from another cluster can have the id of an assigned share, which then wins.
            reports=list({r.handle.volume_id: r.report for r in records}.values()),
            known_versions={
                r.handle.volume_id: r.assignment.version for r in records if r.is_assigned
            },
        )

    def _assign(self, assignments: Sequence[pb.ShareAssignment]) -> None:
        given = {Handle(each.volume_id, each.uuid): each for each in assignments}
        for handle, assignment in given.items():
            if handle not in self._records and not assignment.unchanged:
                _log.info("share assigned", extra={"share": assignment.name})
                self._add(handle)
        for handle, record in self._records.items():
            record.assign(given.get(handle))
