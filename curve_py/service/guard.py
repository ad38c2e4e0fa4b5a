"""Stands before every gRPC handler: admits the call, parses its request, and maps its errors.

Invariants: no handler runs before its caller is verified and admitted, except those that the
gatekeeper lists as unsigned; a stream sends a message only while its caller would still be
admitted, except the bare news that an attachment has ended; no handler starts after its deadline.
Thread: the asyncio loop.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable
from typing import Any

import grpc
import grpc.aio

from curve_py.access.credential import Credential
from curve_py.base import clock
from curve_py.base.host_errors import explain, host_error
from curve_py.errors import (
    CurveError,
    CurveTimeoutError,
    ForbiddenError,
    InternalError,
    UnauthenticatedError,
    UnavailableError,
    UnsupportedError,
)
from curve_py.proto.meta_pb2 import VolumeMapEvent
from curve_py.service.auth import KEY_SERVER, Gatekeeper, Verifier, WrongServerError, key_name
from curve_py.service.call_queue import CallQueue
from curve_py.service.callers import KEY_ACTOR, UNSIGNED, Caller, actor_of, caller
from curve_py.service.relay import Relays
from curve_py.service.rpc_errors import abort
from curve_py.service.rpc_metrics import RpcMetrics

_log = logging.getLogger(__name__)
ECHO_BODY = b"\0echo"  # no request begins with a zero
_USE_A_KEY = "Use a key from `curve key create`."


class Admission:
    """Decides which calls a server with a keyring serves."""

    def __init__(
        self, credential: Credential, relays: Relays, gatekeeper: Gatekeeper | None
    ) -> None:
        self._credential = credential
        self._relays = relays
        self._gatekeeper = gatekeeper
        self._verifier = Verifier(credential, gatekeeper)
        self.queue = CallQueue() if gatekeeper else None  # only metaservers have many callers

    def authenticate(self, method: str, body: bytes, context: Any) -> Callable[[Any], None]:
        """Sets `caller`, and returns the check of the parsed request. Both raise CurveError."""
        metadata = dict(context.invocation_metadata() or ())
        connection = self._relays.connection(context.peer())
        is_unsigned = self._gatekeeper is not None and method in self._gatekeeper.unsigned_methods
        key = UNSIGNED if is_unsigned else key_name(metadata)
        who = Caller(
            actor_of(metadata.get(KEY_ACTOR, b"")), connection.address, key, connection.tls
        )
        caller.set(who)
        self._check_transport(who)
        if is_unsigned:
            return lambda _request: None
        verified_by = self._verifier.verify(method, metadata.items(), body)
        connection.caller = who

        def authorize(request: Any) -> None:
            self._check_transport(who)
            if self._gatekeeper is not None:
                self._gatekeeper.admit(who, method, request)
            if verified_by not in self._verifier.accepted(key):
                raise UnavailableError(
                    "The call's secret or key has been replaced.", "Sign it again."
                )

        return authorize

    def report(self, method: str, error: CurveError) -> None:
        is_refusal = isinstance(error, UnauthenticatedError | ForbiddenError)
        if is_refusal and self._gatekeeper is not None and (who := caller.get()):
            self._gatekeeper.refused(who, method, error)

    def _check_transport(self, who: Caller) -> None:
        if who.tls:
            return
        if self._credential.keyring().is_strict:
            raise UnauthenticatedError(
                "This cluster is strict, and takes calls only over TLS.", _USE_A_KEY
            )
        if who.key:
            raise UnauthenticatedError(
                "Only calls with the cluster's secret may come without TLS.", _USE_A_KEY
            )


class GuardInterceptor(grpc.aio.ServerInterceptor):
    """Verifies each call on its raw bytes, parses them, runs the handler, and maps its errors.

    Without `admission` whoever can connect may call.
    """

    def __init__(self, admission: Admission | None, metrics: RpcMetrics | None = None) -> None:
        self._admission = admission
        self._metrics = metrics

    async def intercept_service(
        self,
        continuation: Callable[[grpc.HandlerCallDetails], Awaitable[Any]],
        handler_call_details: grpc.HandlerCallDetails,
    ) -> Any:
        handler = await continuation(handler_call_details)
        if handler is None:
            return None
        method = str(handler_call_details.method)
        if handler.request_streaming:
            # Signing a stream of requests is not defined, so none is let in.
            return grpc.stream_unary_rpc_method_handler(_refuse_stream)
        if handler.response_streaming:
            return grpc.unary_stream_rpc_method_handler(
                self._guard_stream(method, handler),
                request_deserializer=None,
                response_serializer=handler.response_serializer,
            )
        return grpc.unary_unary_rpc_method_handler(
            self._guard(method, handler),
            request_deserializer=None,
            response_serializer=handler.response_serializer,
        )

    def _guard(self, method: str, handler: Any) -> Any:
        async def run(body: bytes, context: Any) -> Any:
            if body == ECHO_BODY:
                await abort(context, UnsupportedError("An echo has no answer."))
            began = clock.monotonic()
            try:
                request, _ = await self._admit(method, handler, body, context)
                response = await handler.unary_unary(request, context)
            except Exception as error:
                await self._fail(method, error, clock.monotonic() - began, context)
            self._note(method, "ok", clock.monotonic() - began)
            return response

        return run

    def _guard_stream(self, method: str, handler: Any) -> Any:
        async def run(body: bytes, context: Any) -> Any:
            try:
                request, authorize = await self._admit(method, handler, body, context)
                async for response in handler.unary_stream(request, context):
                    try:
                        authorize(request)
                    except ForbiddenError as refusal:
                        # A revocation ends the key's attachments. Their clients must hear that now,
                        # because no later call of theirs is admitted (R24).
                        if isinstance(response, VolumeMapEvent) and response.HasField("lost"):
                            yield VolumeMapEvent(lost={"reason": refusal.message})
                        raise
                    yield response
                self._note(method, "ok", None)
            except Exception as error:
                await self._fail(method, error, None, context)

        return run

    def _note(self, method: str, outcome: str, seconds: float | None) -> None:
        if self._metrics is not None:
            self._metrics.answered(method, outcome, seconds)

    async def _fail(
        self, method: str, error: Exception, seconds: float | None, context: Any
    ) -> None:
        if isinstance(error, WrongServerError):  # every client begins so; it counts as no failure
            await abort(context, error, (KEY_SERVER, error.server_id))
        failure = _for_caller(method, error)
        self._note(method, failure.kind, seconds)
        if self._admission is not None:
            self._admission.report(method, failure)
        await abort(context, failure)

    async def _admit(
        self, method: str, handler: Any, body: bytes, context: Any
    ) -> tuple[Any, Callable[[Any], None]]:
        admission = self._admission
        authorize = admission.authenticate(method, body, context) if admission else lambda _: None
        seconds_left = _check_deadline(context)
        if admission and admission.queue:
            await admission.queue.wait(method, seconds_left, is_stream=handler.response_streaming)
            _check_deadline(context)
        try:
            request = handler.request_deserializer(body)
        except Exception:
            raise UnsupportedError(f"The request to {method} cannot be parsed.") from None
        authorize(request)
        return request, authorize


def _check_deadline(context: Any) -> float | None:
    """Returns the seconds that are left. gRPC cancels an expired call only some turns later."""
    seconds: float | None = context.time_remaining()
    if seconds is not None and seconds <= 0:
        raise CurveTimeoutError("The call expired before the server could begin it.")
    return seconds


def _for_caller(method: str, error: Exception) -> CurveError:
    if found := host_error(error):
        _log.error(found.message, extra={"method": method, "remedy": found.remedy})
        return found
    if isinstance(error, CurveError):
        return error
    if isinstance(error, grpc.RpcError | grpc.aio.AbortError):
        raise error
    _log.error("a handler failed", exc_info=error, extra={"method": method})
    if isinstance(error, OSError):  # the log may be on the disk that failed
        return explain(error)
    return InternalError(f"The server failed in {method}; its log says more.")


async def _refuse_stream(_requests: Any, context: Any) -> None:
    await abort(context, UnauthenticatedError("Streams of requests cannot be signed."))
