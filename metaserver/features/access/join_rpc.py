"""The RPCs that issue join tokens and admit hosts.

Invariant: a join token for nodes yields only the key of a new node, which reaches no volume until
one is published to it.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

from curve_py import clock
from curve_py.access.key import Role
from curve_py.durations import format_duration
from curve_py.errors import ExistsError, ForbiddenError, InvalidError, UnavailableError
from curve_py.proto import join_pb2 as pb
from curve_py.proto.keys_pb2 import CreateKeyRequest
from curve_py.service.callers import caller
from metaserver.api.rpc import CLUSTER_ADMINS, SERVERS, Calls, rpc
from metaserver.domain.event_texts import Text
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.access.commands import NAME_CHARACTERS_MAX
from metaserver.features.access.rpc import KeyCalls
from metaserver.features.chunkservers.records import ChunkserverLife
from metaserver.service.audit import record_change

_RENAME = "Give this one another with --name."


@dataclass
class JoinCalls(Calls):
    _keys: KeyCalls

    @rpc(CLUSTER_ADMINS)
    async def IssueJoinToken(self, request: pb.IssueJoinTokenRequest, _: Any) -> pb.IssuedJoinToken:
        from curve_py.service import joining  # its libraries would slow every start

        if not ((asker := caller.get()) and asker.tls):
            raise ForbiddenError("A join token is sent only over TLS.", "Use an admin's key.")
        joining.check_validity(request.valid_seconds)
        await self._replicator.read_barrier()
        expiry = int(clock.now()) + request.valid_seconds
        token = joining.JoinToken.issue(
            self._credential.keyring().secret, (), expiry, request.node_only
        )
        admitted = "nodes" if request.node_only else "any host"
        detail = f"for {admitted}, valid for {format_duration(request.valid_seconds)}"
        await record_change(self._replicator, Text("join.token", token.token_id, detail))
        return pb.IssuedJoinToken(token_id=token.token_id, key=token.key)

    @rpc(SERVERS)
    async def AdmitNode(self, request: pb.AdmitNodeRequest, context: Any) -> pb.AdmittedNode:
        if request.gets_secret:
            await self._replicator.read_barrier()
            await record_change(self._replicator, Text("join.admit", "", "with the secret"))
            return pb.AdmittedNode()
        name = f"{Role.NODE}:{quote(request.node_id)}".replace("~", "%7E")
        if not request.node_id or len(name) > NAME_CHARACTERS_MAX:
            raise InvalidError("The host's name is empty, or too long for a key.", _RENAME)
        state = await self._replicator.read_barrier()
        if state.cluster is None:
            raise UnavailableError("The cluster is still being formed.")
        admitted = pb.AdmittedNode(cluster_id=state.cluster.cluster_id, key_name=name)
        if name in state.keys and request.public_key in state.keys[name].public_keys:
            return admitted  # the host repeats its command
        _check_name_is_free(state, name, request.node_id)
        if request.node_only and _is_in_use(state, request.node_id):
            raise ExistsError(
                f"A node that uses volumes or shares already has the name {request.node_id!r}.",
                f"{_RENAME} If it replaces that node, use a token without --node.",
            )
        if not request.check_only:
            creation = CreateKeyRequest(
                header=request.header,
                name=name,
                role=Role.NODE,
                subject=request.node_id,
                public_key=request.public_key,
            )
            await self._keys.CreateKey(creation, context)
        return admitted


def _check_name_is_free(state: MetaState, key_name: str, node_id: str) -> None:
    for store in state.chunkservers.values():
        if store.server == node_id and store.life is not ChunkserverLife.REMOVED:
            raise ExistsError(f"A host with disks already has the name {node_id!r}.", _RENAME)
    for key in state.keys.values():
        if key.name == key_name or (key.role is Role.NODE and key.subject == node_id):
            raise ExistsError(
                f"The host with the key '{key.name}' already has the name {node_id!r}.",
                f"{_RENAME} If it replaces that host, run: curve key revoke {key.name} --forget",
            )


def _is_in_use(state: MetaState, node_id: str) -> bool:
    return bool(
        node_id in state.nodes
        or state.published_to(node_id)
        or state.snapshots.find(By.ATTACHED_TO, node_id)
        or state.shares_published_to(node_id)
    )
