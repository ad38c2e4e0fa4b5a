"""The metaserver's replicated state machine: it applies a command to the tables of state.py.

Each feature declares its own commands (command.py). Invariants: a command that was answered is
answered the same when it comes again with its request id; a refused command changes nothing but the
memory of requests. Each command costs O(1) in the number of volumes, except for deleting a pool,
revoking a key, adopting backups and changing repositories.
Thread: the asyncio loop.
"""

from __future__ import annotations

from dataclasses import replace

from curve_py.access.key import Role
from metaserver.domain import key_scope, repositories
from metaserver.domain.codec import CodecError, decode_command
from metaserver.domain.command import Command, declarations
from metaserver.domain.events import Entry, Recorded, Signed, keep_event
from metaserver.domain.log_version import NEWEST, version_of
from metaserver.domain.results import Done, PostponedError, Reason, Refusal, RefusedError
from metaserver.domain.state import MetaState, Remembered


def apply(state: MetaState, data: bytes) -> object:
    """Raises CodecError for bytes that are no command: the caller must stop, not skip."""
    entry = decode_command(data)
    result = _apply(state, entry)
    if state.log_version < NEWEST:  # afterwards, because a restore replaces the state
        state.raise_log_version(version_of(entry))
    if state.log_version > NEWEST:
        raise CodecError(f"it raises the log to version {state.log_version}")
    return result


def _apply(state: MetaState, entry: Entry) -> object:
    if isinstance(entry, Signed):
        try:
            entry = _permitted(state, entry)
        except RefusedError as refused:
            return refused.refusal
    if not isinstance(entry, Recorded):
        return execute(state, entry)
    command = entry.command
    is_repeated = command is not None and command.request_id in state.remembered
    result = Done(changed=True) if command is None else execute(state, command)
    if not is_repeated:
        keep_event(state, entry.event, result)
    return result


def _permitted(state: MetaState, signed: Signed) -> Command[object] | Recorded:
    """Checks the entry against its key's present rights. Raises RefusedError."""
    key, entry = key_scope.valid_key(state, signed.key, signed.key_created_at_ms), signed.entry
    command = entry.command if isinstance(entry, Recorded) else entry
    if command is None:
        return entry
    key_scope.check_scope(state, key, command)
    if key.role is not Role.ADMIN and (guard := declarations()[type(command)].guard):
        guard(state, key, command)
    command = command.signed_by(key.name)
    return replace(entry, command=command) if isinstance(entry, Recorded) else command


def execute(state: MetaState, command: Command[object]) -> object:
    name = type(command).__name__
    known = state.remembered.get(command.request_id) if command.request_id else None
    if known is not None:
        if known.command == name:
            return known.result
        return Refusal(
            Reason.INVALID,
            "This request id was used for another request.",
            "Make a new id for each request.",
        )
    try:
        repositories.check_command(state, command)
        result = declarations()[type(command)].handler(state, command)
    except RefusedError as refused:
        result = refused.refusal
    except PostponedError as error:
        return error.postponed
    if command.request_id:
        state.remember(command.request_id, Remembered(name, result))
    return result
