"""What the metaserver needs from the outside world, as protocols that adapters implement.

Owns: the contract of the native raft node (`RaftNode`, events) and of the way to chunkservers
(`ChunkserverGateway`). Invariant: `Committed` events come in index order, each index exactly once
per run, except after `InstallSnapshot`, which replaces the whole state. Nothing here blocks the
event loop. Thread: the asyncio loop of the process.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import TYPE_CHECKING, Protocol

from curve_py.access.keyring import Keyring
from curve_py.base.chart import RECOVERING, by_place
from metaserver.features.members.records import Member
from metaserver.features.replicas.records import Tie

if TYPE_CHECKING:
    from curve_py.proto.common_pb2 import ReplicaDifference, ScrubStatus, StoreTrace

# For a metaserver whose store cannot be read. The store may be the last one of the cluster.
DAMAGE_REMEDY = (
    "Do not delete the directory, and do not use --bootstrap. Repeat a copy that was cut off. If "
    "the store cannot be made whole and most other metaservers run, replace this metaserver: "
) + by_place(
    "another, empty directory, a new node_id and --join (docs/guides/recovery.md, A store that "
    "does not start).",
    f"see {RECOVERING}, Replacing a metaserver.",
)
COMMAND_BYTES_MAX = 1024 * 1024


# --- Events of the raft node ------------------------------------------------------------------
# The native class hands them out as plain tuples whose first item is the name of the class here,
# followed by the fields in order, e.g. ("Committed", 7, 2, b"...", 0).
# metaserver.adapters.raft_node turns them into these classes.


@dataclass(frozen=True, slots=True)
class Committed:
    """An entry is committed; `command` is empty where it has none.

    `ticket` is the one of `propose` when it was proposed here in this run, else 0.
    """

    index: int
    term: int
    command: bytes
    ticket: int


@dataclass(frozen=True, slots=True)
class ProposalFailed:
    """`not_leader`: it certainly did not happen.

    `lost`: it may or may not have happened (or will yet).
    """

    ticket: int
    reason: str


@dataclass(frozen=True, slots=True)
class LeaderChanged:
    """This node has learned of a change of leader. It may not have applied the log yet."""

    term: int
    leader_id: bytes | None
    is_leader: bool


@dataclass(frozen=True, slots=True)
class ReadReady:
    """Everything that was committed when `read_index` was called has been delivered before this
    event.
    """

    ticket: int


@dataclass(frozen=True, slots=True)
class ReadFailed:
    ticket: int


@dataclass(frozen=True, slots=True)
class InstallSnapshot:
    """Replace the whole state by the file at `path`: exactly the bytes once given to
    `snapshot_write`.
    """

    index: int
    term: int
    path: str


@dataclass(frozen=True, slots=True)
class SnapshotWanted:
    """The log has grown: a snapshot at or above `index` lets it be cut."""

    index: int


@dataclass(frozen=True, slots=True)
class Stopped:
    """The native thread has ended. `error` is a sentence, or None after `stop`."""

    error: str | None


RaftEvent = (
    Committed
    | ProposalFailed
    | LeaderChanged
    | ReadReady
    | ReadFailed
    | InstallSnapshot
    | SnapshotWanted
    | Stopped
)


class QueueFullError(Exception):
    """The raft node takes no more proposals for now."""


@dataclass(frozen=True, slots=True)
class NodeView:
    """What the raft node says of itself."""

    role: str  # follower, candidate, leader; learner: being filled; joining: no member yet
    term: int
    leader_id: bytes | None
    commit_index: int
    applied_index: int
    first_index: int
    last_index: int
    wal_bytes: int
    lag_entries: tuple[tuple[bytes, int], ...]  # by member, known by the leader
    voters: tuple[bytes, ...] = ()  # members as this node knows
    learners: tuple[bytes, ...] = ()  # those without a vote
    contradicted: bool = False  # R19: other metaservers have another history


class RaftNode(Protocol):
    """A replica of group 0 of the metaservers. No call blocks but `stop` and the snapshot's."""

    def start(self) -> None: ...

    def stop(self) -> None: ...

    def close(self) -> None:
        """Stops it, and releases its files and its port. Blocks while its disk hangs."""
        ...

    def fileno(self) -> int:
        """An eventfd that is readable while events wait; `poll` clears it."""
        ...

    def poll(self, max_events: int) -> list[RaftEvent]: ...

    def propose(self, command: bytes) -> int:
        """A ticket above 0. Raises QueueFullError. At most COMMAND_BYTES_MAX."""
        ...

    def read_index(self) -> int:
        """A ticket above 0; answered by ReadReady or ReadFailed. Raises QueueFullError."""
        ...

    def transfer(self, node_id: bytes, for_long: bool) -> None:
        """The leader begins to hand over to another member; LeaderChanged says that it has.

        `for_long`: should it be the preferred one, it does not lead again at once.
        """
        ...

    # The three of a snapshot may block (disk): off the loop, one after the other, not after `stop`.

    def set_keyring(self, keyring: Keyring) -> None:
        """The secrets and the use of TLS between metaservers, from now on (R18)."""
        ...

    def set_members(self, members: Sequence[Member], applied_term: int) -> None:
        """As a leader, the node acts on this list only if `applied_term` is its own term."""

    def snapshot_begin(self, index: int, term: int) -> None: ...

    def snapshot_write(self, data: bytes) -> None: ...

    def snapshot_commit(self) -> None:
        """Durable when it returns; the log behind it may go."""
        ...

    def status(self) -> NodeView: ...


