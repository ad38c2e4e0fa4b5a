"""The RPCs about keys, and about the names that services hold.

Invariant: a command about keys enters the log only once the keyring says that the cluster uses
keys. All metaservers then read version 9 of the log.
"""

from __future__ import annotations

import hashlib
import heapq
from dataclasses import dataclass, replace
from itertools import chain
from typing import Any

from curve_py.access.key import Role
from curve_py.access.keyring import Adoption
from curve_py.access.token_names import is_token_name
from curve_py.base import clock
from curve_py.base.types import DELETED_MARK, EventKind
from curve_py.errors import ConflictError, InvalidError
from curve_py.proto import keys_pb2 as pb
from curve_py.proto import meta_pb2
from curve_py.proto.common_pb2 import Empty
from curve_py.service.callers import caller
from metaserver.api import copies
from metaserver.api.conditions import without_scope
from metaserver.api.convert import request_id_of, seconds_left
from metaserver.api.rpc import ALL, CLUSTER_ADMINS, SERVERS, VIEWERS, Calls, rpc, to
from metaserver.domain.state import MetaState
from metaserver.features.access.commands import CreateKey, EndToken, RevokeKey, need_key
from metaserver.features.access.join_tokens import JoinTokens
from metaserver.features.access.records import EndedToken, KeyRecord
from metaserver.features.access.revoking import Revoking
from metaserver.features.backups.commands.owners import orphans
from metaserver.features.backups.rpc import orders_message
from metaserver.features.events.records import Event
from metaserver.service.acting_key import acting_key, acting_owner

_PAGE_MAX = 1000


@dataclass
class KeyCalls(Calls):
    _revoking: Revoking
    _tokens: JoinTokens

    @rpc(CLUSTER_ADMINS)
    async def CreateKey(self, request: pb.CreateKeyRequest, _: Any) -> pb.KeyInfo:
        maker = acting_key.get()
        return await self.create(request, maker.name if maker else "")

    async def create(self, request: pb.CreateKeyRequest, made_by: str) -> pb.KeyInfo:
        request_id = request_id_of(request.header)
        if request.role not in list(Role):
            remedy = f"Use one of: {', '.join(Role)}."
            raise InvalidError(f"There is no role {request.role!r:.40}.", remedy)
        self._replicator.require_leader()
        if not self._uses_keys():
            raise ConflictError(
                "The cluster does not use keys yet.", "`curve key create` prepares it for them."
            )
        role, public_keys = Role(request.role), (request.public_key,)
        key = KeyRecord(
            request.name, role, public_keys, clock.now_ms(), request.pool, request.subject
        )
        key = replace(key, made_by=made_by, project=request.project)
        await self._meta.change(CreateKey(request_id, key, request.enrol))
        return _message(self._state, need_key(self._state, request.name))

    @rpc(to(*VIEWERS, when=without_scope))
    async def ListKeys(self, request: pb.ListKeysRequest, _: Any) -> pb.KeyList:
        keys, after = (await self._replicator.read_barrier()).keys, request.after_name
        tokens = {each.name: each for each in self._tokens.listed()}
        names = heapq.nsmallest(_PAGE_MAX + 1, (n for n in chain(keys, tokens) if n > after))
        page = [tokens.get(name) or _message(self._state, keys[name]) for name in names[:_PAGE_MAX]]
        return pb.KeyList(keys=page, more=len(names) > _PAGE_MAX)

    @rpc(CLUSTER_ADMINS)
    async def RevokeKey(self, request: pb.RevokeKeyRequest, context: Any) -> pb.KeyInfo:
        request_id = request_id_of(request.header)
        self._replicator.require_leader()
        if is_token_name(request.name):
            if request.forget or request.adopt:
                raise InvalidError(
                    "A join token has no backups, and its record stays until it expires.",
                    "Leave out --forget and --adopt.",
                )
            token = await self._tokens.revoke(request_id, request.name)
            await self._revoking.await_copy()
            return token
        if not self._uses_keys():
            need_key(self._state, request.name)
        heir = acting_owner() if request.adopt else None
        if heir and heir.key and heir.key == request.name:
            raise InvalidError("A key cannot adopt its own backups.", "Revoke it with another key.")
        command = RevokeKey(request_id, clock.now_ms(), request.name, request.forget, heir)
        key = await self._revoking.revoke(command, seconds_left(context))
        state, answer = self._state, _message(self._state, key)
        left = (pair for pair in orphans(state, [key]) if pair[1] == key.name)
        answer.backups.CopyFrom(orders_message(state, left))
        return answer

    @rpc(ALL)
    async def GetOwnKey(self, request: pb.GetOwnKeyRequest, _: Any) -> pb.KeyInfo:
        await self._replicator.read_barrier()
        asker = caller.get()
        return (
            _message(self._state, need_key(self._state, asker.key))
            if asker and asker.key
            else pb.KeyInfo(role=Role.ADMIN)
        )

    @rpc(to(*VIEWERS))  # Only the holder of a token knows its digest.
    async def EndToken(self, request: pb.EndTokenRequest, _: Any) -> Empty:
        if len(request.digest) != hashlib.sha256().digest_size:
            raise InvalidError("A token is named by its SHA-256 digest.")
        token = EndedToken(request.digest, request.expires_at_ms)
        await self._meta.change(EndToken(token, clock.now_ms()))
        return Empty()

    @rpc(SERVERS)
    async def RecordRefusal(self, request: pb.RecordRefusalRequest, _: Any) -> Empty:
        self._replicator.require_leader()
        told = {f.name: getattr(request.event, f.name) for f in request.event.DESCRIPTOR.fields}
        await self._replicator.record(replace(Event(**told), kind=EventKind.REFUSAL))
        return Empty()

    def _uses_keys(self) -> bool:
        return self._credential.keyring().access >= Adoption.USED

    @rpc(ALL)  # api/copies.py limits the names that a key competes for
    async def HoldName(
        self, request: meta_pb2.HoldNameRequest, _: Any
    ) -> meta_pb2.HoldNameResponse:
        self._replicator.require_leader()
        instances, instance, who = self._meta.instances, request.header.instance, caller.get()
        assert who is not None
        name = copies.name_of(self._state, who, instance)
        verdict = instances.judge(name, instance, who.address)
        return meta_pb2.HoldNameResponse(
            standing=verdict.standing,
            refusal=verdict.refusal,
            remedy=verdict.remedy,
            again_ms=int(1000 * instances.again_seconds(name, verdict)),
        )


def _message(state: MetaState, key: KeyRecord) -> pb.KeyInfo:
    maker = state.keys.get(key.made_by)
    is_namesake = maker is not None and maker.created_at_ms > key.created_at_ms
    return pb.KeyInfo(
        name=key.name,
        role=key.role,
        pool=key.pool,
        project=key.project,
        subject=key.subject,
        created_at_ms=key.created_at_ms,
        revoked_at_ms=key.revoked_at_ms,
        made_by=key.made_by + DELETED_MARK if is_namesake else key.made_by,
    )
