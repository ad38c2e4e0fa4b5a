"""Checks a request's token and size before a route sees it, and sets the browser's security policy.

Only the Authorization header signs in. A browser never adds that header by itself, and no answer
permits another origin to add it, so a cross-site request can change nothing.
Thread: the asyncio loop.
"""

from __future__ import annotations

from starlette.datastructures import Headers, MutableHeaders
from starlette.exceptions import HTTPException
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from curve_py.errors import CurveError, UnauthenticatedError
from curve_py.service.callers import Caller, acting_for, caller
from curve_py.service.tokens import NEW_TOKEN, check_key_token, check_token, claimed_key, digest_of
from metaserver.api.rest.backend import Backend
from metaserver.api.rest.errors import error_response
from metaserver.features.access.records import KeyRecord
from metaserver.service.acting_key import acting_key

BODY_BYTES_MAX = 64 * 1024
_HEALTH = "/api/v1/health"  # it answers also without a leader
_HEADERS = {
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; "
    "img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; "
    "frame-ancestors 'none'",
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "no-referrer",
}


class Guard:
    """An ASGI middleware."""

    def __init__(self, app: ASGIApp, backend: Backend) -> None:
        self._app = app
        self._backend = backend

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        received_bytes = 0

        async def receive_bounded() -> Message:
            # Starlette's own limit answers in plain text, without kind and remedy.
            nonlocal received_bytes
            message = await receive()
            received_bytes += len(message.get("body", b""))
            if received_bytes > BODY_BYTES_MAX:
                raise HTTPException(413, f"A body has at most {BODY_BYTES_MAX} bytes")
            return message

        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                headers = MutableHeaders(scope=message)
                headers.update(_HEADERS)
                headers.setdefault("Cache-Control", "no-store")
            await send(message)

        if scope["type"] == "websocket":
            await send({"type": "websocket.close"})
            return
        app = self._app
        try:
            if scope["path"].startswith("/api/"):
                await self._sign_in(scope)
        except UnauthenticatedError as error:
            app = error_response(error, 401, {"WWW-Authenticate": "Bearer"})
        except CurveError as error:
            app = error_response(error)
        await app(scope, receive_bounded, send_with_headers)

    async def _sign_in(self, scope: Scope) -> None:
        """Sets the context of the request. Raises CurveError."""
        address, _ = scope.get("client") or ("an unknown address", 0)
        acting_key.set(None)
        name, key = "", None
        try:
            token = _token_of(Headers(scope=scope))
            if name := claimed_key(token):
                key = await self._key(name, needs_leader=scope["path"] != _HEALTH)
                # A revoked key proves nothing any more, so it gets the answer of an unknown one.
                user = check_key_token(key.public_keys if key else (), token)
            else:
                user = check_token(self._backend.credential.keyring().secrets, token)
            if digest_of(token) in self._backend.replicator.state.ended_tokens:
                raise UnauthenticatedError("The token's user has signed out.", NEW_TOKEN)
        except UnauthenticatedError as error:
            route = f"{scope['method']} {scope['path']}"
            self._backend.gatekeeper.refused(Caller("REST", address, name), route, error)
            raise
        scope.setdefault("state", {})["token"] = token
        acting_key.set(key)
        acting_for.set(f"{user} (REST from {address})")
        caller.set(Caller(acting_for.get(), address, name))

    async def _key(self, name: str, needs_leader: bool) -> KeyRecord | None:
        """A follower catches up first, so that it knows of every revocation."""
        state = self._backend.replicator.state
        if needs_leader or name not in state.keys:
            state = await self._backend.current_state()
        return state.keys.get(name)


def _token_of(headers: Headers) -> str:
    scheme, _, token = headers.get("Authorization", "").partition(" ")
    if scheme.lower() != "bearer":
        message = "The request lacks the header `Authorization: Bearer TOKEN`."
        raise UnauthenticatedError(message, NEW_TOKEN)
    return token.strip()
