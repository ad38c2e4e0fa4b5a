"""The RPCs that issue join tokens and admit hosts.

Invariant: a join token for nodes yields only the key of a new node, which reaches no volume until
one is published to it, and the keys of new services with that node's name.
"""

from __future__ import annotations

import hashlib
from dataclasses import dataclass
from typing import Any

from curve_py.access.host_keys import host_key_name, host_key_subject
from curve_py.access.key import Role
from curve_py.access.token_names import BY_KEYRING, by_key, token_name
from curve_py.base import clock
from curve_py.base.command_text import command_text
from curve_py.errors import ExistsError, InvalidError, UnavailableError
from curve_py.parsing.durations import format_duration
from curve_py.proto import join_pb2 as pb
from curve_py.proto.keys_pb2 import CreateKeyRequest
from curve_py.service.callers import caller
from metaserver.api.rpc import CLUSTER_ADMINS, SERVERS, Calls, rpc
from metaserver.domain.event_texts import Text
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.access.commands import NAME_CHARACTERS_MAX
from metaserver.features.access.join_tokens import JoinTokens
from metaserver.features.access.rpc import KeyCalls
from metaserver.features.chunkservers.records import ChunkserverLife
from metaserver.service.acting_key import acting_key
from metaserver.service.audit import record_change

_RENAME = "Give this one another with --name."


@dataclass
class JoinCalls(Calls):
    _keys: KeyCalls
    _tokens: JoinTokens

    @rpc(CLUSTER_ADMINS)
    async def IssueJoinToken(self, request: pb.IssueJoinTokenRequest, _: Any) -> pb.IssuedJoinToken:
        from curve_py.service import joining  # its libraries would slow every start

        joining.check_validity(request.valid_seconds)
        await self._replicator.read_barrier()
        expiry = int(clock.now()) + request.valid_seconds
        key, secret = acting_key.get(), self._credential.secret()
        maker = by_key(key.name, key.created_at_ms) if key else BY_KEYRING
        token = joining.JoinToken.issue(
            secret, (), expiry, request.node_only, request.services, maker=maker
        )
        await self._tokens.store(token.token_id, secret)
        admitted = (
            ", ".join(["nodes", *sorted(set(request.services))])
            if token.is_node_only
            else "any host"
        )
        detail = f"for {admitted}, valid for {format_duration(request.valid_seconds)}"
        await record_change(self._replicator, Text("join.token", token.name, detail))
        has_tls = (asker := caller.get()) and asker.tls
        return pb.IssuedJoinToken(token_id=token.token_id, key=token.key if has_tls else b"")

    @rpc(SERVERS)
    async def AdmitNode(self, request: pb.AdmitNodeRequest, _: Any) -> pb.AdmittedNode:
        await self._tokens.admit(request.token_id)
        if request.gets_secret and self._replicator.awaits_restore:
            return pb.AdmittedNode()  # the restore needs this host's stores
        if request.gets_secret:
            await record_change(self._replicator, Text("join.admit", "", "with the secret"))
            return pb.AdmittedNode()
        wanted = {**request.service_keys, Role.NODE.value: request.public_key}
        names = {role: host_key_name(role, request.node_id) for role in wanted}
        if not request.node_id or max(map(len, names.values())) > NAME_CHARACTERS_MAX:
            raise InvalidError("The host's name is empty, or too long for a key.", _RENAME)
        state = await self._replicator.read_barrier()
        if state.cluster is None:
            raise UnavailableError("The cluster is still being formed.")
        admitted = pb.AdmittedNode(
            cluster_id=state.cluster.cluster_id,
            key_name=names[Role.NODE],
            services=request.service_keys,
        )
        # The node's key comes first, and so reserves the name. A host may repeat its command.
        new = [
            role
            for role in (Role.NODE, *request.service_keys)
            if not ((key := state.keys.get(names[role])) and wanted[role] in key.public_keys)
        ]
        for role in new:
            if role == Role.NODE:
                _check_node(state, names[role], request)
            else:
                _check_service(state, role, request)
        for role in () if request.check_only else new:
            creation = CreateKeyRequest(
                header=request.header,
                name=names[role],
                role=role,
                subject=host_key_subject(role, request.node_id),
                public_key=wanted[role],
            )
            digest = hashlib.sha256(request.header.request_id + role.encode()).digest()
            creation.header.request_id = digest[:16]  # each command needs its own
            await self._keys.create(creation, token_name(request.token_id))
        return admitted


def _check_node(state: MetaState, key_name: str, request: pb.AdmitNodeRequest) -> None:
    _check_name_is_free(state, key_name, request.node_id)
    if request.node_only and _is_in_use(state, request.node_id):
        raise ExistsError(
            f"A node that uses volumes or shares already has the name {request.node_id!r}.",
            f"{_RENAME} If it replaces that node, use a token without --node.",
        )


def _check_service(state: MetaState, role: str, request: pb.AdmitNodeRequest) -> None:
    host = request.node_id
    if (name := host_key_name(role, host)) in state.keys:
        raise ExistsError(
            f"The key '{name}' exists already, or was revoked.",
            command_text(
                "To replace it, run this on a host with servers: curve key revoke {} --forget", name
            ),
        )
    has_work = (role == Role.GATEWAY and state.export_count(host)) or (
        role == Role.SHARE_SERVER and state.shares_served_by(host)
    )
    if request.node_only and has_work:
        raise ExistsError(
            f"A {role} that serves volumes already has the name {host!r}.",
            f"{_RENAME} If it replaces that {role}, use `curve join-token` without options.",
        )


def _check_name_is_free(state: MetaState, key_name: str, node_id: str) -> None:
    for store in state.chunkservers.values():
        if store.server == node_id and store.life is not ChunkserverLife.REMOVED:
            raise ExistsError(f"A host with disks already has the name {node_id!r}.", _RENAME)
    for key in state.keys.values():
        if key.name == key_name or (key.role is Role.NODE and key.subject == node_id):
            raise ExistsError(
                f"The host with the key '{key.name}' already has the name {node_id!r}.",
                f"{_RENAME} If it replaces that host, run: "
                + command_text("curve key revoke {} --forget", key.name),
            )


def _is_in_use(state: MetaState, node_id: str) -> bool:
    return bool(
        node_id in state.nodes
        or state.published_to(node_id)
        or state.snapshots.find(By.ATTACHED_TO, node_id)
        or state.shares_published_to(node_id)
    )
