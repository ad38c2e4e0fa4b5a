"""The whole state as a stream of lines, written and read in slices
(docs/formats/metaserver-log.md).

Invariants: the same log gives the same bytes (R16); `Capture` is a consistent view though the state
goes on changing, because records are frozen and tables are copied shallowly; neither side works
longer than a slice at a time. Thread: the asyncio loop; the caller breathes between slices.
"""

from __future__ import annotations

import dataclasses
import sys
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from operator import attrgetter
from typing import Any

import msgspec

from curve_py.service.incarnation import Incarnation
from metaserver.domain.codec import (
    MALFORMED,
    SHAPES,
    CodecError,
    decode_record,
    dump_lines,
    to_tagged,
)
from metaserver.domain.log_version import LOG_0_2, LOG_0_6, NEWEST
from metaserver.domain.old_formats import OLD_HEADER_VERSIONS, is_newer_than_0_1
from metaserver.domain.state import Counters, MetaState, Remembered
from metaserver.features.access.records import EndedToken, JoinTokenRecord, KeyRecord
from metaserver.features.attachments.records import Node
from metaserver.features.chunkservers.records import Chunkserver, Silence, StoreMark
from metaserver.features.events.records import Event
from metaserver.features.gateways.records import Export, Gateway
from metaserver.features.members.records import Agreement, Cluster, Roster
from metaserver.features.mirrors.records import Mirror
from metaserver.features.policies.records import Policy
from metaserver.features.pools.records import (
    Copyset,
    DeletedPool,
    Pool,
    VolumeIds,
)
from metaserver.features.projects.records import Project
from metaserver.features.replicas.records import FinishedMove, Move, WriteOff
from metaserver.features.repositories.records import NamedRepository
from metaserver.features.restore.records import Restoration
from metaserver.features.shares.records import Share
from metaserver.features.snapshots.records import Layer, Schedule
from metaserver.features.transfers.records import ClaimTokens, DamagedBackup, Transfer
from metaserver.features.volumes.records import Deletion, Volume

FORMAT = "curve-metaserver-snapshot"
# From the cluster version 13 on, the header states it, so an older metaserver stops there.
VERSIONS_READ = (*OLD_HEADER_VERSIONS, *range(LOG_0_6, NEWEST + 1))
SLICE_RECORDS = 256
_SLICE_BYTES = 32 * 1024
_set_field = object.__setattr__

# Where the state keeps each kind of record, in the order of the file.
_SINGLES: dict[type, str] = {
    Cluster: "cluster",
    Agreement: "agreement",
    Schedule: "metadata_schedule",
    Incarnation: "incarnation",
    Restoration: "restoration",
    Roster: "roster",
}
# The tables of each kind, and the field that is their key, or else the method that adds a record.
_TABLES: dict[type, tuple[str, str]] = {
    Chunkserver: ("chunkservers", "store_id"),
    Pool: ("pools", "pool_id"),
    DeletedPool: ("deleted_pools", "pool_id"),
    Copyset: ("copysets", "copyset_id"),
    Volume: ("volumes", "put_volume"),
    Deletion: ("deletions", "put_deletion"),
    Node: ("nodes", "node_id"),
    Move: ("moves", "copyset_id"),
    FinishedMove: ("finished_moves", "move_id"),
    WriteOff: ("write_offs", "copyset_id"),
    VolumeIds: ("volume_ids", "pool_id"),
    Silence: ("silences", "store_id"),
    StoreMark: ("marks", "store_id"),
    Share: ("shares", "put_share"),
    Gateway: ("gateways", "name"),
    Export: ("exports", "put_export"),
    Layer: ("lineage.layers", "lineage.put"),
    Transfer: ("transfers.open transfers.ended", "transfers.put"),
    NamedRepository: ("repositories", "name"),
    DamagedBackup: ("damaged_backups", "backup"),
    ClaimTokens: ("claim_tokens", "volume_id"),
    Policy: ("policies", "name"),
    KeyRecord: ("keys", "name"),
    Mirror: ("mirrors", "name"),
    JoinTokenRecord: ("join_tokens", "name"),
    EndedToken: ("ended_tokens", "digest"),
    Project: ("projects", "name"),
}


class Capture:
    """A consistent view of `state` as of now. Costs a few shallow copies."""

    def __init__(self, state: MetaState) -> None:
        self._version = state.log_version if state.log_version >= LOG_0_6 else 1
        self._counters = dataclasses.asdict(state.counters)
        # An empty record is left out, so that older metaservers can read the snapshot.
        singles = (getattr(state, name) for name in _SINGLES.values())
        self._singles = [each for each in singles if each not in (None, Agreement(), Incarnation())]
        names = (name for tables, _ in _TABLES.values() for name in tables.split())
        self._tables = [list(attrgetter(name)(state).values()) for name in names]
        self._events = state.events.copy_all()
        self._remembered = dict(state.remembered)
        self._remembered_order = list(state.remembered_order)

    def header(self) -> bytes:
        header = {"format": FORMAT, "version": self._version, "counters": self._counters}
        return dump_lines([header])

    def records(self) -> list[list[Any]]:
        """In the order of the file, as lists whose number and meaning never change."""
        return [self._singles, *self._tables, self._events]

    def slices(self) -> Iterator[bytes]:
        """The bytes, a few ms of work at a time."""
        yield self.header()
        count = 1
        for convert, items in self._sections():
            count += len(items)
            for start in range(0, len(items), SLICE_RECORDS):
                yield dump_lines(map(convert, items[start : start + SLICE_RECORDS]))
        yield dump_lines([{"end": count}])

    def _sections(self) -> Iterator[tuple[Callable[[Any], object], list[Any]]]:
        yield to_tagged, self._singles
        for table in filter(None, (*self._tables, list(self._events))):
            yield SHAPES[type(table[0])].write, table
        yield self._request, self._remembered_order

    def _request(self, request_id: bytes) -> dict[str, Any]:
        known = self._remembered[request_id]
        result = to_tagged(known.result)
        return {"request": request_id.hex(), "command": known.command, "result": result}


