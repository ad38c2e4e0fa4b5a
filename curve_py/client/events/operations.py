"""The cluster's events: their records, and the operations that ask for them."""

from __future__ import annotations

from dataclasses import dataclass

from curve_py.base.types import EVENTS_PAGE_MAX
from curve_py.client.core.calls import Operation, Rpc
from curve_py.errors import InvalidError
from curve_py.proto import event_pb2 as pb
from curve_py.records.by_name import record_from


@dataclass(frozen=True, slots=True)
class Event:
    event_id: int
    at_ms: int
    kind: str  # "change", "refusal" or "decision"
    action: str  # such as "volume.create"
    subject: str
    detail: str
    reason: str  # of a refusal or a decision
    actor: str  # as the caller names itself; empty for a decision
    address: str  # that the call came from
    key: str  # that signed the call; empty for the cluster's secret


@dataclass(frozen=True, slots=True)
class EventList:
    events: tuple[Event, ...]  # the newest first
    more: bool  # older events match too
    recording: bool


def list_events(
    search: str, kind: str, since_ms: int, before_event_id: int, limit: int
) -> Operation[EventList]:
    if limit < 1:
        raise InvalidError(f"A list of {limit} events is empty.", "Ask for at least 1.")
    events: list[Event] = []
    while True:
        request = pb.ListEventsRequest(
            search=search.encode(errors="replace").decode(),
            kind=kind,
            since_ms=max(since_ms, 0),
            before_event_id=events[-1].event_id if events else before_event_id,
            limit=min(limit - len(events), EVENTS_PAGE_MAX),
        )
        page = yield Rpc("ListEvents", request)
        events += (record_from(Event, each) for each in page.events)
        if not page.more or len(events) == limit:
            return EventList(tuple(events), page.more, page.recording)


def start_events() -> Operation[None]:
    yield Rpc("StartEvents", pb.StartEventsRequest())
