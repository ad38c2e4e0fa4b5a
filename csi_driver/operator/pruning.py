"""Gives `Release.annotations` to the objects that were created without them.

Those are the objects of earlier versions of the operator, and the claims that StatefulSets create.
Blocks, and raises the Kubernetes client's errors.
"""

from __future__ import annotations

from collections.abc import Iterable

from lightkube.core.client import LabelSelector
from lightkube.resources.core_v1 import ConfigMap, PersistentVolume, PersistentVolumeClaim, Secret

from csi_driver.operator.release import Release, unless_gone
from csi_driver.operator.security import Security

_Kept = ConfigMap | PersistentVolume | PersistentVolumeClaim | Secret


def protect_earlier(security: Security) -> None:
    release, founding = security.release, security.founding
    secrets = [security.keyring_secret, security.clients_secret]
    secrets += [founding.secret_name] if founding.creates_secret else []
    labels: LabelSelector = {**release.labels}
    protect(release, release.api.list(PersistentVolume, labels=labels))
    found: list[_Kept | None] = [
        founding.record(),
        *(release.find(Secret, name) for name in secrets),
    ]
    for each in found:
        # A Secret without these labels is the user's.
        if each and each.metadata and labels.items() <= (each.metadata.labels or {}).items():
            protect(release, [each])


def protect(release: Release, objects: Iterable[_Kept]) -> None:
    """An annotation that the user has set stays as it is."""
    for each in objects:
        assert each.metadata
        name, present = each.metadata.name or "", each.metadata.annotations or {}
        if missing := {k: value for k, value in release.annotations.items() if k not in present}:
            patch = {"metadata": {"annotations": missing}}
            with unless_gone():
                if isinstance(each, PersistentVolume):
                    release.api.patch(PersistentVolume, name, patch)
                else:
                    release.api.patch(type(each), name, patch, namespace=release.namespace)
