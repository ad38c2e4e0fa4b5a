"""Copysets whose majority is gone for good, and that an operator told to go on with what is left.

Owns: when clients are let in again, after forced_elections.py has found a leader. Invariant: that
happens once every fence was told again, for the newest may be lost (R12). Every order is
idempotent, so that a new leader just goes on. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import logging

from metaserver.domain.fencing import in_parts
from metaserver.domain.ports import ChunkserverGateway, UnreachableError, WriteOffStep
from metaserver.domain.reach import fenced_copysets
from metaserver.domain.state import MetaState
from metaserver.domain.tables import Tables
from metaserver.features.replicas.commands import EndWriteOff, WriteOffMembers
from metaserver.features.replicas.consent import submit_all
from metaserver.features.replicas.forced_elections import ForcedElections
from metaserver.features.replicas.lost_layers import LostLayers
from metaserver.features.volumes.records import Volume
from metaserver.service.health import Health
from metaserver.service.losses import Evidence
from metaserver.service.passes import Pace, for_each, in_slices, repeat
from metaserver.service.replicator import Replicator

_log = logging.getLogger(__name__)

_VOLUMES_AT_ONCE = 32
_TELL_SECONDS = 2.0
_LOOK_SECONDS, _LOOK_SECONDS_PER_COPYSET = 1.5, 0.0005


class WriteOffs:
    """One per process."""

    def __init__(
        self,
        replicator: Replicator,
        gateway: ChunkserverGateway,
        health: Health,
        layers: LostLayers,
    ) -> None:
        self._layers = layers
        self._replicator = replicator
        self._gateway = gateway
        self._health = health
        self._told: dict[int, set[int]] = {}  # volumes whose fence it has, once its layers agree
        self._elections = ForcedElections(replicator, gateway, health)
        self.waits: dict[int, str] = {}  # what a copyset is held up by

    @property
    def _state(self) -> MetaState:
        return self._replicator.state

    def needed(self) -> list[int]:
        """Copysets that have lost their majority or are starved, and let no clients in yet.

        Raises UnavailableError as long as a new leader cannot know that.
        """
        evidence = Evidence.live(self._state, self._health)
        stuck = {copyset.copyset_id for copyset in evidence.stuck()} - self._state.write_offs.keys()
        unsure = stuck.difference(*evidence.reverted.values())
        survivors = {store for copyset_id in unsure for store in self.survivors(copyset_id)}
        self._health.check_heard(survivors - evidence.reverted.keys())
        return sorted(stuck | self._state.write_offs.keys())

    def survivors(self, copyset_id: int) -> list[bytes]:
        members = self._state.members_of(self._state.copysets[copyset_id])
        return [store for store in members if not self._state.chunkservers[store].is_removed]

    async def begin_lossless(self) -> None:
        """Writes off the stuck copysets that lose nothing by it, and so need no consent (R21).

        A copyset must be stuck in two passes, because one report may be older than its replica.
        """
        before: set[int] = set()

        async def one_pass() -> Pace:
            nonlocal before
            found = await self._find_lossless() - self._state.write_offs.keys()
            due, before = found & before, found
            commands = [WriteOffMembers(each, reverted=True, lossless=True) for each in due]
            await submit_all(self._replicator, commands, "The other replicas have every write.")
            return Pace(_LOOK_SECONDS + _LOOK_SECONDS_PER_COPYSET * len(self._state.copysets))

        await repeat(one_pass)

    async def _find_lossless(self) -> set[int]:
        state, heartbeats = self._state, self._health.live().heartbeats.values()
        may_lack_replicas = any(each.is_removed for each in state.chunkservers.values()) or any(
            each.report.reverted_at_ms for each in heartbeats
        )
        if not may_lack_replicas:
            return set()
        evidence = Evidence.frozen(Tables.of(state), self._health)
        return await asyncio.to_thread(
            lambda: {c.copyset_id for c in evidence.stuck() if evidence.can_go_on_unasked(c)}
        )

    async def carry_on(self) -> None:
        self._told.clear()
        self.waits.clear()
        self._elections.reset()
        await for_each(
            self._replicator.watches,
            lambda: list({copyset_id >> 32 for copyset_id in self._state.write_offs}),
            self._recover_pool,
            1,
            lambda pool_id: pool_id,
        )

    async def _recover_pool(self, pool_id: int) -> bool:
        """Whether a copyset of it is through."""
        records = [
            each for each in self._state.write_offs.values() if each.copyset_id >> 32 == pool_id
        ]
        evidence = Evidence.live(self._state, self._health)
        contradicted = evidence.contradicted
        needless = [
            each.copyset_id
            for each in records
            if each.lossless and not each.term
            if evidence.is_led_unforced(self._state.copysets[each.copyset_id])
        ]
        if needless:  # as when a full store has got space; no fence was lost
            await asyncio.gather(*map(self._open, needless))
            return True
        outcomes = await asyncio.gather(
            *(self._elections.advance(r, contradicted.get(r.copyset_id, set())) for r in records)
        )
        led: dict[bytes, list[int]] = {}
        for record, outcome in zip(records, outcomes, strict=True):
            if isinstance(outcome, str):
                self._told.pop(record.copyset_id, None)  # the next leader may lack them
                self._wait(record.copyset_id, outcome)
            else:
                led.setdefault(outcome, []).append(record.copyset_id)
        through = await asyncio.gather(*(self._admit(store, ids) for store, ids in led.items()))
        return any(through)

    # --- Clients --------------------------------------------------------------------------------

    async def _admit(self, leader: bytes, copyset_ids: list[int]) -> bool:
        """Whether one of these copysets, all led by the same store, has all fences and clients."""
        pool_id = copyset_ids[0] >> 32
        now = asyncio.get_running_loop().time
        deadline = now() + _TELL_SECONDS  # then clients are held off again
        copyset_ids = await self._with_repaired_layers(leader, copyset_ids)
        told = {copyset_id: self._told[copyset_id] for copyset_id in copyset_ids}
        # Without those of earlier passes, which alone could take up the time of this one.
        volumes = [
            each
            async for each in in_slices(self._state.volumes.values(), 5000)
            if each.pool_id == pool_id and each.fence_seq
            if any(each.data_id not in ids for ids in told.values())
        ]
        try:
            for first in range(0, len(volumes), _VOLUMES_AT_ONCE):
                if now() > deadline:
                    break
                part = volumes[first : first + _VOLUMES_AT_ONCE]
                await asyncio.gather(*(self._tell(leader, copyset_ids, v) for v in part))
        except UnreachableError as error:
            for copyset_id in copyset_ids:
                self._wait(copyset_id, f"it is to get its fences, but: {error}")
            return False
        through = False
        for copyset_id, ids in told.items():
            is_current = self._told.get(copyset_id) is ids
            if not (is_current and all(each.data_id in ids for each in volumes)):
                self._wait(copyset_id, "it has not taken all fences yet")
                continue
            await self._open(copyset_id)
            _log.warning("a copyset goes on without its majority", extra={"copyset": copyset_id})
            through = True
        return through

    async def _with_repaired_layers(self, leader: bytes, copyset_ids: list[int]) -> list[int]:
        """Layers come before fences, because marking a snapshot as damaged fences its readers."""
        new = [copyset_id for copyset_id in copyset_ids if copyset_id not in self._told]
        repaired = await self._layers.repair(leader, new, _TELL_SECONDS)
        for copyset_id in new:
            if copyset_id in repaired:
                self._told[copyset_id] = set()
            else:
                self._wait(copyset_id, "its snapshots and clones are being checked")
        return [copyset_id for copyset_id in copyset_ids if copyset_id in self._told]

    async def _tell(self, leader: bytes, copyset_ids: list[int], volume: Volume) -> None:
        """Its fence, to those that need it and have not got it. Where the first one of a volume
        finds no room nobody has to be shut out; its next attach waits for it.
        """
        untold = [c for c in copyset_ids if volume.data_id not in self._told.get(c, ())]
        if not untold:
            return
        # R12: a resize itself sends the fence to a copyset that the volume does not reach yet.
        fenced = {copyset.copyset_id for copyset in fenced_copysets(self._state, volume)}
        unreached = [c for c in untold if c not in fenced]
        untold = [c for c in untold if c in fenced]
        no_space: list[int] = []
        for fence in in_parts(volume.fence):
            if untold:
                outcome = await self._gateway.fence_volume(
                    self._state.chunkservers[leader].admin_address,
                    leader,
                    volume.data_id,
                    (fence.floor, fence.ceiling, fence.revoked),
                    untold,
                )
                untold = [c for c in untold if c in outcome.applied]
                no_space += outcome.no_space
        now = self._state.volumes.get(volume.volume_id)
        if now is None or not now.was_active:
            untold += no_space
        for copyset_id in untold + unreached:
            self._told.setdefault(copyset_id, set()).add(volume.data_id)

    async def _open(self, copyset_id: int) -> None:
        """Tells the survivors to admit clients. One that misses the order does so seconds later."""
        for store in self.survivors(copyset_id):
            try:
                await self._elections.order(copyset_id, store, WriteOffStep.ADMIT)
            except UnreachableError as error:
                _log.info("clients are let in later", extra={"error": str(error)})
        await self._replicator.submit(EndWriteOff(copyset_id))
        self._told.pop(copyset_id, None)
        self.waits.pop(copyset_id, None)

    def _wait(self, copyset_id: int, why: str) -> None:
        if self.waits.get(copyset_id) != why:
            self.waits[copyset_id] = why
            _log.info("a copyset without majority waits", extra={"copyset": copyset_id, "why": why})
