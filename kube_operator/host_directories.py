"""Provisions the servers' claims from a directory of the node that the scheduler has chosen.

The claim is what ties a server to its node, so a host directory behaves like a local
PersistentVolume: the Pod returns to its data, and deleting the claim gives it an empty directory.
The operator never deletes a directory, nor the volume of an existing node, so a new installation
can take back the volumes of one whose namespace was deleted.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping, Sequence

from lightkube import ApiError
from lightkube.resources.core_v1 import Node, PersistentVolume, PersistentVolumeClaim
from lightkube.types import PatchType

from kube_operator.node_life import HOSTNAME_LABEL, NodeState
from kube_operator.objects import marks_of, meta, name_of, volume_of
from kube_operator.places import SELECTED_NODE, sole_values
from kube_operator.release import Release, unless_gone

_log = logging.getLogger(__name__)


def kept_volumes(release: Release) -> dict[str, PersistentVolume]:
    """For each name that a claim of the namespace has had, the newest volume that is retained."""
    found: list[tuple[str, str, PersistentVolume]] = []
    for volume in release.api.list(PersistentVolume):
        assert volume.spec
        reference = volume.spec.claimRef
        is_kept = volume.spec.persistentVolumeReclaimPolicy == "Retain"
        if reference and is_kept and reference.namespace == release.namespace:
            found.append((str(meta(volume).creationTimestamp), reference.name or "", volume))
    return {name: volume for _, name, volume in sorted(found, key=lambda each: each[0])}


def earlier_volumes(
    kept: Mapping[str, PersistentVolume], claims: Sequence[PersistentVolumeClaim]
) -> dict[str, PersistentVolume]:
    """Those of the kept volumes for which an unbound claim waits."""
    names = {name_of(claim) for claim in claims if not volume_of(claim)}
    return {name: volume for name, volume in kept.items() if name in names}


def take_back(
    release: Release,
    earlier: Mapping[str, PersistentVolume],
    claims: Sequence[PersistentVolumeClaim],
) -> list[PersistentVolumeClaim]:
    """Binds the claims of a new installation to their earlier volumes, and returns the others."""
    others = []
    for claim in claims:
        volume = earlier.get(name_of(claim))
        if not (volume and volume.spec and volume.spec.claimRef):
            others.append(claim)
        elif volume.spec.claimRef.uid != meta(claim).uid:
            patch = {"spec": {"claimRef": {"uid": meta(claim).uid, "resourceVersion": None}}}
            name = name_of(volume)
            release.api.patch(PersistentVolume, name, patch, patch_type=PatchType.MERGE)
            _log.info("took back", extra={"claim": name_of(claim), "volume": name})
    return others


def provision(
    release: Release, claims: Sequence[PersistentVolumeClaim], storage_class: str, directory: str
) -> None:
    """Creates a PersistentVolume for each claim of `storage_class` that waits for one."""
    for claim in claims:
        assert claim.spec
        node = marks_of(claim).get(SELECTED_NODE)
        if claim.spec.storageClassName != storage_class or claim.spec.volumeName or not node:
            continue
        # The claim's UID is in the path, so a new claim never finds the files of an earlier one.
        path = f"{directory}/{release.namespace}/{name_of(claim)}-{meta(claim).uid}"
        try:
            release.api.create(_volume(release, claim, node, path))
        except ApiError as error:
            # The volume is not bound yet, or the node is gone. Neither holds up the other claims.
            if error.status.code not in (404, 409):
                raise
            if error.status.code == 404:  # the scheduler then chooses another node
                release.mark(claim, SELECTED_NODE, None)
        else:
            _log.info("provisioned", extra={"claim": name_of(claim), "node": node, "at": path})


def forget_replaced(
    release: Release, claims: Sequence[PersistentVolumeClaim], nodes: Mapping[str, NodeState]
) -> None:
    """Deletes the volumes whose node is gone, and whose server has got another claim."""
    hosts = {node.labels.get(HOSTNAME_LABEL, name) for name, node in nodes.items()}
    names = set(map(name_of, claims))
    for volume in release.api.list(PersistentVolume, labels={**release.labels}):
        spec, is_released = volume.spec, volume.status and volume.status.phase == "Released"
        if not (is_released and spec and spec.hostPath and spec.claimRef):
            continue
        is_replaced = spec.claimRef.namespace == release.namespace and spec.claimRef.name in names
        if is_replaced and (host := sole_values(volume).get(HOSTNAME_LABEL)) and host not in hosts:
            with unless_gone():
                release.api.delete(PersistentVolume, name_of(volume))


def _volume(
    release: Release, claim: PersistentVolumeClaim, node_name: str, path: str
) -> PersistentVolume:
    node = release.api.get(Node, node_name)
    assert claim.spec
    assert claim.spec.resources
    hostname = marks_of(node).get(HOSTNAME_LABEL, node_name)
    on_node = {"key": HOSTNAME_LABEL, "operator": "In", "values": [hostname]}
    volume = PersistentVolume.from_dict(
        {
            "metadata": {
                "name": f"curve-host-{meta(claim).uid}",
                "labels": release.labels,
                "annotations": release.annotations,
            },
            "spec": {
                "accessModes": ["ReadWriteOnce"],
                "capacity": claim.spec.resources.requests,
                "storageClassName": claim.spec.storageClassName,
                "persistentVolumeReclaimPolicy": "Retain",
                "hostPath": {"path": path, "type": "DirectoryOrCreate"},
                "nodeAffinity": {
                    "required": {"nodeSelectorTerms": [{"matchExpressions": [on_node]}]}
                },
                "claimRef": {
                    "namespace": release.namespace,
                    "name": name_of(claim),
                    "uid": meta(claim).uid,
                },
            },
        }
    )
    assert isinstance(volume, PersistentVolume)
    return volume
