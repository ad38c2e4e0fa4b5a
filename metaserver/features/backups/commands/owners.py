"""What becomes of a key's backups when the key is revoked, and how an admin adopts them.

A backup sends data to a place that its owner has chosen. Invariant: no backup is active or begins
while its owner is revoked (`transfers.is_paused`). Loads have no owner, because they send nothing,
and stopping one would fail the reads of its volume.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace

from curve_py.access.key import Role
from curve_py.errors import ErrorKind
from metaserver.domain import fates, policies, schedules, transfers
from metaserver.domain.command import Command, handles
from metaserver.domain.event_texts import joined
from metaserver.domain.key_scope import in_scope, is_revoked
from metaserver.domain.log_version import LOG_0_3, LOG_0_7, since
from metaserver.domain.results import Done, Reason, RefusedError
from metaserver.domain.snapshot_index import By, Target
from metaserver.domain.state import MetaState
from metaserver.domain.touches import Touches
from metaserver.features.access.records import KeyRecord
from metaserver.features.policies.records import Policy
from metaserver.features.snapshots.records import Schedule
from metaserver.features.transfers.records import (
    Owner,
    Remote,
    Transfer,
    TransferKind,
    TransferState,
)


@dataclass(frozen=True, slots=True)
class BackupOrder:
    """A policy, a volume's own schedule that backs up, or an unfinished backup."""

    record: Policy | Schedule | Transfer
    remote: Remote
    volume_id: int  # 0: the metadata, a mirror or a policy
    volume_name: str  # or that of the mirror
    since_ms: int

    @property
    def sender(self) -> str:
        """The name that says whose data it sends. No project owns that of the metadata."""
        return self.volume_name if isinstance(self.record, Schedule) else self.record.name


def orders(state: MetaState, wanted: Callable[[Remote | Target], bool]) -> Iterator[BackupOrder]:
    """Also those of standbys and of volumes in the trash, whose schedules come back with them.

    It reads only the volumes that have a wanted schedule.
    """
    if (each := state.metadata_schedule) and each.backup and wanted(each.backup):
        yield BackupOrder(each, each.backup, 0, "", each.backups_since_ms)
    for policy in state.policies.values():
        if wanted(remote := policy.backup or Remote("", owner=policy.owner)):
            yield BackupOrder(policy, remote, 0, "", 0)
    targets = (to for to in state.snapshots.targets() if not to.policy and wanted(to))
    for volume_id in sorted({i for to in targets for i in state.snapshots.find(By.TARGET, to)}):
        volume = state.volumes[volume_id]
        for each in volume.schedules:
            if each.backup and not each.policy and wanted(each.backup):
                yield BackupOrder(each, each.backup, volume_id, volume.name, each.backups_since_ms)
    for task in state.transfers.open.values():
        if not wanted(task.remote):
            continue
        if task.kind is TransferKind.MIRROR:
            yield BackupOrder(task, task.remote, 0, task.name, task.started_at_ms)
        elif task.kind not in (TransferKind.LOAD, TransferKind.MOVE, TransferKind.FLATTEN):
            snapshot = state.volumes.get(task.snapshot_id)
            name = snapshot.name.partition("@")[0] if snapshot else ""
            yield BackupOrder(task, task.remote, task.volume_id, name, task.started_at_ms)


def orphans(state: MetaState, among: Iterable[KeyRecord]) -> Iterator[tuple[BackupOrder, str]]:
    """The paused orders, each with its owner's name. Then those without a recorded owner, each with
    the name of a revoked key `among` these that could have given it.
    """
    for order in orders(state, lambda to: to.owner is not None and is_revoked(state, to.owner)):
        assert order.remote.owner is not None
        yield order, order.remote.owner.key
    revoked = (k for k in among if k.revoked_at_ms and k.role in (Role.ADMIN, Role.PROVISIONER))
    latest = {(k.role, k.scope): k for k in sorted(revoked, key=lambda k: k.revoked_at_ms)}
    for order in orders(state, lambda to: to.owner is None) if latest else ():
        if suspect := next((k for k in latest.values() if _could_give(state, k, order)), None):
            yield order, suspect.name


