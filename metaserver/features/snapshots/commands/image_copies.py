"""Copies of a snapshot that has many clones, which spread those clones over the pool.

A clone has the placement of its snapshot, so all clones of one image would read and write on the
same few disks. The leader therefore copies a popular snapshot into a hidden volume with another
placement, and takes a hidden snapshot of that. New clones branch from the least used of these equal
snapshots. This file has the command and the policy.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, replace

from metaserver.domain import fates
from metaserver.domain.command import QUIET, Command, handles
from metaserver.domain.log_version import LOG_0_2, since
from metaserver.domain.reach import reached_copysets
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.domain.touches import SNAPSHOT_ID
from metaserver.features.volumes.commands.lifecycle import new_relative
from metaserver.features.volumes.records import Volume, check_intact, facts_of

CLONES_PER_PLACEMENT = 32  # with so many on each placement, the snapshot gets another copy
COPIES_MAX = 63
# The chunkservers do not store placements, so a restore of the metadata must be able to try all.
COPY_PLACEMENTS = range(1 << 40, (1 << 40) + 1024)


def placements_of(state: MetaState, snapshot: Volume) -> list[Volume]:
    """The snapshot, and then its finished copies in order of id."""
    ids = sorted(state.snapshots.find(By.COPY_OF, snapshot.volume_id))
    copies = (copy for i in ids if (copy := state.volumes[i]).moves == snapshot.moves)
    return [
        snapshot,
        *(c for c in copies if c.snapshot and not (c.is_pending or _is_spoiled(c))),
    ]


def _is_spoiled(copy: Volume) -> bool:
    return facts_of(copy).damaged or bool(copy.lost_at_ms)


def load_of(state: MetaState, snapshot: Volume) -> int:
    """How many volumes read from this snapshot's layer."""
    return state.lineage.child_count(snapshot.volume_id)


def least_used(state: MetaState, snapshot: Volume) -> Volume:
    return min(placements_of(state, snapshot), key=lambda each: load_of(state, each))


def is_crowded(state: MetaState, snapshot: Volume) -> bool:
    """Whether every placement of the snapshot has its full number of clones."""
    return (
        snapshot.snapshot is not None
        and not (snapshot.copy_of or snapshot.snapshot.damaged)
        and load_of(state, least_used(state, snapshot)) >= CLONES_PER_PLACEMENT
    )


def copies_max(state: MetaState, snapshot: Volume) -> int:
    """A further copy gains nothing once the placements can cover all stores of the pool."""
    pool = state.pools[snapshot.pool_id]
    stores = {store for copyset in state.copysets_of(pool) for store in copyset.replicas}
    return min(COPIES_MAX, -(-len(stores) // pool.replica_count) - 1)


def is_needed(state: MetaState, copy: Volume) -> bool:
    """Whether a finished copy must stay. An unused copy goes once another placement is at most half
    full.
    """
    original = state.volumes.get(copy.copy_of)
    if original is None or original.moves != copy.moves or _is_spoiled(copy):
        return False
    others = (each for each in placements_of(state, original) if each.volume_id != copy.volume_id)
    return load_of(state, copy) > 0 or all(
        2 * load_of(state, each) > CLONES_PER_PLACEMENT for each in others
    )


def stores_of(state: MetaState, volume: Volume) -> Counter[bytes]:
    """How many of the volume's copysets each store holds."""
    return Counter(store for c in reached_copysets(state, volume) for store in c.replicas)


def placed(state: MetaState, snapshot: Volume, placement_id: int) -> Volume:
    """The snapshot as it would lie with another placement, over the pool as it is now."""
    count = state.pools[snapshot.pool_id].usable_count
    return replace(snapshot, placement_id=placement_id, copyset_count=count)


def best_placement(state: MetaState, snapshot: Volume, candidates: Iterable[int]) -> int:
    """The candidate whose stores have the fewest replicas of the snapshot and its copies."""
    taken: Counter[bytes] = Counter()
    for each in placements_of(state, snapshot):
        taken.update(stores_of(state, each))

    def overlap(placement_id: int) -> int:
        stores = stores_of(state, placed(state, snapshot, placement_id))
        return sum(count * taken[store] for store, count in stores.items())

    return min(candidates, key=overlap)


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class BeginImageCopy(Command[Volume]):
    """Creates the hidden volume into which the leader copies a snapshot that has many clones."""

    at_ms: int
    snapshot_id: int
    placement_id: int
    request_id: bytes = b""


@handles(BeginImageCopy, SNAPSHOT_ID, fates.LAYERS_READ, QUIET)
def begin_image_copy(state: MetaState, command: BeginImageCopy) -> Volume:
    snapshot = state.need_volume("", command.snapshot_id)
    check_intact(snapshot)
    if snapshot.snapshot is None or snapshot.copy_of:
        raise RefusedError(Reason.INVALID, f"'{snapshot.name}' is not an original snapshot.")
    copy = new_relative(state, placed(state, snapshot, command.placement_id), command.at_ms)
    copy = replace(copy, name=f".copy-{copy.volume_id}", hidden=True, copy_of=snapshot.volume_id)
    state.put_volume(copy)
    return copy
