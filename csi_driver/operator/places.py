"""Where each server's data is, and whether an empty directory may become a new store.

A node that boots without its data disk shows its servers an empty directory, just like a new claim.
So the operator notes on each claim the node on which its server has started. A server begins empty
only while its Pod has a permit, which it gets while its claim has no such note.
Blocks, and raises the Kubernetes client's errors.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from lightkube import ApiError
from lightkube.models.meta_v1 import ObjectMeta
from lightkube.resources.core_v1 import PersistentVolume, PersistentVolumeClaim, Pod

from csi_driver.operator.node_life import HOSTNAME_LABEL
from csi_driver.operator.release import COMPONENT_LABEL, Release, unless_gone

SELECTED_NODE = "volume.kubernetes.io/selected-node"
# The operator's notes on a claim.
STORE = "curve.storage/store-id"
MACHINE = "curve.storage/machine"  # on which its server last answered (NodeState.machine)
BOOT = "curve.storage/boot"  # of that machine, in which its server last answered
LEAVING = "curve.storage/leaving"  # the operator has begun to empty its store
HEIR_OF = "curve.storage/heir-of"  # the UID of the claim that it is to replace
OFFERED_NODES = "curve.storage/offered-nodes"  # among which the scheduler chooses for an heir
HANDS_OVER = "curve.storage/hands-over"  # the heir's volume now belongs to the StatefulSet
_STARTED_ON = "curve.storage/started-on"
_DISK = "curve.storage/disk"  # local or network
DATA_NOTES = (
    _STARTED_ON,
    _DISK,
    STORE,
    MACHINE,
    BOOT,
)  # those that follow a volume to another claim

_MAY_FORMAT = "curve.storage/may-format"  # on Pods
_AUTO_LABEL = "curve.storage/auto"
_NO_DATA_EXIT_CODE = 66  # of the chart's start scripts


@dataclass(frozen=True, slots=True)
class Place:
    """A server's Pod, which may be missing, together with the claim for its data."""

    name: str  # of the Pod
    is_metaserver: bool
    node: str  # where it runs, or where it ran last; empty if that is not known
    claim: PersistentVolumeClaim
    pod: Pod | None

    @property
    def _metadata(self) -> ObjectMeta:
        return self.claim.metadata or ObjectMeta()

    @property
    def uid(self) -> str:
        """Of the claim."""
        return self._metadata.uid or ""

    @property
    def notes(self) -> Mapping[str, str]:
        return self._metadata.annotations or {}

    @property
    def is_deleted(self) -> bool:
        return bool(self._metadata.deletionTimestamp)

    @property
    def is_local(self) -> bool:
        """Its data is on its node's own disk."""
        return self.notes.get(_DISK) == "local"

    @property
    def is_portable(self) -> bool:
        """Its data is on a network disk. An unbound claim is neither local nor portable."""
        return self.notes.get(_DISK) == "network"

    @property
    def home(self) -> str:
        """The node to which it must be able to return. Empty if it has none yet."""
        is_pinned = self.claim.spec and self.claim.spec.volumeName and not self.is_portable
        return self.node if is_pinned or self.has_data else self.notes.get(_STARTED_ON, "")

    @property
    def is_automatic(self) -> bool:
        return _AUTO_LABEL in (self._metadata.labels or {})

    @property
    def is_vacant(self) -> bool:
        """An automatic chunkserver without data, which is kept for the next new node."""
        is_gated = self.pod and self.pod.spec and self.pod.spec.schedulingGates
        return bool(is_gated) and not (self.claim.spec and self.claim.spec.volumeName)

    @property
    def heir_of(self) -> str:
        return self.notes.get(HEIR_OF, "")

    @property
    def final_name(self) -> str:
        """Its name in the StatefulSet, which an heir has yet to take."""
        return self.name.rpartition("-")[0] if self.heir_of else self.name

    @property
    def set_name(self) -> str:
        return self.final_name.rpartition("-")[0]

    @property
    def ordinal(self) -> int:
        return int(self.final_name.rpartition("-")[2])

    @property
    def has_started(self) -> bool:
        """The server runs, and is not being deleted. A chunkserver has also opened its data."""
        pod = self.pod
        if not (pod and pod.metadata and pod.status) or pod.metadata.deletionTimestamp:
            return False
        return any(
            each.started or (self.is_metaserver and each.state and each.state.running)
            for each in pod.status.containerStatuses or ()
        )

    @property
    def has_data(self) -> bool:
        """A metaserver counts as started while it still waits for its cluster to form."""
        return self.is_ready if self.is_metaserver else self.has_started

    @property
    def is_new(self) -> bool:
        """No server has started on this claim."""
        return not (self.has_data or _STARTED_ON in self.notes)

    @property
    def has_crashed(self) -> bool:
        statuses = self.pod.status.containerStatuses if self.pod and self.pod.status else None
        return any(each.restartCount and not each.started for each in statuses or ())

    @property
    def has_found_no_data(self) -> bool:
        """The claim has had data, but the server's last start found it empty."""
        if self.is_new or self.has_data or not (self.pod and self.pod.status):
            return False
        return any(
            state and state.terminated and state.terminated.exitCode == _NO_DATA_EXIT_CODE
            for each in self.pod.status.containerStatuses or ()
            for state in (each.state, each.lastState)
        )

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
        if place.pod:
            is_new = place.is_new and not place.is_deleted
            annotate(release, place.pod, _MAY_FORMAT, "true" if is_new else None)
        if place.has_data:
            annotate(release, place.claim, _STARTED_ON, place.node)
        volume = place.claim.spec.volumeName if place.claim.spec else None
        if volume and place.node and _DISK not in place.notes:
            with unless_gone():
                is_local = is_tied_to(release.api.get(PersistentVolume, volume), place.node)
                annotate(release, place.claim, _DISK, "local" if is_local else "network")


def is_tied_to(volume: PersistentVolume, node: str) -> bool:
    """Drivers of local disks name the node under a topology key of their own."""
    required = sole_values(volume)
    return HOSTNAME_LABEL in required or node in required.values()


def sole_values(volume: PersistentVolume) -> dict[str, str]:
    """The labels and fields of nodes for which the volume's affinity allows only one value."""
    affinity = volume.spec.nodeAffinity if volume.spec else None
    return {
        each.key: each.values[0]
        for term in (affinity.required.nodeSelectorTerms if affinity and affinity.required else ())
        for each in (*(term.matchExpressions or ()), *(term.matchFields or ()))
        if each.operator == "In" and each.values and len(each.values) == 1
    }


def discard(release: Release, place: Place) -> None:
    """Deletes the claims and the Pod. A StatefulSet then creates empty ones."""
    claim = release.find(PersistentVolumeClaim, f"data-{place.name}")
    if not (claim and claim.metadata and claim.metadata.uid == place.uid):
        return
    if log := release.find(PersistentVolumeClaim, f"log-{place.name}"):
        release.delete_claim(log)
    release.delete_claim(claim)
    release.delete_pod(place.name, grace_seconds=0)


def annotate(
    release: Release, target: Pod | PersistentVolumeClaim, key: str, value: str | None
) -> None:
    assert target.metadata
    if (target.metadata.annotations or {}).get(key) != value:
        patch = {"metadata": {"uid": target.metadata.uid, "annotations": {key: value}}}
        try:
            name = target.metadata.name or ""
            release.api.patch(type(target), name, patch, namespace=release.namespace)
        except ApiError as error:  # unless it is gone, or another object has its name by now
            if error.status.code != 404 and "metadata.uid" not in str(error):
                raise
