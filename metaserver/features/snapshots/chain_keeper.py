"""Keeps room in the chains of the volumes that get snapshots, and knows which are near a limit.

Each clone of a volume in use leaves a layer in that volume's chain, which cannot be merged while
the clone shares it. Before a snapshot makes a long chain longer, the leader therefore flattens the
oldest such clones, or the volume itself if it has inherited many layers. Invariants: nothing is
flattened for a short chain, or into stores that could become nearly full; new clones leave the last
layers to snapshots. The flattening is in the log, so a new leader finishes it. Thread: the asyncio
loop.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Iterable, Iterator
from itertools import islice

from curve_py.base import clock
from curve_py.base.types import CLONES_END_AT
from curve_py.errors import NoSpaceError
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.findings import NEARLY_FULL_PERCENT
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.snapshots.chains import (
    CHAIN_SNAPSHOTS_MAX,
    VOLUME_SNAPSHOTS_MAX,
    chain_of,
    layers_max,
)
from metaserver.features.snapshots.commands.flattening import flattening_of
from metaserver.features.snapshots.commands.image_copies import stores_of
from metaserver.features.volumes.records import Volume
from metaserver.service.metaserver import Metaserver
from metaserver.service.passes import Pace, every, in_slices, repeat

_log = logging.getLogger(__name__)

# Each is a number of layers that the chain has left.
FLATTEN_AT = 32
_WARN_AT = 24

_FLATTENINGS_MAX = 8  # of one chain, the layers that are being freed at once
_LOOK_SECONDS = 0.2
_SHORTEN_SECONDS = 5.0
_SURVEY_SECONDS = 3600.0


class ChainKeeper:
    """One per process; `survey` and `shorten` are duties of the leader."""

    def __init__(self, metaserver: Metaserver) -> None:
        self._meta = metaserver
        self._replicator = metaserver.replicator
        self._near: set[int] = set()  # volumes that were near a limit at their last snapshot
        self._long: set[int] = set()  # of these, the ones that flattening may help

    @property
    def _state(self) -> MetaState:
        return self._replicator.state

    # --- Making room ----------------------------------------------------------------------------

    async def make_room(self, volume_id: int, *, is_hidden: bool) -> None:
        """Returns when the volume can take a snapshot, or when nothing more can be done for that.
        The caller limits the wait. Raises CurveError.
        """
        while volume := self._state.find_volume("", volume_id):
            clones = await self._shorten(volume)
            state = self._state
            left = layers_max(state) - state.lineage.depth(volume_id)
            if left > CLONES_END_AT:
                return
            chain = chain_of(state, volume)
            must_spare = is_hidden and chain.layers - chain.snapshots >= CLONES_END_AT
            if left > (CLONES_END_AT if must_spare else 0):
                return
            if not (clones or _awaits_discard(state, volume_id)):
                if not must_spare:
                    return  # the command's refusal names the limit
                raise NoSpaceError(
                    f"Volume '{volume.name}' has {left} layers left, which are kept for snapshots, "
                    "and the cluster cannot flatten any of its earlier clones.",
                    "Add space to the pool, or delete clones and purge them from the trash.",
                )
            await asyncio.sleep(_LOOK_SECONDS)
            self._replicator.require_leader()

    async def _shorten(self, volume: Volume) -> list[Volume]:
        """Begins the flattenings that a long chain needs. Returns those that are under way."""
        left = layers_max(self._state) - self._state.lineage.depth(volume.volume_id)
        clones = self._to_flatten(volume, FLATTEN_AT + 1 - left) if left <= FLATTEN_AT else []
        for clone in (each for each in clones if not each.flattening):
            about = {"clone": clone.name, "volume": volume.name}
            _log.info("a clone is flattened to shorten a chain", extra=about)
            await self._replicator.submit(
                flattening_of(self._state, clone.volume_id, clock.now_ms())
            )
        return clones

    async def shorten(self) -> None:
        """Goes on after a burst of clones, and when a pool has space again."""

        async def one_pass() -> None:
            async for volume_id in in_slices(sorted(self._long)):
                self._long.discard(volume_id)
                self.note(volume_id)
                if volume_id in self._long:
                    await self._shorten(self._state.volumes[volume_id])

        await every(_SHORTEN_SECONDS, one_pass)

    def _to_flatten(self, volume: Volume, layer_count: int) -> list[Volume]:
        """The clones whose flattening frees up to so many layers, with those that have begun."""
        state = self._state
        if chain_of(state, volume).inherited >= FLATTEN_AT and volume.source_id:
            choices = [[volume]]
        else:
            choices = sorted(
                _holders(state, volume), key=lambda c: sum(not v.flattening for v in c)
            )
        if not choices:
            return []
        chosen: list[Volume] = []
        planned = self._bytes_to_copy(state.volumes[i] for i in state.snapshots.flattening)
        for clones in choices[: min(layer_count, _FLATTENINGS_MAX)]:
            more = self._bytes_to_copy(each for each in clones if not each.flattening)
            if not more or self._can_take({store: planned[store] + more[store] for store in more}):
                planned += more
                chosen += clones
        return chosen

    def _bytes_to_copy(self, clones: Iterable[Volume]) -> Counter[bytes]:
        """By store, at most: a clone inherits no more than its size, or than the store holds."""
        total: Counter[bytes] = Counter()
        for clone in clones:
            stores = stores_of(self._state, clone)
            replica_count = self._state.pools[clone.pool_id].replica_count
            for store, count in stores.items():
                part_bytes = clone.size_bytes * count * replica_count // stores.total()
                heartbeat = self._meta.health.heartbeat(store)
                total[store] += (
                    min(part_bytes, heartbeat.report.usage.used_bytes) if heartbeat else 0
                )
        return total

    def _can_take(self, more_bytes: dict[bytes, int]) -> bool:
        """A store that the leader has never heard is down, and gets no writes."""
        heard = [
            (heartbeat.report.usage, more)
            for store, more in more_bytes.items()
            if (heartbeat := self._meta.health.heartbeat(store))
        ]
        return bool(heard) and all(
            100 * (usage.used_bytes + usage.reserved_bytes + more)
            < NEARLY_FULL_PERCENT * usage.capacity_bytes
            for usage, more in heard
        )

    # --- Limits that are near -------------------------------------------------------------------

    def note(self, volume_id: int) -> None:
        """Called after each snapshot, so that health need not walk the chains of all volumes."""
        if found := _near_limit(self._state, volume_id):
            self._near.add(volume_id)
            if found.kind == "layers":
                self._long.add(volume_id)

    async def survey(self) -> None:
        """Finds the volumes that came near a limit under an earlier leader, or by a rollback."""

        async def one_pass() -> Pace:
            async for volume_id in in_slices(self._state.plain_ids):
                self.note(volume_id)
            return Pace(_SURVEY_SECONDS)

        await repeat(one_pass)

    def near_limits(self) -> Iterator[tuple[int, pb.NearLimit]]:
        """With the id of each volume."""
        for volume_id in sorted(self._near):
            if found := _near_limit(self._state, volume_id):
                yield volume_id, found
            else:
                self._near.discard(volume_id)


def _awaits_discard(state: MetaState, volume_id: int) -> bool:
    """Whether the hidden snapshot of an earlier clone is about to be deleted."""
    return any(
        layer.volume_id == volume_id
        and layer.layer_id in state.snapshots.hidden
        and state.lineage.child_count(layer.layer_id) > 1
        for layer in islice(state.lineage.ancestors(volume_id), 1, None)
    )


def _holders(state: MetaState, volume: Volume) -> Iterator[list[Volume]]:
    """For each deleted layer of the chain that flattening would free, the clones that share it.
    The oldest layer comes first.
    """
    lineage = state.lineage
    chain = [lineage.layers[volume.volume_id], *lineage.ancestors(volume.volume_id)]
    for layer, child in zip(chain[:0:-1], chain[-2::-1], strict=True):
        if not layer.deleted:
            continue
        others = [each for each in lineage.children(layer.layer_id) if each != child]
        owners = {each.volume_id for each in others}
        clones = [state.volumes[i] for i in sorted(owners) if i in state.volumes]
        # A rollback also leaves a fork, whose branches belong to one volume.
        are_clones = len(clones) == len(others) and layer.volume_id not in owners
        if are_clones and all(each.source_id for each in clones):
            yield clones


def _near_limit(state: MetaState, volume_id: int) -> pb.NearLimit | None:
    """What schedules keep by design is no warning: other layers must use up what they leave."""
    volume = state.find_volume("", volume_id)
    if volume is None or not volume.is_plain:
        return None
    own_count = len(state.snapshots.find(By.VOLUME_ID, volume_id))
    if 100 * own_count >= NEARLY_FULL_PERCENT * VOLUME_SNAPSHOTS_MAX:
        return pb.NearLimit(
            kind="snapshots", subject=volume.name, used=own_count, limit=VOLUME_SNAPSHOTS_MAX
        )
    if not (own_count or volume.schedules) and volume.source_id:
        return None  # a copy of a volume with a long chain, which may never get a snapshot
    chain, kept = chain_of(state, volume), sum(each.keep for each in volume.schedules)
    in_chain = "clone_snapshots" if volume.source_id and chain.inherited else "snapshots"
    for kind, used, limit, near in (
        (
            in_chain,
            chain.snapshots,
            CHAIN_SNAPSHOTS_MAX,
            CHAIN_SNAPSHOTS_MAX * NEARLY_FULL_PERCENT / 100,
        ),
        ("layers", chain.layers, layers_max(state), layers_max(state) - _WARN_AT),
    ):
        unplanned, spare = used - chain.scheduled, limit - 1 - kept
        if used >= near and 100 * unplanned >= NEARLY_FULL_PERCENT * spare:
            return pb.NearLimit(kind=kind, subject=volume.name, used=used, limit=limit)
    return None
