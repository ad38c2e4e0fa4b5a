"""Refuses what would add to a project or pool that has reached its quota of used space.

The replicator asks here before it proposes any command. Writes are never refused, and between two
admissions they can add at most the volumes' sizes. The used space therefore stays below the quota
plus those sizes, plus what is written while the leader counts and decides.

Some commands always pass. A rollback replaces what the volume has written, so it adds nothing.
Mirrors, moves and image copies keep a bounded number of snapshots, and can release an old one only
after the next. The leader's own flattening keeps a chain usable. A repair runs only after a
snapshot, and a volume that cannot be mounted cannot free any space, so a few such snapshots pass.
Each can add its volume's size to the bound. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

from curve_py.base import clock
from curve_py.base.types import volume_uuid
from curve_py.errors import NoSpaceError
from curve_py.parsing.sizes import format_size
from curve_py.rules import repairs
from metaserver.domain import mirrors, quotas, schedules
from metaserver.domain.command import Command
from metaserver.domain.projects import project_of
from metaserver.domain.quotas import Addition, Tenant, UsedQuotaError
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.clones.commands.clones import CloneVolume
from metaserver.features.clones.commands.loads import LoadVolume
from metaserver.features.mirrors.commands.drills import DrillMirror
from metaserver.features.mirrors.commands.rounds import PrepareStandby
from metaserver.features.pool_moves.commands import MoveVolume
from metaserver.features.pools.records import Pool
from metaserver.features.projects.usage import Count, UsageMeter, key_of
from metaserver.features.shares.commands.shares import CreateShare
from metaserver.features.snapshots.commands.flattening import FlattenVolume
from metaserver.features.snapshots.commands.snapshots import BeginSnapshots
from metaserver.features.trash.commands import RestoreVolume
from metaserver.features.volumes.commands.lifecycle import CreateVolume, ResizeVolume
from metaserver.features.volumes.commands.renaming import RenameVolume
from metaserver.features.volumes.records import Volume
from metaserver.service.replicator import Replicator

# A client gives up one try before a slow count ends. Such a count also serves requests that arrive
# shortly after it, because each new try would otherwise need a new count.
_SLOW_SECONDS = 0.5
_SLOW_KEPT_SECONDS_MAX = 10.0
_FAR_KEPT_SECONDS = 60.0


class _Demand(NamedTuple):
    addition: Addition  # its size is how much more the tenants can come to use
    volume: Volume | None = None  # if it exists
    replaces_snapshot: bool = False  # the volume's only one


class UsedQuotas:
    """One per process."""

    def __init__(self, replicator: Replicator, usage: UsageMeter) -> None:
        self._replicator = replicator
        self._usage = usage
        self._count: Count | None = None  # on which the last admission relied
        self._names: set[str] = set()  # that were admitted on it
        # By tenant, the bytes admitted on that count, and on the one before: it may have begun
        # before those commands were applied.
        self._admitted: Counter[int | str] = Counter()
        self._admitted_before: Counter[int | str] = Counter()

    async def admit(self, command: Command[object]) -> None:
        """Raises UsedQuotaError, or another CurveError if there is no count in time."""
        state, asked_at = self._replicator.state, clock.monotonic()
        limited = [
            (tenant, demand)
            for demand in _demands(state, command)
            for tenant in quotas.tenants_of(state, demand.addition)
            if tenant.settings.used_quota_bytes
        ]
        if not limited:
            return

        def is_fresh(count: Count) -> bool:
            self._turn_to(count)
            if count.began >= asked_at or all(self._is_far(count, *each) for each in limited):
                return True
            kept_seconds = min(2 * count.seconds, _SLOW_KEPT_SECONDS_MAX)
            return (
                count.seconds > _SLOW_SECONDS
                and asked_at < count.ended + kept_seconds
                and self._names.isdisjoint(demand.addition.name for _, demand in limited)
            )

        count = await self._usage.count_that(is_fresh)
        errors: dict[int, NoSpaceError] = {}
        for tenant, demand in limited:
            if error := _refusal(state, count, tenant, demand):
                errors.setdefault(demand.volume.volume_id if demand.volume else 0, error)
        if errors:
            raise UsedQuotaError(errors)
        for tenant, demand in limited:
            self._names.add(demand.addition.name)
            self._admitted[key_of(tenant)] += demand.addition.size_bytes
            self._admitted[key_of(tenant)] += _brought_bytes(state, count, tenant, demand)

    def _turn_to(self, count: Count) -> None:
        if count is not self._count:
            self._count, self._names = count, set()
            self._admitted_before, self._admitted = self._admitted, Counter()

    def _is_far(self, count: Count, tenant: Tenant, demand: _Demand) -> bool:
        """Whether the tenant is below its quota even if it has written all that it could."""
        if not count.is_complete or clock.monotonic() > count.began + _FAR_KEPT_SECONDS:
            return False
        if _arrives(self._replicator.state, tenant, demand):
            return False
        key = key_of(tenant)
        growth_bytes = count.provisioned[key] + self._admitted[key] + self._admitted_before[key]
        return (count.used_bytes(tenant) or 0) + growth_bytes < tenant.settings.used_quota_bytes


def _arrives(state: MetaState, tenant: Tenant, demand: _Demand) -> bool:
    """Whether the volume exists, and is new to the tenant."""
    if demand.volume is None:
        return False
    if isinstance(tenant, Pool):
        return tenant.pool_id != demand.volume.pool_id
    project = project_of(state, demand.volume.name)
    return project is None or project.name != tenant.name


def _brought_bytes(state: MetaState, count: Count, tenant: Tenant, demand: _Demand) -> int:
    space = count.owners.get(demand.volume.data_id) if demand.volume else None
    return space.total_bytes if space and _arrives(state, tenant, demand) else 0


def _replaced_bytes(count: Count, demand: _Demand) -> int:
    """Data that must not keep a volume in the trash, or a schedule from ever running again."""
    if demand.volume is None or (space := count.owners.get(demand.volume.data_id)) is None:
        return 0
    if demand.volume.trashed:  # its later writes overwrite this
        return space.head_bytes
    if demand.replaces_snapshot and not space.shared_bytes:
        return max(0, space.total_bytes - space.live_bytes)
    return 0


def _replaces_snapshot(state: MetaState, volume: Volume, schedule_name: str) -> bool:
    """Retention keeps a schedule's newest snapshot, so only the next run can free its space."""
    schedule = volume.schedule(schedule_name)
    if schedule is None or len(state.snapshots.find(By.VOLUME_ID, volume.volume_id)) != 1:
        return False
    own = schedules.snapshots_by(state, volume.volume_id, schedule)
    return any(schedules.is_outlived(schedule, each, clock.now_ms()) for each in own)


