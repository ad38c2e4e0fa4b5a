"""Provisions the servers' claims from a directory of the node that the scheduler has chosen.

The claim is what ties a server to its node, so a host directory behaves like a local
PersistentVolume: the Pod returns to its data, and deleting the claim gives it an empty directory.
The operator never deletes a volume or its directory.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence

from lightkube import ApiError
from lightkube.resources.core_v1 import Node, PersistentVolume, PersistentVolumeClaim

from csi_driver.operator.release import Release

_SELECTED_NODE = "volume.kubernetes.io/selected-node"
_HOSTNAME_LABEL = "kubernetes.io/hostname"
_log = logging.getLogger(__name__)


def provision(
    release: Release, claims: Sequence[PersistentVolumeClaim], storage_class: str, directory: str
) -> None:
    """Creates a PersistentVolume for each claim of `storage_class` that waits for one."""
    for claim in claims:
        assert claim.metadata
        assert claim.spec
        node = (claim.metadata.annotations or {}).get(_SELECTED_NODE)
        if claim.spec.storageClassName != storage_class or claim.spec.volumeName or not node:
            continue
        # The claim's UID is in the path, so a new claim never finds the files of an earlier one.
        path = f"{directory}/{release.namespace}/{claim.metadata.name}-{claim.metadata.uid}"
        try:
            release.api.create(_volume(release, claim, node, path))
        except ApiError as error:
            # The volume is not bound yet, or the node is gone. Neither holds up the other claims.
            if error.status.code not in (404, 409):
                raise
        else:
            _log.info("provisioned", extra={"claim": claim.metadata.name, "node": node, "at": path})


def _volume(
    release: Release, claim: PersistentVolumeClaim, node_name: str, path: str
) -> PersistentVolume:
    node = release.api.get(Node, node_name)
    assert node.metadata
    assert claim.metadata
    assert claim.spec
    assert claim.spec.resources
    hostname = (node.metadata.labels or {}).get(_HOSTNAME_LABEL, node_name)
    on_node = {"key": _HOSTNAME_LABEL, "operator": "In", "values": [hostname]}
    volume = PersistentVolume.from_dict(
        {
            "metadata": {"name": f"curve-host-{claim.metadata.uid}", "labels": release.labels},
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
                    "name": claim.metadata.name,
                    "uid": claim.metadata.uid,
                },
            },
        }
    )
    assert isinstance(volume, PersistentVolume)
    return volume
