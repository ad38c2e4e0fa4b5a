"""The tables of the metaserver's replicated state, and the indexes that are derived from them.

Must not know: commands (machine.py applies them), time, randomness, the network (R16). Invariant:
volumes, shares, exports and deletions change only through the methods here, which keep the indexes
in step. Thread: the asyncio loop.
"""

from __future__ import annotations

from bisect import bisect_right, insort
from collections import Counter, deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import NoReturn, TypeVar

from curve_py.base.command_text import command_text
from curve_py.base.types import name_prefix
from curve_py.errors import NotFoundError
from curve_py.service.incarnation import Incarnation
from metaserver.domain.acyclic import untrack
from metaserver.domain.lineage import Lineage
from metaserver.domain.log_version import LOG_0_1, LOG_0_2
from metaserver.domain.results import PostponedError, Reason, RefusedError
from metaserver.domain.snapshot_index import By, SnapshotIndex
from metaserver.features.access.records import EndedToken, JoinTokenRecord, KeyRecord
from metaserver.features.attachments.records import Node
from metaserver.features.chunkservers.records import (
    Chunkserver,
    ChunkserverLife,
    Silence,
    StoreMark,
)
from metaserver.features.events.records import EventTable
from metaserver.features.gateways.records import Export, Gateway
from metaserver.features.members.records import Agreement, Cluster, Roster
from metaserver.features.mirrors.records import Mirror
from metaserver.features.policies.records import Policy
from metaserver.features.pools.records import Copyset, DeletedPool, Pool, VolumeIds
from metaserver.features.projects.records import Project
from metaserver.features.replicas.records import FinishedMove, Move, WriteOff
from metaserver.features.repositories.records import NamedRepository
from metaserver.features.restore.records import Restoration
from metaserver.features.shares.records import Share
from metaserver.features.snapshots.records import Schedule
from metaserver.features.transfers.records import (
    ClaimTokens,
    DamagedBackup,
    PoolMoveStep,
    Transfer,
    TransferTable,
)
from metaserver.features.volumes.records import Deletion, Trashed, Volume, freeing, plain_id

# How many answered requests are remembered (R16): a retry later than this many other requests is a
# new request.
REMEMBERED_MAX = 16384


@dataclass(frozen=True, slots=True)
class Remembered:
    command: str  # name of its class
    result: object


@dataclass(slots=True)
class Counters:
    """Numbers that only rise."""

    version: int = 0  # of the whole state
    topology_version: int = 0
    next_pool_id: int = 1  # pool 0 is the metaservers' own
    next_volume_id: int = 1
    next_attachment_id: int = 1


@dataclass(slots=True)
class Changes:
    """What has changed since somebody looked last: for those who wait. Not part of the state."""

    volumes: set[int] = field(default_factory=set)
    topology: bool = False  # cluster, chunkservers, pools or copysets
    moves: bool = False
    transfers: set[int] = field(default_factory=set)

    def take(self) -> Changes:
        taken = Changes(self.volumes, self.topology, self.moves, self.transfers)
        self.transfers = set()
        self.volumes, self.topology, self.moves = set(), False, False
        return taken


def not_found(name: str, volume_id: int) -> str:
    if not name:
        return f"There is no volume with the id {volume_id}."
    return f"There is no {'snapshot' if '@' in name else 'volume'} '{name}'."


_Record = TypeVar("_Record")


class _PoolTable(dict[int, _Record]):
    """Pools or copysets by id. A pool can be deleted whenever a request or a duty awaits something.

    Looking it up afterwards raises NotFoundError, which answers the request, and makes the duty
    begin again from the present state. Any other missing key is a bug, and raises KeyError.
    """

    def __init__(self, deleted: Mapping[int, DeletedPool], index_bits: int) -> None:
        self._deleted, self._index_bits = deleted, index_bits

    def __missing__(self, key: int) -> NoReturn:
        if pool := self._deleted.get(key >> self._index_bits):
            raise NotFoundError(f"Pool '{pool.name}' was deleted.", "See: curve pool list")
        raise KeyError(key)


