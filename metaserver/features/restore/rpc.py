"""The RPC that restores the metadata."""

from __future__ import annotations

from dataclasses import asdict, dataclass
from typing import Any

from curve_py.base.types import REGION_CHUNKS
from curve_py.errors import InvalidError
from curve_py.proto import restore_pb2 as pb
from metaserver.api.rpc import CLUSTER_ADMINS, Calls, rpc
from metaserver.domain.limits import check_layout
from metaserver.features.restore.reconciling.layouts import Stated
from metaserver.features.restore.restoring import MetadataRestore, RestoreOrder


@dataclass
class RestoreCalls(Calls):
    _restore: MetadataRestore

    @rpc(CLUSTER_ADMINS)
    async def RestoreMetadata(self, request: pb.RestoreMetadataRequest, _: Any) -> pb.RestoreReport:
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
