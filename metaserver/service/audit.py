"""Records the events that no command carries: refused calls, and changes outside the state.

A caller needs no credential to be refused, so refusals are limited. In each window, the first of a
sort becomes an event at once, and its repetitions become one more event with their count. Each key
has its own budget of sorts, and all strangers share one. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import asdict, replace

from curve_py.base import clock
from curve_py.base.types import EventKind
from curve_py.errors import CurveError
from curve_py.service.callers import caller
from metaserver.domain.event_texts import Text
from metaserver.features.events.records import Event
from metaserver.service.event_origin import event_of
from metaserver.service.replicator import Replicator

WINDOW_SECONDS = 60.0
SORTS_MAX = 20  # of one key, or of all strangers, in one window
_QUEUE_MAX = 1000
_log = logging.getLogger(__name__)


async def record_change(replicator: Replicator, text: Text) -> None:
    """The change has happened, so an event that cannot be committed only goes into the log."""
    await _write(replicator.record, event_of(text, caller.get()))


async def _write(record: Callable[[Event], Awaitable[None]], event: Event) -> None:
    try:
        await record(event)
    except CurveError as error:
        _log.warning("an event is not recorded", extra=asdict(event) | {"error": error.message})


class Refusals:
    def __init__(self, record: Callable[[Event], Awaitable[None]]) -> None:
        self._record = record
        self._repeats: Counter[Event] = Counter()  # by sort: an event without its time
        self._sorts: Counter[str] = Counter()  # by key
        self._queue: asyncio.Queue[Event] = asyncio.Queue()

    def note(self, event: Event) -> None:
        """Never blocks."""
        sort = replace(event, at_ms=0, kind=EventKind.REFUSAL)
        if sort in self._repeats:
            self._repeats[sort] += 1
        elif self._sorts[sort.key] < SORTS_MAX and self._queue.qsize() < _QUEUE_MAX:
            self._sorts[sort.key] += 1
            self._repeats[sort] = 0
            self._queue.put_nowait(replace(sort, at_ms=event.at_ms))
        else:
            rest = Event(0, sort.kind, sort.action, detail="other calls", key=sort.key)
            self._repeats[rest] += 1

    def end_window(self) -> None:
        for sort, count in (+self._repeats).items():
            detail = f"{count} more of: {sort.detail}"
            self._queue.put_nowait(replace(sort, at_ms=clock.now_ms(), detail=detail))
        self._repeats.clear()
        self._sorts.clear()

    async def run(self) -> None:
        """Writes the events until it is cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._end_windows())
            while True:
                await _write(self._record, await self._queue.get())

    async def _end_windows(self) -> None:
        while True:
            await asyncio.sleep(WINDOW_SECONDS)
            if self._queue.qsize() < _QUEUE_MAX:
                self.end_window()
