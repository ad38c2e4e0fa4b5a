"""Runs the library's operations, either blocking or on asyncio.

An operation is a generator that does no I/O itself. It yields each RPC that it needs, receives the
answer or the CurveError of that RPC, and returns its result. The blocking and the asyncio client
run the same operations, so each call of the library is implemented once.

An interruption (Ctrl-C, a cancelled await) does not reach the operation, which is abandoned.
"""

from __future__ import annotations

from collections.abc import Generator
from typing import Any, NamedTuple, TypeVar

from curve_py.errors import CurveError
from curve_py.service.meta_client import DEFAULT_TIMEOUT_SECONDS, AsyncMetaClient, MetaClient

Result = TypeVar("Result")


class Rpc(NamedTuple):
    """One call of curve.v1.MetaService, which the client retries for `timeout_seconds`."""

    method: str
    request: Any
    timeout_seconds: float = DEFAULT_TIMEOUT_SECONDS


Operation = Generator[Rpc, Any, Result]


def run(client: MetaClient, operation: Operation[Result]) -> Result:
    """Returns the operation's result. Blocks. Raises CurveError."""
    try:
        rpc = next(operation)
        while True:
            try:
                answer = client.call(*rpc)
            except CurveError as error:
                rpc = operation.throw(error)
            else:
                rpc = operation.send(answer)
    except StopIteration as end:
        result: Result = end.value
        return result


async def run_async(client: AsyncMetaClient, operation: Operation[Result]) -> Result:
    """Returns the operation's result. Raises CurveError."""
    try:
        rpc = next(operation)
        while True:
            try:
                answer = await client.call(*rpc)
            except CurveError as error:
                rpc = operation.throw(error)
            else:
                rpc = operation.send(answer)
    except StopIteration as end:
        result: Result = end.value
        return result
