"""POST /join on the HTTP port, which gives a credential to a host with a join token.

A host with servers gets the keyring, and another host has its node key registered. The leader
records an event for both. Invariant: a token for nodes never yields a secret, nor the key of a
service that it does not name. curve_py/service/joining.py defines the exchange.
Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from starlette.applications import Starlette
from starlette.requests import ClientDisconnect, Request
from starlette.responses import PlainTextResponse, Response

from curve_py.access.credential import Credential
from curve_py.access.keyring import Keyring
from curve_py.base.types import uuid_text
from curve_py.errors import CurveError, ForbiddenError, UnauthenticatedError
from curve_py.proto.join_pb2 import AdmitNodeRequest, AdmittedNode
from curve_py.service.auth import Gatekeeper
from curve_py.service.callers import Caller, acting_for
from curve_py.service.meta_client import AsyncMetaClient

if TYPE_CHECKING:  # its libraries would slow every start
    from curve_py.service.joining import Credentials, NodeGrant, VerifiedRequest

_LEADER_SECONDS = 8.0  # less than the host waits


@dataclass(eq=False)
class JoinRoute:
    _credential: Credential
    _grpc_address: str
    _metaservers: Sequence[str]
    _gatekeeper: Gatekeeper

    def add_to(self, app: Starlette) -> None:
        app.add_route("/join", self._join, methods=["POST"])

    async def _join(self, request: Request) -> Response:
        from curve_py.service import joining

        body, host = b"", Caller("a joining host", request.client.host if request.client else "")
        try:
            async for part in request.stream():
                body += part
                if len(body) > joining.MESSAGE_BYTES_MAX:
                    return PlainTextResponse("The request is too large.", 413)
            asked = joining.verify_request(self._credential.keyring(), body)
        except ClientDisconnect:
            return PlainTextResponse("The request is incomplete.", 400)
        except UnauthenticatedError as error:
            self._gatekeeper.refused(host, "POST /join", error)
            return PlainTextResponse(error.message, 401)
        try:
            answer = asked.answer(await self._grant(asked, host.address))
        except CurveError as error:
            self._gatekeeper.refused(host, "POST /join", error)
            answer = asked.answer(error)
        return Response(answer, media_type="application/jwt")

    async def _grant(self, asked: VerifiedRequest, address: str) -> Credentials | NodeGrant:
        from curve_py.service.joining import Credentials, NodeGrant, token_remedy

        keyring = self._credential.keyring()
        acting_for.set(f"{address} (join token {asked.token.name})")
        services = asked.node.service_keys if asked.node else {}
        if services and not (keyring.trusted and asked.token.admits(services)):
            message = f"This join token does not admit a host with: {', '.join(services)}."
            raise ForbiddenError(message, token_remedy(services))
        if asked.node and keyring.trusted:
            request = AdmitNodeRequest(
                node_id=asked.node.name,
                public_key=asked.node.public_key,
                check_only=asked.node.check_only,
                node_only=asked.token.is_node_only,
                service_keys=services,
                token_id=asked.token.token_id,
            )
            admitted = await self._admit(request)
            cluster_id = uuid_text(admitted.cluster_id)
            return NodeGrant(
                cluster_id,
                admitted.key_name,
                keyring.trusted,
                list(self._metaservers),
                list(admitted.services),
            )
        if asked.token.is_node_only:
            raise ForbiddenError(
                "This join token admits only hosts without disks and without a metaserver.",
                "`curve join-token` without options prints one for any host.",
            )
        await self._admit(AdmitNodeRequest(gets_secret=True, token_id=asked.token.token_id))
        # No server would keep a node's keyring current. Its agent trades a bare secret for a key.
        return Credentials(
            Keyring((keyring.secret,)) if asked.node else keyring, [self._grpc_address]
        )

    async def _admit(self, request: AdmitNodeRequest) -> AdmittedNode:
        async with AsyncMetaClient(self._metaservers, self._credential) as client:
            admitted: AdmittedNode = await client.call("AdmitNode", request, _LEADER_SECONDS)
        return admitted
