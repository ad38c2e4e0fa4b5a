"""Promotes the mirrors of a namespace, and describes their volumes for Kubernetes.

It can be repeated. Blocks, and raises CurveError.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Container, Iterator, Mapping, Sequence

from csi_driver.controller.listing import describe_volume
from csi_driver.controller.mirrors.manifests import Manifest, best_class, manifests
from csi_driver.proto import csi_pb2 as csi
from csi_driver.request.volume_request import LABEL_CLAIM, LABEL_NAME, LABEL_REQUEST
from csi_driver.share_records import describe_share
from curve_py.base.command_text import command_text
from curve_py.base.types import name_prefix
from curve_py.client import Cluster, MirrorInfo
from curve_py.errors import ConflictError, NotFoundError
from curve_py.parsing.durations import format_duration
from curve_py.proto import meta_pb2, share_pb2


def promote_namespace(
    cluster: Cluster, namespace: str, tell: Callable[[str], None], *, force: bool
) -> list[MirrorInfo]:
    calls = cluster.mirrors()
    own = [m for m in calls.list() if _is_of_namespace(m, namespace)]
    if not own:
        raise NotFoundError(
            f"This cluster follows no mirror of the namespace '{namespace}'.",
            "See: curve mirror list",
        )
    # So that a refusal does not leave the namespace divided between the clusters.
    for each in (m for m in own if m.role == "standby"):
        if not force and calls.sync(each.name).peer_role == "primary":
            raise ConflictError(
                f"The other cluster is still the primary of mirror '{each.name}'.",
                command_text(
                    "Run `curve mirror demote {}` there. If it is lost, give --force.", each.name
                ),
            )
    promoted = []
    for each in own:
        is_forced = force and each.role == "standby"
        try:
            mirror = calls.promote(each.name, force=force)
        except ConflictError:
            if not is_forced or calls.get(each.name).round_at_ms:
                raise
            tell(f"Mirror '{each.name}' has no complete round, so its claims are missing.")
            continue
        promoted.append(mirror)
        message = f"This cluster is the primary of mirror '{each.name}'."
        if is_forced:
            message += f" Its data is {format_duration(math.ceil(mirror.lag_seconds))} old."
        tell(message)
        for line in mirror.missing:
            tell(line)
    return promoted


def _is_of_namespace(mirror: MirrorInfo, namespace: str) -> bool:
    """A mirror is named [PROJECT.]NAMESPACE[.GROUP]. Its volumes' names show whether a project
    comes first, also in a cluster that lacks the project.
    """
    name, prefix = mirror.name, name_prefix(mirror.name)
    if prefix and any(name_prefix(each.name) == prefix for each in mirror.volumes):
        name = name.removeprefix(f"{prefix}.")
    return namespace in (mirror.name, name) or name.startswith(f"{namespace}.")


def manifests_of(
    cluster: Cluster,
    mirror: MirrorInfo,
    driver: str,
    classes: Sequence[Manifest],
    bound: Container[str],
    tell: Callable[[str], None],
) -> Iterator[Manifest]:
    """`bound` has the CSI ids of the volumes that have a claim in this cluster already."""
    own_classes = [each for each in classes if each.get("provisioner") == driver]
    for volume, labels in _volumes(cluster, mirror):
        if volume.volume_id in bound or not labels.keys() >= {
            LABEL_CLAIM,
            LABEL_NAME,
            LABEL_REQUEST,
        }:
            continue
        if not (storage_class := best_class(labels, mirror.name, own_classes)):
            claim = labels[LABEL_CLAIM]
            tell(f"No StorageClass fits the claim {claim!r}, so it has no class and no Secrets.")
        yield from manifests(volume, labels, driver, storage_class)


def _volumes(
    cluster: Cluster, mirror: MirrorInfo
) -> Iterator[tuple[csi.Volume, Mapping[str, str]]]:
    call = cluster.client.call
    for each in mirror.volumes:
        if not each.is_share:
            volume = call("GetVolume", meta_pb2.GetVolumeRequest(volume_id=each.volume_id))
            yield describe_volume(volume).volume, volume.labels
            continue
        share = call("GetShare", share_pb2.GetShareRequest(volume_id=each.volume_id))
        labels = {0: share.labels}
        if LABEL_NAME not in share.labels:  # a claim's clone lists directories that no claim owns
            labels |= {directory.id: directory.labels for directory in share.directories}
        for number, entry in describe_share(share).items():
            yield entry.volume, labels.get(number, {})
