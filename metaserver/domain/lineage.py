"""The tree of layers, as the metaserver expects the copysets to have it.

A snapshot is the parent of its volume, and of its clones. The metaserver keeps this tree to limit
the length of a chain, and to count the clones that read from one snapshot. It follows the rule of
the chunkservers: the layer of a deleted snapshot is merged with its only child, but stays as long
as it has several children. A volume without a parent has no record here. Part of the replicated
state (R16). Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from metaserver.domain.acyclic import untrack
from metaserver.features.snapshots.records import Layer


class Lineage:
    def __init__(self) -> None:
        self.layers: dict[int, Layer] = {}
        # Derived, by parent. Most layers have one child, and a set is larger than their record.
        self._only_child: dict[int, int] = {}
        self._forks: dict[int, set[int]] = {}  # the children, if there are several

    def parent_of(self, layer_id: int) -> int:
        layer = self.layers.get(layer_id)
        return layer.parent_id if layer else 0

    def child_count(self, layer_id: int) -> int:
        return len(self._forks.get(layer_id, ())) or int(layer_id in self._only_child)

    def children(self, layer_id: int) -> list[Layer]:
        """In order of id."""
        only = [self._only_child[layer_id]] if layer_id in self._only_child else []
        return [self.layers[i] for i in sorted(self._forks.get(layer_id, only))]

    def with_children(self, count_min: int) -> list[int]:
        """The layers with at least so many children, which is more than one. In order of id."""
        return sorted(i for i in self._forks if len(self._forks[i]) >= count_min)

    def depth(self, volume_id: int) -> int:
        """How many layers are below the one that the volume writes to."""
        return sum(1 for _ in self.ancestors(volume_id))

    def root_of(self, layer_id: int) -> int:
        while parent_id := self.parent_of(layer_id):
            layer_id = parent_id
        return layer_id

    def cut(self, volume_id: int, snapshot_id: int) -> None:
        self.put(Layer(snapshot_id, volume_id, self.parent_of(volume_id)))
        self.put(Layer(volume_id, volume_id, snapshot_id))

    def branch(self, volume_id: int, snapshot_id: int) -> None:
        before = self.parent_of(volume_id)
        self.put(Layer(volume_id, volume_id, snapshot_id))
        self._merge(before)

    def flatten(self, volume_id: int) -> None:
        """The volume's oldest own layer loses its parent."""
        oldest = self.layers.get(volume_id)
        if oldest is None:
            return
        for layer in self.ancestors(volume_id):
            if layer.volume_id != volume_id:
                break
            oldest = layer
        self._move(oldest, 0)
        self._merge(oldest.parent_id)

    def release(self, layer_id: int) -> None:
        """The volume or snapshot with this id was deleted."""
        if layer := self.layers.get(layer_id):
            self.put(replace(layer, deleted=True))
            self._merge(layer_id)

    def exchange(self, pairs: Mapping[int, int]) -> None:
        """Swaps the two ids of each pair, in the layers that have them and in their children."""
        other = {**pairs, **{second: first for first, second in pairs.items()}}
        ids = {child.layer_id for i in other for child in self.children(i)} | other.keys()
        layers = [self.layers.pop(i) for i in sorted(ids) if i in self.layers]
        for layer in layers:
            self._unlink(layer)
        for layer in layers:
            named = layer.layer_id, layer.volume_id, layer.parent_id
            layer_id, volume_id, parent_id = (other.get(i, i) for i in named)
            self.put(Layer(layer_id, volume_id, parent_id, layer.deleted))

    def put(self, layer: Layer) -> None:
        if before := self.layers.get(layer.layer_id):
            self._unlink(before)
        self.layers[layer.layer_id] = layer
        untrack(layer)
        parent_id = layer.parent_id
        if parent_id in self._forks:
            self._forks[parent_id].add(layer.layer_id)
        elif parent_id in self._only_child:
            self._forks[parent_id] = {self._only_child.pop(parent_id), layer.layer_id}
        elif parent_id:
            self._only_child[parent_id] = layer.layer_id

    def ancestors(self, layer_id: int) -> Iterator[Layer]:
        while layer_id := self.parent_of(layer_id):
            yield self.layers[layer_id]

    def _merge(self, layer_id: int) -> None:
        """Removes the layer if it is deleted and has at most one child, and so on downwards."""
        while (layer := self.layers.get(layer_id)) and layer.deleted:
            if self.child_count(layer_id) > 1:
                return
            if (child_id := self._only_child.get(layer_id)) is not None:
                self._move(self.layers[child_id], layer.parent_id)
            self._unlink(self.layers.pop(layer_id))
            layer_id = layer.parent_id

    def _move(self, layer: Layer, parent_id: int) -> None:
        if parent_id or layer.layer_id != layer.volume_id:
            self.put(replace(layer, parent_id=parent_id))
        else:
            self._unlink(self.layers.pop(layer.layer_id))

    def _unlink(self, layer: Layer) -> None:
        if children := self._forks.get(layer.parent_id):
            children.remove(layer.layer_id)
            if len(children) == 1:
                self._only_child[layer.parent_id] = self._forks.pop(layer.parent_id).pop()
        elif layer.parent_id:
            del self._only_child[layer.parent_id]
