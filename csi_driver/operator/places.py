"""Where each server's data is, and whether an empty directory may become a new store.

A node that boots without its data disk shows its chunkserver an empty directory, just like a new
claim. So the operator notes on each claim the node on which its server has started. A chunkserver
formats a store only while its Pod has a permit, which it gets while its claim has no such note.
Blocks, and raises the Kubernetes client's errors.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from lightkube.resources.core_v1 import PersistentVolumeClaim, Pod

from csi_driver.operator.release import COMPONENT_LABEL, Release, unless_gone

SELECTED_NODE = "volume.kubernetes.io/selected-node"
_STARTED_ON = "curve.storage/started-on"  # on claims
_MAY_FORMAT = "curve.storage/may-format"  # on Pods


@dataclass(frozen=True, slots=True)
class Place:
    """A server's Pod, which may be missing, together with the claim for its data."""

    name: str  # of the Pod
    is_metaserver: bool
    node: str  # where it runs, or where it ran last; empty if that is not known
    claim: PersistentVolumeClaim
    pod: Pod | None

    @property
    def has_started(self) -> bool:
        """The server runs, has opened its data, and is not being deleted."""
        pod = self.pod
        if not (pod and pod.metadata and pod.status) or pod.metadata.deletionTimestamp:
            return False
        return any(each.started for each in pod.status.containerStatuses or ())

    @property
    def is_new(self) -> bool:
        """No server has started on this claim."""
        assert self.claim.metadata
        return not (self.has_started or _STARTED_ON in (self.claim.metadata.annotations or {}))

    @property
    def is_ready(self) -> bool:
        conditions = (self.pod.status.conditions if self.pod and self.pod.status else None) or []
        return self.has_started and any(
            c.type == "Ready" and c.status == "True" for c in conditions
        )


def places_of(claims: Sequence[PersistentVolumeClaim], pods: Sequence[Pod]) -> list[Place]:
    """List the claims before the Pods: no old Pod can then be taken for that of a new claim."""
    by_name = {pod.metadata.name: pod for pod in pods if pod.metadata}
    found = []
    for claim in claims:
        assert claim.metadata
        kind, _, name = (claim.metadata.name or "").partition("-")
        if kind == "data":
            notes, pod = claim.metadata.annotations or {}, by_name.get(name)
            node = pod and pod.spec and pod.spec.nodeName
            found.append(
                Place(
                    name,
                    (claim.metadata.labels or {}).get(COMPONENT_LABEL) == "metaserver",
                    node or notes.get(_STARTED_ON) or notes.get(SELECTED_NODE, ""),
                    claim,
                    pod,
                )
            )
    return found


def note_starts(release: Release, places: Sequence[Place]) -> None:
    """Also gives and withdraws the permits."""
    for place in places:
        assert place.claim.metadata
        if place.pod and not place.is_metaserver:
            is_new = place.is_new and not place.claim.metadata.deletionTimestamp
            annotate(release, place.pod, _MAY_FORMAT, "true" if is_new else None)
        if place.has_started:
            annotate(release, place.claim, _STARTED_ON, place.node)


def annotate(
    release: Release, target: Pod | PersistentVolumeClaim, key: str, value: str | None
) -> None:
    assert target.metadata
    if (target.metadata.annotations or {}).get(key) != value:
        patch = {"metadata": {"uid": target.metadata.uid, "annotations": {key: value}}}
        with unless_gone():
            name = target.metadata.name or ""
            release.api.patch(type(target), name, patch, namespace=release.namespace)
