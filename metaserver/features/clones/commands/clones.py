"""The commands that clone and roll back volumes.

A clone and a rollback both give a volume a branch: a new, empty layer above a snapshot. The command
only records the branch, and the leader's duty sends it to the copysets. Invariants: a volume is not
attached while its branch is unconfirmed; a clone has the pool, placement and layout of the snapshot
that it reads from.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from curve_py.base.command_text import command_text
from curve_py.base.types import CHUNK_BYTES
from metaserver.domain import fates, mirrors, offers, quotas, schedules
from metaserver.domain.command import QUIET, Command, handles
from metaserver.domain.data_loss import inherited_loss
from metaserver.domain.event_texts import Text, volume_name
from metaserver.domain.fencing import without_attachments
from metaserver.domain.labels import labels_of_copy
from metaserver.domain.layer_ports import LayerItem
from metaserver.domain.limits import check_labels, check_name
from metaserver.domain.log_version import LOG_0_2, LOG_0_6, LOG_0_7, since
from metaserver.domain.reach import reached_copysets, remove_volume
from metaserver.domain.results import Done, PostponedError, Reason, RefusedError, refuse_invalid
from metaserver.domain.state import MetaState
from metaserver.domain.touches import SNAPSHOT, VOLUME_ID, Touches
from metaserver.domain.volume_sizes import fitting_size, refuse_unfit_size
from metaserver.features.clones.commands import loads
from metaserver.features.shares.commands.shares import free_port
from metaserver.features.shares.records import Share, ShareStep
from metaserver.features.snapshots.commands import image_copies
from metaserver.features.snapshots.commands.snapshots import (
    MarkSnapshotDamaged,
    mark_damaged,
    need_snapshot,
)
from metaserver.features.snapshots.records import Schedule
from metaserver.features.transfers.records import Content, Remote
from metaserver.features.volumes.commands.lifecycle import CreateVolume, new_relative
from metaserver.features.volumes.records import (
    Branch,
    Origin,
    OriginKind,
    Volume,
    check_intact,
    check_not_standby,
    data_id,
    facts_of,
    freeing,
)

# --- Cloning ------------------------------------------------------------------------------------


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class CloneVolume(Command[Volume]):
    request_id: bytes
    at_ms: int
    source_name: str  # of a snapshot or a volume; either
    source_id: int  # or
    name: str
    size_bytes: int = 0  # 0: that of the source
    labels: tuple[tuple[str, str], ...] = ()  # sorted
    schedules: tuple[Schedule, ...] = ()
    base_id: int = 0  # if the source is a volume: the hidden snapshot that was taken for this clone
    pool_name: str = ""  # empty: the source's, or else the first that its project may use


def _cloned(state: MetaState, command: CloneVolume) -> Text:
    source = command.source_name or volume_name(state, command.source_id)
    return Text("volume.clone", command.name, f"of {source}")


CLONED = Touches(
    names=("source_name", "name"),
    ids=("source_id",),
    pool="pool_name",
    offered=("source_name", "source_id"),
)


@handles(CloneVolume, CLONED, fates.NAMES, _cloned)
def clone_volume(state: MetaState, command: CloneVolume) -> Volume:
    refuse_invalid(check_name(command.name, "volume"))
    refuse_invalid(check_labels(command.labels))
    own_schedules = schedules.merged((), command.schedules, command.at_ms)
    source = state.need_visible_volume(command.source_name, command.source_id)
    origin = None
    if state.log_version >= LOG_0_7:
        origin = Origin(OriginKind.CLONE, source.name, source.pool_id, source.volume_id)
        origin = replace(origin, receiver=offers.receiver_of(state, source, command.name))
    source = mirrors.shown_instead(state, source)
    check_intact(source)
    command = replace(command, labels=labels_of_copy(state, source, command.labels))
    refuse_invalid(check_labels(command.labels), "The inherited label 'encryption' counts too.")
    if state.find_volume(command.name, 0) is not None:
        raise RefusedError(Reason.EXISTS, f"There is a volume '{command.name}' already.")
    if command.size_bytes:
        refuse_unfit_size(state, command.size_bytes, source.sector_bytes)
        if command.size_bytes < source.size_bytes:
            refuse_invalid(
                f"A clone of '{source.name}' has at least {source.size_bytes} bytes, not "
                f"{command.size_bytes}.",
                "Leave the size out, or give a larger one.",
            )
    pool = state.pools[source.pool_id]
    if not command.pool_name and state.projects:
        command = replace(command, pool_name=offers.pool_of_clone(state, source, command.name))
    if command.pool_name == pool.name and state.log_version >= LOG_0_6:
        command = replace(command, pool_name="")
    if not command.pool_name:  # create_volume checks another pool
        size_bytes = command.size_bytes or source.size_bytes
        quotas.admit(state, quotas.Addition(command.name, pool, size_bytes))
    snapshot = source if source.snapshot else _base_of(state, source, command.base_id)
    if command.pool_name or snapshot.pool_id != pool.pool_id:  # its volume may have moved since
        command = replace(command, pool_name=command.pool_name or pool.name)
        return _copy_to_pool(state, command, source, snapshot, origin)
    share = facts_of(snapshot).share
    port = free_port(state) if share else 0  # the last step that can refuse
    parent = image_copies.least_used(state, snapshot)
    clone = replace(
        new_relative(state, parent, command.at_ms),
        name=command.name,
        size_bytes=fitting_size(
            state, command.size_bytes or snapshot.size_bytes, parent.sector_bytes
        ),
        labels=command.labels,
        content=snapshot.content,
        branch=Branch(state.next_version(), parent.volume_id, parent.size_bytes, parent.size_bytes),
        source_id=source.volume_id,
        source_name=source.name,
        schedules=own_schedules,
        origin=origin,
        lost_at_ms=inherited_loss(state, source),
    )
    state.put_volume(clone)
    state.lineage.branch(clone.volume_id, parent.volume_id)
    if share:
        state.put_share(replace(share, volume_id=clone.volume_id, port=port))
    return clone


def _copy_to_pool(
    state: MetaState, command: CloneVolume, source: Volume, snapshot: Volume, origin: Origin | None
) -> Volume:
    """Layers cannot span pools, so this clone is loaded from its snapshot."""
    wanted = CreateVolume(
        request_id=b"",
        at_ms=command.at_ms,
        name=command.name,
        pool_name=command.pool_name,
        size_bytes=command.size_bytes,
        stripe_unit_bytes=snapshot.stripe_unit_bytes,
        stripe_count=snapshot.stripe_count,
        labels=command.labels,
        content=snapshot.content,
        region_chunks=snapshot.region_chunks,
        sector_bytes=snapshot.sector_bytes,
        schedules=command.schedules,
    )
    content = Content("snapshot", str(snapshot.volume_id), snapshot.size_bytes)
    share = facts_of(snapshot).share
    remote = Remote(source.name)
    clone = loads.begin_load(state, wanted, remote, content, share, origin, snapshot.volume_id)
    if lost_at_ms := inherited_loss(state, source):
        clone = replace(clone, lost_at_ms=lost_at_ms)
        state.put_volume(clone)
    return clone


def _base_of(state: MetaState, volume: Volume, base_id: int) -> Volume:
    """The hidden snapshot through which a volume is cloned."""
    base = state.find_volume("", base_id or state.lineage.parent_of(volume.volume_id))
    if base is not None and base.hidden and base.snapshot and not base.snapshot.damaged:
        is_of_volume = base.snapshot.volume_id == volume.volume_id
        if is_of_volume and (base_id or is_current_base(state, base)):
            return base
    raise PostponedError(0, f"Volume '{volume.name}' needs a snapshot before it can be cloned.")


def is_current_base(state: MetaState, base: Volume) -> bool:
    """Whether a hidden snapshot still equals its volume, so that further clones can use it.

    Otherwise each clone of an unchanged volume would make that volume's chain one layer longer.
    """
    facts = facts_of(base)
    volume = state.volumes.get(facts.volume_id)
    return (
        volume is not None
        and state.lineage.parent_of(volume.volume_id) == base.volume_id
        and facts.idle_epoch == volume.next_epoch
        and (base.size_bytes, base.content) == (volume.size_bytes, volume.content)
        and base.sector_bytes == volume.sector_bytes
    )


# --- Rolling back -------------------------------------------------------------------------------


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class RollbackVolume(Command[Volume]):
    request_id: bytes
    name: str  # of the snapshot; either
    snapshot_id: int  # or


@handles(RollbackVolume, SNAPSHOT, fates.TASKS, "snapshot.rollback")
def rollback_volume(state: MetaState, command: RollbackVolume) -> Volume:
    snapshot = need_snapshot(state, command.name, command.snapshot_id)
    check_intact(snapshot)
    volume = state.volumes.get(facts_of(snapshot).volume_id)
    if volume is not None and volume.trashed:
        raise RefusedError(
            Reason.CONFLICT,
            f"The volume of snapshot '{snapshot.name}' is in the trash.",
            command_text("Restore it first: curve trash restore --id {}", volume.volume_id),
        )
    if volume is None:
        raise RefusedError(
            Reason.CONFLICT,
            f"The volume of snapshot '{snapshot.name}' was deleted.",
            command_text(
                "Create a volume from the snapshot: curve volume clone {} NAME", snapshot.name
            ),
        )
    check_not_standby(volume, "rolled back")
    check_unused(state, volume, "rolled back")
    if share := state.shares.get(volume.volume_id):
        _check_directories(volume, share, snapshot)
    state.postpone_if_busy(volume)
    return branch_back(state, volume, snapshot)


def branch_back(state: MetaState, volume: Volume, snapshot: Volume) -> Volume:
    """Gives a volume that is not busy the content of its snapshot, and fences its attachments."""
    branch = Branch(
        state.next_version(), snapshot.volume_id, snapshot.size_bytes, volume.size_bytes
    )
    volume = replace(
        without_attachments(volume, ()),  # of a share's server
        publications=(),
        size_bytes=fitting_size(state, volume.size_bytes, snapshot.sector_bytes),
        content=snapshot.content,
        sector_bytes=snapshot.sector_bytes,
        branch=branch,
        version=branch.serial,
        # A mark in a label stays, because the snapshots of that time could get none.
        lost_at_ms=inherited_loss(state, snapshot),
    )
    state.put_volume(volume)
    state.lineage.branch(volume.volume_id, snapshot.volume_id)
    if share := state.shares.get(volume.volume_id):  # with a new generation, it is mounted again
        step = ShareStep.ASSIGNED if share.server else ShareStep.UNASSIGNED
        state.put_share(replace(share, step=step, generation=share.generation + 1))
    return volume


def check_unused(state: MetaState, volume: Volume, participle: str) -> None:
    """Raises RefusedError if the volume has any user but the server of its share."""
    state.check_not_exported(volume)
    share = state.shares.get(volume.volume_id)
    if share and share.clients:
        raise RefusedError(
            Reason.CONFLICT,
            f"Share '{volume.name}' is published to node {share.clients[0].node_id}, so it cannot "
            f"be {participle}.",
            "Stop the Pods that use it.",
        )
    attachment = volume.stray_attachment() if share else next(iter(volume.attachments), None)
    if attachment is not None:
        use = f"attached by {attachment.holder}"
    elif volume.publications and not share:
        use = f"published to node {volume.publications[0].node_id}"
    else:
        return
    raise RefusedError(
        Reason.CONFLICT,
        f"Volume '{volume.name}' is {use}, so it cannot be {participle}.",
        f"{freeing(state.nodes, volume, attachment)}.",
    )


def _check_directories(volume: Volume, share: Share, snapshot: Volume) -> None:
    then = facts_of(snapshot).share or share
    if {d.directory_id for d in then.directories} != {d.directory_id for d in share.directories}:
        raise RefusedError(
            Reason.CONFLICT,
            f"Claims were added to share '{volume.name}' or removed from it since snapshot "
            f"'{snapshot.name}', so their directories would not match its files.",
            command_text(
                "Copy the files that you need from a clone: curve volume clone {} NAME",
                snapshot.name,
            ),
        )


# --- Branches -----------------------------------------------------------------------------------


def branch_items(state: MetaState, volume: Volume) -> list[LayerItem]:
    """The orders for the volume's last branch. Where the volume has grown beyond its snapshot, a
    rollback branches from nothing.
    """
    branch = volume.branch
    assert branch is not None

    def reached(size_bytes: int) -> list[int]:
        copysets = reached_copysets(state, replace(volume, size_bytes=size_bytes))
        return [copyset.copyset_id for copyset in copysets]

    with_snapshot = set(reached(branch.snapshot_bytes))
    rows = -(-branch.snapshot_bytes // (volume.stripe_count * CHUNK_BYTES))
    base_chunks = rows * volume.stripe_count if branch.loads else 0
    return [
        LayerItem(
            i,
            volume.data_id,
            data_id(branch.snapshot_id, volume.moves) if i in with_snapshot else 0,
            branch.serial,
            base_chunks,
        )
        for i in reached(branch.size_bytes)
    ]


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class ConfirmBranched(Command[Done]):
    """Every copyset has answered the volume's branch with this serial."""

    volume_id: int
    serial: int
    lost: bool = False  # some copyset does not have the snapshot
    request_id: bytes = b""


@handles(ConfirmBranched, VOLUME_ID, fates.LAYERS_READ, QUIET)
def confirm_branched(state: MetaState, command: ConfirmBranched) -> Done:
    """A clone that lacks a part of its snapshot is deleted. No client has attached it yet."""
    volume = state.volumes.get(command.volume_id)
    branch = volume.branch if volume else None
    if volume is None or branch is None or branch.confirmed or branch.serial != command.serial:
        return Done(changed=False)
    state.put_volume(replace(volume, branch=replace(branch, confirmed=True, lost=command.lost)))
    state.next_version()
    if command.lost:
        mark_damaged(state, MarkSnapshotDamaged(branch.snapshot_id))
        if (
            branch.loads
            or facts_of(state.volumes[branch.snapshot_id]).volume_id != volume.volume_id
        ):
            remove_volume(state, state.volumes[volume.volume_id])
    return Done(changed=True)
