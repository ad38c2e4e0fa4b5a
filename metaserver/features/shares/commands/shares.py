"""The commands that create shares, and change their directories and who may mount them.

Invariants: no two shares have the same port or floating address; a directory's id is never reused
in its share; a share's `version` rises with every change that its server must apply.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from itertools import chain
from typing import Any

from curve_py.base.types import SHARE_BYTES_MIN, SHARE_PORTS
from curve_py.parsing.sizes import format_size
from metaserver.domain import fates
from metaserver.domain.command import QUIET, Command, handles
from metaserver.domain.event_texts import joined, prefixed
from metaserver.domain.limits import check_labels, check_name, check_size, possible_size
from metaserver.domain.log_version import LOG_0_2, since
from metaserver.domain.results import Done, Reason, RefusedError, refuse_invalid
from metaserver.domain.state import MetaState
from metaserver.domain.touches import NEW_VOLUME_INSIDE, NOTHING, VOLUME_ID
from metaserver.features.attachments.commands.publications import from_node, need_node
from metaserver.features.shares.records import (
    Share,
    ShareChanged,
    ShareClient,
    ShareDirectory,
    ShareStep,
)
from metaserver.features.volumes.commands.lifecycle import (
    CreateVolume,
    create_volume,
    size_and_pool,
)
from metaserver.features.volumes.records import Volume

NETWORKS_MAX = 64
DIRECTORIES_MAX = 2000
DIRECTORY_LABELS_CHARACTERS_MAX = 1024
CLIENTS_MAX = 4000  # a node counts once for each directory that is published to it


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class CreateShare(Command[Volume]):
    """Creates the volume and the share together."""

    request_id: bytes
    volume: CreateVolume  # without a request id
    floating_address: str
    allowed_networks: tuple[str, ...]
    for_directories: bool


@handles(
    CreateShare, NEW_VOLUME_INSIDE, fates.SHARES, "share.create", lambda c: size_and_pool(c.volume)
)
def create_share(state: MetaState, command: CreateShare) -> Volume:
    if command.volume.size_bytes < SHARE_BYTES_MIN:
        raise RefusedError(
            Reason.INVALID,
            f"A share has at least {SHARE_BYTES_MIN >> 20} MiB, the smallest size of XFS, not "
            f"{command.volume.size_bytes} bytes.",
            "Write the size like 10GiB.",
        )
    networks = _checked_networks(command.allowed_networks)
    _check_address_free(state, command.floating_address)
    port = free_port(state)
    volume = create_volume(state, command.volume)
    state.put_share(
        Share(volume.volume_id, port, command.floating_address, networks, command.for_directories)
    )
    return volume


def reinstate(state: MetaState, share: Share) -> None:
    """Puts back a share that has no users, on another port if its own is taken. Raises
    RefusedError.
    """
    _check_address_free(state, share.floating_address)
    if not share.port or any(other.port == share.port for other in state.shares.values()):
        share = replace(share, port=free_port(state))
    state.put_share(share)


def free_port(state: MetaState) -> int:
    """The search starts at a position that moves on, so that a port is not reused at once."""
    taken = {share.port for share in state.shares.values()}
    start = (state.counters.next_volume_id - 1) % len(SHARE_PORTS)
    for port in chain(SHARE_PORTS[start:], SHARE_PORTS[:start]):
        if port not in taken:
            return port
    raise RefusedError(
        Reason.FULL,
        f"A cluster has at most {len(SHARE_PORTS)} shares.",
        "Delete one, or hand out small claims as directories of one share.",
    )


def _checked_networks(networks: Iterable[str]) -> tuple[str, ...]:
    distinct = tuple(sorted(set(networks)))
    if len(distinct) > NETWORKS_MAX:
        raise RefusedError(
            Reason.INVALID,
            f"A share allows at most {NETWORKS_MAX} addresses or networks.",
            "Allow a network, such as 10.0.0.0/24, instead of its addresses.",
        )
    return distinct


def _check_address_free(state: MetaState, address: str) -> None:
    for share in state.shares.values():
        if address and share.floating_address == address:
            raise RefusedError(
                Reason.CONFLICT,
                f"Share '{_name(state, share)}' has the floating address {address} already.",
                "Give each share an address of its own.",
            )


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class UpdateShare(Command[ShareChanged]):
    request_id: bytes
    volume_id: int
    allow: tuple[str, ...]
    disallow: tuple[str, ...]
    sets_address: bool
    floating_address: str


def _changes(command: UpdateShare) -> str:
    address = f"address {command.floating_address or 'removed'}" if command.sets_address else ""
    return joined(prefixed("allow", command.allow), prefixed("disallow", command.disallow), address)


@handles(UpdateShare, VOLUME_ID, fates.SHARES, "share.update", _changes)
def update_share(state: MetaState, command: UpdateShare) -> ShareChanged:
    share = state.need_share(command.volume_id)
    for network in command.disallow:
        if network not in share.allowed_networks:
            raise RefusedError(
                Reason.NOT_FOUND,
                f"{network} is not an entry in the list of share '{_name(state, share)}'.",
                f"Its entries are: {', '.join(share.allowed_networks) or 'none'}.",
            )
    networks = _checked_networks({*share.allowed_networks, *command.allow} - {*command.disallow})
    if command.sets_address and command.floating_address != share.floating_address:
        _check_address_free(state, command.floating_address)
        share = replace(
            share,
            floating_address=command.floating_address,
            step=ShareStep.ASSIGNED if share.server else ShareStep.UNASSIGNED,
            generation=share.generation + 1,  # the server starts again, with the new address
        )
    return _change(state, share, allowed_networks=networks)


# --- Clients ------------------------------------------------------------------------------------


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class PublishShare(Command[ShareChanged]):
    request_id: bytes
    volume_id: int
    directory_id: int
    node_id: str
    read_only: bool
    single_node: bool


@handles(PublishShare, VOLUME_ID, fates.SHARES, "share.publish", lambda c: f"to {c.node_id}")
def publish_share(state: MetaState, command: PublishShare) -> ShareChanged:
    share = state.need_share(command.volume_id)
    what = f"Share '{_name(state, share)}'"
    if command.directory_id:
        what = f"Directory '{_need_directory(state, share, command.directory_id).name}'"
    need_node(state, command.node_id)
    for other in share.clients:
        if other.directory_id != command.directory_id:
            continue
        if other.node_id == command.node_id:
            if (other.read_only, other.single_node) == (command.read_only, command.single_node):
                return ShareChanged(share.version, share.generation)
            raise RefusedError(
                Reason.EXISTS,
                f"{what} is published to node {other.node_id} already, with other access.",
                "Stop the Pods that use it there first.",
            )
        if other.single_node or command.single_node:
            raise RefusedError(
                Reason.CONFLICT,
                f"{what} is for one node at a time, and is published to node {other.node_id}.",
                "Kubernetes unpublishes it when its Pods there have stopped.",
            )
    if len(share.clients) >= CLIENTS_MAX:
        raise RefusedError(
            Reason.FULL,
            f"A share and its directories have at most {CLIENTS_MAX} publications.",
            "Put some of the claims on another share.",
        )
    address = next((c.address for c in share.clients if c.node_id == command.node_id), "")
    client = ShareClient(
        command.node_id,
        command.directory_id,
        command.read_only,
        command.single_node,
        share.version + 1,
        address,
    )
    return _change(state, share, clients=(*share.clients, client))


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class UnpublishShare(Command[ShareChanged | Done]):
    request_id: bytes
    volume_id: int
    directory_id: int
    node_id: str  # empty: all nodes


@handles(UnpublishShare, VOLUME_ID, fates.SHARES, "share.unpublish", from_node)
def unpublish_share(state: MetaState, command: UnpublishShare) -> ShareChanged | Done:
    share = state.shares.get(command.volume_id)
    if share is None:
        return Done(changed=False)
    kept = tuple(
        client
        for client in share.clients
        if client.directory_id != command.directory_id
        or command.node_id not in ("", client.node_id)
    )
    if len(kept) == len(share.clients):
        return ShareChanged(share.version, share.generation)
    return _change(state, share, clients=kept)


def needs_address(share: Share, node_id: str, address: str) -> bool:
    return any(c.node_id == node_id and c.address != address for c in share.clients)


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class SetShareClientAddress(Command[Done]):
    """Records the address from which a node mounts, in every share that is published to it."""

    node_id: str
    address: str
    request_id: bytes = b""


@handles(SetShareClientAddress, NOTHING, fates.SHARES, QUIET)
def set_client_address(state: MetaState, command: SetShareClientAddress) -> Done:
    node_id, address = command.node_id, command.address
    stale = [s for s in state.shares_published_to(node_id) if needs_address(s, node_id, address)]
    for share in stale:
        clients = tuple(
            replace(c, address=address, version=share.version + 1) if c.node_id == node_id else c
            for c in share.clients
        )
        _change(state, share, clients=clients)
    return Done(changed=bool(stale))


# --- Directories --------------------------------------------------------------------------------


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class CreateShareDirectory(Command[ShareDirectory]):
    request_id: bytes
    volume_id: int
    name: str
    size_bytes: int
    enforce_size: bool
    keep: bool
    labels: tuple[tuple[str, str], ...]  # sorted


@handles(CreateShareDirectory, VOLUME_ID, fates.SHARES, "directory.create", lambda c: c.name)
def create_directory(state: MetaState, command: CreateShareDirectory) -> ShareDirectory:
    share = state.need_share(command.volume_id)
    refuse_invalid(check_name(command.name, "directory"))
    refuse_invalid(check_size(command.size_bytes), possible_size(command.size_bytes))
    refuse_invalid(check_labels(command.labels))
    if sum(len(k) + len(v) for k, v in command.labels) > DIRECTORY_LABELS_CHARACTERS_MAX:
        refuse_invalid(
            f"A directory's labels have at most {DIRECTORY_LABELS_CHARACTERS_MAX} characters."
        )
    if any(directory.name == command.name for directory in share.directories):
        raise RefusedError(
            Reason.EXISTS,
            f"Share '{_name(state, share)}' has a directory '{command.name}' already.",
        )
    if len(share.directories) >= DIRECTORIES_MAX:
        raise RefusedError(
            Reason.FULL,
            f"A share has at most {DIRECTORIES_MAX} directories.",
            "Use a StorageClass with another share.",
        )
    directory = ShareDirectory(
        share.next_directory_id,
        command.name,
        command.size_bytes,
        command.enforce_size,
        command.keep,
        share.version + 1,
        command.labels,
    )
    directories = (*share.directories, directory)
    _change(state, share, directories=directories, next_directory_id=directory.directory_id + 1)
    return directory


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class ResizeShareDirectory(Command[ShareDirectory]):
    request_id: bytes
    volume_id: int
    directory_id: int
    size_bytes: int


def _new_size(command: ResizeShareDirectory) -> str:
    return f"#{command.directory_id} to {format_size(command.size_bytes)}"


@handles(ResizeShareDirectory, VOLUME_ID, fates.SHARES, "directory.resize", _new_size)
def resize_directory(state: MetaState, command: ResizeShareDirectory) -> ShareDirectory:
    share = state.need_share(command.volume_id)
    directory = _need_directory(state, share, command.directory_id)
    refuse_invalid(check_size(command.size_bytes), possible_size(command.size_bytes))
    if command.size_bytes <= directory.size_bytes:
        return directory
    return _replace_directory(state, share, replace(directory, size_bytes=command.size_bytes))


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class DeleteShareDirectory(Command[Done]):
    request_id: bytes
    volume_id: int
    directory_id: int


@handles(
    DeleteShareDirectory,
    VOLUME_ID,
    fates.SHARES,
    "directory.delete",
    lambda c: f"#{c.directory_id}",
)
def delete_directory(state: MetaState, command: DeleteShareDirectory) -> Done:
    share = state.shares.get(command.volume_id)
    directory = share.directory(command.directory_id) if share else None
    if share is None or directory is None or directory.deleting:
        return Done(changed=False)
    for client in share.clients:
        if client.directory_id == directory.directory_id:
            raise RefusedError(
                Reason.CONFLICT,
                f"Directory '{directory.name}' is published to node {client.node_id}.",
                "Stop the Pods that use it first.",
            )
    if directory.keep:
        _change(state, share, directories=tuple(d for d in share.directories if d is not directory))
    else:
        _replace_directory(state, share, replace(directory, deleting=True))
    return Done(changed=True)


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class ConfirmDirectoriesRemoved(Command[ShareChanged | Done]):
    """The share's server has removed the files of these deleted directories."""

    volume_id: int
    directory_ids: tuple[int, ...]
    request_id: bytes = b""


