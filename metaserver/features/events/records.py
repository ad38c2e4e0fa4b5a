"""The record of an event, and the table of the latest events.

Each kind has its own limit, and as much again for the routine calls of Curve's services. Within a
limit, the most frequent action gives way. So no flood, whether of refusals, claims or a script's
snapshots, can push out the record of who deleted a volume. Thread: the asyncio loop.
"""

from __future__ import annotations

import heapq
from collections import deque
from collections.abc import Iterator
from dataclasses import asdict, dataclass, replace
from itertools import chain
from operator import attrgetter
from typing import Any

from curve_py.base.types import EventKind
from metaserver.domain.log_version import LOG_0_1, LOG_0_4, since

EVENTS_PER_KIND_MAX = 5000
TEXT_CHARACTERS_MAX = 400
TURN_BEGIN, TURN_END = "turn.begin", "turn.end"  # actions (chunkservers/turns.py)
_ID = attrgetter("event_id")


@since(LOG_0_4, "routine")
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
    routine: bool = False  # one of Curve's services has asked for it

    def message_fields(self) -> dict[str, Any]:
        return {name: value for name, value in asdict(self).items() if name != "routine"}

    def mentions(self, folded_text: str) -> bool:
        what = (self.action, self.subject, self.detail, self.reason)
        return folded_text in " ".join((*what, self.actor, self.address, self.key)).casefold()


class _Budget:
    """The events that share one limit."""

    def __init__(self) -> None:
        self.by_action: dict[str, deque[Event]] = {}  # none is empty
        self._count = 0

    def add(self, event: Event, spares_rare: bool) -> None:
        self.by_action.setdefault(event.action, deque()).append(event)
        if self._count < EVENTS_PER_KIND_MAX:
            self._count += 1
            return
        queues = self.by_action.values()
        if spares_rare:
            losing = max(queues, key=lambda events: (len(events), -events[0].event_id))
        else:
            losing = min(queues, key=lambda events: events[0].event_id)
        dropped = losing.popleft()
        if not losing:
            del self.by_action[dropped.action]

    def oldest_first(self) -> list[Event]:
        return sorted(chain.from_iterable(self.by_action.values()), key=_ID)


class EventTable:
    def __init__(self) -> None:
        self._budgets = {(k, routine): _Budget() for k in EventKind for routine in (False, True)}
        self.last: Event | None = None
        self.last_turn: Event | None = None  # is kept however many events follow

    def append(self, event: Event, log_version: int = LOG_0_1) -> None:
        self.put(replace(event, event_id=self.last.event_id + 1 if self.last else 1), log_version)

    def put(self, event: Event, log_version: int = LOG_0_1) -> None:
        """Adds an event that already has its id. The events of one limit must come in order.

        While the log may have readers of version 0.3.0, a full table drops its oldest event, as
        those readers do.
        """
        self._budgets[event.kind, event.routine].add(event, log_version >= LOG_0_4)
        is_later = self.last_turn is None or event.event_id > self.last_turn.event_id
        if event.action in (TURN_BEGIN, TURN_END) and is_later:
            self.last_turn = event
        if self.last is None or event.event_id > self.last.event_id:
            self.last = event

    def copy_all(self) -> list[Event]:
        kept = [event for budget in self._budgets.values() for event in budget.oldest_first()]
        turn = self.last_turn
        if turn and turn.action not in self._budgets[turn.kind, turn.routine].by_action:
            return [turn, *kept]
        return kept

    def newest_first(self, kind: EventKind | None = None) -> Iterator[Event]:
        """Later changes of the table do not affect the iterator."""
        budgets = (budget for (of, _), budget in self._budgets.items() if kind in (None, of))
        copies = [list(reversed(events)) for each in budgets for events in each.by_action.values()]
        return iter(heapq.merge(*copies, key=_ID, reverse=True))
