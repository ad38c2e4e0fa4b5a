"""The key for which the present task works. It follows a handler into the tasks that it starts."""

from __future__ import annotations

from contextvars import ContextVar

from metaserver.domain.commands import Command, RegisterGateway
from metaserver.domain.events import Recorded, Signed
from metaserver.domain.features import has_guards
from metaserver.domain.key_records import KeyRecord
from metaserver.domain.key_scope import in_pool
from metaserver.domain.snapshot_commands import BeginSnapshots
from metaserver.domain.state import MetaState
from metaserver.domain.transfer_records import Owner

# None for the cluster's secret, and for the metaserver's own work.
acting_key: ContextVar[KeyRecord | None] = ContextVar("acting_key", default=None)


def with_key(command: Command, entry: Command | Recorded) -> Command | Recorded | Signed:
    """Names the key in the log entry of a command, unless that is the leader's own bookkeeping."""
    key = acting_key.get()
    is_asked = command.request_id or isinstance(command, BeginSnapshots | RegisterGateway)
    return Signed(key.name, key.created_at_ms, entry) if key and is_asked else entry


def acting_owner(state: MetaState) -> Owner | None:
    """The owner of the backups that are ordered now; None while the log cannot record one."""
    if not has_guards(state):
        return None
    return key.as_owner if (key := acting_key.get()) else Owner()


def own_pool() -> str:
    """The pool to which the acting key is limited, if any."""
    return key.pool if (key := acting_key.get()) else ""


def is_visible(state: MetaState, volume_id: int) -> bool:
    return (key := acting_key.get()) is None or in_pool(state, key, volume_id)
