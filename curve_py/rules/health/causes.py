"""Links each finding that follows from another one to its cause. Pure.

A rule names what could explain its finding (`Draft.due_to`). The first of those that the report
has is the cause, or has one in turn. Invariant: a cause is in the report, and has no cause itself.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from curve_py.rules.health.findings import Draft


def with_causes(found: Iterable[Draft]) -> Iterator[tuple[Draft, Draft | None]]:
    drafts = list(found)
    known = {(name, d.subject): d for d in reversed(drafts) for name in (d.code, d.effect)}

    def cause_of(draft: Draft) -> Draft | None:
        nearest = next((known[key] for key in draft.causes if key in known), None)
        return nearest and (cause_of(nearest) or nearest)

    return ((each, cause_of(each)) for each in drafts)