def _is_for_repair(state: MetaState, volume: Volume, snapshot_name: str) -> bool:
    """A user can request any number of repairs, so the snapshots of earlier ones count too."""
    if not (state.cluster and snapshot_name.startswith(repairs.SNAPSHOT_PREFIX)):
        return False
    uuid = volume_uuid(state.cluster.cluster_id, volume.volume_id)
    repair = repairs.repair_of(dict(volume.labels), uuid)
    names = (state.volumes[i].name for i in state.snapshots.find(By.VOLUME_ID, volume.volume_id))
    taken = sum(f"@{repairs.SNAPSHOT_PREFIX}" in name for name in names)
    return repair is not None and repair.is_open and taken < repairs.RUNS_MAX


def _refusal(
    state: MetaState, count: Count, tenant: Tenant, demand: _Demand
) -> NoSpaceError | None:
    used, limit = count.used_bytes(tenant) or 0, tenant.settings.used_quota_bytes
    brought = _brought_bytes(state, count, tenant, demand)
    staying = used if brought else used - _replaced_bytes(count, demand)
    if staying < limit and staying + brought <= limit:
        return None
    message = (
        f"{quotas.kind_of(tenant).capitalize()} '{tenant.name}' has no room in its quota of "
        f"{format_size(limit)} for used space, which includes snapshots and the trash."
    )
    if brought:
        message += f" It uses {format_size(used)}, and the volume has {format_size(brought)}."
    freeing = "Purge the trash, or delete snapshots or volumes"
    return NoSpaceError(message, quotas.remedy(state, tenant, demand.addition.name, freeing))


