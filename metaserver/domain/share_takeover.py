"""Which server has a share: the leader's choice, and the commands that move a share (R12).

The commands are part of the state machine (machine.py), and the choice is a pure function.
Invariants: a share's volume is published to at most one node; only `take_share` publishes it, only
to the assigned server, and it fences every other node in the same step; no two starts of Ganesha
get the same generation. The steps are in docs/decisions/0021-shares.md. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace

from metaserver.domain import commands as cmd
from metaserver.domain.entities import (
    AttachMode,
    Done,
    Publication,
    Reason,
    RefusedError,
    Result,
    Share,
    ShareChanged,
    ShareStep,
    Volume,
    freeing,
)
from metaserver.domain.publications import without_attachments
from metaserver.domain.state import MetaState


@dataclass(frozen=True, slots=True)
class Servers:
    """What heartbeats say about the share servers, as far as it concerns one share."""

    available: Mapping[str, int]  # those that answer and are not stopping, and their shares' count
    failed: Collection[str] = ()  # those that lately could not serve this share
    is_silent: bool = False  # this and the next two are about the share's present server
    is_leaving: bool = False
    is_failing: bool = False


def choose_server(share: Share, volume: Volume, servers: Servers) -> str:
    """The server that should have the share, which may be the present one; empty for none.

    A silent server keeps a share that no other can take, because it may still be serving it.
    """
    if volume.stray_attachment() is not None:
        return ""  # an operator is working on the file system
    if share.server and not (servers.is_silent or servers.is_leaving or servers.is_failing):
        return share.server
    others = [node for node in servers.available if node != share.server]
    if servers.is_failing and not (servers.is_silent or servers.is_leaving):
        others = [node for node in others if node not in servers.failed]
    if not others:
        return "" if servers.is_leaving else share.server
    return min(others, key=lambda node: (node in servers.failed, servers.available[node], node))


def assign_share(state: MetaState, command: cmd.AssignShare) -> Result:
    share = state.shares.get(command.volume_id)
    if share is None or share.generation != command.generation:
        return Done(changed=False)
    state.put_share(
        replace(
            share,
            step=ShareStep.ASSIGNED if command.server else ShareStep.UNASSIGNED,
            server=command.server,
            server_address=command.server_address,
            generation=share.generation + 1,
        )
    )
    state.next_version()
    return Done(changed=True)


def take_share(state: MetaState, command: cmd.TakeShare) -> Result:
    share = state.need_share(command.volume_id)
    volume, node_id = state.volumes[share.volume_id], command.node_id
    if not node_id or node_id != share.server:
        raise RefusedError(
            Reason.FENCED, f"Share '{volume.name}' is not assigned to node {node_id}."
        )
    if stray := volume.stray_attachment():
        raise RefusedError(
            Reason.CONFLICT,
            f"The volume of share '{volume.name}' is attached by {stray.holder}.",
            f"{freeing(volume, stray)}.",
        )
    publication = Publication(node_id, AttachMode.EXCLUSIVE, True, command.at_ms)
    own = tuple(a for a in volume.attachments if a.node_id == node_id)
    volume = replace(volume, version=state.next_version(), publications=(publication,))
    state.put_volume(without_attachments(volume, own))
    if share.taken_by not in ("", node_id):
        share = replace(share, taken_from=share.taken_by, takeovers=share.takeovers + 1)
    share = replace(
        share, step=ShareStep.STARTING, generation=share.generation + 1, taken_by=node_id
    )
    state.put_share(share)
    return ShareChanged(share.version, share.generation)


def confirm_serving(state: MetaState, command: cmd.ConfirmServing) -> Result:
    share = state.shares.get(command.volume_id)
    if share is None or (share.step, share.generation) != (ShareStep.STARTING, command.generation):
        return Done(changed=False)
    state.put_share(replace(share, step=ShareStep.SERVING, taken_from=""))
    state.next_version()
    return Done(changed=True)
