"""The RPCs about policies and the protection of volumes."""

from __future__ import annotations

import asyncio
from dataclasses import asdict, dataclass
from typing import Any

from curve_py.base import clock
from curve_py.proto import policy_pb2 as pb
from curve_py.proto.common_pb2 import Empty
from curve_py.records.by_name import message_from
from metaserver.api.conditions import safe_remotes
from metaserver.api.convert import request_id_of, target_message
from metaserver.api.rpc import PROVISIONERS, VIEWERS, Calls, rpc, to
from metaserver.domain.policies import is_stopped
from metaserver.domain.touches import POLICY, Touches
from metaserver.features.backups.notes import BackupNotes
from metaserver.features.mirrors.sightings import Sightings
from metaserver.features.policies.changes import ended_protection, policy_deletions, wanted_policy
from metaserver.features.policies.commands.policies import (
    DeletePolicy,
    PausePolicy,
    RunPolicy,
    SetPolicy,
    need_policy,
)
from metaserver.features.policies.duties import PolicyKeeper
from metaserver.features.policies.protection import Protection
from metaserver.features.policies.records import Policy
from metaserver.features.policies.times import zone_name
from metaserver.features.policies.troubles import find_suspects, survey
from metaserver.features.snapshots.retention_changes import refuse_deletions
from metaserver.features.transfers.workers import Workers
from metaserver.service.acting_key import is_policy_visible
from metaserver.service.passes import in_slices
from metaserver.service.premises import asks_about_loss, check_loss


@dataclass
class PolicyCalls(Calls):
    _keeper: PolicyKeeper
    _workers: Workers
    _sightings: Sightings
    _backup_notes: BackupNotes

    @rpc(to(*PROVISIONERS, when=safe_remotes), POLICY)
    async def SetPolicy(self, request: pb.SetPolicyRequest, _: Any) -> pb.Policy:
        request_id = request_id_of(request.header)
        if request.HasField("time_zone"):
            request.time_zone = await asyncio.to_thread(zone_name, request.time_zone)
        state = await self._replicator.read_barrier()
        if request_id in state.remembered:
            request.ClearField("exists")
        target = self._remote_of(request.backup) if request.HasField("backup") else None
        before, policy = state.policies.get(request.name), wanted_policy(state, request, target)
        if request.refuse_deletions:
            refuse_deletions(await policy_deletions(state, before, policy))
        if asks_about_loss():  # the command is bound to the revision of `before`
            found = await policy_deletions(state, before, policy)
            ended = await ended_protection(state, before, policy)
            check_loss(*ended, found.warning if found else "")
        if policy != before:
            await self._meta.change(SetPolicy(request_id, policy))
        await self._keeper.cover()
        answer = await self._message(need_policy(self._state, request.name))
        answer.MergeFrom(pb.Policy(deletions=await policy_deletions(self._state, before, policy)))
        return answer

    @rpc(PROVISIONERS, POLICY)
    async def DeletePolicy(self, request: pb.PolicyRequest, _: Any) -> Empty:
        await self._meta.change(DeletePolicy(request_id_of(request.header), request.name))
        await self._keeper.cover()
        return Empty()

    @rpc(PROVISIONERS, POLICY)
    async def RunPolicy(self, request: pb.PolicyRequest, _: Any) -> pb.Policy:
        request_id = request_id_of(request.header)
        await self._keeper.cover()
        await self._meta.change(RunPolicy(request_id, clock.now_ms(), request.name))
        return await self._message(need_policy(self._state, request.name))

    @rpc(PROVISIONERS, POLICY)
    async def PausePolicy(self, request: pb.PolicyRequest, _: Any) -> pb.Policy:
        return await self._set_paused(request, paused=True)

    @rpc(PROVISIONERS, POLICY)
    async def ResumePolicy(self, request: pb.PolicyRequest, _: Any) -> pb.Policy:
        return await self._set_paused(request, paused=False)

    async def _set_paused(self, request: pb.PolicyRequest, *, paused: bool) -> pb.Policy:
        request_id, state = request_id_of(request.header), await self._replicator.read_barrier()
        if need_policy(state, request.name).paused != paused:
            await self._meta.change(PausePolicy(request_id, clock.now_ms(), request.name, paused))
        await self._keeper.cover()
        return await self._message(need_policy(self._state, request.name))

    @rpc(VIEWERS, POLICY)
    async def ListPolicies(self, request: pb.ListPoliciesRequest, _: Any) -> pb.PolicyList:
        state = await self._replicator.read_barrier()
        names = [request.name] if request.name else sorted(state.policies)
        found = [need_policy(state, name) for name in names]
        own = filter(is_policy_visible, found)
        suspects = await find_suspects(state, self._workers)
        listed = [await self._message(each, suspects) async for each in in_slices(own)]
        return pb.PolicyList(policies=listed)

    @rpc(VIEWERS, Touches(names=("volume_name",), pool="pool_name"))
    async def ListProtection(self, request: pb.ListProtectionRequest, _: Any) -> pb.ProtectionList:
        state, damaged = await self._replicator.read_barrier(), self._backup_notes.damaged()
        return await Protection(state, self._workers, self._sightings, damaged).page(request)

    async def _message(self, policy: Policy, suspects: list[int] | None = None) -> pb.Policy:
        state = self._state
        if suspects is None:
            suspects = await find_suspects(state, self._workers)
        volume_count, troubles = await survey(state, self._workers, policy, suspects)
        return message_from(
            pb.Policy,
            policy,
            selector=asdict(policy.selector),
            backup=target_message(state, policy.backup) if policy.backup else None,
            verify_every_seconds=policy.verify_every_seconds if policy.backup else 0,
            owner=policy.owner.key,
            paused=is_stopped(state, policy),
            paused_by_user=policy.paused,
            next_at_ms=0 if is_stopped(state, policy) else policy.runs.next_at_ms,
            ran_at_ms=policy.runs.began_at_ms,
            volume_count=volume_count,
            troubles=troubles,
            deletions=None,
        )
