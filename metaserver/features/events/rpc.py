"""The RPCs about events."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from typing import Any

from curve_py.base.types import EVENTS_PAGE_MAX, EventKind
from curve_py.errors import InvalidError
from curve_py.proto import event_pb2 as pb
from curve_py.proto.common_pb2 import Empty
from metaserver.api.conditions import without_pool
from metaserver.api.rpc import CLUSTER_ADMINS, VIEWERS, Calls, rpc, to
from metaserver.domain.projects import need_project
from metaserver.features.events.records import Event
from metaserver.features.events.visibility import events_of
from metaserver.service.acting_key import own_project

_PAGE_DEFAULT = 100
_EVENTS_PER_SLICE = 500


class EventCalls(Calls):
    @rpc(to(*VIEWERS, when=without_pool))
    async def ListEvents(self, request: pb.ListEventsRequest, _: Any) -> pb.EventList:
        kind = _kind_of(request.kind)
        state = await self._replicator.read_barrier()
        events: Iterator[Event | None] = state.events.newest_first(kind)
        if own_project():
            events = events_of(state, need_project(state, own_project()), filter(None, events))
        limit = min(request.limit or _PAGE_DEFAULT, EVENTS_PAGE_MAX)
        search = request.search.casefold()
        answer = pb.EventList(recording=True)
        for number, event in enumerate(events, 1):
            if number % _EVENTS_PER_SLICE == 0:
                await asyncio.sleep(0)
            if event is None:
                continue
            is_too_new = 0 < request.before_event_id <= event.event_id
            if is_too_new or event.at_ms < request.since_ms or not event.mentions(search):
                continue
            if len(answer.events) == limit:
                answer.more = True
                break
            answer.events.add(**event.message_fields())
        return answer

    @rpc(CLUSTER_ADMINS)
    async def StartEvents(self, request: pb.StartEventsRequest, _: Any) -> Empty:
        """A leader records events by itself."""
        self._replicator.require_leader()
        return Empty()


def _kind_of(name: str) -> EventKind | None:
    try:
        return EventKind(name) if name else None
    except ValueError:
        raise InvalidError(
            f"There is no kind of event {name!r:.40}.", f"Use one of: {', '.join(EventKind)}."
        ) from None
