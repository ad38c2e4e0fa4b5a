"""The log entry that carries an event, and the rule for when that event is kept.

Invariant: a change and its event are one entry, so no crash leaves one without the other. The
leader words the event before it proposes it (R16). Part of the state machine (machine.py).
Thread: the asyncio loop.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from curve_py.base.types import EventKind
from metaserver.domain.command import Command
from metaserver.domain.log_version import LOG_0_2, since
from metaserver.domain.results import Done, Postponed, Reason, Refusal
from metaserver.domain.state import MetaState
from metaserver.features.attachments.records import Detached, Unpublished
from metaserver.features.events.records import TEXT_CHARACTERS_MAX, Event


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class Recorded:
    """A command with its event, or an event alone."""

    event: Event
    command: Command[object] | None = None


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class Signed:
    """An entry that a key has asked for (key_scope.py)."""

    key: str
    key_created_at_ms: int
    entry: Command[object] | Recorded


Entry = Command[object] | Recorded | Signed


def keep_event(state: MetaState, event: Event, result: object) -> None:
    """Adds the event of a command, unless the command had nothing to do."""
    match result:
        case Postponed() | Done(changed=False):
            pass
        case Detached(was_attached=False) | Unpublished(was_published=False):
            pass
        case Refusal(reason=Reason.FORBIDDEN):
            pass  # service/audit.py records these, at a limited rate
        case Refusal(message=message):
            if event.kind is EventKind.CHANGE:  # a refused decision was only out of date
                reason = message[:TEXT_CHARACTERS_MAX]
                state.events.append(
                    replace(event, kind=EventKind.REFUSAL, reason=reason), state.log_version
                )
        case _:
            state.events.append(event, state.log_version)
