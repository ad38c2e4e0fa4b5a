"""Which server has a share: the leader's choice, and the commands that move a share (R12).

Invariants: a share's volume is published to at most one node; only `take_share` publishes it, only
to the assigned server, and it fences every other node in the same step; no two starts of Ganesha
get the same generation. The steps are in docs/decisions/0021-shares.md.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace

from metaserver.domain import fates
from metaserver.domain.command import QUIET, Command, handles
from metaserver.domain.fencing import without_attachments
from metaserver.domain.log_version import LOG_0_2, since
from metaserver.domain.results import Done, Reason, RefusedError
from metaserver.domain.state import MetaState
from metaserver.domain.touches import VOLUME_ID
from metaserver.features.attachments.records import AttachMode, Publication
from metaserver.features.shares.records import Share, ShareChanged, ShareStep
from metaserver.features.volumes.records import Volume, freeing


@dataclass(frozen=True, slots=True)
class Servers:
    """What heartbeats say about the share servers, as far as it concerns one share."""

    available: Mapping[str, int]  # those that answer and are not stopping, and their shares' count
    failed: Collection[str] = ()  # those that lately could not serve this share
    is_silent: bool = False  # this and the next two are about the share's present server
    is_leaving: bool = False
    is_failing: bool = False
    is_home_awaited: bool = False  # the share's wait for `Share.home` has not ended


def choose_server(share: Share, volume: Volume, servers: Servers) -> str:
    """The server that should have the share, which may be the present one; empty for none.

    A silent server keeps a share that no other can take, because it may still be serving it. A
    stopping server always loses its shares, so that it need not wait, even those that await it.
    """
    if volume.stray_attachment() is not None:
        return ""  # an operator is working on the file system
    if share.server and not (servers.is_silent or servers.is_leaving or servers.is_failing):
        return share.server
    if not share.server and share.home in servers.available:
        return share.home
    others = [node for node in servers.available if node != share.server]
    if servers.is_home_awaited:
        others = []
    if servers.is_failing and not (servers.is_silent or servers.is_leaving):
        others = [node for node in others if node not in servers.failed]
    if not others:
        return "" if servers.is_leaving else share.server
    return min(others, key=lambda node: (node in servers.failed, servers.available[node], node))


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class AssignShare(Command[Done]):
    """Changes nothing unless the share still has this generation."""

    volume_id: int
    generation: int
    server: str  # empty: none
    server_address: str
    request_id: bytes = b""


@handles(
    AssignShare,
    VOLUME_ID,
    fates.ACCESS_ENDED,
    "share.assign",
    lambda c: f"to {c.server or 'no server'}",
)
def assign_share(state: MetaState, command: AssignShare) -> Done:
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


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class TakeShare(Command[ShareChanged]):
    """Publishes the volume to the assigned server alone, and fences all others (R12)."""

    request_id: bytes
    at_ms: int
    volume_id: int
    node_id: str


@handles(TakeShare, VOLUME_ID, fates.ACCESS_ENDED, QUIET)
def take_share(state: MetaState, command: TakeShare) -> ShareChanged:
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
            f"{freeing(state.nodes, volume, stray)}.",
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


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class ConfirmServing(Command[Done]):
    """Ganesha answers in this generation, so the agents may forward clients to it."""

    volume_id: int
    generation: int
    request_id: bytes = b""


@handles(ConfirmServing, VOLUME_ID, fates.ACCESS_ENDED, QUIET)
def confirm_serving(state: MetaState, command: ConfirmServing) -> Done:
    share = state.shares.get(command.volume_id)
    if share is None or (share.step, share.generation) != (ShareStep.STARTING, command.generation):
        return Done(changed=False)
    state.put_share(replace(share, step=ShareStep.SERVING, taken_from=""))
    state.next_version()
    return Done(changed=True)