class _Line(msgspec.Struct):
    """A record, a remembered request or the end."""

    kind: str = msgspec.field(name="is", default="")
    request: Any = None
    command: Any = None
    result: msgspec.Raw = msgspec.Raw()
    end: Any = None


class Restorer:
    """Builds a state from the bytes of a snapshot, fed in pieces.

    Raises CodecError for what it does not know.
    """

    def __init__(self, into: MetaState | None = None) -> None:
        self._state = into or MetaState()
        self._rest = b""
        self._count = 0
        self._ended = False
        self._kind: type | None = None  # of the last record

    def feed(self, data: bytes) -> Iterator[None]:
        """Yields after every slice of work."""
        data, start = self._rest + data, 0
        last = data.rfind(b"\n")
        self._rest = data[last + 1 :]
        while start <= last:
            end = data.index(b"\n", min(start + _SLICE_BYTES, last))
            try:
                self._slice(data[start:end])
            except MALFORMED as error:
                raise CodecError(
                    f"Line {self._count + 1} of the snapshot cannot be read: {error!s:.200}."
                ) from None
            self._state.changes.volumes.clear()  # a new state wakes all waiters anyway
            start = end + 1
            yield

    def finish(self) -> MetaState:
        if not self._ended or self._rest:
            raise CodecError("The snapshot is cut off.")
        self._state.raise_log_version(self._state.agreement.log_version)
        return self._state

    def _slice(self, data: bytes) -> None:
        """Most slices hold only more records of the last kind, and are parsed in one call."""
        if self._kind and not self._ended:
            shape = SHAPES[self._kind]
            try:
                records = list(map(shape.read, shape.decoder.decode_lines(data)))
            except MALFORMED:
                records = []
            if records:
                self._put(records)
                return
        for line in data.split(b"\n"):
            self._line(line)

    def _put(self, records: list[Any]) -> None:
        """They are of one kind."""
        self._kind = type(records[0])
        put = self._putter(self._kind)
        for record in records:
            put(record)
        if self._state.log_version < LOG_0_2 and any(map(is_newer_than_0_1, records)):
            self._state.raise_log_version(LOG_0_2)
        self._count += len(records)

    def _line(self, data: bytes) -> None:
        if self._ended:
            raise CodecError("The snapshot goes on behind its end.")
        if self._count == 0:
            self._header(msgspec.json.decode(data, type=dict))
        elif (line := msgspec.json.decode(data, type=_Line)).kind:
            self._put([decode_record(data)])
            return
        elif isinstance(line.request, str) and isinstance(line.command, str):
            remembered = Remembered(sys.intern(line.command), decode_record(line.result))
            self._state.remember(bytes.fromhex(line.request), remembered)
        elif line.end is None:
            raise CodecError(f"Line {self._count + 1} of the snapshot is of an unknown kind.")
        elif line.end != self._count:
            raise CodecError("The snapshot lacks lines.")
        else:
            self._ended = True
        self._count += 1

    def _header(self, value: dict[str, Any]) -> None:
        if value.get("format") != FORMAT or value.get("version") not in VERSIONS_READ:
            raise CodecError(
                f"This is not a metaserver's snapshot of a version up to {VERSIONS_READ[-1]}."
            )
        counters = value.get("counters")
        names = {field.name for field in dataclasses.fields(Counters)}
        if not isinstance(counters, dict) or counters.keys() != names:
            raise CodecError("The snapshot has other counters than this program.")
        self._state.counters = Counters(**counters)

    def _putter(self, kind: type) -> Callable[[Any], object]:
        state = self._state
        if kind is Event:
            return state.events.put
        if kind is Layer:
            return self._put_layer
        if kind in _SINGLES:
            return partial(setattr, state, _SINGLES[kind])
        if kind not in _TABLES:
            raise CodecError(f"A {kind.__name__} does not belong into a snapshot.")
        table, key = _TABLES[kind]
        if hasattr(kind, key):
            return lambda record: getattr(state, table).update({getattr(record, key): record})
        put: Callable[[Any], object] = attrgetter(key)(state)
        return put

    def _put_layer(self, layer: Layer) -> None:
        """The layer takes the volumes' objects for its ids, which halves its memory."""
        volumes = self._state.volumes
        if own := volumes.get(layer.layer_id):
            _set_field(layer, "layer_id", own.volume_id)
        if parent := volumes.get(layer.parent_id):
            _set_field(layer, "parent_id", parent.volume_id)
        self._state.lineage.put(layer)


def restore(pieces: Iterable[bytes], into: MetaState | None = None) -> MetaState:
    """Reads a snapshot without a pause. With `into`, it adds the records to that state."""
    restorer = Restorer(into)
    for piece in pieces:
        for _ in restorer.feed(piece):
            pass
    return restorer.finish()
