"""Rebuilds the metaserver's tree of layers (domain/lineage.py) from the tables of the copysets.

Copysets merge at their own pace, so a family's tree is read from one of them: that of region 0,
which every member reaches. Invariant: the base of a load keeps its children, because the leader
deletes a base that has none (R17). Pure, any thread.
"""

from __future__ import annotations

from metaserver.domain.lineage import Lineage
from metaserver.domain.reach import home_copyset_id
from metaserver.domain.state import MetaState
from metaserver.domain.survey import SeenLayer, Survey
from metaserver.features.snapshots.records import Layer
from metaserver.features.volumes.records import Volume


def rebuild_lineage(state: MetaState, survey: Survey) -> None:
    links: dict[int, tuple[int, int]] = {}  # the owner and the parent, by layer
    nameless: dict[tuple[int, int], int] = {}  # new ids, by copyset and layer
    for volume in state.volumes.values():
        copyset_id, chain = _chain(state, survey, volume)
        parent_id = 0
        for layer in reversed(chain):
            layer_id = layer.name_id
            if layer_id not in state.volumes:
                unused_id = state.counters.next_volume_id + len(nameless)
                layer_id = nameless.setdefault((copyset_id, layer.layer_id), unused_id)
            if parent_id or layer_id != layer.owner_id:
                links[layer_id] = layer.owner_id, parent_id
            parent_id = layer_id
    lineage = Lineage()
    for layer_id, link in links.items():
        lineage.put(Layer(layer_id, *link))
    state.counters.next_volume_id += len(nameless)
    for volume in state.volumes.values():
        if volume.branch and volume.is_branching:
            lineage.branch(volume.volume_id, volume.branch.snapshot_id)
    for layer_id in nameless.values():
        lineage.release(layer_id)
    state.lineage = lineage


def _chain(state: MetaState, survey: Survey, volume: Volume) -> tuple[int, list[SeenLayer]]:
    """With the copyset that has it; 0 if none has, so that the chain is the backup's."""
    traces = survey.traces(volume.volume_id)
    first = home_copyset_id(state.pools[volume.pool_id], volume)
    for copyset_id in (first, *traces):
        if copyset_id in traces and volume.volume_id in traces[copyset_id].named:
            return copyset_id, list(traces[copyset_id].chain(volume.volume_id))
    chain = []
    layer = state.lineage.layers.get(volume.volume_id)
    while layer:
        chain.append(SeenLayer(layer.layer_id, layer.parent_id, layer.volume_id, layer.layer_id))
        layer = state.lineage.layers.get(layer.parent_id)
    if volume.snapshot and not chain:
        chain.append(SeenLayer(volume.volume_id, 0, volume.snapshot.volume_id, volume.volume_id))
    return 0, chain
