"""The Kubernetes objects of an heir: the chunkserver that takes over from one that must leave.

Helm owns the size of a StatefulSet, so an heir is a Pod outside it, made from its templates. When
the old store is removed, the heir stops and its volumes are bound to the StatefulSet's claims.

Invariants: all state is on the heir's claim, so every step can be repeated. A volume always names a
claim, so Kubernetes never reclaims it. Blocks, and raises the Kubernetes client's errors.
"""

from __future__ import annotations

import copy
import secrets
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lightkube.resources.apps_v1 import StatefulSet
from lightkube.resources.core_v1 import ConfigMap, PersistentVolume, PersistentVolumeClaim, Pod
from lightkube.types import PatchType

from csi_driver.operator.node_life import HOSTNAME_LABEL, NodeState
from csi_driver.operator.places import (
    DATA_NOTES,
    HEIR_OF,
    OFFERED_NODES,
    Place,
    annotate,
    discard,
)
from csi_driver.operator.release import Release, controlled_by

_REVISION = "curve.storage/revision"  # on an heir's Pod: of the template that it was made from


@dataclass(frozen=True, slots=True)
class Heirs:
    release: Release
    sets: Mapping[str, StatefulSet]
    nodes: Mapping[str, NodeState]
    owner_name: str  # of a ConfigMap of the chart, so that an uninstall stops the heirs too

    def create(self, place: Place, node_names: Sequence[str]) -> Place:
        name = f"{place.name}-{secrets.token_hex(2)}"
        notes = {HEIR_OF: place.uid, OFFERED_NODES: " ".join(node_names)}
        claim = self._create_claim(self.sets[place.set_name], "data", name, notes)
        self.run(heir := Place(name, False, "", claim, None))
        return heir

    def run(self, heir: Place) -> None:
        """Does for the heir's Pod what a StatefulSet and the rollout would."""
        statefulset, pod = self.sets[heir.set_name], heir.pod
        revision = (statefulset.status and statefulset.status.updateRevision) or ""
        if pod is None:
            for kind in _claim_templates(statefulset).keys() - self._claims(heir.name).keys():
                self._create_claim(statefulset, kind, heir.name, {})
            if owner := self.release.find(ConfigMap, self.owner_name):
                self.release.api.create(self._pod(heir, owner, revision))
        elif pod.metadata and pod.status and not heir.has_started:
            is_outdated = (pod.metadata.annotations or {}).get(_REVISION) != revision
            if is_outdated or pod.status.phase in ("Failed", "Succeeded"):
                self.release.delete_pod(heir.name)

    def hand_over(self, heir: Place) -> bool:
        """Takes the next step, and returns whether the StatefulSet has the volumes."""
        if heir.pod:
            self.release.delete_pod(heir.name)
            return False
        targets, is_bound = self._claims(heir.final_name), True
        for kind, claim in self._claims(heir.name).items():
            volume, target = _volume_of(claim), targets.get(kind)
            self._reserve(volume, f"{kind}-{heir.final_name}")
            is_bound &= _volume_of(target) == volume
            if target and _volume_of(target) not in ("", volume):
                self.release.delete_claim(target)
                self.release.delete_pod(heir.final_name, 0)
        if is_bound:
            for key in DATA_NOTES:
                annotate(self.release, targets["data"], key, heir.notes.get(key))
            discard(self.release, heir)
        return is_bound

    def _reserve(self, volume: str, claim: str) -> None:
        """Kubernetes binds the volume to the next claim of that name."""
        spec = self.release.api.get(PersistentVolume, volume).spec
        if spec and spec.claimRef and spec.claimRef.name != claim:
            patch = {"spec": {"claimRef": {"name": claim, "uid": None, "resourceVersion": None}}}
            self.release.api.patch(PersistentVolume, volume, patch, patch_type=PatchType.MERGE)

    def _claims(self, pod: str) -> dict[str, PersistentVolumeClaim]:
        found = {k: self.release.find(PersistentVolumeClaim, f"{k}-{pod}") for k in ("log", "data")}
        return {kind: claim for kind, claim in found.items() if claim}

    def _create_claim(
        self, statefulset: StatefulSet, kind: str, pod: str, notes: Mapping[str, str]
    ) -> PersistentVolumeClaim:
        metadata = {
            "name": f"{kind}-{pod}",
            "namespace": self.release.namespace,
            "labels": statefulset.spec.selector.matchLabels,
            "annotations": {**self.release.annotations, **notes},
        }
        spec = _claim_templates(statefulset)[kind]
        claim = PersistentVolumeClaim.from_dict({"metadata": metadata, "spec": spec})
        assert isinstance(claim, PersistentVolumeClaim)
        return self.release.api.create(claim)

    def _pod(self, heir: Place, owner: ConfigMap, revision: str) -> Pod:
        statefulset = self.sets[heir.set_name]
        made = copy.deepcopy(statefulset.spec.template.to_dict())
        # Kubernetes cannot scale this owner, so it keeps the budget closed while the heir exists.
        made["metadata"] |= {
            "name": heir.name,
            "namespace": self.release.namespace,
            "ownerReferences": [controlled_by(owner).to_dict()],
        }
        made["metadata"].setdefault("annotations", {})[_REVISION] = revision
        made["spec"]["volumes"] += [
            {"name": kind, "persistentVolumeClaim": {"claimName": f"{kind}-{heir.name}"}}
            for kind in _claim_templates(statefulset)
        ]
        if not _volume_of(heir.claim):
            names = heir.notes[OFFERED_NODES].split()
            hosts = [self.nodes.get(n, NodeState()).labels.get(HOSTNAME_LABEL, n) for n in names]
            term = {
                "matchExpressions": [{"key": HOSTNAME_LABEL, "operator": "In", "values": hosts}]
            }
            made["spec"].setdefault("affinity", {})["nodeAffinity"] = {
                "requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}
            }
        pod = Pod.from_dict(made)
        assert isinstance(pod, Pod)
        return pod


def _claim_templates(statefulset: StatefulSet) -> dict[str, Any]:
    templates = (each.to_dict() for each in statefulset.spec.volumeClaimTemplates or ())
    return {each["metadata"]["name"]: each["spec"] for each in templates}


def _volume_of(claim: PersistentVolumeClaim | None) -> str:
    return (claim.spec.volumeName if claim and claim.spec else None) or ""