# --- Chunkservers -----------------------------------------------------------------------------


class UnreachableError(Exception):
    """The chunkserver did not answer, or answered with an error; the sentence says which."""


@dataclass(frozen=True, slots=True)
class CopysetOutcome:
    """A store's answer to a fence or a deletion, by copyset.

    `not_leader` pairs a copyset with its presumed leader, or with None if that is unknown. The
    copysets in `no_space` refuse because a replica has no space for the fences of more volumes.
    """

    applied: tuple[int, ...]
    not_leader: tuple[tuple[int, bytes | None], ...]
    no_space: tuple[int, ...] = ()
    refused: tuple[int, ...] = ()  # of a change of layers: asking again does not help
    working: tuple[int, ...] = ()  # of a flattening: led there, and not done yet


@dataclass(frozen=True, slots=True)
class Genesis:
    """The first configuration of a copyset, as the metaserver has committed it (R1)."""

    copyset_id: int
    voters: tuple[bytes, ...]
    preferred_leader: bytes
    again: bool = False  # R3: the store has lost its replica, which counts once it is filled


class MemberChange(StrEnum):
    ADD_LEARNER = "add_learner"
    PROMOTE = "promote"
    REMOVE = "remove"
    EVICT = "evict"  # removes a voter that keeps up, also while another one does not
    PREFER = "prefer"


@dataclass(frozen=True, slots=True)
class ChangeOutcome:
    """The answer to a change of members. If it is not applied, either another replica leads, or
    `busy` gives the reason.
    """

    applied: bool
    leader: bytes | None = None
    busy: str = ""
    voters: tuple[bytes, ...] = ()  # of the configuration in force there
    learners: tuple[bytes, ...] = ()  # of the same
    config_index: int = 0


@dataclass(frozen=True, slots=True)
class VolumeExtent:
    """Where a volume's chunks are, as far as a chunkserver must know it to find them."""

    volume_id: int
    placement_id: int
    chunks: int
    stripe_count: int
    region_chunks: int
    copysets: int  # of its pool


@dataclass(frozen=True, slots=True)
class CheckOutcome:
    """The result of checking a volume in one copyset.

    If the check was not done, `error` gives the reason, or `leader` names the store to ask instead.
    The findings are passed on to the user unchanged.
    """

    led: bool
    leader: bytes | None = None
    error: str = ""
    chunks: int = 0
    replicas: int = 0
    differences: tuple[ReplicaDifference, ...] = ()


class WriteOffStep(StrEnum):
    HOLD = "hold"
    LEAD = "lead"
    ADMIT = "admit"
    ABANDON = "abandon"
    LEAD_ALONE = "lead_alone"


@dataclass(frozen=True, slots=True)
class Survivor:
    """A replica of a copyset whose majority is gone for good. `why` not empty: it cannot lead."""

    leads: bool
    last_term: int = 0
    last_index: int = 0
    why: str = ""
    has_content: bool = False  # it could lead alone
    damaged: bool = False
    contradicted: bool = False
    term: int = 0


@dataclass(frozen=True, slots=True)
class IdListing:
    """What one version of the state says about the ids of a copyset."""

    state_version: int
    dead_ids: list[int]  # their deletions are unfinished, so their tombstones stay
    live_ids: list[int]
    listed_through_id: int


