"""The commands about which nodes may use a volume, and about what is known of its content.

A publication is the permission of one node to attach. It outlives the node's attachments, for
example across restarts of its agent. Invariants: several nodes have a publication only if none is
for a single node, or if they are the two nodes of a live migration; ending one fences every
attachment of that node (R12); content never becomes NEW again.

A live migration is nothing but two exclusive publications. It is over when one of them ends, which
the end of that node's attachment brings about too (domain/fencing.py).
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

from curve_py.access.key import Role
from curve_py.base.command_text import command_text
from curve_py.base.types import NODE_CHARACTERS_MAX
from metaserver.domain import fates
from metaserver.domain.command import Command, handles
from metaserver.domain.event_texts import Text, joined
from metaserver.domain.export_fencing import end_export, store_export
from metaserver.domain.fencing import REVOKED_MAX, conflicting, without_attachments
from metaserver.domain.key_scope import check_writer
from metaserver.domain.log_version import LOG_0_2, LOG_0_7, since
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.domain.touches import NOTHING, VOLUME_ID
from metaserver.features.attachments.records import (
    NODE_CHARACTERS_MAX_FORMERLY,
    Attachment,
    AttachMode,
    Node,
    Publication,
    Published,
    Unpublished,
)
from metaserver.features.volumes.records import (
    Volume,
    VolumeContent,
    check_mode,
    freeing,
    unpublishing,
)

# In logs from before the leader said to how many nodes a volume may be published.
PUBLICATIONS_MAX_FORMERLY = 64

# As many as epochs may be revoked: all nodes may attach anew before the one with the oldest
# attachment does.
PUBLICATIONS_MAX = REVOKED_MAX
NODES_MAX = 65_536
NO_NODE = "-" * (NODE_CHARACTERS_MAX + 1)  # no node has such an id
_FORGET_FROM = NODES_MAX - 1024  # several may come at once
_PUBLICATIONS_AT_ONCE = 48  # of one volume, not applied yet; the attacher has 32 workers


@since(LOG_0_2, "characters_max")
@dataclass(frozen=True, slots=True)
class RegisterNode(Command[Node]):
    """New, or another than before."""

    request_id: bytes
    at_ms: int
    node_id: str
    zone: str
    volumes_max: int = 0
    instead_of: str = ""  # a node that is forgotten for it, unless volumes are published to that
    characters_max: int = NODE_CHARACTERS_MAX_FORMERLY  # a longer id or zone is refused


@handles(
    RegisterNode, NOTHING, fates.ATTACHMENTS, lambda _, c: Text("node.register", c.node_id, c.zone)
)
def register_node(state: MetaState, command: RegisterNode) -> Node:
    known = state.nodes.get(command.node_id)
    if known is not None and (known.zone, known.volumes_max) == (
        command.zone,
        command.volumes_max,
    ):
        return known
    for what, text in (("id", command.node_id), ("zone", command.zone)):
        if not 1 <= len(text) <= command.characters_max:
            raise RefusedError(
                Reason.INVALID, f"A node's {what} has 1 to {NODE_CHARACTERS_MAX} characters."
            )
    if known is None:
        if command.instead_of in state.nodes and not state.published_to(command.instead_of):
            del state.nodes[command.instead_of]
        if len(state.nodes) >= NODES_MAX:
            raise RefusedError(Reason.CONFLICT, f"A cluster knows at most {NODES_MAX} nodes.")
    registered_at_ms = known.registered_at_ms if known else command.at_ms
    node = Node(command.node_id, command.zone, registered_at_ms, command.volumes_max)
    state.nodes[command.node_id] = node
    state.next_version()
    return node


def node_characters_max(command: RegisterNode) -> int:
    """The limit that the leader puts into the command. Earlier versions stop at a command that
    names another limit than theirs, so the leader names it only for a node that needs it.
    """
    length = max(len(command.node_id), len(command.zone))
    if NODE_CHARACTERS_MAX_FORMERLY < length <= NODE_CHARACTERS_MAX:
        return NODE_CHARACTERS_MAX
    return NODE_CHARACTERS_MAX_FORMERLY


def node_to_forget(state: MetaState) -> str:
    """For a new one, when there are very many: nobody says when a machine is no more.

    Of those that no volume is published to, the one that was registered first. A node that is there
    registers again before long.
    """
    if len(state.nodes) < _FORGET_FROM:
        return ""
    return next((node_id for node_id in state.nodes if not state.published_to(node_id)), "")


def publications_max(volume: Volume) -> int:
    """To how many nodes a publication may bring it. As fencing.revoked_max: another number than
    earlier versions stop at is said only where they might refuse.
    """
    if len(volume.publications) < PUBLICATIONS_MAX_FORMERLY - _PUBLICATIONS_AT_ONCE:
        return PUBLICATIONS_MAX_FORMERLY
    return PUBLICATIONS_MAX


def attached_by_hand(volume: Volume | None, node_id: str) -> Attachment | None:
    """What the node has without a publication: no controller knows of it. Not for commands."""
    if volume is None or not node_id or volume.publication(node_id) is not None:
        return None
    return next((a for a in volume.attachments if a.node_id == node_id), None)


def need_node(state: MetaState, node_id: str) -> Node:
    node = state.nodes.get(node_id)
    if node is None:
        keys = state.keys.values()
        has_key = any(k.role is Role.NODE and k.subject == node_id and k.public_keys for k in keys)
        if has_key or _is_host_with_disks(state, node_id):
            return Node(node_id, zone="", registered_at_ms=0)
        remedy = "Check its name. Admit a new node with `curve join-token --node`."
        if state.nodes or not keys:
            remedy += " A node of Kubernetes registers when its CSI driver starts."
        raise RefusedError(Reason.NOT_FOUND, f"There is no node '{node_id}'.", remedy)
    return node


def _is_host_with_disks(state: MetaState, node_id: str) -> bool:
    """The agent of such a host has the cluster's secret, so no key names it."""
    return state.log_version >= LOG_0_7 and any(
        each.server == node_id and not each.is_removed for each in state.chunkservers.values()
    )


