"""Tells the metaservers which parts of loading volumes the store's requests wait for (R17).

Misses that arrive during a call go into the next one. The store repeats a miss for as long as its
request waits, so a report that fails is dropped. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import itertools
import logging

from chunkserver.ports import Miss, NativeStore
from curve_py.errors import CurveError
from curve_py.proto import transfer_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient

_MISSES_PER_CALL = 1024
_PENDING_MAX = 16 * _MISSES_PER_CALL  # as many requests as can wait in a store
_CALL_SECONDS = 1.0
_log = logging.getLogger(__name__)


class MissReports:
    """One per process."""

    def __init__(self, native: NativeStore, client: AsyncMetaClient) -> None:
        self._native = native
        self._client = client
        self._pending: dict[Miss, None] = {}  # a set, in the order of arrival
        self._woken = asyncio.Event()
        self._is_failing = False

    def add(self, misses: list[Miss]) -> None:
        """Never blocks."""
        new = (miss for miss in misses if miss not in self._pending)
        self._pending |= dict.fromkeys(itertools.islice(new, _PENDING_MAX - len(self._pending)))
        self._woken.set()

    async def run(self) -> None:
        """Reports until it is cancelled."""
        while await self._woken.wait():
            self._woken.clear()
            while self._pending:
                await self._report()

    async def _report(self) -> None:
        request = pb.ReportMissesRequest()
        for miss in list(itertools.islice(self._pending, _MISSES_PER_CALL)):
            del self._pending[miss]
            base_id, chunk, offset, size = miss
            request.misses.add(base_id=base_id, chunk=chunk, offset_bytes=offset, size_bytes=size)
        try:
            answer = await self._client.call("ReportMisses", request, _CALL_SECONDS)
        except CurveError as error:
            if not self._is_failing:
                _log.warning(
                    "reads wait for a load, and no metaserver took the report",
                    extra={"error": str(error)},
                )
            self._is_failing = True
            return
        self._is_failing = False
        for base_id in answer.failed_base_ids:
            self._native.fail_load_waits(base_id)
