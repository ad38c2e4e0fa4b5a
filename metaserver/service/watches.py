"""Who waits for what to change. Thread: the asyncio loop.

A waiter looks at the state, and waits again if it does not like what it sees; so a wake-up too many
does no harm, and one too few cannot happen between two looks on one loop.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Iterable, Iterator

from metaserver.domain.state import Changes

_NEWS_PAUSE_SECONDS = 0.1


class Waiters:
    """Events by key. They are set in the order of their arrival, so that a seeded test repeats."""

    def __init__(self) -> None:
        self._events: dict[object, dict[asyncio.Event, None]] = {}

    @contextlib.contextmanager
    def watch(self, key: object = None) -> Iterator[asyncio.Event]:
        event, events = asyncio.Event(), self._events.setdefault(key, {})
        events[event] = None
        try:
            yield event
        finally:
            del events[event]
            if not events:
                del self._events[key]

    def wake(self, keys: Iterable[object] | None = None) -> None:
        """Without `keys`, this wakes all waiters."""
        for key in self._events if keys is None else keys:
            for event in self._events.get(key, ()):
                event.set()


class Watches:
    """Wake-ups by volume, for the servers, and for everything."""

    def __init__(self) -> None:
        self._of_volume, self._of_all, self._of_servers = Waiters(), Waiters(), Waiters()
        self._news_pause: asyncio.TimerHandle | None = None
        self._has_news = False  # that came during the pause
        self._collectors: dict[Callable[[Changes], None], None] = {}

    def volume(self, volume_id: int) -> contextlib.AbstractContextManager[asyncio.Event]:
        """An event that is set when the volume, the topology or the leadership changes."""
        return self._of_volume.watch(volume_id)

    def everything(self) -> contextlib.AbstractContextManager[asyncio.Event]:
        """An event that is set when anything changes."""
        return self._of_all.watch()

    def servers(self) -> contextlib.AbstractContextManager[asyncio.Event]:
        """As `everything`, but not for changes of volumes. It is for duties that look at every
        chunkserver or copyset, which would otherwise do so several times for each attach.
        """
        return self._of_servers.watch()

    async def servers_until(self, condition: Callable[[], object]) -> None:
        """Waits for a condition that only depends on what `servers` reports."""
        with self.servers() as changed:
            while not condition():
                await changed.wait()
                changed.clear()

    @contextlib.contextmanager
    def collecting(self, collect: Callable[[Changes], None]) -> Iterator[None]:
        """Tells a duty what has changed, so that its passes need not visit every record."""
        self._collectors[collect] = None
        try:
            yield
        finally:
            del self._collectors[collect]

    def notify(self, changes: Changes) -> None:
        for collect in self._collectors:
            collect(changes)
        if changes.topology:
            self.notify_all()
            return
        self._of_volume.wake(changes.volumes)
        if changes.moves:
            self._notify_servers()
        elif changes.volumes:
            self.notify_everything()

    def notify_all(self) -> None:
        self._of_volume.wake()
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
        self._of_servers.wake()
        self.notify_everything()

    def notify_everything(self) -> None:
        """Those who wait for anything."""
        self._of_all.wake()
