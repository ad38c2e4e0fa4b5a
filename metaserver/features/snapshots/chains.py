"""The limits of a volume's chain of layers, and what counts against each.

A read looks into every layer below the volume, and a store refuses a chain of more than 512. Users'
snapshots have a share of that. The rest is for layers that users did not ask for: deleted or hidden
snapshots that clones share, the rounds of a mirror, and the bases of the next backups. A log that
0.4.0 can read has one limit for both, because its entries must replay as they did (R16).
Thread: the asyncio loop.
"""

from __future__ import annotations

from typing import NamedTuple

from metaserver.domain.log_version import LOG_0_5
from metaserver.domain.state import MetaState
from metaserver.features.mirrors.records import SNAPSHOT_MARK
from metaserver.features.volumes.records import Volume

CHAIN_SNAPSHOTS_MAX = 255  # below one volume, with those of the volumes that it was cloned from
CHAIN_LAYERS_MAX = 448  # a store also has the deleted layers that it has not merged yet
VOLUME_SNAPSHOTS_MAX = 1024  # of one volume; each rollback begins another chain


class Chain(NamedTuple):
    """Counts of the layers below a volume."""

    layers: int
    snapshots: int  # those that count against CHAIN_SNAPSHOTS_MAX
    scheduled: int  # of these, the ones that the volume's schedules are meant to keep
    inherited: int  # layers of the volumes that it was cloned from


def layers_max(state: MetaState) -> int:
    return CHAIN_LAYERS_MAX if state.log_version >= LOG_0_5 else CHAIN_SNAPSHOTS_MAX


def chain_of(state: MetaState, volume: Volume) -> Chain:
    layers = snapshots = scheduled = inherited = 0
    to_keep = {each.name: each.keep for each in volume.schedules}
    bases = {each.backed_up_id for each in volume.schedules}
    for layer in state.lineage.ancestors(volume.volume_id):
        is_own = layer.volume_id == volume.volume_id
        layers += 1
        if not is_own:
            inherited += 1
        record = state.volumes.get(layer.layer_id)
        if record is None or record.hidden or record.snapshot is None:
            continue
        taker = record.snapshot.schedule
        if is_own and to_keep.get(taker):
            to_keep[taker] -= 1
            scheduled += 1
        elif taker.startswith(SNAPSHOT_MARK) or layer.layer_id in bases:
            continue
        snapshots += 1
    return Chain(layers, snapshots, scheduled, inherited)
