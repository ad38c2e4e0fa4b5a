"""The commands that attach and detach volumes, and the fences that they raise (R12).

Invariants: epochs and attachment ids are never used twice; fences only rise. A volume has at most
one exclusive attachment, or two during a live migration. No timer decides which of the two stays.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Any, Self

from curve_py.access.key import Role
from curve_py.base.command_text import command_text
from curve_py.parsing.sizes import is_exact_size
from curve_py.rules.holders import is_exporter
from metaserver.domain import fates, mirrors
from metaserver.domain.command import QUIET, Command, handles
from metaserver.domain.event_texts import Text, joined, volume_name
from metaserver.domain.export_fencing import check_gateway_attach
from metaserver.domain.fencing import (
    REVOKED_MAX_FORMERLY,
    conflicting,
    oldest,
    raised,
    without_attachments,
)
from metaserver.domain.key_scope import ANOTHER_KEY, forbid, granted_modes, holds, named_attachment
from metaserver.domain.log_version import LOG_0_2, LOG_0_3, LOG_0_4, LOG_0_6, LOG_0_7, since
from metaserver.domain.results import Done, Reason, RefusedError
from metaserver.domain.state import MetaState, Remembered
from metaserver.domain.touches import VOLUME, VOLUME_ID
from metaserver.features.access.records import KeyRecord
from metaserver.features.attachments.records import (
    Attached,
    Attachment,
    AttachMode,
    Detached,
    Publication,
)
from metaserver.features.transfers.records import Transfer, TransferKind
from metaserver.features.volumes.records import Volume, VolumeContent, check_mode, freeing

_ALLOWED_MODES = {
    AttachMode.EXCLUSIVE: (AttachMode.EXCLUSIVE, AttachMode.READ_ONLY),
    AttachMode.SHARED: (AttachMode.SHARED, AttachMode.READ_ONLY),
    AttachMode.READ_ONLY: (AttachMode.READ_ONLY,),
}


# --- What a key may do ----------------------------------------------------------------------------


def check_detach(state: MetaState, key: KeyRecord, order: Any) -> None:
    found = named_attachment(state, order)
    if found and not (holds(state, key, found) or _is_of_node(key, found)):
        forbid(key, "end the attachment of another client")


def _is_of_node(key: KeyRecord, attachment: Attachment) -> bool:
    return key.role is Role.NODE and attachment.node_id == key.subject


def check_attach(state: MetaState, key: KeyRecord, command: AttachVolume) -> None:
    own_node = key.subject if key.role is Role.NODE else ""
    own_gateway = key.subject if key.role is Role.GATEWAY else ""
    if (command.node_id, command.gateway) != (own_node, own_gateway):
        if key.role is Role.NODE and not command.node_id:
            forbid(key, "open a volume without its node's agent", "Use `curve volume attach`.")
        forbid(key, "attach as another node or gateway")
    volume = state.find_volume(command.name, command.volume_id)
    if volume is None:
        return
    if _may_attach(state, key, volume, command):
        if key.role is Role.NODE and state.log_version >= LOG_0_7:
            _check_spares_others(key, volume, command)
        return
    publish = command_text(
        "Publish it in that mode with a provisioner's key: curve volume publish {} --node {}",
        command.name or "NAME",
        key.subject,
    )
    if command.migrate:
        publish += " --migrate"
    forbid(key, f"attach this volume {command.mode}", publish if command.node_id else ANOTHER_KEY)


def _check_spares_others(key: KeyRecord, volume: Volume, command: AttachVolume) -> None:
    """Neither host of a live migration decides by itself that the other one has to go."""
    if command.refuse_when_attached or command.continues or command.migrate:
        return
    for each in conflicting(volume.attachments, command.mode):
        is_party = volume.is_changing_nodes and volume.publication(each.node_id)
        if each.node_id != key.subject and (is_party or each.mode is AttachMode.EXCLUSIVE):
            remedy = command_text(
                "If that host is dead, use a provisioner's key: "
                "curve volume publish {} --node {} --steal",
                volume.name,
                key.subject,
            )
            forbid(key, "take this volume from another host", remedy)


def _may_attach(state: MetaState, key: KeyRecord, volume: Volume, command: AttachVolume) -> bool:
    reads_only = command.mode is AttachMode.READ_ONLY
    if command.continues:  # the handler refuses another mode, and an attachment that has ended
        before = volume.attachment(command.continues)
        return _is_of_node(key, before) if before else key.role is Role.NODE
    if key.role is Role.NODE:
        modes = granted_modes(state, key, volume)
        return command.mode in modes or (reads_only and bool(modes))
    if key.role is Role.GATEWAY:  # the handler refuses a gateway that is not the active one
        export = state.exports.get(volume.volume_id)
        return export is None or reads_only or not export.read_only
    tasks = [t for t in state.transfers.held_by(command.holder) if t.is_active]
    if key.role is Role.WORKER:
        is_mirror = mirrors.is_holder(state, volume, command.holder)
        return is_mirror or any(_needs(task, volume) for task in tasks)
    # A provisioner lists the changed blocks of snapshots, and imports files from its own machine.
    imports = any(task.is_local and task.base_id == volume.volume_id for task in tasks)
    return key.role is Role.PROVISIONER and (imports or volume.snapshot is not None)


def _needs(task: Transfer, volume: Volume) -> bool:
    """An incremental backup also opens an earlier snapshot of the same volume."""
    if task.kind is TransferKind.BACKUP and volume.snapshot:
        return volume.snapshot.volume_id == task.volume_id
    target_id = task.move.target_id if task.move else task.base_id
    return volume.volume_id in (target_id, task.snapshot_id)


# --- Commands -------------------------------------------------------------------------------------


@since(LOG_0_7, "pid")
@since(LOG_0_6, "predates_moves")
@since(LOG_0_4, "knows_exact_size", "host", "zone")
@since(LOG_0_3, "migrate")
@since(LOG_0_2, "gateway", "gateway_generation", "key")
@dataclass(frozen=True, slots=True)
class AttachVolume(Command[Attached]):
    request_id: bytes
    at_ms: int
    name: str
    volume_id: int
    mode: AttachMode
    holder: str
    refuse_when_attached: bool
    node_id: str = ""
    published: bool = False  # only by virtue of the node's publication
    # Opened again by whoever has this attachment, or of its node a newer one, which ends. Refused
    # if there is none: somebody else may have the volume.
    continues: int = 0
    revoked_max: int = REVOKED_MAX_FORMERLY  # refused if more epochs would be; 0: any number
    gateway: str = ""  # refused unless it is active for the volume's export, in this generation
    gateway_generation: int = 0
    key: str = ""
    migrate: bool = False  # exclusive beside the present writer; it fences no other node
    knows_exact_size: bool = False
    host: str = ""
    zone: str = ""
    predates_moves: bool = False  # its client would compare snapshots by their plain ids
    pid: int = 0

    def signed_by(self, key_name: str) -> Self:
        return replace(self, key=key_name)


def _is_routine(state: MetaState, volume: Volume | None, holder: str) -> bool:
    """A mirror, a backup or a move has events of its own, to which its attachments add nothing."""
    tasks = state.transfers.of(volume.snapshot.volume_id) if volume and volume.snapshot else ()
    if volume and volume.hidden and not volume.snapshot:
        tasks = state.transfers.of(volume.volume_id)
    holders = (each.holder for each in tasks)
    return mirrors.is_worker(holder) or holder in holders


def _attached(state: MetaState, command: AttachVolume) -> Text | None:
    if _is_routine(state, state.find_volume(command.name, command.volume_id), command.holder):
        return None
    name = command.name or volume_name(state, command.volume_id)
    how = joined("migration" if command.migrate else command.mode, command.holder)
    return Text("volume.attach", name, how)


@handles(AttachVolume, VOLUME, fates.ATTACHMENTS, _attached, guard=check_attach)
def attach_volume(state: MetaState, command: AttachVolume) -> Attached:
    volume = state.need_volume(command.name, command.volume_id)
    if state.mirrors and mirrors.is_worker(command.holder):
        if not mirrors.is_holder(state, volume, command.holder):
            raise RefusedError(Reason.FENCED, f"The mirror of '{volume.name}' has changed.")
        check_mode(replace(volume, mirror=None), command.mode)
    else:
        check_mode(volume, command.mode)
    if is_exact_size(volume.size_bytes) and not command.knows_exact_size:
        raise RefusedError(
            Reason.CONFLICT,
            f"The size of volume '{volume.name}' is not a multiple of 4096 bytes, which "
            f"{command.holder} is too old for.",
            "Upgrade that program to version 0.4.0 or later.",
        )
    if volume.moves and command.predates_moves:
        raise RefusedError(
            Reason.CONFLICT,
            f"The data of '{volume.name}' has moved between pools, which {command.holder} is too "
            "old for.",
            "Upgrade that program to version 0.6.0 or later.",
        )
    fenced, displaced = _put_out(state, volume, command)
    state.postpone_if_paused(volume)
    if volume.is_branching:
        state.postpone_if_busy(volume)
    remaining = tuple(a for a in volume.attachments if a not in fenced)
    if command.migrate:
        remaining = tuple(replace(a, was_joined=a.mode is command.mode) for a in remaining)
    epoch = volume.next_epoch
    fence = raised(volume.fence, [*(a.epoch for a in remaining), epoch], epoch)
    if command.revoked_max and len(fence.revoked) > command.revoked_max:
        old = oldest(volume)
        raise RefusedError(
            Reason.CONFLICT,
            f"Volume '{volume.name}' had too many attachments since {old.holder} attached it.",
            "Replace the worker of that node's agent, which keeps the device "
            "(docs/reference/agent.md)."
            if old.node_id
            else f"{freeing(state.nodes, volume, old)}; then attach it again.",
        )
    attachment = Attachment(
        attachment_id=state.counters.next_attachment_id,
        volume_id=volume.volume_id,
        epoch=epoch,
        mode=command.mode,
        holder=command.holder,
        attached_at_ms=command.at_ms,
        fence_seq=volume.fence_seq + 1,
        node_id=command.node_id,
        key=command.key,
        knows_exact_size=command.knows_exact_size,
        host=command.host,
        zone=command.zone,
        pid=command.pid,
    )
    state.counters.next_attachment_id += 1
    state.put_volume(
        replace(
            volume,
            version=state.next_version(),
            next_epoch=epoch + 1,
            fence=fence,
            fence_seq=volume.fence_seq + 1,
            attachments=(*remaining, attachment),
            content=_content_after_attach(volume, command),
            publications=tuple(p for p in volume.publications if p not in displaced),
        )
    )
    return Attached(attachment, fenced)


def _put_out(
    state: MetaState, volume: Volume, command: AttachVolume
) -> tuple[tuple[Attachment, ...], tuple[Publication, ...]]:
    """Attachments that an attach fences, and publications that it takes away."""
    if command.gateway:
        check_gateway_attach(state, volume.volume_id, command.gateway, command.gateway_generation)
        return volume.attachments, ()
    own = tuple(a for a in volume.attachments if a.node_id == command.node_id != "")
    # The node's key also serves its exports, which are no successors of its agent or of each other.
    rivals = []
    if state.log_version >= LOG_0_7:
        rivals = [a for a in own if a.is_of_exporter or is_exporter(command.holder)]
    if command.continues:
        # The node's newer one is of a successor that died before it was answered.
        before = volume.attachment(command.continues) or next(iter(() if rivals else own), None)
        if before is None or before.mode is not command.mode or volume.volume_id in state.exports:
            raise RefusedError(
                Reason.FENCED,
                f"Attachment {command.continues} of volume '{volume.name}' has ended.",
                "Detach what used it, and attach the volume anew.",
            )
        return (before,), ()
    state.check_not_exported(volume)
    _check_published(volume, command)
    if rivals and command.refuse_when_attached:
        raise RefusedError(
            Reason.CONFLICT,
            f"Volume '{volume.name}' is attached {rivals[0].mode} by {rivals[0].holder}.",
            f"{freeing(state.nodes, volume, rivals[0])}.",
        )
    displaced = _displaced(volume, command.node_id, command.mode)
    is_party = volume.is_changing_nodes and volume.publication(command.node_id) is not None
    if is_party and command.mode is AttachMode.EXCLUSIVE:
        # The other node of the live migration keeps its publication unless it is fenced.
        attached = set() if command.migrate else {a.node_id for a in volume.attachments}
        displaced = tuple(p for p in displaced if p.node_id in attached)
    if command.migrate:
        _check_migration(volume, [a for a in volume.attachments if a not in own], displaced)
        return own, ()
    put_out = {publication.node_id for publication in displaced}
    others = [a for a in volume.attachments if a not in own]
    conflicts = conflicting(others, command.mode)
    fenced = tuple(a for a in others if a in conflicts or a.node_id in put_out)
    if (fenced or displaced) and command.refuse_when_attached:
        if fenced:
            user = f"attached {fenced[0].mode} by {fenced[0].holder}"
        else:
            user = f"published to node {displaced[0].node_id}"
        is_by_hand = not (volume.publications or command.published)
        remedy = (
            f"{freeing(state.nodes, volume, next(iter(fenced), None))}. If that user "
            "may lose its unsaved writes, take the volume with --steal (in Python, steal=True)."
        )
        if is_party:
            remedy = "For the live migration, use --migrate."
        elif is_by_hand:
            remedy += " For a live migration, use --migrate."
        raise RefusedError(Reason.CONFLICT, f"Volume '{volume.name}' is {user}.", remedy)
    # A node has one attachment: a new one, of an agent that was started again, replaces it.
    return (*own, *fenced), displaced


def _check_migration(
    volume: Volume, others: Iterable[Attachment], displaced: tuple[Publication, ...]
) -> None:
    writers = [a for a in others if a.mode is not AttachMode.READ_ONLY]
    if displaced:
        cause = f"published to node {displaced[0].node_id}"
        remedy = (
            "Run `curve volume publish` with --migrate for the new host, or use a ReadWriteMany "
            "block claim."
        )
    elif any(a.mode is AttachMode.SHARED for a in writers):
        cause, remedy = "attached shared", "Use --shared on the new host too."
    elif len(writers) > 1:
        cause = f"migrating already, from {writers[0].holder} to {writers[1].holder}"
        remedy = "Detach it on the host that no longer runs the guest."
    else:
        return
    raise RefusedError(
        Reason.CONFLICT, f"Volume '{volume.name}' cannot migrate, because it is {cause}.", remedy
    )


@since(LOG_0_4)
@dataclass(frozen=True, slots=True)
class LocateAttachment(Command[Done]):
    """Adds the host and the zone that the log could not hold when the volume was attached."""

    volume_id: int
    attachment_id: int
    host: str
    zone: str
    request_id: bytes = b""


@handles(LocateAttachment, VOLUME_ID, fates.ATTACHMENTS, QUIET)
def locate_attachment(state: MetaState, command: LocateAttachment) -> Done:
    volume = state.volumes.get(command.volume_id)
    before = volume.attachment(command.attachment_id) if volume else None
    if volume is None or before is None or before.host or before.zone:
        return Done(changed=False)
    located = replace(before, host=command.host, zone=command.zone)
    attachments = tuple(located if each is before else each for each in volume.attachments)
    state.put_volume(replace(volume, attachments=attachments, version=state.next_version()))
    return Done(changed=True)


@dataclass(frozen=True, slots=True)
class ConfirmFenced(Command[Done]):
    """Every copyset that the volume reaches has applied its fence number `fence_seq` (R12)."""

    volume_id: int
    fence_seq: int
    request_id: bytes = b""


@handles(ConfirmFenced, VOLUME_ID, fates.ACCESS_ENDED, QUIET)
def confirm_fenced(state: MetaState, command: ConfirmFenced) -> Done:
    volume = state.volumes.get(command.volume_id)
    if volume is None:
        return Done(changed=False)
    reached = min(command.fence_seq, volume.fence_seq)
    if reached <= volume.fenced_seq:
        return Done(changed=False)
    state.put_volume(replace(volume, fenced_seq=reached, version=state.next_version()))
    return Done(changed=True)


@dataclass(frozen=True, slots=True)
class DetachVolume(Command[Detached]):
    request_id: bytes
    volume_id: int
    attachment_id: int
    # Instead of both ids: of an attach that was given up. One that comes late is refused.
    attach_request_id: bytes = b""


def _detached(state: MetaState, command: DetachVolume) -> Text | None:
    volume, attachment = state.volumes.get(command.volume_id), named_attachment(state, command)
    holder = attachment.holder if attachment else "an attach that was given up"
    text = Text("volume.detach", volume.name if volume else "", holder)
    return None if _is_routine(state, volume, holder) else text


@handles(DetachVolume, VOLUME_ID, fates.ACCESS_ENDED, _detached, guard=check_detach)
def detach_volume(state: MetaState, command: DetachVolume) -> Detached:
    if command.attach_request_id:
        command = _of_given_up(state, command)
    volume = state.volumes.get(command.volume_id)
    attachment = volume.attachment(command.attachment_id) if volume else None
    if volume is None or attachment is None:
        return Detached(command.volume_id, was_attached=False)
    state.check_not_exported(volume)  # its gateway would only attach it again
    remaining = tuple(a for a in volume.attachments if a is not attachment)
    volume = replace(volume, version=state.next_version())
    state.put_volume(without_attachments(volume, remaining))
    return Detached(volume.volume_id, was_attached=True)


def _of_given_up(state: MetaState, command: DetachVolume) -> DetachVolume:
    """With what the attach has made, which else is kept from making anything."""
    known = state.remembered.get(command.attach_request_id)
    if known is None:
        nothing = Remembered(DetachVolume.__name__, Detached(0, was_attached=False))
        state.remember(command.attach_request_id, nothing)
    if known is None or not isinstance(known.result, Attached):
        return replace(command, volume_id=0, attachment_id=0)
    made = known.result.attachment
    return replace(command, volume_id=made.volume_id, attachment_id=made.attachment_id)


def _check_published(volume: Volume, command: AttachVolume) -> None:
    """Raises RefusedError where the attach is by virtue of a publication and there is none."""
    if not command.published:
        return
    publication = volume.publication(command.node_id)
    if publication is None:
        raise RefusedError(
            Reason.CONFLICT,
            f"Volume '{volume.name}' is not published to node {command.node_id}.",
            "The controller publishes it first.",
        )
    if command.mode not in _ALLOWED_MODES[publication.mode]:
        raise RefusedError(
            Reason.CONFLICT,
            f"Volume '{volume.name}' is published to node {command.node_id} "
            f"{publication.mode}, not {command.mode}.",
        )


def _displaced(volume: Volume, node_id: str, mode: AttachMode) -> tuple[Publication, ...]:
    """Publications of other nodes that cannot stay beside an attachment of `mode`."""
    others: Iterable[Publication] = (p for p in volume.publications if p.node_id != node_id)
    if mode is AttachMode.EXCLUSIVE:
        return tuple(others)
    if mode is AttachMode.SHARED:
        return tuple(p for p in others if p.mode is AttachMode.EXCLUSIVE)
    return ()


def _content_after_attach(volume: Volume, command: AttachVolume) -> VolumeContent:
    """A new volume's content becomes unknown when a writer attaches it. A published volume is the
    exception, because its user marks the content before it writes.
    """
    untouched = volume.content is not VolumeContent.NEW or volume.is_standby
    is_published = command.published or (command.gateway and volume.publications)
    if untouched or is_published or command.mode is AttachMode.READ_ONLY:
        return volume.content
    return VolumeContent.UNKNOWN