class MetaState:
    """Tables are dicts in order of insertion, which the log decides; so every replica has the same
    order.
    """

    def __init__(self) -> None:
        self.cluster: Cluster | None = None
        self.agreement = Agreement()
        self.counters = Counters()
        self.chunkservers: dict[bytes, Chunkserver] = {}
        self.silences: dict[bytes, Silence] = {}  # by chunkserver, of those that are silent
        self.marks: dict[bytes, StoreMark] = {}  # by chunkserver
        self.deleted_pools: dict[int, DeletedPool] = {}
        self.pools: dict[int, Pool] = _PoolTable(self.deleted_pools, index_bits=0)
        self.volume_ids: dict[int, VolumeIds] = {}  # by pool, of those that have their own
        self.copysets: dict[int, Copyset] = _PoolTable(self.deleted_pools, index_bits=32)
        self.volumes: dict[int, Volume] = {}  # with snapshots, hidden volumes and the trash
        self.lineage = Lineage()
        self.deletions: dict[int, Deletion] = {}
        self.nodes: dict[str, Node] = {}
        self.moves: dict[int, Move] = {}  # by copyset
        self.finished_moves: dict[int, FinishedMove] = {}  # the last ones, by move
        self.write_offs: dict[int, WriteOff] = {}  # by copyset
        self.shares: dict[int, Share] = {}  # by volume
        self.gateways: dict[str, Gateway] = {}
        self.exports: dict[int, Export] = {}  # by volume
        self.repositories: dict[str, NamedRepository] = {}
        self.transfers = TransferTable()
        self.damaged_backups: dict[str, DamagedBackup] = {}  # by VOLUME@ID
        self.claim_tokens: dict[int, ClaimTokens] = {}  # by volume
        self.mirrors: dict[str, Mirror] = {}
        self.incarnation = Incarnation()
        self.metadata_schedule: Schedule | None = None
        self.policies: dict[str, Policy] = {}
        self.projects: dict[str, Project] = {}
        self.roster: Roster | None = None
        self.restoration: Restoration | None = None  # of the last restore
        self.events = EventTable()
        self.keys: dict[str, KeyRecord] = {}
        self.join_tokens: dict[str, JoinTokenRecord] = {}
        self.ended_tokens: dict[bytes, EndedToken] = {}
        self.remembered: dict[bytes, Remembered] = {}
        self.remembered_order: deque[bytes] = deque()
        # Derived, never in a snapshot:
        self.log_version = LOG_0_1  # every metaserver reads it; it only rises
        self.changes = Changes()
        self.snapshots = SnapshotIndex()
        self.volume_bytes = 0
        self.provisioned_bytes: Counter[int] = Counter()  # by pool
        # Of plain volumes, by the project that would own them, whether it exists or not, and pool.
        self.prefix_bytes: Counter[tuple[str, int]] = Counter()
        self.prefix_counts: Counter[tuple[str, int]] = Counter()
        self.trash: dict[int, Trashed] = {}  # by volume, in no order that replicas share
        self.trash_bytes: Counter[int] = Counter()  # by pool
        self.plain_ids: list[int] = []  # sorted
        self.unmatched: set[int] = set()  # volumes that changed since policies were matched to them
        self.attachment_count = 0
        self.attachment_counts: Counter[int] = Counter()  # by pool
        self.migrating: set[int] = set()  # volumes with two exclusive attachments or publications
        self.export_changes: Counter[str] = Counter()  # by gateway, for polls that wait
        self._exports_of_gateway: dict[str, set[int]] = {}
        self._volume_id_of_name: dict[str, int] = {}  # without the snapshots that users see
        self._shares_of_server: dict[str, set[int]] = {}
        self._shares_of_node: dict[str, set[int]] = {}
        self._unfenced: dict[int, None] = {}
        self._deletions_of_pool: dict[int, dict[int, Deletion]] = {}

    # --- Requests, versions -------------------------------------------------------------------

    def remember(self, request_id: bytes, remembered: Remembered) -> None:
        if request_id not in self.remembered:  # a detach may name its own id as the attach's
            self.remembered_order.append(request_id)
        self.remembered[request_id] = remembered
        if len(self.remembered_order) > REMEMBERED_MAX:
            del self.remembered[self.remembered_order.popleft()]

    def next_version(self) -> int:
        self.counters.version += 1
        return self.counters.version

    def raise_log_version(self, version: int) -> None:
        """A snapshot keeps version 9 through its events, and a later one in the agreement."""
        if version > self.log_version:
            self.log_version, self.changes.topology = version, True
        if version > max(LOG_0_2, self.agreement.log_version):
            self.agreement = replace(self.agreement, log_version=version)

    # --- Reading ------------------------------------------------------------------------------

    def find_volume(self, name: str, volume_id: int) -> Volume | None:
        """By name when there is one, else by id. Never a pending snapshot, or one in the trash."""
        if name:
            volume_id = self._volume_id_of_name.get(name) or self.snapshots.named(name)
        volume = self.volumes.get(volume_id)
        return volume if volume is not None and volume.owns_name else None

    def stored_as(self, data_id: int) -> Volume | None:
        """The record whose data the stores know by this id."""
        volume = self.volumes.get(data_id) or self.volumes.get(plain_id(data_id))
        return volume if volume is not None and volume.data_id == data_id else None

    def need_volume(self, name: str, volume_id: int) -> Volume:
        volume = self.find_volume(name, volume_id)
        if volume is None:
            raise RefusedError(Reason.NOT_FOUND, not_found(name, volume_id))
        return volume

    def need_visible_volume(self, name: str, volume_id: int) -> Volume:
        """A volume or a snapshot that is not hidden."""
        volume = self.need_volume(name, volume_id)
        if volume.hidden:
            raise RefusedError(Reason.NOT_FOUND, not_found(name, volume_id))
        return volume

    def need_plain_volume(self, name: str, volume_id: int, participle: str) -> Volume:
        """For a change that does not apply to snapshots; `participle` is like "resized"."""
        volume = self.need_visible_volume(name, volume_id)
        if volume.snapshot is not None:
            raise RefusedError(
                Reason.INVALID,
                f"'{volume.name}' is a snapshot, so it cannot be {participle}.",
                command_text(
                    "Use a clone (`curve volume clone {} NAME`), or delete the snapshot with "
                    "`curve snapshot delete {}`.",
                    volume.name,
                    volume.name,
                ),
            )
        return volume

    def is_busy(self, volume_id: int) -> bool:
        """Whether a snapshot of the volume is pending, or a branch of or from it is unconfirmed."""
        index = self.snapshots
        return volume_id in index.branching or any(
            index.find(by, volume_id) for by in (By.PENDING_OF, By.BRANCHING_FROM)
        )

    def postpone_if_busy(self, volume: Volume) -> None:
        if self.is_busy(volume.volume_id):
            message = f"A snapshot, clone or rollback of '{volume.name}' has not finished yet."
            raise PostponedError(volume.volume_id, message)

    def is_paused(self, volume_id: int) -> bool:
        """Whether a move to another pool admits no client of the volume at present (R27)."""
        transfer = self.transfers.moves.get(volume_id)
        return bool(transfer and transfer.move and transfer.move.step is not PoolMoveStep.COPYING)

    def postpone_if_paused(self, volume: Volume) -> None:
        if self.is_paused(volume.volume_id):
            message = f"Volume '{volume.name}' is switching to another pool."
            raise PostponedError(volume.volume_id, message)

    def load_of(self, volume_id: int) -> Transfer | None:
        """The unfinished load through whose base a volume or a snapshot reads."""
        loads = self.transfers.loads
        return loads.get(self.lineage.root_of(volume_id)) if loads else None

    def need_share(self, volume_id: int) -> Share:
        volume = self.need_volume("", volume_id)
        if volume_id not in self.shares:
            raise RefusedError(Reason.NOT_FOUND, f"Volume '{volume.name}' is not a share.")
        return self.shares[volume_id]

    def shares_published_to(self, node_id: str) -> list[Share]:
        """In order of id."""
        return [self.shares[i] for i in sorted(self._shares_of_node.get(node_id, ()))]

    def shares_served_by(self, node_id: str) -> list[Share]:
        """In order of id."""
        return [self.shares[i] for i in sorted(self._shares_of_server.get(node_id, ()))]

    def exports_on(self, gateway: str) -> list[Export]:
        """In order of id."""
        return [self.exports[i] for i in sorted(self._exports_of_gateway.get(gateway, ()))]

    def export_count(self, gateway: str) -> int:
        return len(self._exports_of_gateway.get(gateway, ()))

    def active_count(self, gateway: str) -> int:
        return sum(export.active == gateway for export in self.exports_on(gateway))

    def check_not_exported(self, volume: Volume) -> None:
        """Raises RefusedError if gateways export the volume, which excludes every other use."""
        if export := self.exports.get(volume.volume_id):
            raise RefusedError(
                Reason.CONFLICT,
                f"Volume '{volume.name}' is exported on NVMe/TCP gateways.",
                f"{freeing(self.nodes, volume)}."
                if export.published
                else command_text("End the export with `curve gateway unexport {}`.", volume.name),
            )

    def in_table_order(self, volume_ids: Iterable[int]) -> Iterator[Volume]:
        """For released commands whose result depends on this order (R16). It reads no other record,
        but for several ids it passes over the table's keys.
        """
        ids = set(volume_ids)
        ordered = filter(ids.__contains__, self.volumes) if len(ids) > 1 else ids
        return map(self.volumes.__getitem__, ordered)

    def ids_in_pool(self, by: By, pool_name: str) -> Sequence[int]:
        """Sorted. The pool of a key may have been deleted, and then has none."""
        pool = self.pool_of_name(pool_name)
        return self.snapshots.find(by, pool.pool_id) if pool else ()

    def plain_ids_in(self, pool_name: str) -> Sequence[int]:
        """Sorted; without a name, those of all pools."""
        return self.ids_in_pool(By.POOL_VOLUME, pool_name) if pool_name else self.plain_ids

    def transfers_named(self, volume_name: str) -> list[Transfer]:
        """The open and ended ones of a volume, which may be deleted by now. In order of id."""
        volume, table = self.find_volume(volume_name, 0), self.transfers
        ids = [volume.volume_id] if volume else []
        for by in (By.VOLUME_NAME, By.TRASH_NAME):
            ids += self.snapshots.find(by, volume_name)
        found = table.ended | {each.transfer_id: each for i in ids for each in table.of(i)}
        return [found[i] for i in sorted(found) if found[i].name.partition("@")[0] == volume_name]

    @property
    def plain_volume_count(self) -> int:
        return len(self.plain_ids)

    def volume_count(self, pool_id: int) -> int:
        return len(self.snapshots.find(By.POOL_VOLUME, pool_id))

    def published_to(self, node_id: str) -> int:
        """How many volumes are."""
        return len(self.snapshots.find(By.PUBLISHED_TO, node_id))

    def pool_of_name(self, name: str) -> Pool | None:
        return next((pool for pool in self.pools.values() if pool.name == name), None)

    def disks_for(self, pool: Pool) -> list[Chunkserver]:
        """The chunkservers in service that have the pool's disk class."""
        disks = filter(pool.settings.accepts, self.chunkservers.values())
        return [disk for disk in disks if disk.life is ChunkserverLife.IN_SERVICE]

    def copysets_of(self, pool: Pool, start: int = 0, stop: int = 0) -> Iterator[Copyset]:
        """Those with an index from `start` up to `stop`, exclusive; `stop` 0: up to the last."""
        first = pool.pool_id << 32
        return (self.copysets[first + index] for index in range(start, stop or pool.copyset_count))

    def members_of(self, copyset: Copyset) -> tuple[bytes, ...]:
        """Returns the stores that clients may ask, sorted: the replicas and a listed target of a
        move.
        """
        move = self.moves.get(copyset.copyset_id)
        if move is None or not move.listed:
            return copyset.replicas
        return tuple(sorted((*copyset.replicas, move.target)))

    def unfenced_volumes(self) -> list[int]:
        """Volumes whose newest fence is not confirmed by every copyset."""
        return list(self._unfenced)

    def deletions_by_pool(self) -> Mapping[int, Mapping[int, Deletion]]:
        """By pool and volume, the oldest first."""
        return self._deletions_of_pool

    def map_version(self, volume: Volume) -> int:
        """Returns the version of the volume map, which rises when anything in the map changes."""
        pool = self.pools[volume.pool_id]
        return max(volume.version, pool.version, self.counters.topology_version)

    # --- Changing volumes ---------------------------------------------------------------------

    def put_volume(self, volume: Volume) -> None:
        """Puts it in, or in place of its earlier record, with everything derived."""
        untrack(volume)
        untrack(volume.snapshot)
        volume_id = volume.volume_id
        self.changes.volumes.add(volume_id)
        before = self.volumes.get(volume_id)
        self.volumes[volume_id] = volume
        if before is None:
            self.snapshots.add(volume)
        else:
            self.snapshots.update(before, volume)
            self._unindex(before)
        self._index(volume)
        was_plain = before is not None and before.is_plain
        if volume.snapshot is None and volume.is_plain and not was_plain:
            insort(self.plain_ids, volume_id)
        elif was_plain and not volume.is_plain:
            self._unlist(volume)
        if volume.fenced_seq < volume.fence_seq:
            self._unfenced[volume_id] = None
        elif before is not None:
            self._unfenced.pop(volume_id, None)

    def drop_volume(self, volume: Volume) -> None:
        self.changes.volumes.add(volume.volume_id)
        stored = self.volumes.pop(volume.volume_id)
        self.snapshots.remove(stored)
        self._unindex(stored)
        if volume.is_plain:
            self._unlist(volume)
        self.lineage.release(volume.volume_id)
        self._unfenced.pop(volume.volume_id, None)
        self.drop_share(volume.volume_id)
        self.drop_export(volume.volume_id)
        self.unmatched.discard(volume.volume_id)

    def _index(self, volume: Volume) -> None:
        if not volume.is_listed_snapshot and volume.owns_name:
            self._volume_id_of_name[volume.name] = volume.volume_id
        if volume.trashed:
            self.trash[volume.volume_id] = volume.trashed
        if volume.snapshot is None:
            self.unmatched.add(volume.volume_id)
        self._count(volume, 1)

    def _unindex(self, volume: Volume) -> None:
        if not volume.is_listed_snapshot and volume.owns_name:
            del self._volume_id_of_name[volume.name]
        self.trash.pop(volume.volume_id, None)
        self._count(volume, -1)

    def _count(self, volume: Volume, sign: int) -> None:
        if volume.snapshot and not volume.attachments:
            return
        if volume.is_plain:
            self.volume_bytes += sign * volume.size_bytes
            self.provisioned_bytes[volume.pool_id] += sign * volume.size_bytes
            if prefix := name_prefix(volume.name):
                place = prefix, volume.pool_id
                self.prefix_bytes[place] += sign * volume.size_bytes
                self.prefix_counts[place] += sign
                if not self.prefix_counts[place]:
                    del self.prefix_bytes[place], self.prefix_counts[place]
        elif volume.trashed:
            self.trash_bytes[volume.pool_id] += sign * volume.size_bytes
        self.attachment_count += sign * len(volume.attachments)
        self.attachment_counts[volume.pool_id] += sign * len(volume.attachments)
        if (volume.attachments and volume.exclusive_attachments[1:]) or volume.is_changing_nodes:
            (self.migrating.add if sign > 0 else self.migrating.discard)(volume.volume_id)

    def _unlist(self, volume: Volume) -> None:
        del self.plain_ids[bisect_right(self.plain_ids, volume.volume_id) - 1]

    def drop_pool(self, pool: Pool) -> None:
        """With all its volume records, deletions, copysets and moves."""
        for volume in list(self.in_table_order(self.snapshots.of_pool(pool.pool_id))):
            self.drop_volume(volume)
        for volume_id in self._deletions_of_pool.pop(pool.pool_id, ()):
            del self.deletions[volume_id]
            self.changes.volumes.add(volume_id)
        for copyset in list(self.copysets_of(pool)):
            del self.copysets[copyset.copyset_id]
            self.moves.pop(copyset.copyset_id, None)
            self.write_offs.pop(copyset.copyset_id, None)
        self.volume_ids.pop(pool.pool_id, None)
        del self.pools[pool.pool_id]
        self.changes.topology = self.changes.moves = True

    def put_transfer(self, transfer: Transfer) -> None:
        self.transfers.put(transfer)
        self.changes.transfers.add(transfer.transfer_id)
        self.changes.volumes.add(transfer.volume_id)
        self.next_version()

    def put_export(self, export: Export) -> None:
        self.drop_export(export.volume_id)
        self.changes.volumes.add(export.volume_id)
        self.exports[export.volume_id] = export
        self.export_changes.update(export.gateways)
        for name in export.gateways:
            self._exports_of_gateway.setdefault(name, set()).add(export.volume_id)

    def drop_export(self, volume_id: int) -> None:
        if export := self.exports.pop(volume_id, None):
            self.changes.volumes.add(volume_id)
            self.export_changes.update(export.gateways)
            for name in export.gateways:
                self._exports_of_gateway[name].remove(volume_id)

    def put_share(self, share: Share) -> None:
        self.changes.volumes.add(share.volume_id)
        if before := self.shares.get(share.volume_id):
            self._unindex_share(before)
        self.shares[share.volume_id] = share
        self.unmatched.add(share.volume_id)
        self._shares_of_server.setdefault(share.server, set()).add(share.volume_id)
        for client in share.clients:
            self._shares_of_node.setdefault(client.node_id, set()).add(share.volume_id)

    def drop_share(self, volume_id: int) -> None:
        if share := self.shares.pop(volume_id, None):
            self._unindex_share(share)
            self.unmatched.add(volume_id)

    def _unindex_share(self, share: Share) -> None:
        self._shares_of_server[share.server].remove(share.volume_id)
        if not self._shares_of_server[share.server]:
            del self._shares_of_server[share.server]
        for node_id in {client.node_id for client in share.clients}:
            self._shares_of_node[node_id].remove(share.volume_id)
            if not self._shares_of_node[node_id]:
                del self._shares_of_node[node_id]

    def put_deletion(self, deletion: Deletion) -> None:
        self.deletions[deletion.volume_id] = deletion
        self._deletions_of_pool.setdefault(deletion.pool_id, {})[deletion.volume_id] = deletion

    def drop_deletion(self, deletion: Deletion) -> None:
        del self.deletions[deletion.volume_id]
        del self._deletions_of_pool[deletion.pool_id][deletion.volume_id]
        if not self._deletions_of_pool[deletion.pool_id]:
            del self._deletions_of_pool[deletion.pool_id]
