"""Applies the moves between pools that the copysets show, and gives up the unfinished ones (R27).

sides.py has chosen each volume's side. Invariant: another side is deleted only if the stores prove
that no client has written it last. Pure, any thread.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Set
from dataclasses import replace

from metaserver.domain import pool_moves
from metaserver.domain.reach import reached_copysets
from metaserver.domain.state import MetaState
from metaserver.features.restore.reconciling.layouts import Footprint, possible_counts
from metaserver.features.restore.reconciling.sides import Sides
from metaserver.features.restore.records import Difference
from metaserver.features.transfers.records import Transfer, TransferState
from metaserver.features.volumes.records import Deletion, Volume, moves_in, plain_id

_AGAIN = "If the move had not finished, start the missing chunkservers and restore again."


def forget_targets(state: MetaState) -> None:
    """The stores decide what becomes of the data that the backup's moves have copied."""
    for transfer in state.transfers.moves.values():
        if not transfer.has_switched:
            move = pool_moves.move_of(transfer)
            for hidden in (state.volumes[move.target_id], *pool_moves.twins_of(state, move)):
                state.drop_volume(hidden)


class MovedVolumes:
    """Changes the state in place, once. The state has all pools by then."""

    def __init__(self, state: MetaState, sides: Sides, unread: Set[int], at_ms: int) -> None:
        self._state, self._sides, self._unread, self._at_ms = state, sides, unread, at_ms
        self.left: list[Volume] = []  # the backup's records of the volumes that have moved since

    def run(self) -> Iterator[Difference]:
        state, sides = self._state, self._sides
        families: dict[int, list[Volume]] = defaultdict(list)
        for volume in state.volumes.values():
            if volume.data_id != sides.data_id(volume.volume_id):
                families[(volume.snapshot or volume).volume_id].append(volume)
        stored: dict[int, list[int]] = defaultdict(list)  # also snapshots that the backup lacks
        for volume_id in sides.volume_ids() if families else ():
            layer = next(sides.layers(volume_id), None)
            stored[layer.owner_id if layer and layer.is_snapshot else volume_id].append(volume_id)
        for head_id, family in families.items():
            yield from self._move(head_id, family, stored[head_id])
        yield from self._delete_other_sides()
        for transfer in list(state.transfers.moves.values()):
            self._end(transfer)

    def _move(self, head_id: int, family: list[Volume], stored: list[int]) -> Iterator[Difference]:
        """A record that was deleted since moves too, because newer snapshots take its layout."""
        state, sides = self._state, self._sides
        ids = [*(each.volume_id for each in family if sides.traces(each.volume_id)), *stored]
        sides.pruned_ids.update({each.volume_id for each in family}.difference(ids))
        if not ids:
            return
        pool = state.pools[sides.pool_of(ids[0])]
        count = Footprint(sides, ids, possible_counts(pool, self._at_ms)).copyset_count
        for volume in family:
            self.left.append(volume)
            place = replace(
                volume,
                pool_id=pool.pool_id,
                placement_id=head_id,
                copyset_count=count,
                moves=moves_in(sides.data_id(volume.volume_id)),
            )
            state.put_volume(volume.moved_to(place))
            if volume.snapshot or sides.is_deleted(volume.volume_id):
                continue
            text = f"Volume '{volume.name}' was moved to pool '{pool.name}'."
            is_read = self._unread.isdisjoint(c.copyset_id for c in reached_copysets(state, volume))
            if is_read or sides.stored.is_deleted(volume.data_id):
                yield Difference("volume_moved", volume.name, text)
            else:
                text += " Its old pool does not answer, so the copy may be incomplete."
                yield Difference("move_uncertain", volume.name, text, _AGAIN)

    def _delete_other_sides(self) -> Iterator[Difference]:
        """A copyset that does not answer may have deleted the side that was chosen."""
        state, sides = self._state, self._sides
        for stored_id in (i for i in sides.stored.volume_ids() if not sides.is_chosen(i)):
            volume = state.volumes.get(plain_id(stored_id))
            is_later = stored_id > sides.data_id(plain_id(stored_id))
            is_deleted = sides.stored.is_deleted(stored_id) or stored_id in state.deletions
            if is_deleted or not (self._unread and is_later):
                pool_id = sides.stored.pool_of(stored_id)
                state.put_deletion(Deletion(stored_id, pool_id, str(plain_id(stored_id))))
            elif volume and not volume.snapshot:
                text = f"A move of '{volume.name}' is given up. Its copy stays on the chunkservers."
                remedy = "If the volume cannot be read, restore again with all chunkservers."
                yield Difference("move_uncertain", volume.name, text, remedy)

    def _end(self, transfer: Transfer) -> None:
        target_id = pool_moves.move_of(transfer).target_id
        is_done = self._sides.data_id(transfer.volume_id) >= target_id
        how = TransferState.DONE if is_done else TransferState.CANCELLED
        self._state.put_transfer(replace(transfer, state=how, ended_at_ms=self._at_ms))


def count_moves(state: MetaState, sides: Sides) -> None:
    """No later move may take a data id of which a copyset has a record."""
    used = set(filter(moves_in, sides.stored.volume_ids()))
    for contents in sides.stored.contents.values():
        for first, last in (ids for ids in contents.deleted if moves_in(ids[0])):
            used.update(range(first, last + 1))
    for stored_id in sorted(used):
        volume = state.volumes.get(plain_id(stored_id))
        if volume and not volume.snapshot and volume.last_move < moves_in(stored_id):
            state.put_volume(replace(volume, moves_tried=moves_in(stored_id)))
