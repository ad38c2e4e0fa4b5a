"""The RPC that registers a key for a Pod that proves its identity with a token.

Anyone can call it, so few tokens are verified at once, and the caller chooses nothing but the
public key. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import Any

from curve_py.access.key import Role
from curve_py.access.pod_keys import NODE_PREFIX, pod_key_name
from curve_py.base.command_text import command_text
from curve_py.base.types import PROTOCOL_VERSION, new_uuid
from curve_py.errors import ConfigError, ForbiddenError, InvalidError
from curve_py.proto.keys_pb2 import CreateKeyRequest, KeyInfo
from curve_py.proto.login_pb2 import LogInRequest
from curve_py.service.callers import caller
from metaserver.api.rpc import SERVERS, rpc
from metaserver.features.access.rpc import KeyCalls
from metaserver.service.replicator import Replicator

TOKEN_BYTES_MAX = 16 * 1024
_REVIEWS_MAX = 4


class LoginCalls:
    def __init__(
        self, replicator: Replicator, keys: KeyCalls, audience: str, roles: Mapping[str, Role]
    ) -> None:
        self._replicator = replicator
        self._keys = keys
        self._audience = audience
        self._roles = roles  # by service account
        self._reviews = ThreadPoolExecutor(_REVIEWS_MAX, "curve-login")
        if roles:  # At the first login, this slow import would hold up a leader.
            try:
                from metaserver.adapters.pod_tokens import identify
            except ImportError:
                raise ConfigError(
                    "kubernetes_accounts is set, but the Kubernetes client is not installed.",
                    "Run: pip install '.[kubernetes]'",
                ) from None
            self._identify = identify

    @rpc(SERVERS, unsigned="/curve.v1.LoginService/LogIn")
    async def LogIn(self, request: LogInRequest, context: Any) -> KeyInfo:
        if not 0 < len(request.token.encode()) <= TOKEN_BYTES_MAX:
            message = f"A token has 1 to {TOKEN_BYTES_MAX} bytes."
            raise InvalidError(message, "Send the Pod's service account token.")
        if not self._roles:
            raise ForbiddenError(
                "This cluster lets no Pod log in.", "Use a key from `curve key create`."
            )
        self._replicator.require_leader()
        loop = asyncio.get_running_loop()
        node, wanted = await loop.run_in_executor(self._reviews, self._key_for, request.token)
        of_node = self._replicator.state.keys.get(NODE_PREFIX + node)
        if of_node and of_node.revoked_at_ms:
            raise ForbiddenError(
                f"The key of the node {node} was revoked, so none of its Pods may log in.",
                command_text(
                    "To admit the node again, run: curve key revoke {} --forget", of_node.name
                ),
            )
        wanted.public_key = request.public_key
        wanted.header.protocol_version = PROTOCOL_VERSION
        wanted.header.request_id = new_uuid()  # Enrolling twice changes nothing.
        if asker := caller.get():
            caller.set(replace(asker, key="", actor=wanted.name))  # The metaserver vouches for it.
        return await self._keys.CreateKey(wanted, context)

    def _key_for(self, token: str) -> tuple[str, CreateKeyRequest]:
        """Returns the Pod's node and the key that it may have. Blocks."""
        pod = self._identify(token, self._audience, self._roles)
        role = self._roles[pod.account]
        name = NODE_PREFIX + pod.node if role is Role.NODE else pod_key_name(pod.name, pod.uid)
        subjects = {Role.NODE: pod.node, Role.SHARE_SERVER: pod.node, Role.GATEWAY: pod.name}
        subject = subjects.get(role, "")
        return pod.node, CreateKeyRequest(name=name, role=role, subject=subject, enrol=True)