def _could_give(state: MetaState, key: KeyRecord, order: BackupOrder) -> bool:
    snapshot_id = order.record.snapshot_id if isinstance(order.record, Transfer) else 0
    is_allowed = in_scope(state, key, order.volume_id, snapshot_id)
    return order.since_ms <= key.revoked_at_ms and (
        is_allowed if order.volume_id else key.is_unlimited
    )


def disown(state: MetaState, key: KeyRecord, heir: Owner | None, at_ms: int) -> None:
    """For a key that is being revoked. An heir gets nothing that an earlier revocation paused."""
    owner = key.as_owner
    owned = list(orders(state, lambda to: to.owner == owner))
    for order in owned if key.public_keys else ():
        if heir is not None:
            _hand_over(state, order, heir)
        elif isinstance(task := order.record, Transfer):
            why = transfers.paused_refusal(task.remote).refusal
            kind = ErrorKind.CONFLICT.value
            progress = replace(task.progress, error=why.message, error_kind=kind, remedy=why.remedy)
            stopped = replace(task, progress=progress)
            transfers.end(state, stopped, TransferState.FAILED, at_ms)


def adoptable(state: MetaState, command: AdoptBackups) -> list[BackupOrder]:
    """Raises RefusedError if the command selects nothing."""
    volume = state.find_volume(command.volume_name, 0) if state.log_version >= LOG_0_7 else None

    def is_selected(order: BackupOrder) -> bool:
        if isinstance(policy := order.record, Policy):
            return transfers.is_paused(state, order.remote) and policy.owner.key == command.key
        is_metadata = not (order.volume_id or order.volume_name)
        is_named = command.metadata if is_metadata else order.volume_name == command.volume_name
        if volume and order.volume_id not in (0, volume.volume_id):
            is_named = False  # an earlier volume of that name, in the trash or deleted
        if (owner := order.remote.owner) is None:
            return is_named or command.unowned
        return transfers.is_paused(state, order.remote) and (is_named or owner.key == command.key)

    ownerless = orders(state, lambda to: to.owner is None or is_revoked(state, to.owner))
    if selected := list(filter(is_selected, ownerless)):
        return selected
    raise RefusedError(
        Reason.NOT_FOUND,
        "No such backup is paused or lacks an owner.",
        "`curve health` names the backups that wait for adoption.",
    )


@since(LOG_0_3)
@dataclass(frozen=True, slots=True)
class AdoptBackups(Command[Done]):
    """Gives `owner` the paused or unowned backups that any of the other fields selects."""

    request_id: bytes
    owner: Owner
    volume_name: str = ""
    key: str = ""
    metadata: bool = False
    unowned: bool = False


def _selection(command: AdoptBackups) -> str:
    return joined(
        f"of key {command.key}" if command.key else "",
        "of the metadata" if command.metadata else "",
        "unowned" if command.unowned else "",
    )


@handles(AdoptBackups, Touches(names=("volume_name",)), fates.SCHEDULES, "backup.adopt", _selection)
def adopt_backups(state: MetaState, command: AdoptBackups) -> Done:
    for order in adoptable(state, command):
        _hand_over(state, order, command.owner)
    return Done(changed=True)


def _hand_over(state: MetaState, order: BackupOrder, owner: Owner) -> None:
    record, remote = order.record, replace(order.remote, owner=owner)
    if isinstance(record, Transfer):
        if transfers.is_paused(state, order.remote):
            transfers.restart(state, replace(record, remote=remote))
        else:
            state.put_transfer(replace(record, remote=remote))
    elif isinstance(record, Policy):
        policies.revise(state, replace(record, owner=owner))
    elif order.volume_id:
        schedules.store(state, state.volumes[order.volume_id], replace(record, backup=remote))
    else:
        state.metadata_schedule = replace(record, backup=remote)
        state.next_version()
