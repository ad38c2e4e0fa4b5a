"""The one servicer of all gRPC services, composed of the features' calls.

It runs each handler on behalf of the key that the gatekeeper has admitted, so that the key goes
into the call's log entries and events. Thread: the asyncio loop.
"""

from __future__ import annotations

import inspect
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import replace
from typing import Any

from curve_py.service.callers import caller
from metaserver.api.convert import check_header
from metaserver.api.gatekeeper import judging, key_name
from metaserver.api.hidden_records import guard_hidden
from metaserver.api.rpc import RPCS, check_call
from metaserver.domain.key_scope import valid_key
from metaserver.domain.results import RefusedError
from metaserver.service.acting_key import acting_key, own_request_id
from metaserver.service.cluster_version import check_program
from metaserver.service.metaserver import error_of
from metaserver.service.premises import guarded_by
from metaserver.service.replicator import Replicator

Handler = Callable[[Any, Any], Awaitable[Any]]


class Servicer:
    """It leaves streams alone, because the gatekeeper admits each of their messages."""

    def __init__(self, replicator: Replicator, parts: Iterable[object]) -> None:
        self._replicator = replicator
        for part in parts:
            for method in RPCS.keys() & vars(type(part)):
                handler = getattr(part, method)
                is_unary = inspect.iscoroutinefunction(handler)
                setattr(self, method, self._unary(method, handler) if is_unary else handler)

    def _unary(self, method: str, handler: Handler) -> Handler:
        async def serve(request: Any, context: Any) -> Any:
            check_header(request.header)
            if isinstance(version := getattr(request, "version", None), str):
                check_program(version)
            asker = None if RPCS[method].unsigned else caller.get()
            if asker and (name := key_name(asker, request)):
                caller.set(replace(asker, key=name))
                with judging(name, self._replicator.state, request):
                    return await self._for_key(name, method, handler, request, context)
            try:
                with guarded_by(request.header):
                    await guard_hidden(self._replicator, method, request)
                    return await handler(request, context)
            except RefusedError as refused:
                raise error_of(refused.refusal) from None

        return serve

    async def _for_key(
        self, name: str, method: str, handler: Handler, request: Any, context: Any
    ) -> Any:
        key = valid_key(self._replicator.state, name)
        before = acting_key.set(key)
        try:
            request.header.request_id = own_request_id(request.header.request_id)
            with guarded_by(request.header):
                await guard_hidden(self._replicator, method, request)
                answer = await handler(request, context)
        finally:
            acting_key.reset(before)
        # The handler has waited. A guessed attachment may exist by now, or the key may be revoked.
        if method.startswith("Get") or method.endswith("Heartbeat"):
            state = self._replicator.state
            check_call(state, valid_key(state, name, key.created_at_ms), method, request)
        return answer
