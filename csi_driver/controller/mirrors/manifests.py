"""The PersistentVolumes and claims of promoted volumes, from the labels that came with them.

CSI does not tell a driver the name of a StorageClass, so a volume gets the mirroring class of this
cluster that is most like the one it was created with. Pure functions, any thread.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from csi_driver.failures import CsiError
from csi_driver.proto import csi_pb2 as csi
from csi_driver.request.parameters import KUBERNETES_PREFIX, parse_parameters
from csi_driver.request.volume_request import LABEL_CLAIM, LABEL_NAME, LABEL_REQUEST

Manifest = dict[str, Any]
_ACCESS_MODES = {
    "MULTI_NODE_MULTI_WRITER": "ReadWriteMany",
    "MULTI_NODE_READER_ONLY": "ReadOnlyMany",
    "SINGLE_NODE_SINGLE_WRITER": "ReadWriteOncePod",
}
_DECISIVE_KEYS = ("encrypted", "mirrorGroup", "project")  # a class that differs in one cannot fit
_SECRET_REFERENCES = {
    "node-stage": "nodeStageSecretRef",
    "node-publish": "nodePublishSecretRef",
    "node-expand": "nodeExpandSecretRef",
    "controller-publish": "controllerPublishSecretRef",
    "controller-expand": "controllerExpandSecretRef",
}


def best_class(labels: Mapping[str, str], mirror: str, classes: Sequence[Manifest]) -> Manifest:
    """Empty if none fits."""
    made = json.loads(labels[LABEL_REQUEST])["parameters"]

    def scores() -> Iterator[tuple[int, int]]:
        for position, each in enumerate(classes):
            with contextlib.suppress(CsiError):
                found = parse_parameters(each.get("parameters") or {})
                normal, directory = (found.directory or found).normal(), found.directory
                is_like = all(normal.get(k) == made.get(k) for k in _DECISIVE_KEYS)
                if (
                    found.mirror
                    and is_like
                    and (not directory or mirror.startswith(directory.share))
                ):
                    yield (
                        -sum(normal.get(key) != made.get(key) for key in {*normal, *made}),
                        -position,
                    )

    return classes[-max(scores())[1]] if any(scores()) else {}


def manifests(
    volume: csi.Volume, labels: Mapping[str, str], driver: str, storage_class: Manifest
) -> list[Manifest]:
    """A PersistentVolume, and the claim that is bound to it."""
    name, (namespace, _, claim) = labels[LABEL_NAME], labels[LABEL_CLAIM].partition("/")
    capabilities = [each.split() for each in json.loads(labels[LABEL_REQUEST])["capabilities"]]
    is_block, size = capabilities[0][0] == "block", {"storage": str(volume.capacity_bytes)}
    common = {
        "accessModes": sorted({_ACCESS_MODES.get(c[-1], "ReadWriteOnce") for c in capabilities}),
        "volumeMode": "Block" if is_block else "Filesystem",
        "storageClassName": storage_class.get("metadata", {}).get("name", ""),
    }
    names = {"pv.name": name, "pvc.namespace": namespace, "pvc.name": claim}
    source = {
        "driver": driver,
        "volumeHandle": volume.volume_id,
        "volumeAttributes": dict(volume.volume_context),
        **({} if is_block else {"fsType": capabilities[0][1]}),
        **dict(_secret_references(storage_class.get("parameters") or {}, names)),
    }
    # The nulls let `kubectl apply` bind a PersistentVolume that an earlier claim has released.
    reference = {"namespace": namespace, "name": claim, "uid": None, "resourceVersion": None}
    persistent = {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": name, "annotations": {"pv.kubernetes.io/provisioned-by": driver}},
        "spec": {
            **common,
            "capacity": size,
            "claimRef": reference,
            "csi": source,
            "mountOptions": [] if is_block else storage_class.get("mountOptions", []),
            "persistentVolumeReclaimPolicy": storage_class.get("reclaimPolicy", "Retain"),
        },
    }
    bound = {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": claim, "namespace": namespace},
        "spec": {**common, "volumeName": name, "resources": {"requests": size}},
    }
    return [persistent, bound]


def _secret_references(
    parameters: Mapping[str, str], names: Mapping[str, str]
) -> Iterator[tuple[str, dict[str, str]]]:
    for prefix, field in _SECRET_REFERENCES.items():
        keys = {
            part: f"{KUBERNETES_PREFIX}{prefix}-secret-{part}" for part in ("name", "namespace")
        }
        reference = {part: parameters.get(key, "") for part, key in keys.items()}
        for variable, value in names.items():
            reference = {
                k: text.replace(f"${{{variable}}}", value) for k, text in reference.items()
            }
        if reference["name"]:
            yield field, reference