@handles(ConfirmDirectoriesRemoved, VOLUME_ID, fates.SHARES, QUIET)
def confirm_directories_removed(
    state: MetaState, command: ConfirmDirectoriesRemoved
) -> ShareChanged | Done:
    share = state.shares.get(command.volume_id)
    if share is None:
        return Done(changed=False)
    removed = set(command.directory_ids)
    kept = tuple(d for d in share.directories if not (d.deleting and d.directory_id in removed))
    return _change(state, share, directories=kept)


def _need_directory(state: MetaState, share: Share, directory_id: int) -> ShareDirectory:
    directory = share.directory(directory_id)
    if directory is None or directory.deleting:
        raise RefusedError(
            Reason.NOT_FOUND,
            f"Share '{_name(state, share)}' has no directory with the id {directory_id}.",
        )
    return directory


def _replace_directory(state: MetaState, share: Share, new: ShareDirectory) -> ShareDirectory:
    new = replace(new, version=share.version + 1)
    directories = tuple(new if d.directory_id == new.directory_id else d for d in share.directories)
    _change(state, share, directories=directories)
    return new


def _change(state: MetaState, share: Share, **fields: Any) -> ShareChanged:
    """Stores the share with these fields, as its next version."""
    state.put_share(replace(share, version=share.version + 1, **fields))
    state.next_version()
    return ShareChanged(share.version + 1, share.generation)


def _name(state: MetaState, share: Share) -> str:
    return state.volumes[share.volume_id].name
