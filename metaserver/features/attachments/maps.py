"""Volume maps from the state (docs/formats/volume-map.md).

Owns: the encoded table of each pool, which is most of a map. A volume's map has the prefix of the
table that the volume was created with, so most volumes share it. Thread: the asyncio loop.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, replace

from curve_py.access.key import Role
from curve_py.access.keyring import Keyring
from curve_py.access.ticket import issue_ticket
from curve_py.records.qos import NO_LIMITS, AttachmentQos
from curve_py.records.volume_map import (
    MapCopyset,
    MapStore,
    Ticket,
    VolumeMap,
    encode,
    encode_table,
)
from metaserver.domain.io_limits import effective_limits
from metaserver.domain.locality import distance
from metaserver.domain.reach import copyset_count, reached_copysets
from metaserver.domain.state import MetaState
from metaserver.features.attachments.records import Attachment, AttachMode
from metaserver.features.pools.records import Locality, Pool
from metaserver.features.snapshots.records import COPY_HOLDER
from metaserver.features.volumes.records import Volume

_TASK_HOLDER = re.compile(r"task [0-9]+ \(")


@dataclass(frozen=True, slots=True)
class EncodedMap:
    volume_id: int
    map_version: int
    encoded: bytes
    qos: AttachmentQos | None
    ticket: Ticket | None
    exclusive: bool
    distances: bytes  # by store; empty without near reads
    moving: bool = False


@dataclass(frozen=True, slots=True)
class _Table:
    pool_version: int
    topology_version: int
    stores: tuple[MapStore, ...]
    copysets: tuple[MapCopyset, ...]
    encoded: bytes


class Maps:
    """Invariant: a table is as of its versions, which rise with whatever is in it."""

    def __init__(self) -> None:
        self._tables: dict[tuple[int, int], _Table] = {}  # by pool and length of the prefix

    def encode(
        self,
        state: MetaState,
        volume: Volume,
        attachment: Attachment,
        issuer: Keyring | None = None,
    ) -> EncodedMap:
        """What the holder of `attachment` needs to reach every byte. `issuer` adds a ticket."""
        pool = state.pools[volume.pool_id]
        table = self._table(state, pool, copyset_count(pool, volume))
        move = state.transfers.moves.get(volume.volume_id)
        # R27: in the new pool, the old number may still be that of the worker's epoch.
        epoch = volume.fence.ceiling if move and move.has_switched else attachment.epoch
        volume_map = VolumeMap(
            map_version=state.map_version(volume),
            volume_id=volume.data_id,
            placement_id=volume.placement_id,
            size_bytes=volume.size_bytes,
            epoch=epoch,
            stripe_unit_bytes=volume.stripe_unit_bytes,
            stripe_count=volume.stripe_count,
            region_chunks=volume.region_chunks,
            pool_id=volume.pool_id,
            read_only=attachment.mode is AttachMode.READ_ONLY,
            stores=table.stores,
            copysets=table.copysets,
        )
        encoded = encode(volume_map, table.encoded)
        ticket = issue_ticket(issuer, volume_map) if issuer else None
        return EncodedMap(
            volume.volume_id,
            volume_map.map_version,
            encoded,
            _qos_of(
                state, volume, attachment, move.move.write_bandwidth if move and move.move else 0
            ),
            ticket,
            # R9: a deposed leader may not know of a later writer. The stores see to earlier ones.
            attachment.mode is AttachMode.EXCLUSIVE and not attachment.was_joined,
            _distances(state, pool, attachment, table),
            move is not None or not volume.is_active(attachment),
        )

    def _table(self, state: MetaState, pool: Pool, count: int) -> _Table:
        topology_version = state.counters.topology_version
        known = self._tables.get((pool.pool_id, count))
        if known and (known.pool_version, known.topology_version) == (
            pool.version,
            topology_version,
        ):
            return known
        table = _make_table(state, pool, count)
        self._tables[pool.pool_id, count] = table
        return table


def needed_version(state: MetaState, volume: Volume) -> int:
    """A client with a map of this version or a later one knows all that its I/O depends on.

    A change of a copyset that the volume does not reach is left out. Otherwise each move in a large
    pool would send a map to every attached volume.
    """
    newest = max(copyset.version for copyset in reached_copysets(state, volume))
    return max(volume.version, state.counters.topology_version, newest)


def _distances(state: MetaState, pool: Pool, attachment: Attachment, table: _Table) -> bytes:
    if pool.locality is Locality.OFF or attachment.mode is not AttachMode.EXCLUSIVE:
        return b""
    chunkservers = state.chunkservers
    return bytes(distance(pool, attachment, chunkservers[each.store_id]) for each in table.stores)


def _is_own_work(state: MetaState, attachment: Attachment) -> bool:
    """Whether a task of Curve holds it. Any client can choose a holder, so the key counts too."""
    if not (attachment.holder == COPY_HOLDER or _TASK_HOLDER.match(attachment.holder)):
        return False
    if key := state.keys.get(attachment.key):
        return key.role is Role.WORKER or (key.role is Role.ADMIN and not key.scope)
    return not attachment.key


def _qos_of(
    state: MetaState, volume: Volume, attachment: Attachment, move_bandwidth: int
) -> AttachmentQos | None:
    """Each attach and detach raises the volume's version, so all clients learn the new counts."""
    limits = volume.qos if _is_own_work(state, attachment) else effective_limits(state, volume)
    if move_bandwidth:
        bandwidth = min(move_bandwidth, limits.write_bandwidth or move_bandwidth)
        limits = replace(limits, write_bandwidth=bandwidth, burst_seconds=0)
    if limits == NO_LIMITS:
        return None
    sharing = volume.attachments
    if volume.snapshot:  # its backup has no limit, and so takes no part of one
        sharing = tuple(each for each in sharing if not _is_own_work(state, each))
    # A migrating guest runs on one host at a time, so its two attachments count as one.
    idle_count = len(volume.exclusive_attachments[1:])
    writer_count = sum(each.mode is not AttachMode.READ_ONLY for each in sharing)
    counts = (max(count - idle_count, 1) for count in (len(sharing), writer_count))
    return AttachmentQos(limits, *counts)


def _make_table(state: MetaState, pool: Pool, count: int) -> _Table:
    copysets = list(state.copysets_of(pool, stop=count))
    members = [state.members_of(copyset) for copyset in copysets]
    store_ids = sorted({store for stores in members for store in stores})
    position = {store: index for index, store in enumerate(store_ids)}
    map_stores = tuple(
        MapStore(store, state.chunkservers[store].data_address) for store in store_ids
    )
    map_copysets = tuple(
        MapCopyset(
            tuple(position[store] for store in stores), stores.index(copyset.preferred_leader)
        )
        for copyset, stores in zip(copysets, members, strict=True)
    )
    return _Table(
        pool.version,
        state.counters.topology_version,
        map_stores,
        map_copysets,
        encode_table(map_stores, map_copysets),
    )
