"""The contract of the native store server (`curve_py._native.store.StoreServer`).

Owns: the protocol and the events. The native class hands events out as tuples whose first item is
the name of the class here, followed by its fields in order, e.g. ("FenceDone", 3, [1, 2], [(3,
b"...")]). Thread: the asyncio loop; no call blocks, except `format` and the constructor, which use
the disk.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple, Protocol

LayerItem = tuple[int, int, int, int, int]  # copyset, volume, snapshot, serial, chunks of a base
Miss = tuple[int, int, int, int]  # base, chunk, offset in the chunk, size
Tie = tuple[int, int, bytes]  # copyset, term, the store of the other voter


class IdOrder(NamedTuple):
    """As ChangeIdsRequest."""

    step: str  # retire, sweep or prune
    version: int
    copysets: list[int]
    dead: list[int]
    live: list[int]
    listed_through: int


@dataclass(frozen=True, slots=True)
class CopysetsDone:
    """Answer to `fence`, `delete_volume` and `change_layers` (FenceDone, DeleteDone, LayersDone).

    `applied`: copysets led here where it is applied; `not_leader`: those led elsewhere; `no_space`:
    refused for good, because checkpoints have no room for fences of more volumes.
    """

    ticket: int
    applied: list[int]
    not_leader: list[int]
    no_space: list[int] = field(default_factory=list)
    refused: list[int] = field(default_factory=list)  # see CopysetOutcome in chunkserver.proto
    working: list[int] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class AnnexDone:
    """Answer to `read_annex` and `write_annex`."""

    ticket: int
    errno: int  # 0, or as AnnexOp in native/chunkstore/chunkstore.h says
    data: bytes


@dataclass(frozen=True, slots=True)
class FeaturesDone:
    """Answer to `enable_features`."""

    ticket: int
    enabled: bool


@dataclass(frozen=True, slots=True)
class FormDone:
    """Answer to `form_copysets` and `join_copysets`: those that are durable here now."""

    ticket: int
    formed: list[int]


@dataclass(frozen=True, slots=True)
class MembersDone:
    """Answer to `change_members`.

    Not applied: `leader` says who leads, None when unknown; where this store leads, `busy` says why
    not now. The configuration is the one in force.
    """

    ticket: int
    applied: bool
    leader: bytes | None
    busy: str
    config_index: int
    voters: list[bytes]
    learners: list[bytes]


@dataclass(frozen=True, slots=True)
class RemoveDone:
    """Answer to `remove_replica`. False: it may be a member by a later configuration."""

    ticket: int
    removed: bool


@dataclass(frozen=True, slots=True)
class WriteOffDone:
    """Answer to `write_off`: see WriteOffMembersResponse in curve_py/proto/chunkserver.proto."""

    ticket: int
    leads: bool
    last_term: int
    last_index: int
    why: str
    absent: bool  # the store is out of service, or waits for its admission
    has_content: bool
    damaged: bool
    contradicted: bool
    term: int


@dataclass(frozen=True, slots=True)
class TransferDone:
    """Answer to `transfer`. Not started: `leader` as in MembersDone."""

    ticket: int
    started: bool
    leader: bytes | None


@dataclass(frozen=True, slots=True)
class VolumePart:
    """What a copyset has of a volume: enough to find its chunks (curve_py/rules/placement.py)."""

    volume_id: int
    placement_id: int
    chunks: int  # of the volume
    stripe_count: int
    region_chunks: int
    copysets: int  # of its pool
    copyset_id: int


@dataclass(frozen=True, slots=True)
class CheckDone:
    """Answer to `check`.

    `report`: code, leader, chunks, replicas, differences [{store_id, chunk, missing, blocks,
    damaged_blocks}].
    """

    ticket: int
    report: dict[str, Any]


@dataclass(frozen=True, slots=True)
class TraceDone:
    """Answer to `trace`.

    `report`: code ("busy": another trace runs), writes, whole (of those, the client's part is
    known), stages {name: [count, sum, maximum, then lower bound and count of each bucket]}, in ns.
    """

    ticket: int
    report: dict[str, Any]


@dataclass(frozen=True, slots=True)
class Missed:
    """Requests wait for these parts of loading bases (R17). Repeated twice a second."""

    misses: list[Miss]


@dataclass(frozen=True, slots=True)
class TiesDone:
    """Answer to `break_ties`: the copysets in which the order can no longer take effect."""

    ticket: int
    passed: list[int]


@dataclass(frozen=True, slots=True)
class Stopped:
    """With `error`, a sentence: the store is out of service, its thread goes on and says so.

    None: the native thread has ended, after `stop`.
    """

    error: str | None


StoreAnswer = (
    CopysetsDone
    | AnnexDone
    | FeaturesDone
    | FormDone
    | MembersDone
    | RemoveDone
    | WriteOffDone
    | TransferDone
    | CheckDone
    | TraceDone
    | TiesDone
)


class NativeStatus(Protocol):
    """A store at one moment. Does not change."""

    def summary(self) -> dict[str, Any]:
        """Everything but the copysets: see chunkserver/report.py."""
        ...

    def copysets(self, since: Any) -> list[dict[str, Any]]:
        """Those that are not as they were in `since`, an earlier one of the same store, or all for
        None.
        """
        ...

    def is_like(self, since: Any) -> bool:
        """No copyset differs, and it is in service or not as it was then."""
        ...

    def gone(self, since: Any) -> list[int]:
        """Those of `since` that the store has no more."""
        ...


class NativeStore(Protocol):
    """One store, one native event-loop thread."""

    @property
    def store_id(self) -> bytes: ...

    @property
    def cluster_id(self) -> bytes: ...

    @property
    def incarnation(self) -> int: ...

    def start(self) -> None: ...

    def stop(self) -> None: ...

    def close(self) -> None:
        """Stops it, and releases its files and its port. Blocks while its disk hangs."""
        ...

    def fileno(self) -> int: ...

    def poll(self, max_events: int) -> list[tuple[Any, ...]]: ...

    def set_access(self, secrets: tuple[bytes, ...], tickets: int, tls: int) -> None:
        """Which peers the store admits from now on (R18, native/wire/access.h)."""
        ...

    def awaits_admission(self) -> bool:
        """After `start`: whether the store was reverted, and is silent until `admit` (R21)."""
        ...

    def went_on(self) -> bool:
        """Whether it may have served clients before it found that it was reverted."""
        ...

    def admit(self) -> None: ...

    def exchange_marks(self, seen: bytes) -> bytes:
        """Distrusts all replicas if the store lacks `seen`. Returns a newer mark, if any."""
        ...

    def refusals(self) -> dict[str, Any]:
        """The fields of curve.v1.DataRefusals, counted since the start."""
        ...

    def set_peers(self, peers: list[tuple[bytes, str]]) -> None:
        """(store id, "HOST:PORT"); kept durably; replaces the earlier table."""
        ...

    def form_copysets(
        self, copysets: list[tuple[int, list[tuple[bytes, str]], bytes, bool]]
    ) -> int:
        """[(copyset id, [(store id, "voter")], preferred store id, again)].

        Ticket, then FormDone.
        `again`: the replica was here and is lost; its leader has to fill it (R3).
        """
        ...

    def fence(
        self,
        volume_id: int,
        floor: int,
        ceiling: int,
        revoked: list[int],
        copysets: list[int],
        version: int,
    ) -> int:
        """Ticket, then FenceDone once applied where this store leads (R12)."""
        ...

    def delete_volume(self, volume_id: int, copysets: list[int]) -> int:
        """Ticket, then DeleteDone."""
        ...

    def change_ids(
        self,
        step: str,
        version: int,
        copysets: list[int],
        dead: list[int],
        live: list[int],
        listed_through: int,
    ) -> int:
        """Takes the fields of an IdOrder. Ticket, then LayersDone."""
        ...

    def read_annex(self, slot: int, offset_bytes: int, size_bytes: int) -> int:
        """Whole sectors, and at most 1 MiB. Ticket, then AnnexDone."""
        ...

    def write_annex(self, slot: int, offset_bytes: int, data: bytes) -> int:
        """Whole sectors, and at most 1 MiB. Ticket, then AnnexDone once they are durable."""
        ...

    def enable_features(self, features: int) -> int:
        """Ticket, then FeaturesDone once a checkpoint names them."""
        ...

    def change_layers(
        self, step: str, items: list[LayerItem], hold_id: int, hold_ms: int, version: int
    ) -> int:
        """`step`: hold, cut, branch, flatten, load. Ticket, then LayersDone (R15)."""
        ...

    def layer_names(self, copyset: int) -> list[tuple[int, bool, int]] | None:
        """(volume id, is a snapshot, serial). None: the copyset is not led here. Blocks briefly."""
        ...

    def freed_bytes(self, snapshots: Sequence[tuple[int, int]]) -> list[int | None]:
        """For each copyset and snapshot id, what deleting the snapshot frees there. It is None if
        the copyset is not led here. Blocks briefly.
        """
        ...

    def count_space(self, copyset: int) -> Iterator[tuple[int, dict[int, tuple[int, ...]]] | None]:
        """Yields None before each short step. Unless the store has no replica of the copyset, it
        then yields the used bytes, and by owner the figures of the message OwnerSpace.
        """
        ...

    def describe(self, copyset: int, from_id: int) -> dict[str, Any] | None:
        """The fields of a CopysetDescription. None: the copyset is not led here. Blocks briefly."""
        ...

    def fail_load_waits(self, base_id: int) -> None:
        """The requests that wait for this base now end with an I/O error."""
        ...

    def join_copysets(self, copysets: list[int], again: bool) -> int:
        """R1: replicas without configuration and vote. Ticket, then FormDone."""
        ...

    def change_members(
        self, copyset: int, change: str, store_id: bytes, voters_min: int, config_index: int
    ) -> int:
        """`change`: add_learner, promote, remove, evict, prefer. Ticket, then MembersDone."""
        ...

    def remove_replica(self, copyset: int, config_index: int, leader_term: int) -> int:
        """Ticket, then RemoveDone once durable."""
        ...

    def write_off(self, copyset: int, step: str, lost: list[bytes], term: int) -> int:
        """`step`: hold, lead, admit, abandon, lead_alone. Ticket, then WriteOffDone."""
        ...

    def set_tie_pools(self, pool_ids: list[int]) -> None:
        """R28: the pools whose replicas ask to go on alone, by the event "Tied"."""
        ...

    def break_ties(self, ties: list[Tie]) -> int:
        """Ticket, then TiesDone."""
        ...

    def transfer(self, copyset: int, store_id: bytes) -> int:
        """Ticket, then TransferDone."""
        ...

    def set_limits(self, sync_bytes_per_second: int, syncs_at_once: int) -> None:
        """Limits the backfill of this store's replicas until the process exits. 0 means no
        limit.
        """
        ...

    def mapped_bytes(self, volume_ids: Sequence[int]) -> list[int]:
        """The space that each volume takes on this store. Blocks briefly."""
        ...

    def open_headroom(self, volume_id: int, seconds: int, automatic: bool) -> int:
        """Returns how many bytes of the headroom the volume may use. 0 seconds close it."""
        ...

    def expect_space(self, seconds: float) -> None:
        """For so long, writes that find no space are retried instead of failed (R8)."""
        ...

    def take_io_counters(self, counting_ms: int = 0, rows_max: int = 0) -> dict[str, Any]:
        """The fields of the message IoCounters. Waits for the store's thread."""
        ...

    def scrub(self, bytes_per_second: int) -> None:
        """Begins a pass, or goes on; 0: with the limit of a pass that runs, or with none."""
        ...

    def check(
        self,
        volume_id: int,
        placement_id: int,
        chunks: int,
        stripe_count: int,
        region_chunks: int,
        copysets: int,
        copyset_id: int,
    ) -> int:
        """Ticket, then CheckDone."""
        ...

    def cancel(self, ticket: int) -> None: ...

    def trace(self, volume_id: int, duration_ms: int) -> int:
        """Traces the volume's writes in the copysets that this store leads. Returns a ticket;
        TraceDone follows when the trace is over.
        """
        ...

    def look(self) -> NativeStatus: ...

    def status(self) -> dict[str, Any]:
        """The summary with all `copysets`."""
        ...
