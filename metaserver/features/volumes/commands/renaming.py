"""Renames a volume together with its snapshots.

Agents, exports, workers and the CSI driver find a volume by its name, so a rename is refused while
one of them depends on it. Invariant: ids, and with them UUIDs and data, stay.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import NoReturn

from curve_py.base.command_text import command_text
from metaserver.domain import fates, mirrors, offers, owner_changes, quotas
from metaserver.domain.command import Command, handles
from metaserver.domain.fencing import without_attachments
from metaserver.domain.limits import check_name
from metaserver.domain.log_version import LOG_0_2, since
from metaserver.domain.projects import changes_owner, project_of
from metaserver.domain.results import Reason, RefusedError, refuse_invalid
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.domain.touches import RENAMED
from metaserver.features.shares.records import ShareStep
from metaserver.features.snapshots.records import COPY_HOLDER
from metaserver.features.transfers.records import TransferKind
from metaserver.features.volumes.records import Volume, freeing

# The CSI driver sets these labels on the volumes and snapshots that it later looks up by name.
CSI_VOLUME_LABELS = frozenset({"csi.name", "csi.request"})
_CSI_BACKUP_LABEL = "csi.backup"


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class RenameVolume(Command[Volume]):
    request_id: bytes
    name: str  # either
    volume_id: int  # or
    new_name: str


@handles(RenameVolume, RENAMED, fates.NAMES, "volume.rename", lambda c: f"to {c.new_name}")
def rename_volume(state: MetaState, command: RenameVolume) -> Volume:
    volume = state.need_plain_volume(command.name, command.volume_id, "renamed")
    if command.new_name == volume.name:
        return volume
    is_own_name = volume.mirror and "" != command.new_name == volume.mirror.wanted_name
    if not (is_own_name or CSI_VOLUME_LABELS.isdisjoint(dict(volume.labels))):
        remedy = command_text("Clone it instead: curve volume clone {} NAME", volume.name)
        _refuse(volume, "managed by Kubernetes, which knows it by its name", remedy)
    check_new_name(state, volume, command.new_name)
    pool = state.pools[volume.pool_id]
    quotas.admit(state, quotas.Addition(command.new_name, pool, volume.size_bytes, present=volume))
    if share := state.shares.get(volume.volume_id):
        # The name is the path of the NFS export. With a new generation, the server starts again.
        volume = replace(without_attachments(volume, ()), publications=())
        step = ShareStep.ASSIGNED if share.server else ShareStep.UNASSIGNED
        state.put_share(
            replace(share, step=step, version=share.version + 1, generation=share.generation + 1)
        )
    return put_renamed(state, mirrors.note_renamed(state, volume), command.new_name)


def check_new_name(state: MetaState, volume: Volume, name: str) -> None:
    """Raises RefusedError or PostponedError unless the volume can take this other name now."""
    refuse_invalid(check_name(name, "volume"))
    owner_changes.check_transfer(state, volume, name)
    for volume_id, new_name in _new_names(state, volume, name).items():
        record = state.volumes[volume_id]
        if state.find_volume(new_name, 0) not in (None, record):
            raise RefusedError(
                Reason.EXISTS,
                f"There is a {'snapshot' if record.snapshot else 'volume'} '{new_name}' already.",
                "Choose another name, or delete that one first.",
            )
        _check_unused(state, record)
    state.postpone_if_busy(volume)  # a pending snapshot has the old name


def put_renamed(state: MetaState, volume: Volume, name: str) -> Volume:
    """Stores the volume under this name, and updates its snapshots and the clones of both."""
    names = _new_names(state, volume, name)
    is_transfer = changes_owner(state, volume.name, name)
    state.put_volume(replace(owner_changes.hand_over(state, volume, name), name=name))
    if task := state.transfers.flattenings.get(volume.volume_id):
        state.put_transfer(replace(task, name=name))
    for volume_id, new_name in names.items():
        record = state.volumes[volume_id]
        if record.snapshot and is_transfer:
            record = replace(record, snapshot=owner_changes.handed_facts(state, record, name))
        state.put_volume(replace(record, name=new_name, version=state.next_version()))
        for clone_id in list(state.snapshots.find(By.SOURCE, volume_id)):
            clone = state.volumes[clone_id]
            # The clone of another project keeps the name that this project knows.
            if project_of(state, clone.name) in (None, project_of(state, new_name)):
                state.put_volume(replace(clone, source_name=new_name))
    return state.volumes[volume.volume_id]


def _new_names(state: MetaState, volume: Volume, name: str) -> dict[int, str]:
    """By id. Hidden snapshots keep their names, which contain their ids."""
    names = {volume.volume_id: name}
    for snapshot_id in sorted(state.snapshots.find(By.VOLUME_ID, volume.volume_id)):
        names[snapshot_id] = owner_changes.snapshot_name(state, state.volumes[snapshot_id], name)
    return names


def _check_unused(state: MetaState, record: Volume) -> None:
    state.check_not_exported(record)
    foreign = {each.holder for each in offers.foreign_loads(state, record)}  # they use its id
    for transfer in state.transfers.of(record.volume_id):
        if transfer.kind is TransferKind.FLATTEN or transfer.holder in foreign:
            continue
        remedy = "Wait for that task, or end it. See: curve task list"
        _refuse(record, f"in use by {transfer.holder}", remedy)
    if record.snapshot and _CSI_BACKUP_LABEL in dict(record.labels):
        _refuse(record, "a backup of Kubernetes", "Delete its VolumeSnapshot first.")
    share = state.shares.get(record.volume_id)
    if share and any(not directory.deleting for directory in share.directories):
        _refuse(record, "a share that a StorageClass names", "Delete the claims in it first.")
    if share and share.clients:
        node_id = share.clients[0].node_id
        _refuse(record, f"published to node {node_id}", "Stop the Pods that use it.")
    users = (
        each
        for each in record.attachments
        if not (mirrors.is_worker(each.holder) or each.holder in foreign)
    )
    if user := record.stray_attachment() if share else next(users, None):
        remedy = (
            "Wait for that copy"
            if user.holder == COPY_HOLDER
            else freeing(state.nodes, record, user)
        )
        _refuse(record, f"attached by {user.holder}", f"{remedy}.")
    if record.publications and not share:
        node_id = record.publications[0].node_id
        _refuse(record, f"published to node {node_id}", f"{freeing(state.nodes, record)}.")


def _refuse(record: Volume, use: str, remedy: str) -> NoReturn:
    message = f"'{record.name}' is {use}, so it cannot be renamed."
    raise RefusedError(Reason.CONFLICT, message, remedy)
