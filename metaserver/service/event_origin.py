"""Completes an event with its time and with whoever caused it. Thread: the asyncio loop."""

from __future__ import annotations

import re
from dataclasses import replace

from curve_py.access.key import Role
from curve_py.base import clock
from curve_py.base.types import EventKind
from curve_py.service.callers import Caller, caller
from metaserver.domain.command import Command, declarations
from metaserver.domain.event_texts import Text
from metaserver.domain.events import Recorded
from metaserver.domain.state import MetaState
from metaserver.features.events.records import TEXT_CHARACTERS_MAX, Event

# The metaserver's own worker and that of the node agent are named after their modules.
_SERVICE = re.compile(
    r"\((curve-(agent|chunkserver|csi|gateway|operator|share-server|worker)|(child|worker)\.py)\)$"
)
_SERVICE_ROLES = (Role.NODE, Role.GATEWAY, Role.SHARE_SERVER, Role.WORKER)


def with_event(
    state: MetaState, command: Command[object], reason: str
) -> Command[object] | Recorded:
    """Returns the log entry for a command. `reason` is for a decision that carries none itself."""
    declared = declarations()[type(command)]
    text = declared.event(state, command) if declared.event else None
    if text is None:
        return command
    is_asked = command.request_id or declared.asked
    text = text._replace(reason=reason or text.reason)
    return Recorded(classified(state, event_of(text, caller.get() if is_asked else None)), command)


def classified(state: MetaState, event: Event) -> Event:
    """Marks the call of a service as routine."""
    key = state.keys.get(event.key)
    is_service = (
        event.action == "key.enrol"
        or _SERVICE.search(event.actor)
        or (key and key.role in _SERVICE_ROLES)
    )
    return replace(event, routine=True) if is_service else event


def event_of(text: Text, asker: Caller | None = None) -> Event:
    """A change if it has an asker, and a decision if not."""
    action, subject, detail, reason = (
        part[:TEXT_CHARACTERS_MAX].encode(errors="replace").decode() for part in text
    )
    return Event(
        at_ms=clock.now_ms(),
        kind=EventKind.CHANGE if asker else EventKind.DECISION,
        action=action,
        subject=subject,
        detail=detail,
        reason=reason,
        actor=asker.actor if asker else "",
        address=asker.address if asker else "",
        key=asker.key if asker else "",
    )
