"""Builds the REST API at its first request, so that a metaserver's start does not pay for it.

This is the only module of the package that a metaserver imports when it starts.
Thread: the asyncio loop. The build runs on another thread, while the loop goes on serving.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from typing import Any

from starlette.responses import JSONResponse
from starlette.types import ASGIApp, Receive, Scope, Send

from curve_py.access.credential import Credential
from curve_py.service.meta_client import DEFAULT_TIMEOUT_SECONDS, AsyncMetaClient
from metaserver.api.gatekeeper import RoleGatekeeper
from metaserver.service import heap
from metaserver.service.acting_key import acting_key
from metaserver.service.replicator import Replicator

_log = logging.getLogger(__name__)
_NOT_LOADED = {
    "kind": "internal",
    "message": "The metaserver cannot load the REST API.",
    "remedy": "Restart it if Curve was upgraded since its start. Its log has the details.",
}


class _UsersClient(AsyncMetaClient):
    """Limits each call to the rights of the key whose token the present request has."""

    async def call(
        self,
        method: str,
        request: Any,
        timeout: float = DEFAULT_TIMEOUT_SECONDS,  # noqa: ASYNC109
    ) -> Any:
        request.header.for_key = key.name if (key := acting_key.get()) else ""
        return await super().call(method, request, timeout)


class OnDemandApi:
    """An ASGI application."""

    def __init__(
        self,
        replicator: Replicator,
        metaservers: Sequence[str],
        credential: Credential,
        gatekeeper: RoleGatekeeper,
    ) -> None:
        self._replicator = replicator
        self._metaservers = metaservers
        self._client = _UsersClient(metaservers, credential)
        self._gatekeeper = gatekeeper
        self._credential = credential
        self._building = asyncio.Lock()
        self._app: ASGIApp | None = None

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        async with self._building:
            try:
                if self._app is None:
                    with heap.without_collections():
                        self._app = await asyncio.to_thread(self._build)
                app = self._app
            except Exception:  # as when the files on disk are newer than the loaded modules
                _log.exception("the REST API cannot be loaded")
                app = JSONResponse({"error": _NOT_LOADED}, 500)
        await app(scope, receive, send)

    async def close(self) -> None:
        await self._client.close()

    def _build(self) -> ASGIApp:
        from metaserver.api.rest.backend import Backend
        from metaserver.entrypoints.rest.app import build_app

        return build_app(
            Backend(
                self._replicator,
                self._client,
                self._metaservers,
                self._credential,
                self._gatekeeper,
            )
        )
