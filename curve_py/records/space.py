"""What takes the space of a pool. All figures are bytes of one replica."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class SpacePart:
    kind: str  # docs/guides/pools.md lists the words
    name: str  # of the volume; "": the part has none, or the key may not see it
    volume_id: int
    used_bytes: int
    freed_bytes: int | None = None  # at least, by deleting it; None: it cannot be deleted
    note: str = ""  # what keeps the space, and what to do about it


@dataclass(frozen=True, slots=True)
class PoolSpace:
    used_bytes: int | None  # the sum of all parts; None: some copysets have never reported
    is_estimate: bool  # some copysets were not counted, so the named parts may be larger
    counted_at_ms: int
    bytes_by_kind: Mapping[str, int]  # of all parts
    part_count: int  # with those that `parts` leaves out
    parts: tuple[SpacePart, ...]  # the largest first
