"""A snapshot of the same cluster as a source, for a copy into another pool. Calls block."""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.backup.blocks import Range
from curve_py.client import Cluster
from curve_py.client.snapshots.diff import RangeScan
from curve_py.errors import NotFoundError, UnavailableError
from curve_py.proto import meta_pb2


class SnapshotSource:
    """Implements source.Source."""

    def __init__(self, cluster: Cluster, snapshot_id: int, holder: str) -> None:
        found = cluster.client.call("GetVolume", meta_pb2.GetVolumeRequest(volume_id=snapshot_id))
        self.size_bytes: int = found.size_bytes
        # If another project owns the snapshot, its name may change during the task. The next try
        # finds the new one, which the task's error must not reveal.
        renamed = UnavailableError("The snapshot was renamed while it was being opened.")
        try:
            self._snapshot = cluster.volumes().open(found.name, holder=holder, raw=True)
        except NotFoundError:
            raise renamed from None
        if self._snapshot.attachment.volume_id != snapshot_id:
            self.close()
            raise renamed

    def data_ranges(self, offset: int) -> Iterator[Range]:
        scan = RangeScan(self.size_bytes, offset)
        for window in scan.windows():
            yield from scan.take(window, self._snapshot.block_status(*window))

    def read(self, offset: int, size: int) -> bytearray:
        content = bytearray(size)
        self._snapshot.readinto(offset, content)
        return content

    def close(self) -> None:
        self._snapshot.close()
