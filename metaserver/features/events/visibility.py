"""Which events a key of a project may read, and in which words. Thread: the asyncio loop."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from curve_py.base.types import EventKind, name_prefix
from metaserver.domain.projects import without_foreign_names
from metaserver.domain.state import MetaState
from metaserver.features.events.records import Event
from metaserver.features.projects.records import Project

# The subjects of these actions are names that a project can own. Those of others can look alike,
# such as the host shop.example.com.
_OWNED_NOUNS = frozenset(
    {
        *("access", "backup", "directory", "export", "mirror", "move", "policy"),
        *("repository", "schedule", "share", "snapshot", "task", "trash", "volume"),
    }
)


def events_of(
    state: MetaState, project: Project, events: Iterable[Event]
) -> Iterator[Event | None]:
    """Yields None for each of the others, so that the caller can pace itself."""
    for event in events:
        yield _as_shown(state, project, event) if _concerns(project, event) else None


def _concerns(project: Project, event: Event) -> bool:
    if event.at_ms < project.created_at_ms:  # its names had another owner then
        return False
    noun = event.action.partition(".")[0]
    if noun == "project":
        return event.subject == project.name
    subjects = event.subject.split(", ")
    return noun in _OWNED_NOUNS and any(name_prefix(each) == project.name for each in subjects)


def _as_shown(state: MetaState, project: Project, event: Event) -> Event | None:
    key = state.keys.get(event.key)
    if key and key.project == project.name and key.created_at_ms <= event.at_ms:
        return replace(event, reason=without_foreign_names(state, project.name, event.reason))
    if event.kind is EventKind.REFUSAL:  # what another team has tried is not this one's business
        return None
    subject, detail, reason = (
        without_foreign_names(state, project.name, text)
        for text in (event.subject, event.detail, event.reason)
    )
    return replace(
        event, subject=subject, detail=detail, reason=reason, actor="", address="", key=""
    )
