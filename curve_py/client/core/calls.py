"""Runs the library's operations, either blocking or on asyncio.

An operation is a generator that does no I/O itself. It yields each RPC that it needs, receives the
answer or the CurveError of that RPC, and returns its result. The blocking and the asyncio client
run the same operations, so each call of the library is implemented once.

An interruption (Ctrl-C, a cancelled await) does not reach the operation, which is abandoned.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
from collections.abc import Callable, Generator, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple, TypeVar

from curve_py.base import clock
from curve_py.errors import CurveError, UnavailableError
from curve_py.service.meta_client import DEFAULT_TIMEOUT_SECONDS, AsyncMetaClient, MetaClient

Result = TypeVar("Result")


class Rpc(NamedTuple):
    """One call of curve.v1.MetaService, which the client retries for `timeout_seconds`."""

    method: str
    request: Any
    timeout_seconds: float = DEFAULT_TIMEOUT_SECONDS


class AskEach(NamedTuple):
    """One try of an RPC with each of these metaservers, at the same time. The operation receives a
    list with the answer or the CurveError of each.
    """

    addresses: Sequence[str]
    method: str
    request_type: Callable[[], Any]


class Pause(NamedTuple):
    """A wait before the operation goes on."""

    seconds: float


class Blocking(NamedTuple):
    """Work that blocks, such as a request to S3. The operation receives its result."""

    work: Callable[[], Any]


class Calling(NamedTuple):
    """Like `Blocking`, for work that makes RPCs itself. It gets a blocking `MetaClient.call`."""

    work: Callable[[Callable[[str, Any], Any]], Any]


Step = Rpc | AskEach | Pause | Blocking | Calling
Operation = Generator[Step, Any, Result]


def only(rpc: Rpc) -> Operation[Any]:
    """The operation that consists of this RPC."""
    return (yield rpc)


def run(client: MetaClient, operation: Operation[Result]) -> Result:
    """Returns the operation's result. Blocks. Raises CurveError."""
    try:
        step = next(operation)
        while True:
            try:
                answer = _take(client, step)
            except CurveError as error:
                step = operation.throw(error)
            else:
                step = operation.send(answer)
    except StopIteration as end:
        result: Result = end.value
        return result


async def run_async(client: AsyncMetaClient, operation: Operation[Result]) -> Result:
    """Returns the operation's result. Raises CurveError."""
    try:
        step = next(operation)
        while True:
            try:
                answer = await _take_async(client, step)
            except CurveError as error:
                step = operation.throw(error)
            else:
                step = operation.send(answer)
    except StopIteration as end:
        result: Result = end.value
        return result


def blocking_call(client: AsyncMetaClient) -> Callable[[str, Any], Any]:
    """For other threads. Their calls have this task's context, which may name the acting key."""
    loop, context = asyncio.get_running_loop(), contextvars.copy_context()

    def call(method: str, request: Any) -> Any:
        asking = client.call(method, request)
        return context.copy().run(asyncio.run_coroutine_threadsafe, asking, loop).result()

    return call


def _take(client: MetaClient, step: Step) -> Any:
    if isinstance(step, Rpc):
        return client.call(*step)
    if isinstance(step, Pause):
        return clock.sleep(step.seconds)
    if isinstance(step, Blocking):
        return step.work()
    if isinstance(step, Calling):
        return step.work(client.call)

    def ask(address: str) -> Any:
        try:
            return client.ask(address, step.method, step.request_type())
        except CurveError as error:
            return error

    with ThreadPoolExecutor(max(1, len(step.addresses))) as threads:
        return list(threads.map(ask, step.addresses))


async def _take_async(client: AsyncMetaClient, step: Step) -> Any:
    if isinstance(step, Rpc):
        return await client.call(*step)
    if isinstance(step, Pause):
        return await asyncio.sleep(step.seconds)
    if isinstance(step, Blocking):
        return await asyncio.to_thread(step.work)
    if isinstance(step, Calling):
        return await asyncio.to_thread(step.work, blocking_call(client))

    async def ask(address: str) -> Any:
        try:
            return await client.ask(address, step.method, step.request_type())
        except CurveError as error:
            return error

    return await asyncio.gather(*map(ask, step.addresses))


@contextlib.contextmanager
def noted_on(raised: BaseException | None) -> Iterator[None]:
    """Keeps a failed `close` from hiding the exception that has ended a `with` block."""
    try:
        yield
    except UnavailableError as error:
        if raised is None:
            raise
        raised.add_note(str(error))
