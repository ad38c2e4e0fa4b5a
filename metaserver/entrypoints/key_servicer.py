"""curve.v1.KeyService.

Invariant: a command about keys enters the log only once the keyring says that the cluster uses
keys. All metaservers then read version 9 of the log. Thread: the asyncio loop.
"""

from __future__ import annotations

import heapq
from dataclasses import fields, replace
from typing import Any

from curve_py.access.credential import Credential
from curve_py.access.key import Role
from curve_py.access.keyring import Adoption
from curve_py.errors import ConflictError, CurveTimeoutError, InvalidError
from curve_py.proto import keys_pb2 as pb
from curve_py.proto.common_pb2 import Empty
from curve_py.proto.keys_pb2_grpc import KeyServiceServicer
from curve_py.proto.transfer_pb2 import BackupOrders
from curve_py.service.callers import caller
from curve_py.types import EventKind
from metaserver.domain.backup_owners import adoptable, orphans
from metaserver.domain.entities import RefusedError
from metaserver.domain.event_records import Event
from metaserver.domain.key_records import AdoptBackups, CreateKey, KeyRecord, KeyRevoked, RevokeKey
from metaserver.domain.keys import need_key
from metaserver.domain.transfer_records import Owner
from metaserver.entrypoints import convert
from metaserver.entrypoints.convert_transfers import orders_message
from metaserver.service.acting_key import acting_key, acting_owner
from metaserver.service.event_origin import event_of
from metaserver.service.event_texts import Text
from metaserver.service.metaserver import Metaserver, error_of, now_ms

_PAGE_MAX = 1000


class KeyServicer(KeyServiceServicer):
    def __init__(self, metaserver: Metaserver, credential: Credential) -> None:
        self._meta = metaserver
        self._replicator = metaserver.replicator
        self._credential = credential

    async def CreateKey(self, request: pb.CreateKeyRequest, _: Any) -> pb.KeyInfo:
        request_id = convert.request_id_of(request.header)
        if request.role not in list(Role):
            remedy = f"Use one of: {', '.join(Role)}."
            raise InvalidError(f"There is no role {request.role!r:.40}.", remedy)
        self._replicator.require_leader()
        if not self._uses_keys():
            raise ConflictError(
                "The cluster does not use keys yet.", "`curve key create` prepares it for them."
            )
        if not self._replicator.state.events.is_recording:
            await self._replicator.record(event_of(Text("events.start"), caller.get()))
        role, public_keys = Role(request.role), (request.public_key,)
        key = KeyRecord(request.name, role, public_keys, now_ms(), request.pool, request.subject)
        await self._meta.change(CreateKey(request_id, key, request.enrol))
        return _message(self._find(request.name))

    async def ListKeys(self, request: pb.ListKeysRequest, _: Any) -> pb.KeyList:
        convert.check_header(request.header)
        keys, after = (await self._replicator.read_barrier()).keys, request.after_name
        names = heapq.nsmallest(_PAGE_MAX + 1, (name for name in keys if name > after))
        page = [_message(keys[name]) for name in names[:_PAGE_MAX]]
        return pb.KeyList(keys=page, more=len(names) > _PAGE_MAX)

    async def RevokeKey(self, request: pb.RevokeKeyRequest, context: Any) -> pb.KeyInfo:
        request_id = convert.request_id_of(request.header)
        self._replicator.require_leader()
        if not self._uses_keys():
            self._find(request.name)
        heir = acting_owner(self._replicator.state) if request.adopt else None
        if heir and heir.key and heir.key == request.name:
            raise InvalidError("A key cannot adopt its own backups.", "Revoke it with another key.")
        done = await self._meta.change(
            RevokeKey(request_id, now_ms(), request.name, request.forget, heir)
        )
        assert isinstance(done, KeyRevoked)
        try:
            for volume_id in done.fenced_volume_ids:
                await self._meta.shut_out(volume_id, convert.seconds_left(context))
        except CurveTimeoutError:
            raise CurveTimeoutError(
                "The key is revoked, but not every copyset has fenced its attachments yet.",
                "The metaservers keep trying. `curve health` shows which copysets are down.",
            ) from None
        state, answer = self._replicator.state, _message(done.key)
        left = (pair for pair in orphans(state, [done.key]) if pair[1] == done.key.name)
        answer.backups.CopyFrom(orders_message(state, left))
        return answer

    async def AdoptBackups(self, request: pb.AdoptBackupsRequest, _: Any) -> BackupOrders:
        request_id = convert.request_id_of(request.header)
        state = await self._replicator.read_barrier()
        owner = key.as_owner if (key := acting_key.get()) else Owner()
        command = AdoptBackups(
            request_id, owner, request.volume_name, request.key, request.metadata, request.unowned
        )
        try:  # a mistyped name must not begin the agreement
            selected = [] if request_id in state.remembered else adoptable(state, command)
        except RefusedError as refused:
            raise error_of(refused.refusal) from None
        await self._meta.features.require_guards()
        await self._meta.change(command)
        adopted = (replace(each, remote=replace(each.remote, owner=owner)) for each in selected)
        return orders_message(state, ((each, owner.key) for each in adopted))

    async def GetOwnKey(self, request: pb.GetOwnKeyRequest, _: Any) -> pb.KeyInfo:
        convert.check_header(request.header)
        await self._replicator.read_barrier()
        asker = caller.get()
        return (
            _message(self._find(asker.key)) if asker and asker.key else pb.KeyInfo(role=Role.ADMIN)
        )

    async def RecordRefusal(self, request: pb.RecordRefusalRequest, _: Any) -> Empty:
        convert.check_header(request.header)
        self._replicator.require_leader()
        if self._replicator.state.events.is_recording:
            told = {field.name: getattr(request.event, field.name) for field in fields(Event)}
            await self._replicator.record(replace(Event(**told), kind=EventKind.REFUSAL))
        return Empty()

    def _uses_keys(self) -> bool:
        return self._credential.keyring().access >= Adoption.USED

    def _find(self, name: str) -> KeyRecord:
        try:
            return need_key(self._replicator.state, name)
        except RefusedError as refused:
            raise error_of(refused.refusal) from None


def _message(key: KeyRecord) -> pb.KeyInfo:
    return pb.KeyInfo(
        name=key.name,
        role=key.role,
        pool=key.pool,
        subject=key.subject,
        created_at_ms=key.created_at_ms,
        revoked_at_ms=key.revoked_at_ms,
    )
