"""The Kubernetes objects of an heir: the chunkserver that takes over from one that must leave.

Helm owns the size of a StatefulSet, so an heir is a Pod outside it, made from its templates. When
the old store is removed, the heir stops and its volumes are bound to the StatefulSet's claims.

Invariants: all state is on the heir's claim, so every step can be repeated. A volume always names a
claim, so Kubernetes never reclaims it. Blocks, and raises the Kubernetes client's errors.
"""

from __future__ import annotations

import copy
import secrets
from collections.abc import Mapping
from dataclasses import dataclass

from lightkube.models.core_v1 import PersistentVolumeClaimSpec
from lightkube.models.meta_v1 import ObjectMeta
from lightkube.resources.apps_v1 import StatefulSet
from lightkube.resources.core_v1 import PersistentVolume, PersistentVolumeClaim, Pod
from lightkube.types import PatchType

from kube_operator.node_life import HOSTNAME_LABEL, NodeState
from kube_operator.objects import name_of, volume_of
from kube_operator.places import DATA_NOTES, HEIR_OF, OFFERED_NODES, REVISION, Place
from kube_operator.release import Release
from kube_operator.servers.snapshot import Snapshot


@dataclass(frozen=True, slots=True)
class Heirs:
    release: Release
    seen: Snapshot
    owner_name: str  # of a ConfigMap of the chart, so that an uninstall stops the heirs too

    def create(self, place: Place, node_names: str) -> None:
        name = f"{place.name}-{secrets.token_hex(2)}"
        notes = {HEIR_OF: place.uid, OFFERED_NODES: node_names}
        self._create_claim(self.seen.sets[place.set_name], "data", name, notes)

    def start(self, heir: Place) -> None:
        statefulset = self.seen.sets[heir.set_name]
        for kind in _claim_templates(statefulset).keys() - self._claims(heir.name).keys():
            self._create_claim(statefulset, kind, heir.name, {})
        if metadata := self.release.owned(heir.name, self.owner_name):
            self.release.api.create(self._pod(heir, metadata))

    def hand_over(self, heir: Place) -> tuple[list[PersistentVolumeClaim], bool]:
        """Reserves the heir's volumes for the StatefulSet's claims. Returns those that still have
        other volumes, and whether all have the heir's.
        """
        targets, old, is_bound = self._claims(heir.final_name), [], True
        for kind, claim in self._claims(heir.name).items():
            volume, target = volume_of(claim), targets.get(kind)
            self._reserve(volume, f"{kind}-{heir.final_name}")
            if volume_of(target) != volume:
                is_bound = False
            if target and volume_of(target) not in ("", volume):
                old.append(target)
        if is_bound:
            for key in DATA_NOTES:
                self.release.mark(targets["data"], key, heir.notes.get(key))
        return old, is_bound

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
    ) -> None:
        metadata = self.release.metadata(f"{kind}-{pod}")
        metadata.labels = statefulset.spec.selector.matchLabels
        metadata.annotations = {**self.release.annotations, **notes}
        spec = _claim_templates(statefulset)[kind]
        self.release.api.create(PersistentVolumeClaim(metadata=metadata, spec=spec))

    def _pod(self, heir: Place, owned: ObjectMeta) -> Pod:
        statefulset = self.seen.sets[heir.set_name]
        made = copy.deepcopy(statefulset.spec.template.to_dict())
        # Kubernetes cannot scale this owner, so it keeps the budget closed while the heir exists.
        made["metadata"] |= {
            "name": heir.name,
            "namespace": self.release.namespace,
            "ownerReferences": owned.to_dict()["ownerReferences"],
        }
        revision = (statefulset.status and statefulset.status.updateRevision) or ""
        made["metadata"].setdefault("annotations", {})[REVISION] = revision
        made["spec"]["volumes"] += [
            {"name": kind, "persistentVolumeClaim": {"claimName": f"{kind}-{heir.name}"}}
            for kind in _claim_templates(statefulset)
        ]
        if not heir.volume:
            nodes, names = self.seen.nodes, heir.notes[OFFERED_NODES].split()
            hosts = [nodes.get(n, NodeState()).labels.get(HOSTNAME_LABEL, n) for n in names]
            on_host = {"key": HOSTNAME_LABEL, "operator": "In", "values": hosts}
            terms = {"nodeSelectorTerms": [{"matchExpressions": [on_host]}]}
            affinity = {"requiredDuringSchedulingIgnoredDuringExecution": terms}
            made["spec"].setdefault("affinity", {})["nodeAffinity"] = affinity
        pod = Pod.from_dict(made)
        assert isinstance(pod, Pod)
        return pod


def _claim_templates(statefulset: StatefulSet) -> dict[str, PersistentVolumeClaimSpec | None]:
    return {name_of(each): each.spec for each in statefulset.spec.volumeClaimTemplates or ()}
