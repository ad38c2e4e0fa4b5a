"""Attaches a volume by hand through an agent that may have only a node key.

Such an agent gets a volume only if it is published to the node, or if the node has it attached
already. An admin therefore attaches the volume in the node's name, and the agent's own attachment
replaces that one. The node's right thus ends with its attachment, and no publication stays behind.
Blocks.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Any

from curve_py.access.key import Key, Role
from curve_py.base.command_text import command_text
from curve_py.client import AttachMode, Cluster
from curve_py.client.access import keys
from curve_py.client.agent import AgentClient
from curve_py.client.core import attachment
from curve_py.client.core.calls import run
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import ForbiddenError, InvalidError, NotFoundError
from curve_py.proto import agent_pb2 as pb
from curve_py.records.volumes import PublicationInfo


def attach_mode(name: str, read_only: bool, shared: bool) -> AttachMode:
    """Raises InvalidError."""
    if read_only and shared:
        raise InvalidError("--read-only and --shared exclude each other.", "Give one of them.")
    if read_only or "@" in name:
        return AttachMode.READ_ONLY
    return AttachMode.SHARED if shared else AttachMode.EXCLUSIVE


def _check_mode(
    publications: Sequence[PublicationInfo], node_id: str, name: str, read_only: bool, shared: bool
) -> None:
    """The metaservers check this only for an agent that has the node's key itself."""
    modes = {each.mode for each in publications if each.node_id == node_id}
    mode = attach_mode(name, read_only, shared)
    if modes and mode is not AttachMode.READ_ONLY and mode not in modes:
        raise ForbiddenError(
            f"Volume '{name}' is not published to the node {node_id} in the mode {mode}.",
            "Attach it in the mode that `curve volume show` names, or use an admin's key.",
        )


def _check_published(publications: Sequence[PublicationInfo], node_id: str, name: str) -> None:
    if all(each.node_id != node_id for each in publications):
        raise ForbiddenError(
            f"Volume '{name}' is not published to the node {node_id}.",
            command_text("Publish it first: curve volume publish {} --node {}", name, node_id),
        )


def attach_device(
    directory: ClusterDirectory,
    agent: AgentClient,
    *,
    volume_name: str,
    read_only: bool = False,
    shared: bool = False,
    steal: bool = False,
    raw: bool = False,
    migrate: bool = False,
    published: bool = False,
    **options: Any,
) -> pb.Device:
    """As `AgentClient.attach`, with the rights of the command's credential. With `published`, any
    credential acts as the node's key does. Raises CurveError.
    """
    attach = partial(
        agent.attach,
        volume_name=volume_name,
        read_only=read_only,
        shared=shared,
        raw=raw,
        migrate=migrate,
        **options,
    )
    with Cluster.connect(directory.path) as cluster:
        held = cluster.credential.held()
        if published or (
            isinstance(held, Key) and run(cluster.client, keys.own_key()).role == Role.NODE
        ):
            # Only `steal` lets a person use the node's publication.
            publications = cluster.volumes().get(volume_name).publications
            node_id = agent.list().node_id
            if published:
                _check_published(publications, node_id, volume_name)
            _check_mode(publications, node_id, volume_name, read_only, shared)
            return attach(steal=steal or bool(publications), spares_others=not steal)
        try:
            return attach(steal=steal)
        except (NotFoundError, ForbiddenError):
            volume, node_id = cluster.volumes().get(volume_name), agent.list().node_id
            nodes = {each.node_id for each in volume.publications}
            if node_id in nodes.union(each.node_id for each in volume.attachments):
                raise
        # An agent may end a holder of its node that does not begin with "agent ", as a leftover.
        holder = f"agent to be, for {attachment.default_holder()}"
        mode = attach_mode(volume_name, read_only, shared)
        request = attachment.attach_request(
            volume_name, mode, holder, steal=steal, raw=raw, migrate=migrate, node_id=node_id
        )
        try:
            run(cluster.client, attachment.attach(request))
            return attach(steal=True, spares_others=True)
        except BaseException:
            run(cluster.client, attachment.give_up(request))
            raise
