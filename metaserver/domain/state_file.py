"""The whole state as a stream of lines, written and read in slices
(docs/formats/metaserver-log.md).

Invariants: the same log gives the same bytes (R16); `Capture` is a consistent view though the state
goes on changing, because records are frozen and tables are copied shallowly; neither side works
longer than a slice at a time. Thread: the asyncio loop; the caller breathes between slices.
"""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Iterable, Iterator
from operator import attrgetter
from typing import Any

from curve_py.qos import NO_LIMITS
from curve_py.service.incarnation import Incarnation
from metaserver.domain.codec import CodecError, dump_json, from_tagged, to_tagged
from metaserver.domain.log_version import LOG_0_2
from metaserver.domain.state import Counters, MetaState, Remembered
from metaserver.features.access.records import KeyRecord
from metaserver.features.attachments.records import NODE_CHARACTERS_MAX_FORMERLY, Node
from metaserver.features.chunkservers.records import Chunkserver, Silence, StoreMark
from metaserver.features.events.records import Event
from metaserver.features.gateways.records import Export, Gateway
from metaserver.features.members.records import Agreement, Cluster, Roster
from metaserver.features.mirrors.records import Mirror
from metaserver.features.policies.records import Policy
from metaserver.features.pools.records import (
    NO_SETTINGS,
    Copyset,
    DeletedPool,
    Growth,
    Pool,
    VolumeIds,
)
from metaserver.features.replicas.records import FinishedMove, Move, WriteOff
from metaserver.features.repositories.records import NamedRepository
from metaserver.features.restore.records import Restoration
from metaserver.features.shares.records import Share
from metaserver.features.snapshots.records import Layer, Schedule
from metaserver.features.transfers.records import ClaimTokens, DamagedBackup, Transfer
from metaserver.features.volumes.records import Deletion, Volume

FORMAT = "curve-metaserver-snapshot"
VERSION = 1
# The others stood for new records and fields, which speak for themselves.
VERSIONS_READ = (1, 2, 3, 4)
SLICE_RECORDS = 32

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
}


class Capture:
    """A consistent view of `state` as of now. Costs a few shallow copies."""

    def __init__(self, state: MetaState) -> None:
        self._counters = dataclasses.asdict(state.counters)
        # An empty record is left out, so that older metaservers can read the snapshot.
        singles = (getattr(state, name) for name in _SINGLES.values())
        self._singles = [each for each in singles if each not in (None, Agreement(), Incarnation())]
        names = (name for tables, _ in _TABLES.values() for name in tables.split())
        self._tables = [dict(attrgetter(name)(state)) for name in names]
        self._events = state.events.copy_all()
        self._remembered = dict(state.remembered)
        self._remembered_order = list(state.remembered_order)

    def slices(self) -> Iterator[bytes]:
        """The bytes, a few ms of work at a time."""
        lines: list[bytes] = []
        count = 0
        for line in self._lines():
            lines.append(line)
            count += 1
            if len(lines) == SLICE_RECORDS:
                yield b"\n".join(lines) + b"\n"
                lines.clear()
        lines.append(dump_json({"end": count}))
        yield b"\n".join(lines) + b"\n"

    def _lines(self) -> Iterator[bytes]:
        yield dump_json({"format": FORMAT, "version": VERSION, "counters": self._counters})
        for record in self._records():
            yield dump_json(to_tagged(record))
        for request_id in self._remembered_order:
            remembered = self._remembered[request_id]
            yield dump_json(
                {
                    "request": request_id.hex(),
                    "command": remembered.command,
                    "result": to_tagged(remembered.result),
                }
            )

    def _records(self) -> Iterator[Any]:
        yield from self._singles
        for table in self._tables:
            yield from table.values()
        yield from self._events


class Restorer:
    """Builds a state from the bytes of a snapshot, fed in pieces.

    Raises CodecError for what it does not know.
    """

    def __init__(self, into: MetaState | None = None) -> None:
        self._state = into or MetaState()
        self._rest = b""
        self._count = 0
        self._ended = False

    def feed(self, data: bytes) -> Iterator[None]:
        """Yields after every slice of work."""
        lines = (self._rest + data).split(b"\n")
        self._rest = lines.pop()
        for number, line in enumerate(lines, 1):
            self._line(line)
            if number % SLICE_RECORDS == 0:
                yield

    def finish(self) -> MetaState:
        if not self._ended or self._rest:
            raise CodecError("The snapshot is cut off.")
        self._state.raise_log_version(self._state.agreement.log_version)
        return self._state

    def _line(self, line: bytes) -> None:
        if self._ended:
            raise CodecError("The snapshot goes on behind its end.")
        try:
            value = json.loads(line)
        except ValueError:
            raise CodecError(f"Line {self._count + 1} of the snapshot is not JSON.") from None
        if not isinstance(value, dict):
            raise CodecError(f"Line {self._count + 1} of the snapshot is not an object.")
        if self._count == 0:
            self._header(value)
        elif "end" in value:
            if value["end"] != self._count:
                raise CodecError("The snapshot lacks lines.")
            self._ended = True
            return
        elif "request" in value:
            self._request(value)
        else:
            record = from_tagged(value)
            self._put(record)
            if self._state.log_version < LOG_0_2 and _is_newer_than_0_1(record):
                self._state.raise_log_version(LOG_0_2)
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

    def _request(self, value: dict[str, Any]) -> None:
        request_id = bytes.fromhex(value["request"])
        remembered = Remembered(value["command"], from_tagged(value["result"]))
        self._state.remember(request_id, remembered)

    def _put(self, record: Any) -> None:
        state, kind = self._state, type(record)
        if kind is Event:
            state.events.put(record)
        elif kind in _SINGLES:
            setattr(state, _SINGLES[kind], record)
        elif kind not in _TABLES:
            raise CodecError(f"A {kind.__name__} does not belong into a snapshot.")
        elif hasattr(record, key := _TABLES[kind][1]):
            getattr(state, _TABLES[kind][0])[getattr(record, key)] = record
        else:
            attrgetter(key)(state)(record)


def _is_newer_than_0_1(record: Any) -> bool:
    """Release 0.2.0 wrote snapshots that show their log version only through such records."""
    match record:
        case Volume():
            return record.qos != NO_LIMITS or record.trashed is not None
        case Pool():
            is_grown = bool(record.original_count) or record.growth is not Growth.UNSTATED
            return is_grown or record.settings != NO_SETTINGS
        case Chunkserver():
            return bool(record.disk_class or record.maintenance_until_ms)
        case Node():
            return max(len(record.node_id), len(record.zone)) > NODE_CHARACTERS_MAX_FORMERLY
    new = (Event, Agreement, Share, Gateway, Export, DeletedPool, Roster, Restoration, KeyRecord)
    return isinstance(record, new)


def restore(pieces: Iterable[bytes], into: MetaState | None = None) -> MetaState:
    """Reads a snapshot without a pause. With `into`, it adds the records to that state."""
    restorer = Restorer(into)
    for piece in pieces:
        for _ in restorer.feed(piece):
            pass
    return restorer.finish()
