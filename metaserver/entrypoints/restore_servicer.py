"""The call of curve.v1.MetaService that restores the metadata. Thread: the asyncio loop."""

from __future__ import annotations

from dataclasses import asdict
from typing import Any

from curve_py.errors import InvalidError
from curve_py.proto import restore_pb2 as pb
from curve_py.proto.meta_pb2_grpc import MetaServiceServicer
from curve_py.types import REGION_CHUNKS
from metaserver.domain.limits import check_layout
from metaserver.domain.restore.layouts import Stated
from metaserver.entrypoints import convert
from metaserver.service.metadata_restore import MetadataRestore, RestoreOrder


class RestoreServicer(MetaServiceServicer):
    def __init__(self, restore: MetadataRestore) -> None:
        self._restore = restore

    async def RestoreMetadata(self, request: pb.RestoreMetadataRequest, _: Any) -> pb.RestoreReport:
        convert.check_header(request.header)
        for each in request.stripes:
            if complaint := check_layout(each.unit_bytes, each.count, REGION_CHUNKS):
                raise InvalidError(complaint, "Correct --stripes.")
        stripes = {each.volume_id: (each.unit_bytes, each.count) for each in request.stripes}
        order = RestoreOrder(
            request.backup,
            Stated(stripes, dict(request.placements)),
            request.wait_seconds,
            request.dry_run,
            request.allow_missing,
            request.skip_unknown,
        )
        report, is_earlier = await self._restore.run(order)
        return pb.RestoreReport(
            differences=[pb.RestoreDifference(**asdict(each)) for each in report.differences],
            omitted_count=report.omitted_count,
            restored_at_ms=report.at_ms,
            already_restored=is_earlier,
        )
