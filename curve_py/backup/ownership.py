"""Tells whose backup it is. Clusters share repositories, and volumes take over names.

Only the ids and times in a manifest count, never a name. `Asker.of` blocks and raises CurveError.
"""

from __future__ import annotations

import contextlib
from dataclasses import dataclass
from typing import TYPE_CHECKING

from curve_py.base.types import volume_uuid
from curve_py.errors import ForbiddenError, InvalidError, NotFoundError
from curve_py.proto import meta_pb2

if TYPE_CHECKING:  # the metaserver starts without the code for repositories
    from curve_py.backup.documents import Manifest
    from curve_py.backup.layout import Backup
    from curve_py.backup.named import Call


@dataclass(frozen=True, slots=True)
class Asker:
    """The cluster that asks for a backup, and its volume that has the name now."""

    cluster: meta_pb2.ClusterInfo | None = None
    volume: meta_pb2.Volume | None = None

    @classmethod
    def of(cls, call: Call | None, name: str) -> Asker:
        """`name` is VOLUME, VOLUME@SNAPSHOT or VOLUME@ID. Without `call`, there is no cluster."""
        if call is None:
            return cls()
        cluster = call("GetClusterInfo", meta_pb2.GetClusterInfoRequest())
        with contextlib.suppress(NotFoundError, ForbiddenError, InvalidError):
            request = meta_pb2.GetVolumeRequest(name=name.partition("@")[0])
            return cls(cluster, call("GetVolume", request))
        return cls(cluster)

    @property
    def volume_uuid(self) -> str:
        if self.cluster is None or self.volume is None:
            return ""
        return volume_uuid(self.cluster.cluster_id, self.volume.id)

    def is_of_cluster(self, manifest: Manifest) -> bool:
        cluster, snapshot = self.cluster, manifest.snapshot
        if cluster is None:
            return False
        has_own_id = snapshot.volume_uuid == volume_uuid(cluster.cluster_id, snapshot.volume_id)
        return has_own_id and is_in_history(cluster, snapshot.taken_at_ms, manifest.copied_at_ms)

    def is_of_volume(self, manifest: Manifest) -> bool:
        return manifest.snapshot.volume_uuid == self.volume_uuid and self.is_of_cluster(manifest)

    def remark(self, backup: Backup, manifest: Manifest) -> str:
        """A sentence on whose backup it is, or nothing if it is what the name suggests."""
        subject = f"Backup '{backup.name}'"
        if self.cluster is None:
            return f"{subject} is of {writer_text(manifest)}." if manifest.cluster else ""
        if not self.is_of_cluster(manifest):
            return f"{subject} is not of this cluster, but of {writer_text(manifest)}."
        if self.volume and not self.is_of_volume(manifest):
            return f"{subject} is of an earlier volume than the present '{self.volume.name}'."
        return ""


def is_in_history(cluster: meta_pb2.ClusterInfo, taken_at_ms: int, copied_at_ms: int) -> bool:
    """Whether a backup with the cluster's ids is the cluster's. A cluster that is founded again
    repeats ids, and a copy shares with its original only the backups from before the copy.
    """
    is_shared = copied_at_ms == cluster.copied_at_ms or taken_at_ms <= cluster.copied_at_ms
    return is_shared and taken_at_ms >= cluster.created_at_ms


def writer_text(manifest: Manifest) -> str:
    """Like "cluster 'east' (9f3a1c2b)"."""
    cluster = manifest.cluster
    text = f"cluster {cluster.name!r:.80} ({cluster.id[:8]})" if cluster else "an unnamed cluster"
    return f"a copy of {text}" if manifest.copied_at_ms else text
