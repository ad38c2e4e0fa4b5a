"""Decides which project pays for the space that the stores have counted in one pool.

A project pays for the layers that its volumes have written, for as long as it has such a volume, in
the trash too, or a snapshot of it. A clone therefore costs only its own writes. Once only the
layers that clones read are left of its source, each project with such a clone pays for all of them.
The copy of a volume that is moving here counts only for the pool. Deleted data that the stores are
still freeing counts for neither. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field

from curve_py.base.types import name_prefix
from metaserver.domain.layer_ports import OwnerSpace
from metaserver.domain.projects import owning_name
from metaserver.domain.state import MetaState
from metaserver.features.space.parts import owner_of
from metaserver.features.volumes.records import plain_id
from metaserver.service.passes import in_slices

Readers = Mapping[int, set[int]]  # by the id of a volume, those that were cloned from it


@dataclass(slots=True)
class Charges:
    pool_bytes: int = 0
    by_prefix: Counter[str] = field(default_factory=Counter)  # the project need not exist


async def readers_of(state: MetaState) -> Readers:
    """The volumes on both sides may be deleted."""
    readers: dict[int, set[int]] = defaultdict(set)
    async for layer in in_slices(state.lineage.layers.values()):
        parent = state.lineage.layers.get(layer.parent_id)
        if parent and parent.volume_id != layer.volume_id:
            readers[plain_id(parent.volume_id)].add(plain_id(layer.volume_id))
    return readers


async def charges_of(
    state: MetaState, pool_id: int, owners: Mapping[int, OwnerSpace], readers: Readers
) -> Charges:
    prefixes: dict[int, str] = {}  # by owner, of those that have a record
    snapshotted: set[int] = set()
    async for volume_id in in_slices(state.snapshots.of_pool(pool_id)):
        if (record := state.volumes.get(volume_id)) is None:
            continue
        owner_id = owner_of(record)
        if record.snapshot:
            snapshotted.add(owner_id)
        moving = state.transfers.moves.get(plain_id(owner_id))
        if moving and moving.move and moving.move.target_id == owner_id:
            prefixes[owner_id] = ""
        elif not record.hidden or owner_id not in prefixes:
            served = state.volumes.get(record.copy_of, record)
            prefixes[owner_id] = name_prefix(owning_name(state, served))
    living = {plain_id(owner_id): prefix for owner_id, prefix in prefixes.items()}
    charges = Charges()
    async for owner_id, space in in_slices(owners.items()):
        if owner_id not in prefixes:
            payers, size_bytes = _heirs(plain_id(owner_id), readers, living), space.shared_bytes
        elif owner_id in snapshotted or space.shared_bytes:
            payers, size_bytes = {prefixes[owner_id]}, space.total_bytes
        else:
            payers, size_bytes = {prefixes[owner_id]}, min(space.live_bytes, space.total_bytes)
        charges.pool_bytes += size_bytes
        for prefix in payers:
            charges.by_prefix[prefix] += size_bytes
    return charges


def _heirs(volume_id: int, readers: Readers, living: Mapping[int, str]) -> set[str]:
    """The prefixes of the nearest clones that are not deleted too."""
    heirs, seen, to_visit = set(), {volume_id}, [volume_id]
    while to_visit:
        for clone_id in readers.get(to_visit.pop(), set()) - seen:
            seen.add(clone_id)
            if clone_id in living:
                heirs.add(living[clone_id])
            else:
                to_visit.append(clone_id)
    return heirs
