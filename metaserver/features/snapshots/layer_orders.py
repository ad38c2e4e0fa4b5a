"""Brings orders about layers to the leaders of copysets, with one message per chunkserver.

Owns: finding those leaders, and collecting their answers. The users of this class decide what is
ordered and when. Invariant: a copyset in a forced reconfiguration counts as leaderless, because a
new cut there would hide a lost branch from LostLayers. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from curve_py.base.types import copyset_text
from curve_py.errors import NoSpaceError
from metaserver.domain.layer_ports import NO_HOLD, Hold, LayerGateway, LayerItem, LayerStep
from metaserver.domain.ports import CopysetOutcome, UnreachableError
from metaserver.domain.reach import reached_copysets
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.features.snapshots.commands.image_copies import placements_of
from metaserver.features.volumes.records import Volume
from metaserver.service.commander import Round, Send, order
from metaserver.service.health import Health
from metaserver.service.replicator import Replicator

_log = logging.getLogger(__name__)

Items = Mapping[int, Sequence[LayerItem]]  # by copyset
TRIES = 8  # rounds without progress after which every member of a copyset has been asked
_SPACE_ITEMS_AT_ONCE = 8192


@dataclass(slots=True)
class Answers:
    applied: set[int] = field(default_factory=set)
    refused: set[int] = field(default_factory=set)
    no_space: set[int] = field(default_factory=set)

    def add(self, outcome: CopysetOutcome) -> None:
        self.applied.update(outcome.applied)
        self.refused.update(outcome.refused)
        self.no_space.update(outcome.no_space)

    def check_space(self) -> None:
        if self.no_space:
            raise NoSpaceError(
                f"Copyset {copyset_text(min(self.no_space))} has no room for another layer.",
                "Delete snapshots or volumes, and try again once their space has come back.",
            )


def by_copyset(items: Iterable[LayerItem]) -> dict[int, list[LayerItem]]:
    grouped: dict[int, list[LayerItem]] = {}
    for item in items:
        grouped.setdefault(item.copyset_id, []).append(item)
    return grouped


class LayerOrders:
    """One per process."""

    def __init__(self, replicator: Replicator, gateway: LayerGateway, health: Health) -> None:
        self._replicator = replicator
        self._gateway = gateway
        self._health = health

    async def find_leaders(
        self,
        copyset_ids: Collection[int],
        tries: float = math.inf,
        missing: set[int] | None = None,
    ) -> dict[int, bytes]:
        """The store that has just said that it leads, for each copyset that was found in time.

        The question changes nothing, and it opens the connection that a hold will use. Each
        copyset leaves `missing` as it is found, for a caller that may cancel the call.
        """
        leaders: dict[int, bytes] = {}
        unused_id = self._replicator.state.counters.next_volume_id

        async def ask(store: Chunkserver, asked: list[int]) -> CopysetOutcome:
            items = [LayerItem(copyset_id, 0, unused_id) for copyset_id in asked]
            outcome, _ = await self._gateway.freed_bytes(store, items)
            leaders.update(dict.fromkeys(outcome.applied, store.store_id))
            if missing:
                missing.difference_update(outcome.applied)
            return outcome

        await self._order(copyset_ids, ask, tries)
        return leaders

    async def send_once(
        self, leaders: Mapping[int, bytes], step: LayerStep, items: Items, hold: Hold = NO_HOLD
    ) -> Answers:
        """To these leaders and no other store, all at the same time."""
        by_store: dict[bytes, list[LayerItem]] = {}
        for copyset_id, store_id in leaders.items():
            by_store.setdefault(store_id, []).extend(items[copyset_id])
        stores = self._replicator.state.chunkservers

        async def send(store_id: bytes) -> CopysetOutcome:
            try:
                store = stores[store_id]
                return await self._gateway.change_layers(store, step, by_store[store_id], hold)
            except UnreachableError as error:
                _log.info("a leader did not answer", extra={"step": step, "error": str(error)})
                return CopysetOutcome((), ())

        answers = Answers()
        for outcome in await asyncio.gather(*map(send, by_store)):
            answers.add(outcome)
        return answers

    async def send_until_answered(self, step: LayerStep, items: Items) -> Answers:
        """Follows changes of leaders, and gives up on a copyset that has none. Raises
        NoSpaceError.
        """
        answers = Answers()

        async def send(store: Chunkserver, asked: list[int]) -> CopysetOutcome:
            own = [item for copyset_id in asked for item in items[copyset_id]]
            outcome = await self._gateway.change_layers(store, step, own)
            answers.add(outcome)
            answered = outcome.applied + outcome.refused + outcome.no_space
            return CopysetOutcome(answered, outcome.not_leader)

        await self._order(items, send, TRIES)
        answers.check_space()
        return answers

    async def freed_bytes(self, snapshots: Sequence[Volume], seconds: float) -> dict[int, int]:
        """What deleting each snapshot would free, by id. It lacks those for which some copyset has
        not answered in time.
        """
        freed: dict[int, int] = {}
        batch: dict[int, list[LayerItem]] = {}
        item_count = 0
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                for snapshot in snapshots:
                    state = self._replicator.state
                    batch[snapshot.volume_id] = [
                        LayerItem(copyset.copyset_id, 0, each.data_id)
                        for each in placements_of(state, snapshot)
                        for copyset in reached_copysets(state, each)
                    ]
                    item_count += len(batch[snapshot.volume_id])
                    if item_count >= _SPACE_ITEMS_AT_ONCE or snapshot is snapshots[-1]:
                        await self._measure(batch, freed)
                        batch, item_count = {}, 0
        return freed

    async def _measure(self, batch: Mapping[int, list[LayerItem]], freed: dict[int, int]) -> None:
        items = by_copyset(item for own in batch.values() for item in own)
        sizes: dict[LayerItem, int] = {}

        async def ask(store: Chunkserver, asked: list[int]) -> CopysetOutcome:
            own = [item for copyset_id in asked for item in items[copyset_id]]
            outcome, answered = await self._gateway.freed_bytes(store, own)
            led = set(outcome.applied)
            sizes.update(p for p in zip(own, answered, strict=True) if p[0].copyset_id in led)
            return outcome

        try:
            await self._order(items, ask, TRIES // 2)
        finally:  # also when the time is over
            for snapshot_id, own in batch.items():
                if all(item in sizes for item in own):
                    freed[snapshot_id] = sum(sizes[item] for item in own)

    async def _order(self, copyset_ids: Iterable[int], send: Send, tries: float) -> None:
        replicator = self._replicator
        round_ = Round([replicator.state.copysets[i] for i in copyset_ids], self._health)

        async def guarded(store: Chunkserver, asked: list[int]) -> CopysetOutcome:
            usable = [i for i in asked if i not in replicator.state.write_offs]
            return await send(store, usable) if usable else CopysetOutcome((), ())

        await order(lambda: replicator.state, round_, guarded, lambda: replicator.is_serving, tries)
        replicator.require_leader()
