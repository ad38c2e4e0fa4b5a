"""Who waits for what to change. Thread: the asyncio loop.

A waiter looks at the state, and waits again if it does not like what it sees; so a wake-up too many
does no harm, and one too few cannot happen between two looks on one loop.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Iterator

from metaserver.domain.state import Changes

_NEWS_PAUSE_SECONDS = 0.1


class Watches:
    """Wake-ups by volume, for the servers, and for everything."""

    def __init__(self) -> None:
        self._of_volume: dict[int, set[asyncio.Event]] = {}
        self._of_all: set[asyncio.Event] = set()
        self._of_servers: set[asyncio.Event] = set()
        self._news_pause: asyncio.TimerHandle | None = None
        self._has_news = False  # that came during the pause

    @contextlib.contextmanager
    def volume(self, volume_id: int) -> Iterator[asyncio.Event]:
        """An event that is set when the volume, the topology or the leadership changes."""
        event = asyncio.Event()
        events = self._of_volume.setdefault(volume_id, set())
        events.add(event)
        try:
            yield event
        finally:
            events.discard(event)
            if not events and self._of_volume.get(volume_id) is events:
                del self._of_volume[volume_id]

    @contextlib.contextmanager
    def everything(self) -> Iterator[asyncio.Event]:
        """An event that is set when anything changes."""
        event = asyncio.Event()
        self._of_all.add(event)
        try:
            yield event
        finally:
            self._of_all.discard(event)

    @contextlib.contextmanager
    def servers(self) -> Iterator[asyncio.Event]:
        """As `everything`, but not for changes of volumes. It is for duties that look at every
        chunkserver or copyset, which would otherwise do so several times for each attach.
        """
        event = asyncio.Event()
        self._of_servers.add(event)
        try:
            yield event
        finally:
            self._of_servers.discard(event)

    async def servers_until(self, condition: Callable[[], object]) -> None:
        """Waits for a condition that only depends on what `servers` reports."""
        with self.servers() as changed:
            while not condition():
                await changed.wait()
                changed.clear()

    def notify(self, changes: Changes) -> None:
        if changes.topology:
            self.notify_all()
            return
        for volume_id in changes.volumes:
            for event in self._of_volume.get(volume_id, ()):
                event.set()
        if changes.moves:
            self._notify_servers()
        elif changes.volumes:
            self.notify_everything()

    def notify_all(self) -> None:
        for events in self._of_volume.values():
            for event in events:
                event.set()
        self._notify_servers()

    def notify_news(self) -> None:
        """A heartbeat has brought news. After a change of the topology every chunkserver has some,
        so further news within a short pause cause one wake-up together.
        """
        self._has_news = self._news_pause is not None
        if self._news_pause is None:
            loop = asyncio.get_running_loop()
            self._news_pause = loop.call_later(_NEWS_PAUSE_SECONDS, self._end_news_pause)
            self._notify_servers()

    def _end_news_pause(self) -> None:
        self._news_pause = None
        if self._has_news:
            self.notify_news()

    def _notify_servers(self) -> None:
        for event in self._of_servers:
            event.set()
        self.notify_everything()

    def notify_everything(self) -> None:
        """Those who wait for anything."""
        for event in self._of_all:
            event.set()
