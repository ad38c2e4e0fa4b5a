"""The RPCs about named repositories. No answer has their credentials or their private keys."""

from __future__ import annotations

import contextlib
from dataclasses import dataclass, field, replace
from itertools import islice
from typing import Any

from curve_py.access.key import Role
from curve_py.backup.keys import KEY_FILE_BYTES_MAX, Key, decrypt, parse_key
from curve_py.backup.location import absolute_location
from curve_py.base import clock
from curve_py.base.types import NAME_CHARACTERS_MAX
from curve_py.errors import ConflictError, InvalidError, UnauthenticatedError
from curve_py.proto import repository_pb2 as pb
from curve_py.proto.common_pb2 import Empty
from curve_py.proto.transfer_pb2 import TransferSecrets
from metaserver.adapters.sealing import seal, unseal
from metaserver.api.conditions import check_url
from metaserver.api.convert import request_id_of, seconds_left
from metaserver.api.rpc import PROVISIONERS, VIEWERS, Calls, rpc, to
from metaserver.domain.key_scope import forbid
from metaserver.domain.repositories import key_holder, may_use, need_repository
from metaserver.domain.state import MetaState
from metaserver.domain.touches import REPOSITORY
from metaserver.features.access.records import KeyRecord
from metaserver.features.repositories import commands
from metaserver.features.repositories.records import NamedRepository, PrivateKey
from metaserver.features.repositories.signing import Signer, permitted_objects
from metaserver.features.transfers.records import TransferKind
from metaserver.service.acting_key import acting_key, own_pool

_USERS_MAX = 20
_WRAPPED_BYTES_MAX = 2048


def of_project(_: MetaState, key: KeyRecord, request: Any) -> None:
    if not key.project:
        forbid(key, "change a named repository")
    if isinstance(request, pb.PutRepositoryRequest) and request.url:
        secrets = request.secrets
        check_url(key, request.url, bool(secrets.access_key_id and secrets.secret_access_key))


@dataclass
class RepositoryCalls(Calls):
    _signer: Signer = field(default_factory=Signer)

    async def _named(self, name: str) -> NamedRepository:
        return need_repository(await self._replicator.read_barrier(), name, acting_key.get())

    @rpc(VIEWERS)
    async def ListRepositories(
        self, request: pb.ListRepositoriesRequest, _: Any
    ) -> pb.RepositoryList:
        table = (await self._replicator.read_barrier()).repositories
        found = (table[name] for name in sorted(table) if may_use(acting_key.get(), table[name]))
        return pb.RepositoryList(repositories=map(_message, found))

    @rpc(VIEWERS, REPOSITORY)
    async def GetRepository(self, request: pb.RepositoryRequest, _: Any) -> pb.NamedRepository:
        if request.url:
            holder = key_holder(await self._replicator.read_barrier(), request.url)
            is_shown = holder and may_use(acting_key.get(), holder)
            return _message(holder) if holder and is_shown else pb.NamedRepository()
        message = _message(await self._named(request.name))
        if request.with_users and not own_pool():  # a project may see its repository's users
            message.user_count = commands.user_count(self._state, request.name)
            message.users.extend(islice(commands.users(self._state, request.name), _USERS_MAX))
            for task in self._state.transfers.open.values():
                if task.remote.repository == request.name and task.content:
                    message.needed_backups.append(task.content.version)
                elif task.remote.repository == request.name and task.kind is TransferKind.MIRROR:
                    message.needed_mirrors.append(task.name)
        return message

    @rpc(to(Role.ADMIN, when=of_project), REPOSITORY)
    async def PutRepository(self, request: pb.PutRepositoryRequest, _: Any) -> pb.NamedRepository:
        request_id, name = request_id_of(request.header), request.name
        if max(map(len, (name, request.pool, request.managed_by))) > NAME_CHARACTERS_MAX:
            raise InvalidError(f"A name has at most {NAME_CHARACTERS_MAX} characters.")
        known = NamedRepository(name, "") if request.create else await self._named(name)
        command = commands.PutRepository(
            request_id,
            clock.now_ms(),
            name,
            request.create,
            sets_key=request.HasField("key"),
            pool=request.pool,
            managed_by=request.managed_by,
        )
        if request.url:
            place = absolute_location(request.url)
            credentials = _lasting(request.secrets) if place.bucket else TransferSecrets()
            command = replace(
                command, url=str(place), secrets=self._seal(credentials, known.secrets)
            )
        if request.key:
            key, private = parse_key(request.key[:KEY_FILE_BYTES_MAX]), []
            for each in map(parse_key, key.identities):
                secrets = TransferSecrets(data_key=each.identities[0])
                sealed = self._seal(secrets, known.private_key(each.recipient))
                private.append(PrivateKey(each.recipient, sealed))
            command = replace(command, recipient=key.recipient, private_keys=tuple(private))
        await self._meta.change(command)
        return _message(need_repository(self._state, name))

    def _seal(self, secrets: TransferSecrets, before: str) -> str:
        """After a rotation of the cluster's secret, the same content must still be no change."""
        with contextlib.suppress(ConflictError):
            if unseal(self._credential, before) == secrets:
                return before
        return seal(self._credential, secrets)

    @rpc(to(Role.ADMIN, when=of_project), REPOSITORY)
    async def DeleteRepository(self, request: pb.RepositoryRequest, _: Any) -> Empty:
        request_id = request_id_of(request.header)
        await self._meta.change(commands.DeleteRepository(request_id, request.name))
        return Empty()

    # A worker gets the credentials of a repository with its task, and needs no signature.
    @rpc(to(*VIEWERS, when=permitted_objects))
    async def UseRepository(
        self, request: pb.UseRepositoryRequest, context: Any
    ) -> pb.SignedRequest:
        from metaserver.adapters.repository_calls import answered_within  # slow to import

        repository = await self._named(request.name)
        async with answered_within(seconds_left(context)):
            url = await self._signer.serve(self._credential, repository, request)
        return pb.SignedRequest(url=url)

    @rpc(PROVISIONERS)
    async def UnwrapDataKey(self, request: pb.UnwrapDataKeyRequest, _: Any) -> pb.DataKey:
        """It returns nothing but a key, so it cannot decrypt a backup of the metadata."""
        for each in (await self._named(request.name)).private_keys:
            with contextlib.suppress(UnauthenticatedError, InvalidError, ConflictError):
                key = Key(each.recipient, (unseal(self._credential, each.secrets).data_key,))
                text = decrypt(request.wrapped_key[:_WRAPPED_BYTES_MAX], key, "")
                found = parse_key(text.decode(errors="replace"))
                return pb.DataKey(identity="".join(found.identities[:1]))
        return pb.DataKey()


def _lasting(given: TransferSecrets) -> TransferSecrets:
    if given.session_token or bool(given.access_key_id) != bool(given.secret_access_key):
        raise InvalidError(
            "These AWS credentials are temporary or incomplete.",
            "Use a lasting access key, or give --no-credentials and a role to the workers.",
        )
    return TransferSecrets(
        access_key_id=given.access_key_id, secret_access_key=given.secret_access_key
    )


def _message(each: NamedRepository) -> pb.NamedRepository:
    return pb.NamedRepository(
        name=each.name,
        url=each.url,
        pool=each.pool,
        recipient=each.recipient,
        has_credentials=bool(each.secrets),
        has_private_key=bool(each.private_key(each.recipient)),
        managed_by=each.managed_by,
        changed_at_ms=each.changed_at_ms,
    )