def _has_most_volumes(state: MetaState, node: Node) -> bool:
    """The shares that a node serves do not count, because Kubernetes does not know of them."""
    count = state.published_to(node.node_id)
    if not 0 < node.volumes_max <= count:
        return False
    served = sum(i in state.shares for i in state.snapshots.find(By.PUBLISHED_TO, node.node_id))
    return count - served >= node.volumes_max


@since(LOG_0_7, "migrate", "steal")
@dataclass(frozen=True, slots=True)
class PublishVolume(Command[Published]):
    """Permits a node to attach it."""

    request_id: bytes
    at_ms: int
    volume_id: int
    node_id: str
    mode: AttachMode
    single_node: bool
    publications_max: int = PUBLICATIONS_MAX_FORMERLY  # refused if there would be more
    migrate: bool = False  # exclusive beside the one node that has it exclusive
    steal: bool = False  # ends the publications that are in its way


def outdated_nodes(state: MetaState, command: PublishVolume) -> list[str]:
    """The nodes whose publications the leader ends before it proposes this one.

    A restore of the metadata brings back publications that may have been withdrawn since, and
    Kubernetes would never withdraw them again. They give way until a client attaches the volume.
    """
    volume, restoration = state.find_volume("", command.volume_id), state.restoration
    if not (volume and restoration) or volume.next_epoch != restoration.first_volume_id + 1:
        return []
    try:
        check_mode(volume, command.mode)
        need_node(state, command.node_id)
    except RefusedError:
        return []
    single_node = command.single_node or command.mode is AttachMode.EXCLUSIVE

    def is_in_the_way(other: Publication) -> bool:
        if other.node_id == command.node_id:
            return (other.mode, other.single_node) != (command.mode, single_node)
        return single_node or other.single_node

    restored = (each for each in volume.publications if each.published_at_ms < restoration.at_ms)
    return [each.node_id for each in restored if is_in_the_way(each)]


