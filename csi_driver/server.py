"""The gRPC server on a unix socket, and the funnel that every call goes through.

Owns: the end of each call. Invariants: errors become CSI's status codes; work goes on to its end
when its caller has gone or has waited long enough, so that what it holds (in_flight.py) is given
back only then; logs name the method, the volume and the outcome, never a request: it may carry
secrets. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import logging
import time
from collections.abc import Awaitable, Callable
from typing import Any

import grpc
import grpc.aio
from prometheus_client import CollectorRegistry

from csi_driver.failures import CsiError, of_curve_error
from curve_py.base.host_errors import explain, host_error
from curve_py.errors import CurveError
from curve_py.service.connection_options import SERVER_OPTIONS
from curve_py.service.rpc_metrics import RpcMetrics
from curve_py.service.server import listen_unix
from curve_py.service.structured_log import is_undelivered_reply

_log = logging.getLogger(__name__)
_END_SECONDS = 5.0
_SUBJECTS = ("volume_id", "name", "snapshot_id", "target_snapshot_id", "group_snapshot_id")
listen = listen_unix


class Funnel(grpc.aio.ServerInterceptor):
    """Runs each handler as a task of its own."""

    def __init__(self, call_seconds: float, registry: CollectorRegistry) -> None:
        self._call_seconds = call_seconds
        self._metrics = RpcMetrics(registry)
        self._running: set[asyncio.Task[Any]] = set()
        # Adds a cause to the failure of a request. It must return soon, and never raise.
        self.explain: Callable[[Any, CsiError], Awaitable[CsiError]] = _unexplained

    async def intercept_service(
        self,
        continuation: Callable[[grpc.HandlerCallDetails], Awaitable[Any]],
        handler_call_details: grpc.HandlerCallDetails,
    ) -> Any:
        handler = await continuation(handler_call_details)
        if handler is not None and handler.unary_stream is not None:
            return grpc.unary_stream_rpc_method_handler(
                self._guard_stream(str(handler_call_details.method), handler.unary_stream),
                request_deserializer=handler.request_deserializer,
                response_serializer=handler.response_serializer,
            )
        if handler is None or handler.unary_unary is None:
            return handler
        return grpc.unary_unary_rpc_method_handler(
            self._guard(str(handler_call_details.method), handler.unary_unary),
            request_deserializer=handler.request_deserializer,
            response_serializer=handler.response_serializer,
        )

    def _guard(self, method: str, handler: Any) -> Any:
        async def run(request: Any, context: Any) -> Any:
            task = asyncio.create_task(self._work(method, handler, request))
            self._running.add(task)
            task.add_done_callback(self._ended)
            try:
                return await asyncio.wait_for(asyncio.shield(task), self._call_seconds)
            except TimeoutError:
                message = f"The driver is still working on this after {self._call_seconds:g} s."
                late = CsiError(grpc.StatusCode.DEADLINE_EXCEEDED, message)
                failure = await self.explain(request, late)
            except CsiError as error:
                failure = error
            return await context.abort(failure.status, failure.message)

        return run

    def _guard_stream(self, method: str, handler: Any) -> Any:
        """A stream changes nothing, so it has no time limit and ends when its caller has gone."""

        async def run(request: Any, context: Any) -> None:
            async def send(*arguments: Any) -> None:
                async with contextlib.aclosing(handler(*arguments)) as messages:
                    async for message in messages:
                        await context.write(message)

            try:
                await self._work(method, send, request)
            except CsiError as error:
                await context.abort(error.status, error.message)

        return run

    async def _work(self, method: str, handler: Any, request: Any) -> Any:
        """The handler, with its errors as CsiError."""
        began = time.monotonic()
        try:
            result = handler(request, _NoContext())
            if inspect.isawaitable(result):
                result = await result
        except Exception as error:
            failure = await self.explain(request, _failure_of(method, error))
            self._note(method, request, failure.status.name, failure.message, began)
            raise failure from None
        self._note(method, request, "OK", "", began)
        return result

    def _note(self, method: str, request: Any, outcome: str, message: str, began: float) -> None:
        seconds = time.monotonic() - began
        self._metrics.answered(method, outcome, seconds)
        subject = next(filter(None, (getattr(request, field, "") for field in _SUBJECTS)), "")
        if "://" in subject:  # a handle that was written by hand may have a password in its URL
            subject = subject.rpartition("#")[2] if "#" in subject else "a backup"
        fields = {"volume": subject, "outcome": outcome, "ms": round(seconds * 1000, 1)}
        if message:
            fields["error"] = message
        level = logging.DEBUG if outcome == "OK" and not subject else logging.INFO
        _log.log(level, method.rpartition("/")[2], extra=fields)

    def _ended(self, task: asyncio.Task[Any]) -> None:
        self._running.discard(task)
        if not task.cancelled():
            task.exception()  # its caller may have gone: not an error that nobody looked at

    async def close(self) -> None:
        """Gives what runs a little time to end."""
        if self._running:
            await asyncio.wait(self._running, timeout=_END_SECONDS)


class _NoContext:
    """Handlers raise; only those that are not there use their context."""

    def set_code(self, _: Any) -> None: ...

    def set_details(self, _: Any) -> None: ...


async def _unexplained(_: Any, failure: CsiError) -> CsiError:
    return failure


def _failure_of(method: str, error: Exception) -> CsiError:
    if isinstance(error, CsiError):
        return error
    if isinstance(error, CurveError | OSError):
        return of_curve_error(explain(error))
    if found := host_error(error):
        return of_curve_error(found)
    if isinstance(error, NotImplementedError):
        return CsiError(grpc.StatusCode.UNIMPLEMENTED, "This driver does not do that.")
    if is_undelivered_reply(error):
        return CsiError(grpc.StatusCode.CANCELLED, "The caller has gone.")
    _log.error("a handler failed", exc_info=error, extra={"method": method})
    return CsiError(grpc.StatusCode.INTERNAL, "The driver failed; its log says more.")


def make_server(funnel: Funnel) -> grpc.aio.Server:
    return grpc.aio.server(interceptors=[funnel], options=SERVER_OPTIONS)
