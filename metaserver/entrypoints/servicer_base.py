"""What the parts of the servicer of curve.v1.MetaService share. Thread: the asyncio loop."""

from __future__ import annotations

from collections.abc import Sequence

from curve_py.access.credential import Credential
from curve_py.proto.meta_pb2_grpc import MetaServiceServicer
from curve_py.proto.snapshot_pb2 import SnapshotSchedule
from curve_py.proto.transfer_pb2 import BackupTarget
from metaserver.bootstrap import Member
from metaserver.domain.entities import Schedule
from metaserver.domain.transfer_records import Remote
from metaserver.entrypoints.convert_snapshots import schedules_of
from metaserver.entrypoints.convert_transfers import remote_of
from metaserver.service.acting_key import acting_owner
from metaserver.service.metaserver import Metaserver


class ServicerBase(MetaServiceServicer):
    def __init__(
        self, metaserver: Metaserver, members: Sequence[Member], credential: Credential
    ) -> None:
        self._meta = metaserver
        self._replicator = metaserver.replicator
        self._members = members
        self._credential = credential

    def _remote_of(self, target: BackupTarget) -> Remote:
        return remote_of(target, self._credential, acting_owner(self._replicator.state))

    async def _schedules_of(self, messages: Sequence[SnapshotSchedule]) -> tuple[Schedule, ...]:
        schedules = schedules_of(messages, self._remote_of)
        if any(schedule.backup for schedule in schedules):
            await self._meta.features.require_loading()
        return schedules
