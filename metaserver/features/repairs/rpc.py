"""The RPCs about the repair of a file system, whose record is in curve_py/rules/repairs.py.

A node's key can take no snapshot, so the leader takes it when the node is about to run the checker.
Invariants: a run begins only under an open request, after a snapshot of its own, and while no other
node has the volume; the end of a run uses the request up. Thread: the asyncio loop.
"""

from __future__ import annotations

import hashlib
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from itertools import count
from typing import Any

from curve_py.base import clock
from curve_py.base.types import volume_uuid
from curve_py.errors import ConflictError, CurveError, CurveTimeoutError, NotLeaderError
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.repairs import (
    OUTPUT_CHARACTERS_MAX,
    RUNS_MAX,
    SNAPSHOT_PREFIX,
    Repair,
    RepairState,
    repair_of,
)
from metaserver.api.convert import check_reference, request_id_of, seconds_left
from metaserver.api.rpc import MOUNTERS, PROVISIONERS, Calls, rpc, to
from metaserver.domain.key_scope import check_writer
from metaserver.domain.limits import check_labels
from metaserver.domain.touches import VOLUME, VOLUME_ID
from metaserver.features.shares.commands.takeover import AssignShare
from metaserver.features.snapshots.commands.snapshots import BeginSnapshots, NewSnapshot
from metaserver.features.snapshots.taking import VolumeSnapshots
from metaserver.features.volumes.commands.labelling import LabelVolume
from metaserver.features.volumes.records import Volume, VolumeContent

_FAILURE_CHARACTERS_MAX = 600


@dataclass
class RepairCalls(Calls):
    _taker: VolumeSnapshots

    @rpc(PROVISIONERS, VOLUME)
    async def RequestRepair(self, request: pb.RequestRepairRequest, _: Any) -> pb.Volume:
        request_id, volume = request_id_of(request.header), await self._volume_of(request)
        if volume.content in (VolumeContent.NEW, VolumeContent.RAW):
            raise ConflictError(
                f"Curve has not mounted a file system of volume '{volume.name}'.",
                "If it holds one, run its checker on the volume's device.",
            )
        repair, now_ms = self._repair_of(volume), clock.now_ms()
        if repair and repair.is_open and not repair.expiry(now_ms):
            return self._volume_message(volume)
        repair = Repair(self._uuid_of(volume), RepairState.REQUESTED, now_ms)
        answer = await self._store(request_id, volume, repair)
        share = self._state.shares.get(volume.volume_id)
        if share and share.server:  # with a new generation, its server mounts it anew
            again = AssignShare(
                share.volume_id, share.generation, share.server, share.server_address
            )
            await self._replicator.submit(again, "Its file system is to be repaired.")
        return answer

    @rpc(PROVISIONERS | to(*MOUNTERS, when=check_writer), VOLUME_ID)
    async def BeginRepair(self, request: pb.BeginRepairRequest, context: Any) -> pb.Volume:
        check_reference("", request.volume_id)
        request_id = request_id_of(request.header)
        volume = await self._meta.get_volume("", request.volume_id)
        repair = self._repair_of(volume)
        if repair is None or not repair.is_open or repair.run_id == request_id.hex():
            return self._volume_message(volume)
        if not (failure := repair.expiry(clock.now_ms()) or _obstacle(volume, repair)):
            try:
                name = await self._take_snapshot(request_id, volume, seconds_left(context))
            except (NotLeaderError, CurveTimeoutError):
                raise  # the node asks again
            except CurveError as error:
                failure = f"No snapshot was taken, so the checker did not run. {error}"
            else:
                repair = replace(repair, snapshots=(*repair.snapshots, name))
        repair = replace(
            repair,
            state=RepairState.FAILED if failure else RepairState.RUNNING,
            at_ms=clock.now_ms(),
            run_id=request_id.hex(),
            failure=failure,
        )
        return await self._store(request_id, volume, repair)

    @rpc(PROVISIONERS | to(*MOUNTERS, when=check_writer), VOLUME_ID)
    async def EndRepair(self, request: pb.EndRepairRequest, _: Any) -> pb.Volume:
        check_reference("", request.volume_id)
        request_id = request_id_of(request.header)
        volume = await self._meta.get_volume("", request.volume_id)
        repair = self._repair_of(volume)
        if repair is None or not repair.is_open:
            return self._volume_message(volume)
        repair = replace(
            repair,
            state=RepairState.FAILED if request.failure else RepairState.DONE,
            at_ms=clock.now_ms(),
            failure=request.failure[:_FAILURE_CHARACTERS_MAX],
            output=request.output[-OUTPUT_CHARACTERS_MAX:],
        )
        while repair.output and not _fits(volume, repair):
            repair = replace(repair, output=repair.output[len(repair.output) // 2 + 1 :])
        return await self._store(request_id, volume, repair)

    async def _take_snapshot(self, request_id: bytes, volume: Volume, seconds: float) -> str:
        """Returns its name without that of the volume."""
        stem = f"{SNAPSHOT_PREFIX}{datetime.fromtimestamp(clock.now(), UTC):%Y%m%d-%H%M%S}"
        names = (f"{stem}-{number}" if number > 1 else stem for number in count(1))
        name = next(n for n in names if not self._state.find_volume(f"{volume.name}@{n}", 0))
        wanted = BeginSnapshots(
            attempt=0, at_ms=0, snapshots=(NewSnapshot("", volume.volume_id, name),)
        )
        own_id = hashlib.sha256(request_id + b"snapshot").digest()[:16]
        (snapshot_id,) = await self._taker.take(own_id, wanted, seconds)
        if (snapshot := self._state.volumes.get(snapshot_id)) is None:
            raise ConflictError("The snapshot was deleted at once.")
        return snapshot.name.partition("@")[2]

    def _uuid_of(self, volume: Volume) -> str:
        assert self._state.cluster  # it has a volume
        return volume_uuid(self._state.cluster.cluster_id, volume.volume_id)

    def _repair_of(self, volume: Volume) -> Repair | None:
        return repair_of(dict(volume.labels), self._uuid_of(volume))

    async def _store(self, request_id: bytes, volume: Volume, repair: Repair) -> pb.Volume:
        return await self._change_volume(
            LabelVolume(request_id, "", volume.volume_id, (repair.as_label(),))
        )


def _obstacle(volume: Volume, repair: Repair) -> str:
    if len(volume.publications) > 1:
        return "Another node has the volume too. Stop all its users but one."
    if len(repair.snapshots) >= RUNS_MAX:
        return (
            f"The checker was cut off {RUNS_MAX} times. See the log of the node's CSI plugin or "
            "share server, and whether the node has run out of memory."
        )
    return ""


def _fits(volume: Volume, repair: Repair) -> bool:
    return not check_labels(tuple(sorted(dict([*volume.labels, repair.as_label()]).items())))
