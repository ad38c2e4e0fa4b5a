"""Decides which data id is a volume's, where a move between pools has left several (R27).

The lowest one that is not deleted is the volume: a move deletes the old side before any client can
write the new one, and a cancelled copy is deleted before its volume. A snapshot is on the side of
its volume. The rest of the restore gets a survey that shows only these sides, under plain ids.
Pure, any thread.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import replace

from metaserver.domain.state import MetaState
from metaserver.domain.survey import NEW_LAYER_BIT, Contents, SeenLayer, Survey
from metaserver.features.volumes.records import MOVES_MAX, data_id, moves_in, plain_id

_FOREIGN_LAYER_BIT = NEW_LAYER_BIT << 1  # keeps a layer of another side from naming a volume


class Sides(Survey):
    """`stored` is the survey as the chunkservers gave it."""

    def __init__(self, backup: MetaState, stored: Survey) -> None:
        self.stored = stored
        self._moves = _choose(backup, stored)  # by plain id; without those that are 0
        contents = {i: self._plain(each) for i, each in stored.contents.items()}
        super().__init__(stored.stores, contents)

    def data_id(self, volume_id: int) -> int:
        return data_id(volume_id, self._moves.get(volume_id, 0))

    def is_deleted(self, volume_id: int) -> bool:
        return volume_id in self.pruned_ids or self.stored.is_deleted(self.data_id(volume_id))

    def is_chosen(self, stored_id: int) -> bool:
        return stored_id == self.data_id(plain_id(stored_id))

    def _plain(self, contents: Contents) -> Contents:
        horizon = contents.horizon
        closed_id = max(plain_id(horizon.closed_through_id), horizon.listed_through_id)
        layers = map(self._plain_layer, contents.layers.values())
        return Contents(
            fences={plain_id(i): each for i, each in contents.fences.items() if self.is_chosen(i)},
            deleted=tuple(ids for ids in contents.deleted if not moves_in(ids[1])),
            layers={each.layer_id: each for each in layers},
            chunks={self._layer_id(i): each for i, each in contents.chunks.items()},
            enrolled=frozenset(map(plain_id, filter(self.is_chosen, contents.enrolled))),
            horizon=replace(horizon, closed_through_id=closed_id),
        )

    def _plain_layer(self, layer: SeenLayer) -> SeenLayer:
        """Clones that stayed behind read layers of the old side, and are no family of the new."""
        owner_id = layer.owner_id
        foreign_id = owner_id if moves_in(owner_id) else data_id(owner_id, MOVES_MAX)
        return replace(
            layer,
            layer_id=self._layer_id(layer.layer_id),
            parent_id=self._layer_id(layer.parent_id),
            owner_id=plain_id(owner_id) if self.is_chosen(owner_id) else foreign_id,
            name_id=plain_id(layer.name_id) if self.is_chosen(layer.name_id) else 0,
        )

    def _layer_id(self, layer_id: int) -> int:
        if layer_id >= NEW_LAYER_BIT:
            return layer_id
        return plain_id(layer_id) if self.is_chosen(layer_id) else layer_id | _FOREIGN_LAYER_BIT


def _choose(backup: MetaState, stored: Survey) -> dict[int, int]:
    chosen: dict[int, int] = defaultdict(int)
    for contents in stored.contents.values():  # for deleted volumes that have left layers
        for owner_id in (layer.owner_id for layer in contents.layers.values()):
            chosen[plain_id(owner_id)] = max(chosen[plain_id(owner_id)], moves_in(owner_id))
    known = {i: volume.moves for i, volume in backup.volumes.items()}
    alive: dict[int, int] = {}  # the lowest data id
    for stored_id in reversed(stored.volume_ids()):
        is_deleted = stored.is_deleted(stored_id) or stored_id in backup.deletions
        if not is_deleted and moves_in(stored_id) >= known.get(plain_id(stored_id), 0):
            alive[plain_id(stored_id)] = stored_id
    chosen |= known
    heads: dict[int, int] = {}  # of each snapshot that follows its volume
    for volume_id, stored_id in alive.items():
        layer, record = next(stored.layers(stored_id)), backup.volumes.get(volume_id)
        chosen[volume_id] = moves_in(stored_id)
        if layer.is_snapshot and not (record and record.hidden):  # a hidden one stays behind
            heads[volume_id] = plain_id(layer.owner_id)
    orphaned: dict[int, int] = {}  # a deleted volume was last where its newest copies are
    for volume_id, head_id in heads.items():
        if head_id not in alive:
            last = orphaned.get(head_id, known.get(head_id, 0))
            orphaned[head_id] = max(last, chosen[volume_id])
    chosen |= orphaned
    chosen |= {volume_id: chosen[head_id] for volume_id, head_id in heads.items()}
    return {volume_id: moves for volume_id, moves in chosen.items() if moves}
