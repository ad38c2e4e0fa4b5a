"""The commands that register, drain and remove chunkservers, and record what is heard of them.

Invariant: a removed chunkserver never comes back (R1), and holds replicas only if they were lost
with it.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace

from curve_py.base.types import uuid_text
from curve_py.parsing.sizes import format_size
from metaserver.domain import fates
from metaserver.domain.command import QUIET, Command, handles
from metaserver.domain.event_texts import Text, store_names
from metaserver.domain.log_version import LOG_0_2, LOG_0_3, since
from metaserver.domain.placement import choose_domain, count_domains
from metaserver.domain.results import Done, Reason, RefusedError
from metaserver.domain.state import MetaState
from metaserver.domain.touches import NOTHING
from metaserver.features.chunkservers.records import (
    Chunkserver,
    ChunkserverLife,
    Silence,
    StoreMark,
)
from metaserver.features.pools.records import Copyset, FailureDomain, Pool


@since(LOG_0_3, "shared_disk")
@dataclass(frozen=True, slots=True)
class RegisterChunkserver(Command[Chunkserver]):
    store_id: bytes
    data_address: str
    admin_address: str
    http_address: str
    zone: str
    server: str
    capacity_bytes: int
    at_ms: int
    request_id: bytes = b""
    shared_disk: str = ""


def _registered(_: MetaState, command: RegisterChunkserver) -> Text:
    name = f"{command.data_address} on {command.server}"
    return Text("chunkserver.register", name, format_size(command.capacity_bytes))


@handles(RegisterChunkserver, NOTHING, fates.REPORTED, _registered, asked=True)
def register_chunkserver(state: MetaState, command: RegisterChunkserver) -> Chunkserver:
    known = state.chunkservers.get(command.store_id)
    if known is not None and known.is_removed:
        raise RefusedError(
            Reason.FENCED,
            f"The chunkserver {uuid_text(command.store_id)} was removed from the cluster.",
            "Make a new store: a removed one is never let in again.",
        )
    if known is None and len(command.store_id) != 16:
        raise RefusedError(Reason.INVALID, "A store id has 16 bytes.")
    chunkserver = Chunkserver(
        store_id=command.store_id,
        data_address=command.data_address,
        admin_address=command.admin_address,
        http_address=command.http_address,
        zone=command.zone,
        server=command.server,
        capacity_bytes=command.capacity_bytes,
        registered_at_ms=known.registered_at_ms if known else command.at_ms,
        life=known.life if known else ChunkserverLife.IN_SERVICE,
        disk_class=known.disk_class if known else "",
        maintenance_until_ms=known.maintenance_until_ms if known else 0,
        shared_disk=command.shared_disk,
    )
    if chunkserver != known:
        state.chunkservers[command.store_id] = chunkserver
        state.counters.topology_version = state.next_version()
        state.changes.topology = True
    return chunkserver


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class SetDiskClass(Command[Done]):
    store_ids: tuple[bytes, ...]
    disk_class: str
    request_id: bytes = b""


def _classified(state: MetaState, command: SetDiskClass) -> Text:
    return Text("chunkserver.class", store_names(state, *command.store_ids), command.disk_class)


@handles(SetDiskClass, NOTHING, fates.REPORTED, _classified)
def set_disk_class(state: MetaState, command: SetDiskClass) -> Done:
    known = filter(None, map(state.chunkservers.get, command.store_ids))
    changed = [store for store in known if store.disk_class != command.disk_class]
    for store in changed:
        state.chunkservers[store.store_id] = replace(store, disk_class=command.disk_class)
        state.next_version()
    return Done(changed=bool(changed))


@dataclass(frozen=True, slots=True)
class DrainChunkserver(Command[Chunkserver]):
    """Begins to empty it, or with `drain` false takes that back."""

    request_id: bytes
    store_id: bytes
    drain: bool


def _drained(state: MetaState, command: DrainChunkserver) -> Text:
    action = "chunkserver.drain" if command.drain else "chunkserver.undrain"
    return Text(action, store_names(state, command.store_id))


@handles(DrainChunkserver, NOTHING, fates.SERVERS, _drained)
def drain_chunkserver(state: MetaState, command: DrainChunkserver) -> Chunkserver:
    chunkserver = need_chunkserver(state, command.store_id)
    life = ChunkserverLife.DRAINING if command.drain else ChunkserverLife.IN_SERVICE
    if chunkserver.life is life:
        return chunkserver
    if command.drain:
        _check_others_suffice(state, chunkserver)
    return _set_life(state, chunkserver, life)


def _pools_on(state: MetaState, chunkserver: Chunkserver) -> list[Pool]:
    held = {c.copyset_id >> 32 for c in state.copysets.values() if _holds(state, chunkserver, c)}
    return sorted((state.pools[i] for i in sorted(held)), key=lambda p: -p.replica_count)


def domains_after_drain(
    state: MetaState, chunkserver: Chunkserver
) -> Iterator[tuple[Pool, int, FailureDomain]]:
    """The pools that have too few failure domains without it: how many are left, and the widest
    level that is enough. The leader asks before it proposes, because older logs have such drains.
    """
    for pool in _pools_on(state, chunkserver):
        others = [disk for disk in state.disks_for(pool) if disk.store_id != chunkserver.store_id]
        left = count_domains(others, pool.failure_domain)
        # With fewer disks than replicas, the command refuses the drain.
        if left < pool.replica_count <= count_domains(others, FailureDomain.CHUNKSERVER):
            yield pool, left, choose_domain(others, pool.replica_count, None)


def drain_risk(state: MetaState, chunkserver: Chunkserver) -> str:
    """A sentence if its drain would take a failure domain from a pool that needs it."""
    for pool, left, _ in domains_after_drain(state, chunkserver):
        level = pool.failure_domain
        if left < count_domains(state.disks_for(pool), level):
            return (
                f"Pool '{pool.name}' keeps its {pool.replica_count} replicas in different "
                f"{level}s, and only {left} would be left. After this drain, the loss of one "
                f"{level} could stop I/O and lose writes."
            )
    return ""


def _check_others_suffice(state: MetaState, chunkserver: Chunkserver) -> None:
    """Without it there must be a disk for each replica of a copyset."""
    for pool in _pools_on(state, chunkserver):
        staying = [disk for disk in state.disks_for(pool) if disk.store_id != chunkserver.store_id]
        others = count_domains(staying, FailureDomain.CHUNKSERVER)
        if others < pool.replica_count:
            disk_class = pool.settings.disk_class
            of_class = f" of class '{disk_class}'" if disk_class else ""
            raise RefusedError(
                Reason.CONFLICT,
                f"Copysets have {pool.replica_count} replicas, and without this chunkserver only "
                f"{others}{of_class} are in service.",
                f"Add a chunkserver{of_class} first.",
            )


@dataclass(frozen=True, slots=True)
class RemoveChunkserver(Command[Chunkserver]):
    """For good. Refused while it holds or is to get a replica, unless its data is lost."""

    request_id: bytes
    store_id: bytes
    lost: bool = False


def _removed(state: MetaState, command: RemoveChunkserver) -> Text:
    name = store_names(state, command.store_id)
    return Text("chunkserver.remove", name, "as lost" if command.lost else "")


@handles(RemoveChunkserver, NOTHING, fates.SERVERS, _removed)
def remove_chunkserver(state: MetaState, command: RemoveChunkserver) -> Chunkserver:
    chunkserver = state.chunkservers.get(command.store_id)
    if chunkserver is not None and chunkserver.is_removed:
        return chunkserver
    chunkserver = need_chunkserver(state, command.store_id)
    held = sum(_holds(state, chunkserver, copyset) for copyset in state.copysets.values())
    if held and not command.lost:
        raise RefusedError(
            Reason.CONFLICT,
            f"The chunkserver still holds replicas of {held} copysets.",
            "Drain it first with `curve chunkserver drain`, and wait until it is empty "
            "(`curve task list`). If its data is gone for good: "
            "curve chunkserver remove --lost.",
        )
    chunkserver = replace(chunkserver, maintenance_until_ms=0)
    removed = _set_life(state, chunkserver, ChunkserverLife.REMOVED)
    state.silences.pop(command.store_id, None)
    state.marks.pop(command.store_id, None)
    state.counters.topology_version = state.counters.version  # it leaves the tables of peers
    return removed


@dataclass(frozen=True, slots=True)
class NoteSilences(Command[Done]):
    """So that the next leader goes on counting. With 0 ms the chunkserver was heard again."""

    silences: tuple[Silence, ...]
    request_id: bytes = b""


@handles(NoteSilences, NOTHING, fates.REPORTED, QUIET)
def note_silences(state: MetaState, command: NoteSilences) -> Done:
    before = dict(state.silences)
    for silence in command.silences:
        chunkserver = state.chunkservers.get(silence.store_id)
        if not silence.silent_ms:
            state.silences.pop(silence.store_id, None)
        elif chunkserver is not None and not chunkserver.is_removed:
            state.silences[silence.store_id] = silence
    if state.silences == before:
        return Done(changed=False)
    state.next_version()
    return Done(changed=True)


@since(LOG_0_3)
@dataclass(frozen=True, slots=True)
class NoteMarks(Command[Done]):
    """Replaces the marks of these stores, so that later leaders can show them (R19)."""

    marks: tuple[StoreMark, ...]
    request_id: bytes = b""


@handles(NoteMarks, NOTHING, fates.REPORTED, QUIET)
def note_marks(state: MetaState, command: NoteMarks) -> Done:
    for mark in command.marks:
        chunkserver = state.chunkservers.get(mark.store_id)
        if chunkserver is not None and not chunkserver.is_removed:
            state.marks[mark.store_id] = mark
    return Done(changed=True)


def _holds(state: MetaState, chunkserver: Chunkserver, copyset: Copyset) -> bool:
    move = state.moves.get(copyset.copyset_id)
    return chunkserver.store_id in copyset.replicas or (
        move is not None and move.target == chunkserver.store_id
    )


def need_chunkserver(state: MetaState, store_id: bytes) -> Chunkserver:
    chunkserver = state.chunkservers.get(store_id)
    if chunkserver is None:
        raise RefusedError(
            Reason.NOT_FOUND,
            f"There is no chunkserver {uuid_text(store_id) if len(store_id) == 16 else ''}.",
            "See: curve chunkserver list",
        )
    if chunkserver.is_removed:
        raise RefusedError(
            Reason.CONFLICT, f"The chunkserver {uuid_text(store_id)} was removed from the cluster."
        )
    return chunkserver


def _set_life(state: MetaState, chunkserver: Chunkserver, life: ChunkserverLife) -> Chunkserver:
    changed = replace(chunkserver, life=life)
    state.chunkservers[chunkserver.store_id] = changed
    state.next_version()
    state.changes.topology = True
    return changed
