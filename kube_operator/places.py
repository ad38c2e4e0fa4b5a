"""Where each server's data is, and whether an empty directory may become a new store.

A node that boots without its data disk shows its servers an empty directory, just like a new claim.
So the operator notes on each claim the node on which its server has started. A server begins empty
only while its Pod has a permit, which it gets while its claim has no such note.
Blocks, and raises the Kubernetes client's errors.
"""

from __future__ import annotations

import uuid
from collections.abc import Sequence
from enum import StrEnum

from lightkube.models.core_v1 import ContainerStatus, PodStatus
from lightkube.resources.apps_v1 import StatefulSet
from lightkube.resources.core_v1 import PersistentVolume, PersistentVolumeClaim, Pod

from kube_operator.node_life import HOSTNAME_LABEL
from kube_operator.objects import marks_of, meta, name_of, node_of, volume_of
from kube_operator.release import COMPONENT_LABEL, Release, unless_gone

SELECTED_NODE = "volume.kubernetes.io/selected-node"
# The operator's notes on a claim.
STORE = "curve.storage/store-id"
MACHINE = "curve.storage/machine"  # the NodeState.machine on which its server last answered
BOOT = "curve.storage/boot"  # that machine's boot id when its server last answered
LEAVING = "curve.storage/leaving"  # its Phase, and when that began in seconds since 1970
HEIR_OF = "curve.storage/heir-of"  # the UID of the claim that it is to replace
OFFERED_NODES = "curve.storage/offered-nodes"  # the nodes that an heir may be scheduled on
HANDS_OVER = "curve.storage/hands-over"  # like LEAVING, on an heir that is handing over
_STARTED_ON = "curve.storage/started-on"
_DISK = "curve.storage/disk"  # local or network
DATA_NOTES = (_STARTED_ON, _DISK, STORE, MACHINE, BOOT)  # they follow a volume to another claim
# Its notes on a Pod.
GROWTH, HAS_GROWN = "curve.storage/claim", "grown"  # claim_growth.py
REVISION = "curve.storage/revision"  # of the template from which an heir was made
_MAY_FORMAT = "curve.storage/may-format"

MAY_STOP = "curve.storage/may-stop"  # a label that exempts a Pod from the disruption budget
_ZONE_LABEL = "curve.storage/zone"
_AUTO_LABEL = "curve.storage/auto"
_NO_DATA_EXIT_CODE = 66  # of the chart's start scripts


class Phase(StrEnum):
    SERVING = "serving"
    LEAVING = "leaving"  # it waits for a node
    COPYING = "copying"  # its replicas move to an heir, or to other stores
    VACATED = "vacated"  # its store is removed
    HANDING_OVER = "handing-over"  # the heir's volume now belongs to the StatefulSet


