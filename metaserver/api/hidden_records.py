"""Keeps callers away from the records that Curve creates for its own work (R27).

These are the target, the twins and the snapshots of a move, the base of a load, the snapshot
through which a volume is cloned, and the copy of an image. Their pool says nothing about whose data
they hold, and their writer relies on being the only one. Every request that names one, by name or
by id, is refused unless its method has a rule here. The leader checks this, and not the state
machine, so it holds in every version of the log. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from curve_py.access.key import Role
from curve_py.base.command_text import command_text
from metaserver.domain.key_scope import holds, transfer_in_scope
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.state import MetaState, not_found
from metaserver.domain.touches import NOTHING, TOUCHES, named_volumes, values
from metaserver.features.access.records import KeyRecord
from metaserver.features.attachments.records import Attachment, AttachMode
from metaserver.features.snapshots.records import COPY_HOLDER
from metaserver.features.transfers.records import Transfer
from metaserver.features.volumes.records import Volume
from metaserver.service.acting_key import acting_key
from metaserver.service.premises import require
from metaserver.service.replicator import Replicator

# The key is None for the cluster's secret.
_Rule = Callable[[MetaState, KeyRecord | None, Volume, Any], bool]


async def guard_hidden(replicator: Replicator, method: str, request: Any) -> None:
    """Precedes a handler, within its premises. Raises RefusedError and CurveError."""
    state = replicator.state
    check = partial(_check, acting_key.get(), method, request)
    if any(each.hidden for each in named_volumes(state, request)):
        check(await replicator.read_barrier())
        require(check)
    elif _may_come_to_name_one(state, request):
        require(check)


def _may_come_to_name_one(state: MetaState, request: Any) -> bool:
    """A caller can guess the name or id of a record that is created before its command applies."""
    touches = TOUCHES.get(type(request), NOTHING)
    if any(name.startswith(".") or "@." in name for name in values(request, *touches.names)):
        return True
    return any(each not in state.volumes for each in values(request, *touches.ids))


def _check(key: KeyRecord | None, method: str, request: Any, state: MetaState) -> None:
    rule = _RULES.get(method)
    for record in named_volumes(state, request):
        if record.hidden and not (rule and rule(state, key, record, request)):
            is_named = record.name in values(request, *TOUCHES[type(request)].names)
            message = not_found(record.name if is_named else "", record.volume_id)
            raise RefusedError(Reason.NOT_FOUND, message)


def _task_of(
    state: MetaState, key: KeyRecord | None, record: Volume, holder: str
) -> Transfer | None:
    """The task that needs this record, if the caller is its worker. Any key can name any holder."""
    for task in state.transfers.held_by(holder):
        if record.volume_id not in (task.base_id, *task.used_ids):
            return None
        if key is None or key.is_unlimited:
            return task
        if not transfer_in_scope(state, key, task.transfer_id):
            return None
        if task.is_local:  # the client that has the file is the worker
            return task if key.role in (Role.ADMIN, Role.PROVISIONER, Role.WORKER) else None
        return task if key.role is Role.WORKER and not (task.move and key.pool) else None
    return None


def _is_being_copied(state: MetaState, record: Volume) -> bool:
    """Whether the leader is copying an image from it or into it."""
    hidden = map(state.volumes.__getitem__, state.snapshots.hidden)
    copies = (each for each in hidden if each.snapshot is None)
    return any(record.volume_id in (each.volume_id, each.copy_of) for each in copies)


def _is_foreign_writer(state: MetaState, record: Volume, attachment: Attachment) -> bool:
    """A leader of version 0.6.0 admits such a client."""
    if attachment.mode is AttachMode.READ_ONLY or record.copy_of:
        return False
    return not _task_of(state, state.keys.get(attachment.key), record, attachment.holder)


def _may_attach(state: MetaState, key: KeyRecord | None, record: Volume, request: Any) -> bool:
    """Raises RefusedError if the worker could no longer trust what the task has copied."""
    if request.node_id or request.gateway or request.migrate or request.continues_attachment_id:
        return False
    if request.holder == COPY_HOLDER:
        return key is None and _is_being_copied(state, record)
    if (task := _task_of(state, key, record, request.holder)) is None:
        return False
    for each in record.attachments:
        if _is_foreign_writer(state, record, each):
            raise RefusedError(
                Reason.CONFLICT,
                f"{each.holder} may have changed what task {task.transfer_id} has copied.",
                command_text("Begin the move anew, after `curve task cancel {}`.", task.transfer_id)
                if task.move
                else f"Delete volume '{task.name}', and create it again.",
            )
    return True


def _may_detach(state: MetaState, key: KeyRecord | None, record: Volume, request: Any) -> bool:
    """A foreign writer's attachment stays until the task ends, as the evidence for its worker."""
    if (attachment := record.attachment(request.attachment_id)) is None:
        return True
    if _is_foreign_writer(state, record, attachment):
        return False
    return key is None or key.is_unlimited or holds(state, key, attachment)


def _may_describe(_state: MetaState, key: KeyRecord | None, record: Volume, _request: Any) -> bool:
    if key is None or key.is_unlimited or key.role is Role.WORKER:
        return True
    return any(each.key == key.name for each in record.attachments)


def _may_diagnose(_state: MetaState, key: KeyRecord | None, _record: Volume, _request: Any) -> bool:
    return key is None or key.is_unlimited


def _has_own_check(_state: MetaState, _key: KeyRecord | None, _record: Volume, _: Any) -> bool:
    """The method's grant admits only the holder of an attachment, or only workers."""
    return True


_RULES: dict[str, _Rule] = {
    "AttachVolume": _may_attach,
    "DetachVolume": _may_detach,
    "GetVolume": _may_describe,
    "GetVolumeMap": _has_own_check,
    "ReportStall": _has_own_check,
    "StepMove": _has_own_check,
    "CheckCopyset": _may_diagnose,
    "GetVolumeUsage": _may_diagnose,
    "ListCopysets": _may_diagnose,
}
