"""csi.v1.SnapshotMetadata: the allocated ranges of a snapshot, and those that differ between two.

The ranges come from the library's diff, which attaches the snapshots read-only for the length of
the stream. This is the only part of the controller that talks to chunkservers, and so the only one
that needs io_uring. Thread: the asyncio loop.
"""

from __future__ import annotations

import contextlib
from collections.abc import AsyncGenerator
from typing import Any, TypeVar

from csi_driver.controller.snapshots import sources
from csi_driver.controller.snapshots.records import need_snapshot
from csi_driver.failures import invalid, out_of_range
from csi_driver.proto import csi_pb2 as csi
from csi_driver.proto.csi_pb2_grpc import SnapshotMetadataServicer
from curve_py.client.async_cluster import AsyncCluster
from curve_py.linux.luks.header import HEADER_BYTES
from curve_py.proto import snapshot_pb2 as pb

RANGES_MAX = 4096  # of one message

_Response = TypeVar("_Response", csi.GetMetadataAllocatedResponse, csi.GetMetadataDeltaResponse)


class SnapshotMetadata(SnapshotMetadataServicer):
    def __init__(self, cluster: AsyncCluster) -> None:
        self._cluster = cluster

    def GetMetadataAllocated(
        self, request: csi.GetMetadataAllocatedRequest, _: Any
    ) -> AsyncGenerator[csi.GetMetadataAllocatedResponse]:
        return self._stream(csi.GetMetadataAllocatedResponse, request, request.snapshot_id, None)

    def GetMetadataDelta(
        self, request: csi.GetMetadataDeltaRequest, _: Any
    ) -> AsyncGenerator[csi.GetMetadataDeltaResponse]:
        target, base = request.target_snapshot_id, request.base_snapshot_id
        return self._stream(csi.GetMetadataDeltaResponse, request, target, base)

    async def _stream(
        self,
        kind: type[_Response],
        request: csi.GetMetadataAllocatedRequest | csi.GetMetadataDeltaRequest,
        target_id: str,
        base_id: str | None,
    ) -> AsyncGenerator[_Response]:
        """Yields at least one message, so that the caller always learns the capacity."""
        if request.max_results < 0:
            raise invalid("max_results cannot be negative.")
        if base_id == "":
            raise invalid("The request names no base snapshot.")
        target = await need_snapshot(self._cluster.client, target_id)
        base = await need_snapshot(self._cluster.client, base_id) if base_id else None
        offset, limit = request.starting_offset, min(request.max_results or RANGES_MAX, RANGES_MAX)
        # The caller reads the decrypted device, whose offsets begin after the header.
        skipped = HEADER_BYTES if await sources.of_snapshot(self._cluster.client, target) else 0
        target.size_bytes -= skipped
        _check_offset(offset, target)
        offset += skipped
        message = kind(
            block_metadata_type=csi.VARIABLE_LENGTH, volume_capacity_bytes=target.size_bytes
        )
        ranges = self._cluster.snapshots().diff(target.name, base.name if base else None, offset)
        async with contextlib.aclosing(ranges):
            async for start, length in ranges:
                if len(message.block_metadata) == limit:
                    yield message
                    del message.block_metadata[:]
                message.block_metadata.add(byte_offset=start - skipped, size_bytes=length)
        yield message


def _check_offset(offset: int, snapshot: pb.Snapshot) -> None:
    if not 0 <= offset <= snapshot.size_bytes:
        raise out_of_range(
            f"starting_offset is {offset}, but must be from 0 to {snapshot.size_bytes}, the size "
            f"of snapshot '{snapshot.name}'."
        )