class Place:
    """A server's Pod, which may be missing, together with the claim for its data."""

    def __init__(self, name: str, claim: PersistentVolumeClaim, pod: Pod | None) -> None:
        self.name, self.claim, self.pod = name, claim, pod
        self.uid = meta(claim).uid or ""
        self.notes, self.volume = marks_of(claim), volume_of(claim)
        self.component = self.notes.get(COMPONENT_LABEL, "")
        self.is_metaserver = self.component == "metaserver"
        self.is_automatic = _AUTO_LABEL in self.notes
        self.is_deleted = bool(meta(claim).deletionTimestamp)
        # Its data is on its node's own disk, or on a network disk. An unbound claim has neither.
        self.is_local = self.notes.get(_DISK) == "local"
        self.is_portable = self.notes.get(_DISK) == "network"
        # Where it runs, or where it ran last; empty if that is not known.
        self.node = node_of(pod) or self.notes.get(_STARTED_ON) or self.notes.get(SELECTED_NODE, "")
        self.heir_of, self.is_leaving = self.notes.get(HEIR_OF, ""), LEAVING in self.notes
        # Its name in the StatefulSet, which an heir has yet to take.
        self.final_name = name.rpartition("-")[0] if self.heir_of else name
        self.set_name = self.final_name.rpartition("-")[0]
        self._read_phase()
        self._read_pod(pod)

    def _read_phase(self) -> None:
        name, _, began = self.notes.get(HANDS_OVER, self.notes.get(LEAVING, "")).partition(" ")
        usual = Phase.LEAVING if self.is_leaving else Phase.SERVING
        named = next((each for each in Phase if each == name), usual)
        self.phase = Phase.HANDING_OVER if HANDS_OVER in self.notes else named
        self.since = int(began) if began.isdecimal() else 0  # 0: the phase's start is not noted

    def _read_pod(self, pod: Pod | None) -> None:
        """A Pod that is being deleted counts as stopped."""
        self.pod_uid, self.pod_notes = meta(pod).uid or "", marks_of(pod)
        self.zone = self.pod_notes.get(_ZONE_LABEL, "")
        self.is_gated = bool(pod and pod.spec and pod.spec.schedulingGates)
        # An automatic chunkserver without data is kept for the next new node.
        self.is_vacant = self.is_gated and not self.volume
        status = (pod.status if pod and not meta(pod).deletionTimestamp else None) or PodStatus()
        self.ip = status.podIP or ""
        self.is_exempt = MAY_STOP in self.pod_notes
        # No budget protects a Pod that is pending or terminating.
        self.is_evictable = self.is_exempt or status.phase != "Running"
        containers = status.containerStatuses or ()
        self.is_running = any(each.state and each.state.running for each in containers)
        # A chunkserver starts by opening its data. A metaserver may still wait for its cluster.
        self.has_started = any(each.started for each in containers)
        self.has_started |= self.is_metaserver and self.is_running
        conditions = {each.type: each.status for each in status.conditions or ()}
        self.is_ready = self.has_started and conditions.get("Ready") == "True"
        self.has_data = self.is_ready if self.is_metaserver else self.has_started
        self.is_new = not (self.has_data or _STARTED_ON in self.notes)  # no server has started
        self.has_crashed = any(each.restartCount and not each.started for each in containers)
        # The claim has had data, but the server's last start found it empty.
        misses_data = not (self.is_new or self.has_data)
        self.has_found_no_data = misses_data and any(map(_has_exited_without_data, containers))

    @property
    def ordinal(self) -> int:
        return int(self.final_name.rpartition("-")[2])

    @property
    def home(self) -> str:
        """The node to which it must be able to return. Empty if it has none yet."""
        is_pinned = self.volume and not self.is_portable
        return self.node if is_pinned or self.has_data else self.notes.get(_STARTED_ON, "")

    @property
    def successor_id(self) -> str:
        """The id of the metaserver that replaces this one. A repetition arrives at the same id."""
        return str(uuid.uuid5(uuid.UUID(self.uid), "successor"))

    def is_outdated(self, statefulset: StatefulSet) -> bool:
        """The Pod's template or its claim has changed, and it is not being deleted."""
        if not (self.pod and statefulset.status) or meta(self.pod).deletionTimestamp:
            return False
        revision = self.pod_notes.get(REVISION if self.heir_of else "controller-revision-hash")
        has_grown = self.pod_notes.get(GROWTH) == HAS_GROWN
        return has_grown or revision != statefulset.status.updateRevision


def _has_exited_without_data(container: ContainerStatus) -> bool:
    return any(
        state and state.terminated and state.terminated.exitCode == _NO_DATA_EXIT_CODE
        for state in (container.state, container.lastState)
    )


def places_of(claims: Sequence[PersistentVolumeClaim], pods: Sequence[Pod]) -> list[Place]:
    """List the claims before the Pods: no old Pod can then be taken for that of a new claim."""
    by_name = {name_of(pod): pod for pod in pods}
    data = {
        name_of(each).removeprefix("data-"): each
        for each in claims
        if name_of(each).startswith("data-")
    }
    return [Place(name, claim, by_name.get(name)) for name, claim in data.items()]


def note_starts(release: Release, places: Sequence[Place]) -> None:
    """Notes on each claim where its server has started and which kind of disk it has. It also gives
    and withdraws the Pods' permits to begin empty.
    """
    for place in places:
        if place.pod:
            is_new = place.is_new and not place.is_deleted
            release.mark(place.pod, _MAY_FORMAT, "true" if is_new else None)
        if place.has_data:
            release.mark(place.claim, _STARTED_ON, place.node)
        if place.volume and place.node and _DISK not in place.notes:
            with unless_gone():
                is_local = is_tied_to(release.api.get(PersistentVolume, place.volume), place.node)
                release.mark(place.claim, _DISK, "local" if is_local else "network")


def is_tied_to(volume: PersistentVolume, node: str) -> bool:
    """Drivers of local disks name the node under a topology key of their own."""
    required = sole_values(volume)
    return HOSTNAME_LABEL in required or node in required.values()


def sole_values(volume: PersistentVolume) -> dict[str, str]:
    """The labels and fields of nodes for which the volume's affinity allows only one value."""
    affinity = volume.spec.nodeAffinity if volume.spec else None
    if not (affinity and affinity.required):
        return {}
    values = {}
    for term in affinity.required.nodeSelectorTerms:
        for each in (*(term.matchExpressions or ()), *(term.matchFields or ())):
            if each.operator == "In" and each.values and len(each.values) == 1:
                values[each.key] = each.values[0]
    return values
