"""Reads the objects of Kubernetes, nearly all of whose fields are optional. Pure, any thread."""

from __future__ import annotations

from typing import Protocol

from lightkube.models.core_v1 import PersistentVolumeClaim, Pod
from lightkube.models.meta_v1 import ObjectMeta, OwnerReference


class Object(Protocol):
    @property
    def metadata(self) -> ObjectMeta | None: ...


def meta(found: Object | None) -> ObjectMeta:
    return (found.metadata if found else None) or ObjectMeta()


def name_of(found: Object) -> str:
    return meta(found).name or ""


def marks_of(found: Object | None) -> dict[str, str]:
    """Its labels and annotations."""
    return {**(meta(found).labels or {}), **(meta(found).annotations or {})}


def controller_of(found: Object) -> OwnerReference | None:
    return next((each for each in meta(found).ownerReferences or () if each.controller), None)


def node_of(pod: Pod | None) -> str:
    return (pod.spec.nodeName if pod and pod.spec else None) or ""


def has_ended(pod: Pod) -> bool:
    return bool(pod.status and pod.status.phase in ("Failed", "Succeeded"))


def volume_of(claim: PersistentVolumeClaim | None) -> str:
    return (claim.spec.volumeName if claim and claim.spec else None) or ""
