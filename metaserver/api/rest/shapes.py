"""The parameters, fields and records that several routes share.

The types here only bound a request. The metaservers judge names and sizes, as they do for gRPC.
An answer is a record of the library, extended where `curve --json` or a search adds fields.
"""

from __future__ import annotations

import re
from bisect import bisect_right
from collections.abc import Callable, Sequence
from dataclasses import dataclass, fields
from typing import Annotated, Any, TypeVar

from fastapi import Path, Query
from pydantic import BaseModel, ConfigDict, Field

from curve_py.base.types import NAME_CHARACTERS_MAX

Item = TypeVar("Item")

PAGE_DEFAULT, PAGE_MAX = 100, 500
TEXT_CHARACTERS_MAX = 2 * NAME_CHARACTERS_MAX + 1  # enough for VOLUME@NAME
ID_END = 2**63
_CONDITION_CHARACTERS_MAX = 2 * TEXT_CHARACTERS_MAX + 2  # enough for KEY!=VALUE

Limit = Annotated[int, Query(ge=1, le=PAGE_MAX, description="The most items in the answer.")]
After = Annotated[int, Query(ge=0, lt=ID_END, description="`next` of the previous page.")]
Filter = Annotated[str, Query(max_length=TEXT_CHARACTERS_MAX)]
OfPool = Annotated[
    str, Query(max_length=TEXT_CHARACTERS_MAX, description="Only those of this pool.")
]
WithLabels = Annotated[
    tuple[Annotated[str, Field(max_length=_CONDITION_CHARACTERS_MAX)], ...],
    Query(description="Only those that meet each condition: KEY=VALUE, KEY!=VALUE or KEY."),
]
Force = Annotated[bool, Query(description="Delete it even while it is in use.")]
SkipTrash = Annotated[bool, Query(description="Delete it for good, even if its pool has a trash.")]
RefuseDeletions = Annotated[
    bool, Field(description="Change nothing if the next run would delete more than usual.")
]
AcceptedLoss = Annotated[
    str | None,
    Field(
        max_length=8192,
        description="Refuse a change that deletes more than usual or ends protection, unless this "
        "is the message of that refusal. Send an empty text first.",
    ),
]
PathName = Annotated[str, Path(min_length=1, max_length=TEXT_CHARACTERS_MAX)]
Name = Annotated[str, Field(min_length=1, max_length=TEXT_CHARACTERS_MAX)]
Text = Annotated[str, Field(max_length=TEXT_CHARACTERS_MAX)]
Count = Annotated[int, Field(ge=1, lt=2**31)]
Amount = Annotated[int, Field(ge=0, lt=ID_END)]
Size = Annotated[
    Amount | Annotated[str, Field(max_length=64)],
    Field(description="Bytes, or a text with a unit.", examples=["10GiB"]),
]
Duration = Annotated[
    Amount | Annotated[str, Field(max_length=64)],
    Field(description="Seconds, or a text with a unit.", examples=["1h"]),
]


class Body(BaseModel):
    """Refuses unknown fields, so that a mistyped one does not silently select a default."""

    model_config = ConfigDict(extra="forbid", strict=True)


@dataclass(frozen=True, kw_only=True)
class Page:
    next: Annotated[int | None, Field(description="`after` of the next page; null on the last.")]


def name_rank(name: str) -> str:
    """A key that sorts names in any letter case, and vm-2 before vm-10."""
    return re.sub(r"0*([0-9]+)", lambda run: f"{len(run[1]):04}{run[1]}", name.casefold())


def page_of(items: Sequence[Item], after: int, limit: int) -> tuple[Sequence[Item], int | None]:
    """Pages by position. Returns the page and its `next`."""
    end = after + limit
    return items[after:end], end if end < len(items) else None


def page_by_id(
    items: Sequence[Item], id_of: Callable[[Item], int], after: int, limit: int
) -> tuple[Sequence[Item], int | None]:
    """Pages items that are sorted by id, so that a deletion does not shift the later pages."""
    page, following = page_of(items, bisect_right(items, after, key=id_of), limit)
    return page, following and id_of(page[-1])


def extended(shape: type[Item], record: Any, **more: Any) -> Item:
    """Builds the dataclass `shape` from `more`, and from the fields and properties of `record`."""
    names = (field.name for field in fields(shape))  # type: ignore[arg-type]
    return shape(**{name: getattr(record, name) for name in names if name not in more}, **more)