def node_and_mode(command: PublishVolume) -> str:
    how = "migration" if command.migrate else "takeover" if command.steal else ""
    return joined(f"to {command.node_id}", command.mode, how)


@handles(PublishVolume, VOLUME_ID, fates.ATTACHMENTS, "volume.publish", node_and_mode)
def publish_volume(state: MetaState, command: PublishVolume) -> Published:
    state.check_not_exported(state.need_volume("", command.volume_id))
    return add_publication(state, command)


def add_publication(state: MetaState, command: PublishVolume) -> Published:
    volume = state.need_volume("", command.volume_id)
    check_mode(volume, command.mode)
    node = need_node(state, command.node_id)
    if volume.volume_id in state.shares:
        raise RefusedError(
            Reason.CONFLICT,
            f"Volume '{volume.name}' is a share, so only its share server attaches it.",
            command_text("Use the CSI id that `curve share show {}` prints.", volume.name),
        )
    single_node = command.single_node or command.mode is AttachMode.EXCLUSIVE
    others = [each for each in volume.publications if each.node_id != command.node_id]
    in_the_way = [each for each in others if single_node or each.single_node]
    # Kubernetes would not learn that a node has lost the volume.
    is_by_hand = all(each.node_id not in state.nodes for each in in_the_way)
    is_taken = command.steal and is_by_hand and bool(in_the_way)
    if is_taken:
        volume, in_the_way = _withdrawn(volume, {each.node_id for each in in_the_way}), []
    elif command.migrate and is_by_hand and in_the_way:
        _check_migration(state, volume, command.node_id, in_the_way)
        in_the_way = []
    known = volume.publication(command.node_id)
    if known is not None:
        if (known.mode, known.single_node) != (command.mode, single_node):
            raise RefusedError(
                Reason.EXISTS,
                f"Volume '{volume.name}' is published to node {command.node_id} already, "
                f"{known.mode}.",
                f"Unpublish it first: {unpublishing(volume.name, command.node_id)}.",
            )
        if is_taken:
            state.put_volume(replace(volume, version=state.next_version()))
        return Published(volume.volume_id, known)
    if in_the_way:
        other = next((each for each in in_the_way if each.node_id in state.nodes), in_the_way[0])
        withdraw = unpublishing(volume.name, other.node_id)
        if is_by_hand:
            remedy = f"Once it is detached there: {withdraw}. If that host is dead, add --steal."
            if other.mode is command.mode is AttachMode.EXCLUSIVE and len(others) == 1:
                remedy += " For a live migration, add --migrate."
        else:
            remedy = (
                "Kubernetes unpublishes it when its pods there have ended; if it has "
                f"forgotten them: {withdraw}."
            )
        raise RefusedError(
            Reason.CONFLICT,
            f"Volume '{volume.name}' is published to node {other.node_id}, {other.mode}.",
            remedy,
        )
    strangers = [a for a in volume.attachments if a.node_id != command.node_id]
    for attachment in conflicting(strangers, command.mode):
        if volume.publication(attachment.node_id) is None and volume.volume_id not in state.exports:
            raise RefusedError(
                Reason.CONFLICT,
                f"Volume '{volume.name}' is attached {attachment.mode} by {attachment.holder}.",
                f"{freeing(state.nodes, volume, attachment)}.",
            )
    if len(volume.publications) >= command.publications_max:
        raise RefusedError(
            Reason.CONFLICT, f"A volume is published to at most {command.publications_max} nodes."
        )
    if _has_most_volumes(state, node):
        raise RefusedError(
            Reason.FULL,
            f"Node {node.node_id} has {node.volumes_max} volumes, as many as it may.",
            "Use another node, or unpublish one of them.",
        )
    publication = Publication(command.node_id, command.mode, single_node, command.at_ms)
    publications = tuple(sorted((*volume.publications, publication), key=lambda each: each.node_id))
    state.put_volume(replace(volume, version=state.next_version(), publications=publications))
    return Published(volume.volume_id, publication)


