"""Lets a caller that has lost an answer send its request again without a second effect.

The cluster remembers the results of its latest changes by their request ids (R16). A request with
the header Idempotency-Key derives the ids of its RPCs from that key and from its own content, so
every metaserver gives a repeat the same ids. Thread: the asyncio loop.
"""

from __future__ import annotations

import hashlib
from collections import Counter
from contextvars import ContextVar

from fastapi import Request

from curve_py.client.core.calls import Operation, Result, Rpc
from curve_py.errors import CurveError


class _RequestIds:
    def __init__(self, seed: bytes) -> None:
        self._seed = seed
        self._call_counts: Counter[str] = Counter()

    def next_for(self, method: str) -> bytes:
        """Each method is counted apart, because a repeat may read more or less before it writes."""
        self._call_counts[method] += 1
        call = f"{method} {self._call_counts[method]}"
        return hashlib.sha256(self._seed + call.encode()).digest()[:16]


_request_ids: ContextVar[_RequestIds | None] = ContextVar("request_ids", default=None)


async def note_idempotency_key(request: Request) -> None:
    """Precedes every route. A request may inherit the context of its connection's last one."""
    _request_ids.set(None)
    if key := request.headers.get("Idempotency-Key"):
        target = (request.method, request.scope["path"], request.scope["query_string"])
        content = ascii((key, target, await request.body()))
        _request_ids.set(_RequestIds(hashlib.sha256(content.encode()).digest()))


def repeatable(operation: Operation[Result]) -> Operation[Result]:
    ids = _request_ids.get()
    return operation if ids is None else _with_ids(operation, ids)


def _with_ids(operation: Operation[Result], ids: _RequestIds) -> Operation[Result]:
    try:
        step = next(operation)
        while True:
            if isinstance(step, Rpc) and not step.request.header.request_id:
                step.request.header.request_id = ids.next_for(step.method)
            try:
                answer = yield step
            except CurveError as error:
                step = operation.throw(error)
            else:
                step = operation.send(answer)
    except StopIteration as end:
        result: Result = end.value
        return result
