"""The users' Pods, and which volumes of this driver they have.

Every call blocks, and raises the Kubernetes client's errors. Any thread.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from lightkube import Client
from lightkube.models.core_v1 import Volume
from lightkube.resources.core_v1 import PersistentVolume, PersistentVolumeClaim, Pod

from kube_operator.objects import has_ended, meta, name_of, volume_of
from kube_operator.release import unless_gone


@dataclass(frozen=True, slots=True)
class Workloads:
    api: Client
    driver_name: str

    def pods_on(self, node: str) -> Iterator[Pod]:
        """The Pods of all namespaces on this node that have not finished."""
        listed = self.api.list(Pod, namespace="*", fields={"spec.nodeName": node})
        return (pod for pod in listed if not has_ended(pod))

    def handle_of(self, pod: Pod, volume: Volume) -> str:
        """Empty unless it is a volume of Curve."""
        if claim := volume.persistentVolumeClaim:
            name = claim.claimName
        elif volume.ephemeral:
            name = f"{meta(pod).name}-{volume.name}"
        else:
            return ""
        with unless_gone():
            found = self.api.get(PersistentVolumeClaim, name, namespace=meta(pod).namespace or "")
            return self.handle_of_volume(volume_of(found))
        return ""

    def handle_of_volume(self, name: str | None) -> str:
        with unless_gone():
            spec = self.api.get(PersistentVolume, name).spec if name else None
            if spec and (csi := spec.csi) and csi.driver == self.driver_name:
                return csi.volumeHandle
        return ""

    def delete(self, pod: Pod, grace_seconds: int | None = None) -> None:
        """A StatefulSet gives the Pod's successor the same name."""
        name, namespace = name_of(pod), meta(pod).namespace or ""
        with unless_gone():
            if meta(self.api.get(Pod, name, namespace=namespace)).uid == meta(pod).uid:
                self.api.delete(Pod, name, namespace=namespace, grace_period=grace_seconds)