def _check_migration(
    state: MetaState, volume: Volume, node_id: str, others: list[Publication]
) -> None:
    first = others[0]
    if first.mode is not AttachMode.EXCLUSIVE:
        cause = f"it is published to node {first.node_id}, {first.mode}"
        remedy = "Publish it to the new host in that mode, without --migrate."
    elif len(others) > 1:
        cause = f"it is migrating already, between {first.node_id} and {others[1].node_id}"
        remedy = f"Take it from the host without the guest: {unpublishing(volume.name, 'NODE')}."
    elif node_id in state.nodes:
        cause, remedy = f"{node_id} gets its volumes from the CSI driver", "Choose another host."
    else:
        return
    message = f"Volume '{volume.name}' cannot migrate, because {cause}."
    raise RefusedError(Reason.CONFLICT, message, remedy)


def _withdrawn(volume: Volume, node_ids: set[str]) -> Volume:
    kept = tuple(p for p in volume.publications if p.node_id not in node_ids)
    remaining = tuple(a for a in volume.attachments if a.node_id not in node_ids)
    return without_attachments(replace(volume, publications=kept), remaining)


@dataclass(frozen=True, slots=True)
class UnpublishVolume(Command[Unpublished]):
    """Takes the permission back and puts the node's attachments out (R12)."""

    request_id: bytes
    volume_id: int
    node_id: str  # empty: all nodes that have one


def from_node(command: Any) -> str:
    return f"from {command.node_id or 'all nodes'}"


@handles(UnpublishVolume, VOLUME_ID, fates.ATTACHMENTS, "volume.unpublish", from_node)
def unpublish_volume(state: MetaState, command: UnpublishVolume) -> Unpublished:
    """From one node, or with an empty `node_id` from all that it is published to."""
    volume = state.volumes.get(command.volume_id)
    if volume is None:
        return Unpublished(command.volume_id, was_published=False, fence_seq=0)
    nodes = {p.node_id for p in volume.publications}
    if command.node_id:
        nodes = {command.node_id}
    before, volume = volume, _withdrawn(volume, nodes)
    was_published = volume.publications != before.publications
    if volume != before:
        state.put_volume(replace(volume, version=state.next_version()))
    if was_published and (export := state.exports.get(volume.volume_id)):
        if volume.publications:  # the NVMe hosts of the ended publications go with them
            hosts = tuple(host for host in export.hosts if volume.publication(host.node_id))
            store_export(state, replace(export, hosts=hosts))
        else:
            end_export(state, export.volume_id)
    # Also when there was nothing left to do: an earlier one may have been cut off while it waited.
    return Unpublished(volume.volume_id, was_published, state.volumes[volume.volume_id].fence_seq)


@dataclass(frozen=True, slots=True)
class SetVolumeContent(Command[Volume]):
    request_id: bytes
    volume_id: int
    content: VolumeContent


@handles(
    SetVolumeContent,
    VOLUME_ID,
    fates.CONTENT_SEEN,
    "volume.content",
    lambda c: c.content.value,
    guard=check_writer,
)
def set_content(state: MetaState, command: SetVolumeContent) -> Volume:
    volume = state.need_volume("", command.volume_id)
    if volume.content is command.content:
        return volume
    state.need_plain_volume("", command.volume_id, f"marked {command.content}")
    if volume.content not in (VolumeContent.NEW, VolumeContent.UNKNOWN):
        raise RefusedError(
            Reason.CONFLICT,
            f"Volume '{volume.name}' holds {volume.content}, so it is not marked "
            f"{command.content}.",
            "Use a new volume.",
        )
    if command.content is VolumeContent.NEW:
        raise RefusedError(Reason.INVALID, "A volume that was used never becomes new again.")
    volume = replace(volume, content=command.content, version=state.next_version())
    state.put_volume(volume)
    return volume
