"""The RPCs that give up replicas. Each asks metaserver/service/losses.py first (R21)."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Set
from dataclasses import dataclass
from typing import Any

from curve_py.base.types import uuid_text
from curve_py.client.replicas.losses import loss_of
from curve_py.errors import ConflictError
from curve_py.proto import meta_pb2 as pb
from metaserver.api.convert import request_id_of
from metaserver.api.rpc import CLUSTER_ADMINS, Calls, rpc
from metaserver.domain.health_view import StoreState
from metaserver.domain.tables import Tables
from metaserver.features.chunkservers.commands.lives import RemoveChunkserver
from metaserver.features.chunkservers.convert import chunkserver_message, count_assigned
from metaserver.features.replicas.commands import WriteOffMembers
from metaserver.features.replicas.consent import fence_users, loss_message, mark_losses, submit_all
from metaserver.features.replicas.forced_elections import HALF_FILLED, NEEDS_CONSENT
from metaserver.features.replicas.write_offs import WriteOffs
from metaserver.service.losses import Evidence, Standing


def _with_peers(tables: Tables, store_ids: Set[bytes]) -> set[bytes]:
    held = {each for store_id in store_ids for each in tables.held[store_id]}
    held.update(move.copyset_id for move in tables.moves.values() if move.target in store_ids)
    return {store for each in held for store in tables.copysets[each].replicas}


@dataclass
class LossCalls(Calls):
    _write_offs: WriteOffs

    @property
    def _evidence(self) -> Evidence:
        return Evidence.live(self._state, self._meta.health)

    @rpc(CLUSTER_ADMINS)
    async def AssessLoss(self, request: pb.AssessLossRequest, _: Any) -> pb.Loss:
        state = await self._replicator.read_barrier()
        lossy = set(await self._discarded_by(set(request.store_ids)))
        if request.copyset_ids:
            needed = self._needed(request.copyset_ids)
            lossy |= set(needed) - self._lossless(needed)
        return await loss_message(state, lossy)

    @rpc(CLUSTER_ADMINS)
    async def RemoveChunkserver(
        self, request: pb.RemoveChunkserverRequest, _: Any
    ) -> pb.Chunkserver:
        state, health = await self._replicator.read_barrier(), self._meta.health
        store_id = request.store_id
        if request.lost:
            health.check_heard([store_id])
            if health.state_of(store_id) is StoreState.UP:
                raise ConflictError(
                    "The chunkserver is up, or was a moment ago: what it holds is not lost.",
                    "Drain it, or stop it for good.",
                )
        if request.lost or not count_assigned(state)[store_id]:  # otherwise the command refuses
            lossy = await self._discarded_by({store_id})
            if lossy and not request.accept_loss:
                raise loss_of(await loss_message(state, lossy)).refusal([uuid_text(store_id)])
            await fence_users(self._replicator, lossy)
            evidence, copysets = self._evidence, self._state.copysets
            lost = [each for each in lossy if evidence.is_lost_with(copysets[each], store_id)]
            await self._mark(lost, {store_id})
        command = RemoveChunkserver(request_id_of(request.header), store_id, request.lost)
        removed = await self._meta.change(command)
        health.forget(store_id)
        return chunkserver_message(health, removed, count_assigned(self._state)[store_id])

    async def _mark(self, copyset_ids: Collection[int], without: Set[bytes] = frozenset()) -> None:
        evidence, copysets = self._evidence, self._state.copysets
        whole = [each for each in copyset_ids if evidence.keeps_snapshots(copysets[each], without)]
        await mark_losses(self._replicator, copyset_ids, with_whole_snapshots=whole)

    async def _discarded_by(self, store_ids: Set[bytes]) -> list[int]:
        stores, health = self._state.chunkservers, self._meta.health
        present = {each for each in store_ids if each in stores and not stores[each].is_removed}
        if not present:
            return []
        tables = Tables.of(self._state)
        # Only their peers can say that they await these stores.
        health.check_heard(await asyncio.to_thread(_with_peers, tables, present))
        return await asyncio.to_thread(Evidence.frozen(tables, health).discarded_by, present)

    @rpc(CLUSTER_ADMINS)
    async def RecoverCopysets(
        self, request: pb.RecoverCopysetsRequest, _: Any
    ) -> pb.RecoverCopysetsResponse:
        await self._replicator.read_barrier()
        needed = self._needed(request.copyset_ids)
        if request.accept_loss:
            await self._begin(needed, request.keep_store_id)
        evidence = self._evidence
        return pb.RecoverCopysetsResponse(
            copysets=[self._lost_majority(evidence, each) for each in needed]
        )

    async def _begin(self, needed: Collection[int], keep: bytes) -> None:
        """A retry continues where the last try timed out."""
        state, evidence, lossless = self._state, self._evidence, self._lossless(needed)
        kept = {each for each in needed if evidence.heard.report_of(keep, each)} - lossless
        if keep and needed and not kept and keep not in evidence.reverted:
            raise ConflictError(
                "The chunkserver to keep has reported no replica of these copysets.",
                "Start it, or name another one. See: curve copyset recover",
            )
        for begun in filter(None, map(state.write_offs.get, needed)):
            holders = (*self._write_offs.survivors(begun.copyset_id), *begun.abandoned)
            is_concerned = keep in holders or begun.copyset_id in kept
            if is_concerned and not begun.lossless and keep != begun.keep:
                raise ConflictError(
                    "The recovery has already begun with another choice, which cannot be changed.",
                    "Repeat the command without --keep to wait for its end.",
                )
        commands = []
        for each in needed:
            if each in state.write_offs and not state.write_offs[each].lossless:
                continue
            members = state.members_of(state.copysets[each])
            has_removed_member = any(state.chunkservers[store].is_removed for store in members)
            commands.append(
                WriteOffMembers(
                    each,
                    reverted=not has_removed_member,
                    lossless=each in lossless,
                    keep=b"" if each in lossless else keep,
                )
            )
        lossy = [each.copyset_id for each in commands if not each.lossless]
        await fence_users(self._replicator, lossy)
        await self._mark(lossy)
        await submit_all(self._replicator, commands)

    def _needed(self, wanted: Collection[int]) -> list[int]:
        state, evidence, chosen = self._state, self._evidence, set(wanted)
        return [
            each
            for each in self._write_offs.needed()
            if (not chosen or each in chosen)
            and (each in state.write_offs or not evidence.may_be_whole(state.copysets[each]))
        ]

    def _lossless(self, copyset_ids: Collection[int]) -> set[int]:
        state, evidence = self._state, self._evidence
        return {
            each
            for each in copyset_ids
            if (each not in state.write_offs or state.write_offs[each].lossless)
            and self._write_offs.waits.get(each) != NEEDS_CONSENT
            and evidence.can_go_on(state.copysets[each])
        }

    def _lost_majority(self, evidence: Evidence, copyset_id: int) -> pb.LostMajority:
        copyset = self._state.copysets[copyset_id]
        left = self._write_offs.survivors(copyset_id)
        is_torn = {evidence.standing(copyset, each) for each in left} == {Standing.FILLING}
        return pb.LostMajority(
            copyset_id=copyset_id,
            lost_store_ids=sorted(evidence.members(copyset, Standing.GONE, Standing.DAMAGED)),
            left_store_ids=left,
            under_way=copyset_id in self._state.write_offs,
            waits_for=self._write_offs.waits.get(copyset_id, HALF_FILLED if is_torn else ""),
        )
