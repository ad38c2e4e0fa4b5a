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
from typing import Any

from curve_py.incarnation import Incarnation
from curve_py.qos import NO_LIMITS
from metaserver.domain.codec import CodecError, dump_json, from_tagged, to_tagged
from metaserver.domain.commands import NODE_CHARACTERS_MAX_FORMERLY
from metaserver.domain.entities import (
    NO_SETTINGS,
    Agreement,
    Chunkserver,
    Cluster,
    Copyset,
    DeletedPool,
    Deletion,
    Export,
    FinishedMove,
    Gateway,
    Growth,
    Layer,
    Move,
    Node,
    Pool,
    Schedule,
    Share,
    Silence,
    StoreMark,
    Volume,
    VolumeIds,
    WriteOff,
)
from metaserver.domain.event_records import Event
from metaserver.domain.key_records import KeyRecord
from metaserver.domain.log_version import LOG_0_2
from metaserver.domain.restoration import Restoration
from metaserver.domain.roster import Roster
from metaserver.domain.state import Counters, MetaState, Remembered
from metaserver.domain.transfer_records import ClaimTokens, DamagedBackup, Transfer

FORMAT = "curve-metaserver-snapshot"
VERSION = 1
# The others stood for new records and fields, which speak for themselves.
VERSIONS_READ = (1, 2, 3, 4)
SLICE_RECORDS = 32


class Capture:
    """A consistent view of `state` as of now. Costs a few shallow copies."""

    def __init__(self, state: MetaState) -> None:
        self._counters = dataclasses.asdict(state.counters)
        self._cluster = [state.cluster] if state.cluster else []
        # An empty agreement has no record, so that older metaservers can read the snapshot.
        self._agreement = [state.agreement] if state.agreement != Agreement() else []
        self._schedule = [state.metadata_schedule] if state.metadata_schedule else []
        self._incarnation = [state.incarnation] if state.incarnation != Incarnation() else []
        self._roster = [state.roster] if state.roster else []
        self._restoration = [state.restoration] if state.restoration else []
        self._tables: list[dict[Any, Any]] = [
            dict(state.chunkservers),
            dict(state.pools),
            dict(state.deleted_pools),
            dict(state.copysets),
            dict(state.volumes),
            dict(state.deletions),
            dict(state.nodes),
            dict(state.moves),
            dict(state.finished_moves),
            dict(state.write_offs),
            dict(state.volume_ids),
            dict(state.silences),
            dict(state.marks),
            dict(state.shares),
            dict(state.gateways),
            dict(state.exports),
            dict(state.lineage.layers),
            dict(state.transfers.open),
            dict(state.transfers.ended),
            dict(state.damaged_backups),
            dict(state.claim_tokens),
            dict(state.keys),
        ]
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
        yield from self._cluster
        yield from self._agreement
        yield from self._schedule
        yield from self._incarnation
        yield from self._restoration
        yield from self._roster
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
        state = self._state
        match record:
            case Cluster():
                state.cluster = record
            case Agreement():
                state.agreement = record
            case Chunkserver():
                state.chunkservers[record.store_id] = record
            case Pool():
                state.pools[record.pool_id] = record
            case DeletedPool():
                state.deleted_pools[record.pool_id] = record
            case Copyset():
                state.copysets[record.copyset_id] = record
            case Volume():
                state.put_volume(record)
            case Deletion():
                state.put_deletion(record)
            case Node():
                state.nodes[record.node_id] = record
            case Move():
                state.moves[record.copyset_id] = record
            case FinishedMove():
                state.finished_moves[record.move_id] = record
            case WriteOff():
                state.write_offs[record.copyset_id] = record
            case VolumeIds():
                state.volume_ids[record.pool_id] = record
            case StoreMark():
                state.marks[record.store_id] = record
            case Silence():
                state.silences[record.store_id] = record
            case Share():
                state.put_share(record)
            case Gateway():
                state.gateways[record.name] = record
            case Export():
                state.put_export(record)
            case Layer():
                state.lineage.put(record)
            case Event():
                state.events.put(record)
            case Transfer():
                state.transfers.put(record)
            case DamagedBackup():
                state.damaged_backups[record.backup] = record
            case ClaimTokens():
                state.claim_tokens[record.volume_id] = record
            case Incarnation():
                state.incarnation = record
            case Schedule():
                state.metadata_schedule = record
            case KeyRecord():
                state.keys[record.name] = record
            case Roster():
                state.roster = record
            case Restoration():
                state.restoration = record
            case _:
                raise CodecError(f"A {type(record).__name__} does not belong into a snapshot.")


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
