"""The record of an event, and the table of the latest events.

Each kind has its own limit, so that a flood of refusals or a long recovery cannot push out the
record of who deleted a volume. Thread: the asyncio loop.
"""

from __future__ import annotations

import heapq
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, replace

from curve_py.types import EventKind

EVENTS_PER_KIND_MAX = 5000
TEXT_CHARACTERS_MAX = 400
TURN_BEGIN, TURN_END = "turn.begin", "turn.end"  # actions (chunkservers/turns.py)


@dataclass(frozen=True, slots=True)
class Event:
    """Its fields are explained in curve_py/proto/event.proto."""

    at_ms: int
    kind: EventKind
    action: str
    subject: str = ""
    detail: str = ""
    reason: str = ""
    actor: str = ""
    address: str = ""
    key: str = ""
    event_id: int = 0

    def mentions(self, folded_text: str) -> bool:
        what = (self.action, self.subject, self.detail, self.reason)
        return folded_text in " ".join((*what, self.actor, self.address, self.key)).casefold()


class EventTable:
    def __init__(self) -> None:
        self._by_kind = {kind: deque[Event](maxlen=EVENTS_PER_KIND_MAX) for kind in EventKind}
        self.last: Event | None = None
        self.last_turn: Event | None = None  # is kept however many events follow

    @property
    def is_recording(self) -> bool:
        """The first event starts the recording, and shows that all metaservers can read events."""
        return self.last is not None

    def append(self, event: Event) -> None:
        self.put(replace(event, event_id=self.last.event_id + 1 if self.last else 1))

    def put(self, event: Event) -> None:
        """For an event that has its id. Those of one kind must come in order."""
        self._by_kind[event.kind].append(event)
        if event.action in (TURN_BEGIN, TURN_END):
            self.last_turn = event
        if self.last is None or event.event_id > self.last.event_id:
            self.last = event

    def copy_all(self) -> list[Event]:
        kept = [event for events in self._by_kind.values() for event in events]
        if (turn := self.last_turn) and turn.event_id < self._by_kind[turn.kind][0].event_id:
            return [turn, *kept]
        return kept

    def newest_first(self, kind: EventKind | None = None) -> Iterator[Event]:
        """Later changes of the table do not affect the iterator."""
        copies = [list(reversed(self._by_kind[each])) for each in EventKind if kind in (None, each)]
        return iter(heapq.merge(*copies, key=lambda event: -event.event_id))
