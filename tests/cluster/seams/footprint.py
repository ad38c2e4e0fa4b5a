"""The space and the diffs of a volume, which a move must keep, and the parts of a pool's space.

The stores merge and free layers in the background, so each comparison of space waits until it
holds. Diffs are exact at once.
"""

from __future__ import annotations

import itertools

from cluster.seams.content import BLOCK, areas
from cluster.seams.registry import WAIT_SECONDS
from harness.wait import eventually

from curve_py.base.types import SECTOR_BYTES

_GROWTH_MAX = 1.1
_SLACK_BYTES = BLOCK
_REPORT_SLACK_BYTES = 4 * BLOCK  # schedules keep changing the stores' maps between two reports


class Footprint:
    """What a volume and its snapshots take now, in the pool that the model names."""

    def __init__(self, world, volume):
        self._world, self._volume = world, volume
        snapshots = [each for each in world.snapshots if each.volume is volume]
        pairs = itertools.pairwise([None, *snapshots])
        self._diffs = {pair: self._diff(*pair) for pair in pairs}
        used_bytes, self._is_estimate = self._space()
        # A clone that moves becomes flat. A replica that has just restarted may count too little.
        contents = (each.content for each in (volume, *snapshots))
        data_bytes = SECTOR_BYTES * len({each for c in contents for each in _sectors(c).items()})
        self._former_bytes = max(used_bytes + volume.inherited_bytes, data_bytes)
        self._written_bytes = volume.written_bytes

    def assert_is_kept(self):
        """The copy cannot follow a rollback to a deleted snapshot (decision 0042)."""
        world, volume = self._world, self._volume
        if any(each not in world.snapshots for each in volume.branch_points):
            world.note("it was rolled back to a deleted snapshot, so its space and diffs may grow")
            return
        for (base, snapshot), before in self._diffs.items():
            after, pair = self._diff(base, snapshot), f"{snapshot.name} since {base and base.name}"
            assert not after - before, f"the diff of {pair} has gained {sorted(after - before)}"
            # Only a discard of sectors that had no data leaves no trace in the copy.
            with_data = {*_sectors(snapshot.content), *(_sectors(base.content) if base else ())}
            lost = (before - after) & with_data
            assert not lost, f"the diff of {pair} has lost {sorted(lost)}"
        if self._is_estimate:
            world.note("a copyset of its old pool was not counted")
            return
        new_bytes = volume.written_bytes - self._written_bytes
        limit_bytes = int(_GROWTH_MAX * self._former_bytes) + new_bytes + _SLACK_BYTES
        used_bytes = eventually(
            lambda: self._space()[0],
            f"at most {limit_bytes} B for {volume.name}, which took {self._former_bytes} B",
            holds=lambda used_bytes: used_bytes <= limit_bytes,
            seconds=WAIT_SECONDS,
        )
        world.note(f"{len(self._diffs)} diffs are kept; it takes {used_bytes} of {limit_bytes} B")

    def _space(self):
        """Returns the bytes, and whether they may be too few."""
        space = self._world.client.pool_space(self._volume.pool.name)
        parts = (each for each in space.parts if each.volume_id == self._volume.id)
        own = (each for each in parts if each.kind in ("volume", "snapshots"))
        return sum(each.used_bytes for each in own), space.is_estimate

    def _diff(self, base, snapshot):
        """The offsets of the changed sectors, or without a base those of the allocated ones.

        After a kill, the library's `diff` could leave attachments, for which the move would wait.
        """
        changed, base_id = set(), base.id if base else 0
        with self._world.opened(snapshot.name) as handle:
            for start, end in areas(min((base or snapshot).size, snapshot.size)):
                bitmap = handle.block_status(start, end - start, changed_since=base_id)
                bits, offsets = int.from_bytes(bitmap, "little"), range(start, end, SECTOR_BYTES)
                changed.update(offset for bit, offset in enumerate(offsets) if bits >> bit & 1)
        return changed


def _sectors(content):
    """By offset, the sectors that are not zero."""
    return {
        offset + at: sector
        for offset, block in content.blocks.items()
        for at in range(0, BLOCK, SECTOR_BYTES)
        if any(sector := block[at : at + SECTOR_BYTES])
    }


def space_faults(world, pool):
    """What is wrong with the parts of a pool. It needs all servers, and no copy may be running."""
    space = world.client.pool_space(pool.name)
    if space.is_estimate:
        return [f"some copysets were not counted: {space}"]
    faults = []
    listed_bytes = sum(each.used_bytes for each in space.parts)
    if not listed_bytes == sum(space.bytes_by_kind.values()) == space.used_bytes:
        faults.append(f"the parts do not add up: {space}")
    reported = next(each.used_bytes for each in world.client.pools() if each.name == pool.name)
    if reported is None or abs(listed_bytes - reported) > _REPORT_SLACK_BYTES:
        faults.append(f"the stores report {reported} B: {space}")
    owners = {"volume": world.volumes, "trash": world.trash}
    owners["snapshots"] = world.volumes + world.trash
    for part in space.parts:
        if part.kind == "copy":
            faults.append(f"no task writes {part}")
        elif part.kind in owners and not any(
            (each.id, each.pool) == (part.volume_id, pool) for each in owners[part.kind]
        ):
            faults.append(f"the model has no owner for {part}")
    return faults
