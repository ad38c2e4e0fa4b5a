"""The route for events. Thread: the asyncio loop."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated, Literal

from fastapi import Query

from curve_py.base.types import EventKind
from curve_py.client.events import operations as events
from metaserver.api.rest import shapes
from metaserver.api.rest.backend import Cluster
from metaserver.api.rest.permissions import needs
from metaserver.api.rest.routers import api_router
from metaserver.api.rest.shapes import PAGE_DEFAULT, After, Filter, Limit

router = api_router("/events", tag="events")


@dataclass(frozen=True)
class EventPage(shapes.Page):
    events: tuple[events.Event, ...]
    recording: bool


@router.get("")
@needs("ListEvents")
async def list_events(
    cluster: Cluster,
    search: Filter = "",
    kind: EventKind | Literal[""] = "",
    since_ms: Annotated[int, Query(ge=0, lt=shapes.ID_END)] = 0,
    after: After = 0,
    limit: Limit = PAGE_DEFAULT,
) -> EventPage:
    """Changes, refusals and the cluster's decisions, the newest first."""
    found = await cluster.run(events.list_events(search, kind, since_ms, after, limit))
    return shapes.extended(EventPage, found, next=found.events[-1].event_id if found.more else None)