def _demands(state: MetaState, command: Command[object]) -> Iterator[_Demand]:
    """Nothing for a command that adds nothing, or that its handler refuses for a better reason."""
    match command:
        case CreateVolume():
            yield from _new(state, command.name, command.pool_name, command.size_bytes)
        case CreateShare():
            yield from _demands(state, command.volume)
        case LoadVolume(volume=wanted):  # the base and the volume above it can both fill up
            size_bytes = 2 * max(wanted.size_bytes, command.content.size_bytes)
            yield from _new(state, wanted.name, wanted.pool_name, size_bytes)
        case CloneVolume():
            if source := state.find_volume(command.source_name, command.source_id):
                pool_name = command.pool_name or state.pools[source.pool_id].name
                size_bytes = 2 * max(command.size_bytes, source.size_bytes)
                yield from _new(state, command.name, pool_name, size_bytes)
        case DrillMirror():
            for member in mirrors.members(state, command.name).values():
                pool_name = state.pools[member.pool_id].name
                yield from _new(state, member.name + command.suffix, pool_name, member.size_bytes)
        case PrepareStandby(volume=wanted) if mirror := state.mirrors.get(command.name):
            if standby := mirrors.members(state, mirror.name).get(command.key):
                yield from _larger(state, standby, wanted.size_bytes)
            elif pool := state.pool_of_name(mirror.pool_name):
                yield _Demand(Addition(wanted.name, pool, wanted.size_bytes))
        case ResizeVolume() if volume := state.find_volume(command.name, command.volume_id):
            yield from _larger(state, volume, command.size_bytes)
        case BeginSnapshots(hidden=False, token=0):
            for new in command.snapshots:
                volume = state.find_volume(new.volume_name, new.volume_id)
                if volume is None or state.find_volume(f"{volume.name}@{new.name}", 0):
                    continue
                if not _is_for_repair(state, volume, new.name):
                    replaces = _replaces_snapshot(state, volume, command.schedule)
                    yield _Demand(quotas.growth(state, volume, volume.size_bytes), volume, replaces)
        case FlattenVolume() if command.request_id:
            clone = state.find_volume(command.name, command.volume_id)
            if clone and clone.source_id and not clone.flattening:
                yield _Demand(quotas.growth(state, clone, clone.size_bytes), clone)
        case RestoreVolume():
            ids = state.snapshots.find(By.TRASH_NAME, command.name) if command.name else ()
            for volume_id in state.trash.keys() & (ids or [command.volume_id]):
                volume = state.volumes[volume_id]
                addition = quotas.growth(state, volume, volume.size_bytes)
                yield _Demand(addition._replace(name=command.new_name or volume.name), volume)
        case RenameVolume() if volume := state.find_volume(command.name, command.volume_id):
            pool = state.pools[volume.pool_id]
            yield _Demand(Addition(command.new_name, pool, volume.size_bytes, 1, volume), volume)
        case MoveVolume() if volume := state.find_volume(command.name, command.volume_id):
            pool = state.pool_of_name(command.pool_name)
            if pool and volume.volume_id not in state.transfers.moves:
                yield _Demand(Addition(volume.name, pool, volume.size_bytes, 1, volume), volume)


def _new(state: MetaState, name: str, pool_name: str, size_bytes: int) -> Iterator[_Demand]:
    if (pool := state.pool_of_name(pool_name)) and not state.find_volume(name, 0):
        yield _Demand(Addition(name, pool, size_bytes))


def _larger(state: MetaState, volume: Volume, size_bytes: int) -> Iterator[_Demand]:
    if size_bytes > volume.size_bytes:
        yield _Demand(quotas.growth(state, volume, size_bytes - volume.size_bytes), volume)
