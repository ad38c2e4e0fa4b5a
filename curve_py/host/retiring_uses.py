"""Finds and ends what a host holds of the cluster's volumes and shares.

Invariants: an attachment belongs to the host if its agent holds it, or if its client names the
host as its place, as exports and programs do. No other attachment is touched. A volume is called
free only after its fence is everywhere (R12), and only if the cluster then lists no user. Tasks are
left out, because their next worker fences the last one. Every step can be repeated. Blocks.
"""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from curve_py.base.command_text import command_text
from curve_py.client import Cluster, VolumeInfo
from curve_py.client.core.attachment import FENCE_SECONDS
from curve_py.errors import ConflictError, NotFoundError
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.holders import is_task


@dataclass(frozen=True, slots=True)
class Use:
    """What the host has of one volume, snapshot or share."""

    volume: VolumeInfo
    attachment_ids: list[int]
    published_to: list[str]
    mounted_by: list[str]  # the nodes to which the share is published

    @property
    def is_only_gateway(self) -> bool:
        """Then the host serves others, and another gateway can do that."""
        return self.volume.is_exported and not self.published_to


def uses_of(cluster: Cluster, names: Collection[str]) -> list[Use]:
    """`names` are those of one host."""
    mounted = {}
    for listed in (each for each in cluster.shares().list().shares if each.client_count):
        with contextlib.suppress(NotFoundError):
            nodes = {client.node_id for client in cluster.shares().get(listed.name).clients}
            mounted[listed.volume_id] = sorted(nodes.intersection(names))
    uses = []
    for volume in _volumes(cluster):
        attachment_ids = [
            each.attachment_id
            for each in volume.attachments
            if (each.node_id in names or each.host in names) and not is_task(each.holder)
        ]
        published_to = [each.node_id for each in volume.publications if each.node_id in names]
        mounted_by = mounted.get(volume.volume_id, [])
        if attachment_ids or published_to or mounted_by:
            uses.append(Use(volume, attachment_ids, published_to, mounted_by))
    return uses


def check_unused(host: str, uses: Sequence[Use], *, has_gateway: bool) -> None:
    """Raises ConflictError. With `has_gateway`, the exports move when that gateway is retired."""
    for use in (each for each in uses if not (has_gateway and each.is_only_gateway)):
        raise ConflictError(
            f"The host {host} uses the volume '{use.volume.name}'.",
            "Detach, unexport and unpublish its volumes. If it is gone for good, give --lost.",
        )


def end_uses(cluster: Cluster, names: Collection[str], earlier: Sequence[Use]) -> list[Use]:
    """Ends the host's uses of volumes, and returns them together with the `earlier` ones.

    It also waits for the fences of the `earlier` uses, which other steps may have ended. Raises
    CurveError, also if the host still has a volume afterwards.
    """
    present = uses_of(cluster, names)
    for use in present:  # All end before a copyset that is down can hold one up.
        for attachment_id in () if use.volume.is_exported else use.attachment_ids:
            _detach(cluster, use, attachment_id, wait=False)
    for use in present:
        for node in use.published_to:
            request = pb.UnpublishVolumeRequest(volume_id=use.volume.volume_id, node_id=node)
            cluster.client.call("UnpublishVolume", request, FENCE_SECONDS)
        for node in use.mounted_by:
            cluster.shares().unpublish(use.volume.name, node, force=True)
    if left := uses_of(cluster, names):
        raise ConflictError(
            f"The host still uses the volume '{left[0].volume.name}'.",
            "Stop the host if it runs, remove its gateway with `curve gateway remove` if it has "
            "one, and repeat the command.",
        )
    uses = list({use.volume.volume_id: use for use in (*earlier, *present)}.values())
    for use in uses:
        for attachment_id in use.attachment_ids[:1]:  # It has ended, so this only waits.
            _detach(cluster, use, attachment_id, wait=True)
    return uses


def states_after(cluster: Cluster, uses: Sequence[Use]) -> Iterator[str]:
    """Yields a sentence for each of these volumes, which names its present user."""
    ids = {use.volume.volume_id for use in uses}
    for volume in (each for each in (_volumes(cluster) if ids else ()) if each.volume_id in ids):
        name = volume.name
        users = [each.holder for each in volume.attachments]
        users = users or [f"node {each.node_id}" for each in volume.publications]
        if volume.is_share:
            share = cluster.shares().get(name)
            state = f"is served by {share.server}."
            yield f"Share '{name}' " + (
                f"is not served: {share.problem}" if share.problem else state
            )
        elif volume.is_exported:
            yield (
                f"Volume '{name}' stays exported on gateways. "
                + command_text("See: curve gateway show {}", name)
            )
        elif users:
            others = f" and {len(users) - 1} more" if len(users) > 1 else ""
            yield f"The host has lost '{name}', which is still used by {users[0]}{others}."
        else:
            yield f"Volume '{name}' is free to be attached elsewhere."


def _volumes(cluster: Cluster) -> Iterator[VolumeInfo]:
    yield from cluster.volumes().list()
    for snapshot in cluster.snapshots().list(only_attached=True):
        with contextlib.suppress(NotFoundError):
            yield cluster.volumes().get(snapshot.name)


def _detach(cluster: Cluster, use: Use, attachment_id: int, *, wait: bool) -> None:
    request = pb.DetachVolumeRequest(
        volume_id=use.volume.volume_id, attachment_id=attachment_id, wait_fenced=wait
    )
    cluster.client.call("DetachVolume", request, FENCE_SECONDS)
