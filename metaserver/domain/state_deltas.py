"""The state as a series of deltas, for its copy on the stores (docs/formats/metaserver-log.md).

A delta lists the state's records in the order of a snapshot. It spells out those that are new, and
refers to runs of the others by their position in the previous list. It thus needs no table's key,
and its size follows the changes. Invariant: replaying the deltas gives the records of the last
capture, in their order. Pure; the caller breathes between slices.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import count
from typing import Any

import msgspec

from metaserver.domain.codec import CodecError, dump_json, dump_lines, to_tagged
from metaserver.domain.state_file import SLICE_RECORDS, Capture
from metaserver.features.chunkservers.records import Silence, StoreMark

_INDEXED_AT_ONCE = 8192


def differs(before: Capture, after: Capture) -> bool:
    """Marks and silences change while the cluster is idle, and a restore does without new ones."""
    return before.header() != after.header() or any(
        old != new and not isinstance((old or new)[0], StoreMark | Silence)
        for old, new in zip(before.records(), after.records(), strict=True)
    )


def delta(before: Capture | None, after: Capture) -> Iterator[bytes]:
    """The bytes, a few ms of work at a time. Without `before`, they hold the whole state."""
    yield after.header()
    offset, tables = 0, after.records()
    for old, new in zip(before.records() if before else [[]] * len(tables), tables, strict=True):
        yield from map(dump_lines, _edits(old, new, offset))
        offset += len(old)


def _edits(old: Sequence[Any], new: Sequence[Any], offset: int) -> Iterator[list[object]]:
    """Records are frozen, so one that is the same object is unchanged."""
    positions: dict[int, int] = {}
    start = end = 0  # of the run of old records that is being extended
    for first in range(0, len(new), SLICE_RECORDS):
        part = new[first : first + SLICE_RECORDS]
        edits: list[object] = []
        if part == old[end : end + len(part)]:
            end += len(part)
            part = ()
        for at in range(0, len(old) if part and not positions else 0, _INDEXED_AT_ONCE):
            positions.update(zip(map(id, old[at : at + _INDEXED_AT_ONCE]), count(at)))
            yield []
        for record in part:
            position = positions.get(id(record))
            if position != end:
                edits += [(offset + start, end - start)] if end > start else []
                start = end = end if position is None else position
            if position is None:
                edits.append(to_tagged(record))
            else:
                end += 1
        yield edits
    yield [(offset + start, end - start)] if end > start else []


def replay(deltas: Iterable[bytes]) -> bytes:
    """Returns a snapshot without remembered requests. Raises CodecError."""
    header = b""
    records: list[bytes] = []
    for each in deltas:
        header, *lines = each.splitlines()
        before, records = records, []
        for line in lines:
            if not line.startswith(b"["):
                records.append(line)
                continue
            start, length = msgspec.json.decode(line, type=tuple[int, int])
            if not 0 <= start <= start + length <= len(before):
                raise CodecError("A delta refers to records that are not there.")
            records += before[start : start + length]
    return b"\n".join([header, *records, dump_json({"end": 1 + len(records)}), b""])
