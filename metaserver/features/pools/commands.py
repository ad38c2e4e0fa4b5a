"""The commands that create pools, change their settings and delete them.

Invariants: a pool id is never used twice; an id is in `deleted_pools` only if an operator deleted
that pool when it had no volume, because the stores then lose its replicas unconditionally (R1).

A pool grows by appending to its table. Each volume keeps the prefix of the table that it was
created with, so no data moves (docs/decisions/0024-pools-that-grow.md). A copyset id gets one
genesis (R1), and a volume uses only copysets that were formed when it was created, or those of the
pool's creation.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from metaserver.domain import fates, io_limits, ties, transfers
from metaserver.domain.command import QUIET, Command, handles
from metaserver.domain.event_texts import Text, changes, joined
from metaserver.domain.limits import check_name, check_pool_settings
from metaserver.domain.log_version import LOG_0_2, LOG_0_3, LOG_0_4, since
from metaserver.domain.placement import ImpossiblePlacementError, choose_domain
from metaserver.domain.pool_names import free_name
from metaserver.domain.results import Done, Reason, RefusedError, refuse_invalid
from metaserver.domain.state import MetaState
from metaserver.domain.tenant_settings import merged
from metaserver.domain.touches import NOTHING
from metaserver.features.pools.records import (
    NO_SETTINGS,
    Copyset,
    DeletedPool,
    FailureDomain,
    Growth,
    Locality,
    Pool,
    PoolSettings,
    VolumeIds,
)
from metaserver.features.transfers.records import TransferState
from metaserver.features.volumes.records import Volume

CLASS_REMEDY = "Add chunkservers of that class. `curve chunkserver list` shows the class of each."


@since(LOG_0_4, "locality")
@since(LOG_0_2, "growth", "settings")
@dataclass(frozen=True, slots=True)
class CreatePool(Command[Pool]):
    """With its placement: `placements[i]` is copyset i, positions in `stores`, the preferred leader
    first.
    """

    request_id: bytes
    at_ms: int
    name: str
    replica_count: int
    failure_domain: FailureDomain
    stores: tuple[bytes, ...]
    placements: tuple[tuple[int, ...], ...]
    volume_ids: int = 0  # its volumes get ids of their own, so many at once; 0: the next ones
    growth: Growth = Growth.UNSTATED
    settings: PoolSettings = NO_SETTINGS
    locality: Locality = Locality.OFF


def _created(_: MetaState, command: CreatePool) -> Text:
    detail = f"{len(command.placements)} copysets, replica count {command.replica_count}"
    return Text("pool.create", command.name, detail)


@handles(CreatePool, NOTHING, fates.POOLS, _created)
def create_pool(state: MetaState, command: CreatePool) -> Pool:
    refuse_invalid(check_name(command.name, "pool"))
    if state.pool_of_name(command.name):
        raise RefusedError(Reason.EXISTS, f"There is a pool '{command.name}' already.")
    count = len(command.placements)
    check_placements(state, command, count, command.replica_count)
    check_min_replicas(command.settings, command.replica_count)
    free_name(state, command.name)
    pool_id = state.counters.next_pool_id
    state.counters.next_pool_id += 1
    unformed = add_copysets(state, command, pool_id, 0)
    pool = Pool(
        pool_id=pool_id,
        name=command.name,
        copyset_count=count,
        replica_count=command.replica_count,
        failure_domain=command.failure_domain,
        created_at_ms=command.at_ms,
        version=state.counters.version,
        unformed=unformed,
        growth=command.growth,
        settings=command.settings,
        locality=command.locality,
    )
    state.pools[pool_id] = pool
    if command.volume_ids:
        state.volume_ids[pool_id] = VolumeIds(pool_id, command.volume_ids)
    return pool


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class GrowPool(Command[Pool]):
    """Appends `placements`, which are as in CreatePool, and sets `growth` unless it is UNSTATED."""

    request_id: bytes
    pool_id: int
    growth: Growth = Growth.UNSTATED
    first_index: int = 0  # of the new copysets: refused unless the pool has so many
    stores: tuple[bytes, ...] = ()
    placements: tuple[tuple[int, ...], ...] = ()


def _grown(state: MetaState, command: GrowPool) -> Text:
    pool = state.pools.get(command.pool_id)
    count = f"to {command.first_index + len(command.placements)} copysets"
    growth = f"{command.growth} growth" if command.growth is not Growth.UNSTATED else ""
    detail = joined(count if command.placements else "", growth)
    reason = "" if command.request_id else "The pool has too few copysets for its disks."
    return Text("pool.grow", pool.name if pool else f"#{command.pool_id}", detail, reason)


@handles(GrowPool, NOTHING, fates.POOLS, _grown)
def grow_pool(state: MetaState, command: GrowPool) -> Pool:
    pool = state.pools.get(command.pool_id)
    if pool is None:
        raise RefusedError(Reason.NOT_FOUND, f"There is no pool with the id {command.pool_id}.")
    if command.placements:
        check_not_forming(pool)
        if command.first_index != pool.copyset_count:
            raise RefusedError(Reason.CONFLICT, f"Pool '{pool.name}' has grown meanwhile.")
        count = pool.copyset_count + len(command.placements)
        check_placements(state, command, count, pool.replica_count)
        pool = replace(
            pool,
            copyset_count=count,
            original_count=pool.original_count or pool.copyset_count,
            previous_count=pool.copyset_count,
            unformed=add_copysets(state, command, pool.pool_id, pool.copyset_count),
        )
    else:
        state.next_version()
    if command.growth is not Growth.UNSTATED:
        pool = replace(pool, growth=command.growth)
    state.pools[pool.pool_id] = pool  # with the same version: no existing volume's map changes
    return pool


def check_not_forming(pool: Pool) -> None:
    """Raises RefusedError, because `unformed` can describe only one genesis at a time."""
    if pool.unformed:
        raise RefusedError(
            Reason.CONFLICT,
            f"Pool '{pool.name}' cannot grow while its last copysets are still being formed.",
            "Wait and try again. If it lasts, `curve health` names the chunkservers that are down.",
        )


def check_placements(
    state: MetaState, command: CreatePool | GrowPool, count: int, replica_count: int
) -> None:
    """Raises RefusedError. `count` is the number of copysets that the pool has afterwards."""
    if not count or count & (count - 1):
        raise RefusedError(Reason.INVALID, f"The number of copysets {count} is no power of two.")
    for store_id in command.stores:
        if store_id not in state.chunkservers:
            raise RefusedError(Reason.NOT_FOUND, f"There is no chunkserver {store_id.hex()}.")
    for row in command.placements:
        if len(row) != replica_count or len(set(row)) != len(row):
            raise RefusedError(Reason.INVALID, "A copyset's replicas are not on different stores.")


def add_copysets(
    state: MetaState, command: CreatePool | GrowPool, pool_id: int, first_index: int
) -> tuple[bytes, ...]:
    """Records their genesis (R1) under a new version. Returns the stores that must form them."""
    version = state.next_version()
    state.changes.topology = True
    for index, row in enumerate(command.placements, first_index):
        replicas = tuple(command.stores[position] for position in row)
        copyset_id = pool_id << 32 | index
        state.copysets[copyset_id] = Copyset(
            copyset_id, tuple(sorted(replicas)), replicas[0], version
        )
    used = sorted({position for row in command.placements for position in row})
    return tuple(command.stores[position] for position in used)


@dataclass(frozen=True, slots=True)
class ConfirmFormed(Command[Done]):
    """The store has all its copysets of the pool durable (R1)."""

    pool_id: int
    store_id: bytes
    request_id: bytes = b""


@handles(ConfirmFormed, NOTHING, fates.MEMBERS_READ, QUIET)
def confirm_formed(state: MetaState, command: ConfirmFormed) -> Done:
    pool = state.pools.get(command.pool_id)
    if pool is None or command.store_id not in pool.unformed:
        return Done(changed=False)
    rest = tuple(store for store in pool.unformed if store != command.store_id)
    state.pools[pool.pool_id] = replace(pool, unformed=rest)
    state.next_version()
    state.changes.topology = True
    return Done(changed=True)


@since(LOG_0_4, "locality")
@since(LOG_0_3, "replica_count", "failure_domain")
@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class UpdatePool(Command[Pool]):
    request_id: bytes
    name: str
    settings: PoolSettings
    changed: tuple[str, ...]  # the fields of `settings` to set
    replica_count: int = 0  # 0: it stays
    failure_domain: str = ""  # a FailureDomain; empty: it stays
    locality: str = ""  # a Locality; empty: it stays


def _updated(_: MetaState, command: UpdatePool) -> Text:
    detail = joined(
        changes(command.settings, command.changed),
        f"replica count {command.replica_count}" if command.replica_count else "",
        f"failure domain {command.failure_domain}" if command.failure_domain else "",
        f"locality {command.locality}" if command.locality else "",
    )
    return Text("pool.update", command.name, detail)


@handles(UpdatePool, NOTHING, fates.POOLS, _updated)
def update_pool(state: MetaState, command: UpdatePool) -> Pool:
    pool = updated_pool(state, command)
    before = state.pools[pool.pool_id]
    ids = state.snapshots.of_pool(pool.pool_id)
    io_limits.renew_maps(state, before.settings, pool.settings, ids)
    version = state.next_version()
    if pool.breaks_ties and not before.breaks_ties:
        ties.begin_breaking(state, pool)
    if pool.locality is not before.locality:  # every map has it
        state.counters.topology_version, state.changes.topology = version, True
        for copyset in state.copysets_of(pool):
            if copyset.pinned and pool.locality is Locality.OFF:
                state.copysets[copyset.copyset_id] = replace(copyset, pinned=False)
    state.pools[pool.pool_id] = pool
    return pool


def check_min_replicas(settings: PoolSettings, replica_count: int) -> None:
    if settings.min_replicas > 1 or (settings.min_replicas and replica_count != 2):
        refuse_invalid(
            "Only a pool of two replicas can go on with fewer than a majority of them.",
            "Give --replicas 2 --min-replicas 1, or leave --min-replicas out.",
        )


def updated_pool(state: MetaState, command: UpdatePool) -> Pool:
    """What the command would make of the pool. Raises RefusedError."""
    before = _need_pool(state, command.name)
    pool = replace(
        before,
        settings=merged(before.settings, command.settings, command.changed),
        replica_count=command.replica_count or before.replica_count,
        failure_domain=FailureDomain(command.failure_domain or before.failure_domain),
        locality=Locality(command.locality or before.locality),
    )
    if pool.replica_count != before.replica_count and "min_replicas" not in command.changed:
        pool = replace(pool, settings=replace(pool.settings, min_replicas=0))
    refuse_invalid(check_pool_settings(pool.settings))
    check_min_replicas(pool.settings, pool.replica_count)
    if pool.replica_count != before.replica_count and pool.unformed:
        raise RefusedError(
            Reason.CONFLICT,
            f"The replica count of pool '{pool.name}' cannot change while copysets are formed.",
            "Wait and try again. If it lasts, `curve health` names the chunkservers that are down.",
        )
    disk_class = pool.settings.disk_class
    if (
        disk_class not in ("", before.settings.disk_class)
        or pool.replica_count > before.replica_count
        or pool.failure_domain.is_wider_than(before.failure_domain)
    ):
        try:
            choose_domain(state.disks_for(pool), pool.replica_count, pool.failure_domain)
        except ImpossiblePlacementError as error:
            if disk_class:
                message = f"With the disk class '{disk_class}', {error}"
                raise RefusedError(Reason.NO_PLACEMENT, message, CLASS_REMEDY) from None
            remedy = "Add chunkservers first, or ask for a narrower failure domain."
            raise RefusedError(Reason.NO_PLACEMENT, str(error), remedy) from None
    return pool


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class DeletePool(Command[DeletedPool]):
    request_id: bytes
    at_ms: int
    name: str


@handles(DeletePool, NOTHING, fates.POOLS, lambda _, c: Text("pool.delete", c.name))
def delete_pool(state: MetaState, command: DeletePool) -> DeletedPool:
    """It does not wait for any copyset, so that a pool without majorities can be deleted too."""
    pool = _need_pool(state, command.name)
    ids = state.snapshots.of_pool(pool.pool_id)
    for volume in state.in_table_order(ids):
        if obstacle := _obstacle(state, volume):
            what, remedy = obstacle
            raise RefusedError(Reason.CONFLICT, f"Pool '{pool.name}' still has {what}.", remedy)
    for volume in list(state.in_table_order(ids)):
        if load := state.transfers.loads.get(volume.volume_id):
            transfers.end(state, load, TransferState.CANCELLED, command.at_ms)
    state.drop_pool(pool)
    deleted = state.deleted_pools[pool.pool_id] = DeletedPool(pool.pool_id, pool.name)
    state.next_version()
    return deleted


def _obstacle(state: MetaState, volume: Volume) -> tuple[str, str] | None:
    """What the record is to a user and how to remove it, or None if it can go with the pool."""
    example = f"such as '{volume.name}'"
    if volume.is_plain:
        return f"volumes, {example}", "Delete them first. See: curve volume list"
    if volume.is_listed_snapshot:
        return f"snapshots, {example}", "Delete them first. See: curve snapshot list"
    if volume.trashed:
        return f"volumes in its trash, {example}", "Purge them first. See: curve trash list"
    if readers := state.transfers.of(volume.volume_id):
        return f"data that is copied to '{readers[0].name}'", "Wait for it. See: curve task list"
    return None


def _need_pool(state: MetaState, name: str) -> Pool:
    pool = state.pool_of_name(name)
    if pool is None:
        raise RefusedError(Reason.NOT_FOUND, f"There is no pool '{name}'.", "See: curve pool list")
    return pool