class ChunkserverGateway(Protocol):
    """Commands to one chunkserver, found by its admin address.

    All idempotent; all raise UnreachableError. The calls that give a store a replica first enable
    the features that the cluster requires.
    """

    async def set_peers(
        self, address: str, store_id: bytes, version: int, peers: list[tuple[bytes, str]]
    ) -> None: ...

    async def enable_features(self, address: str, store_id: bytes, features: int) -> None:
        """Answered once they are durable in the store."""
        ...

    async def form_copysets(
        self, address: str, store_id: bytes, copysets: list[Genesis]
    ) -> set[int]:
        """The copysets of `copysets` that are durable there now."""
        ...

    async def fence_volume(
        self,
        address: str,
        store_id: bytes,
        volume_id: int,
        fence: tuple[int, int, tuple[int, ...]],
        copyset_ids: list[int],
    ) -> CopysetOutcome:
        """`fence` is (floor, ceiling, revoked). Answered once applied (R12)."""
        ...

    async def delete_volume(
        self, address: str, store_id: bytes, volume_id: int, copyset_ids: list[int]
    ) -> CopysetOutcome: ...

    async def delete_volumes(
        self, address: str, store_id: bytes, volume_ids: list[int], copyset_ids: list[int]
    ) -> CopysetOutcome:
        """A copyset counts as applied only if it has applied the deletion of every volume."""
        ...

    async def prune(
        self, address: str, store_id: bytes, copyset_id: int, listing: IdListing
    ) -> CopysetOutcome:
        """The copyset drops its tombstones, as ID_STEP_PRUNE in chunkserver.proto."""
        ...

    async def join_copysets(
        self, address: str, store_id: bytes, copyset_ids: list[int], *, again: bool = False
    ) -> None:
        """The store has a replica of each, without configuration and without a vote (R1).

        `again`: as in Genesis.
        """
        ...

    async def change_members(
        self,
        address: str,
        store_id: bytes,
        copyset_id: int,
        change: tuple[MemberChange, bytes],
        voters_min: int,
        config_index: int = 0,
    ) -> ChangeOutcome:
        """Asked of the leader; answered once committed."""
        ...

    async def obey_ties(
        self, address: str, store_id: bytes, orders: Sequence[Tie]
    ) -> Sequence[int]:
        """Returns the copysets in which the order can no longer take effect (R28)."""
        ...

    async def remove_replica(
        self, address: str, store_id: bytes, copyset_id: int, config_index: int, leader_term: int
    ) -> None:
        """`config_index`: of what the leader of that term has committed without the store."""
        ...

    async def write_off(
        self,
        address: str,
        store_id: bytes,
        copyset_id: int,
        step: WriteOffStep,
        lost: tuple[bytes, ...],
        term: int,
    ) -> Survivor:
        """Orders one step of a forced reconfiguration.

        Only the survivor with the best log may become the leader. The survivors may admit clients
        again only once that leader has every fence (R12).
        """
        ...

    async def transfer_leader(
        self, address: str, store_id: bytes, copyset_id: int, to_store_id: bytes
    ) -> tuple[bool, bytes | None]:
        """Whether it has begun; if not, who leads."""
        ...

    async def set_limits(
        self, address: str, store_id: bytes, sync_bytes_per_second: int, syncs_at_once: int
    ) -> None: ...

    async def volume_bytes(self, address: str, store_id: bytes, volume_id: int) -> int:
        """Space that the volume takes there."""
        ...

    async def volumes_bytes(
        self, address: str, store_id: bytes, volume_ids: list[int]
    ) -> list[int]:
        """The same for each of these."""
        ...

    async def scrub(
        self, address: str, store_id: bytes, start: bool, bytes_per_second: int
    ) -> ScrubStatus:
        """Begins a pass (`start`), and says how it goes."""
        ...

    async def check_volume(
        self, address: str, store_id: bytes, volume: VolumeExtent, copyset_id: int
    ) -> CheckOutcome:
        """Asked of the leader. Takes as long as reading takes."""
        ...

    async def open_headroom(
        self, address: str, store_id: bytes, volume_id: int, seconds: int, automatic: bool
    ) -> int:
        """Returns how many bytes of the store's headroom the volume may use."""
        ...

    async def trace_writes(
        self, address: str, store_id: bytes, volume_id: int, duration_ms: int
    ) -> StoreTrace:
        """Takes so long."""
        ...
