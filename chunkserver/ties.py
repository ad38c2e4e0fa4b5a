"""Asks the metaservers to let this store's replicas go on without their other voter (R28).

Requests that arrive during a call go into the next one. The store repeats a request for as long as
its reason lasts, so one that fails is dropped. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import itertools
import logging

from chunkserver.ports import NativeStore, Tie
from curve_py.errors import CurveError
from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient

_TIES_PER_CALL = 1024
_CALL_SECONDS = 1.0
_log = logging.getLogger(__name__)


class TieRequests:
    """One per process."""

    def __init__(self, native: NativeStore, client: AsyncMetaClient) -> None:
        self._native = native
        self._client = client
        self._pending: dict[int, Tie] = {}  # the newest of each copyset
        self._woken = asyncio.Event()
        self._is_failing = False

    def add(self, ties: list[Tie]) -> None:
        """Never blocks."""
        self._pending |= {tie[0]: tie for tie in ties}
        self._woken.set()

    async def run(self) -> None:
        """Asks until it is cancelled."""
        while await self._woken.wait():
            self._woken.clear()
            while self._pending:
                await self._ask()

    async def _ask(self) -> None:
        native = self._native
        request = pb.BreakTiesRequest(cluster_id=native.cluster_id, store_id=native.store_id)
        for copyset_id in list(itertools.islice(self._pending, _TIES_PER_CALL)):
            _, term, other = self._pending.pop(copyset_id)
            request.ties.add(copyset_id=copyset_id, term=term, other_store_id=other)
        try:
            await self._client.call("BreakTies", request, _CALL_SECONDS)
        except CurveError as error:
            if not self._is_failing:
                _log.warning(
                    "replicas wait for their other voter, and no metaserver took the request",
                    extra={"error": str(error)},
                )
            self._is_failing = True
        else:
            self._is_failing = False
