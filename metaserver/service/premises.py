"""The premises of the request that the present task serves.

They guard the command that has the request's id, and not the leader's own commands that the handler
may cause besides. The replicator checks them against the state to which that command is applied.
Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import partial

from curve_py.errors import ConflictError, InvalidError
from curve_py.proto.common_pb2 import Premise, RequestHeader
from curve_py.service.premises import LOSS, UNACCEPTED_LOSS
from metaserver.domain.premises import check_premise
from metaserver.domain.state import MetaState
from metaserver.service.acting_key import acting_key

PREMISES_MAX = 16

Check = Callable[[MetaState], None]  # raises RefusedError or CurveError


@dataclass
class _Guard:
    request_id: bytes
    checks: list[Check] = field(default_factory=list)
    accepted_loss: str | None = None  # None: the caller asks no user


_guard: ContextVar[_Guard | None] = ContextVar("guard", default=None)


@contextmanager
def guarded_by(header: RequestHeader) -> Iterator[None]:
    """Surrounds a handler, once the acting key and the request's id are final."""
    if len(header.premises) > PREMISES_MAX:
        raise InvalidError(f"A request has at most {PREMISES_MAX} premises.", "Send fewer.")
    guard = _Guard(header.request_id)
    for each in header.premises:
        if each.kind == LOSS:
            guard.accepted_loss = each.facts.get("accepted", "")
        else:
            guard.checks.append(partial(_check, each))
    before = _guard.set(guard)
    try:
        yield
    finally:
        _guard.reset(before)


def _check(premise: Premise, state: MetaState) -> None:
    check_premise(state, acting_key.get(), premise.kind, premise.name, premise.facts)


def checks_of(request_id: bytes) -> list[Check]:
    """What must hold for the command with this id."""
    guard = _guard.get()
    return guard.checks if guard and request_id and guard.request_id == request_id else []


def require(check: Check) -> None:
    """Adds a handler's own check to the premises of its request."""
    if guard := _guard.get():
        guard.checks.append(check)


def asks_about_loss() -> bool:
    return (guard := _guard.get()) is not None and guard.accepted_loss is not None


def check_loss(*sentences: str) -> None:
    """Raises ConflictError if the caller asks its user, and that user has not seen this loss."""
    loss, guard = " ".join(filter(None, sentences)), _guard.get()
    if loss and guard and guard.accepted_loss not in (None, loss):
        raise ConflictError(loss, UNACCEPTED_LOSS)
