"""What a user was told before a change, so that the change happens only while that is true.

A question or a dialog stays open for a long time. The calls within `assuming` carry its statements
in their headers, and the leader refuses their commands if one no longer holds
(docs/formats/control-plane.md, Premises). Any thread.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from curve_py.proto.common_pb2 import Premise

LOSS = "loss"  # the kind of premise that is about the change itself, and not about a record
# Callers recognize the refusal by this remedy. Its message is the loss that the user may accept.
UNACCEPTED_LOSS = "Nothing was changed. If you mean that, send this message as `accepted_loss`."

assumed: ContextVar[tuple[Premise, ...]] = ContextVar("assumed", default=())


def premise(kind: str, name: str, **facts: object) -> Premise:
    """The record of that kind and name still has these facts."""
    return Premise(kind=kind, name=name, facts={key: str(value) for key, value in facts.items()})


def loses_only(accepted: str) -> Premise:
    """The change loses nothing, or exactly what the refusal with this message has described."""
    return premise(LOSS, "", accepted=accepted)


@contextmanager
def assuming(*premises: Premise) -> Iterator[None]:
    """Surrounds one change, because that change may itself end the premises."""
    before = assumed.set((*assumed.get(), *premises))
    try:
        yield
    finally:
        assumed.reset(before)
