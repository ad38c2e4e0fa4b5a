"""Repairs a file system before it is mounted, if a user has asked for that.

Invariants: the checker runs only on a device that nothing holds, and only after the leader has
taken a snapshot for this run (metaserver/features/repairs). A run that is cut off leaves the
request open, so the next staging runs the checker again before it mounts.
Thread: the asyncio loop; one volume at a time (in_flight.py).
"""

from __future__ import annotations

import contextlib
import logging
import time
from collections.abc import Iterator
from dataclasses import dataclass

from csi_driver.failures import failed_precondition
from csi_driver.mounter.client import Mounter, MountError
from curve_py.base.chart import curve_command
from curve_py.proto import agent_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.repairs import RepairState, repair_of, repair_remedy
from curve_py.service.meta_client import AsyncMetaClient

_log = logging.getLogger(__name__)
_REPORT_SECONDS = 600.0  # without the report, the checker would have to run again


@dataclass(frozen=True, slots=True)
class Damage:
    """Why the latest attempt to mount a volume has failed."""

    reason: str
    found_at: float  # in monotonic seconds


class Repairs:
    def __init__(self, client: AsyncMetaClient, mounter: Mounter) -> None:
        self._client = client
        self._mounter = mounter
        self.running: set[int] = set()  # the ids of volumes
        self.damage: dict[str, Damage] = {}  # by the volume's UUID, for lost_mounts.py

    async def run_if_requested(
        self, volume: pb.Volume, device: agent_pb2.Device, kind: str, *, is_full: bool
    ) -> bool:
        """Returns whether it has repaired. A repair that is refused changes nothing, so the staging
        goes on. Raises CsiError, also if the checker has failed, and CurveError.
        """
        repair = repair_of(volume.labels, volume.uuid)
        if repair is None or not repair.is_open:
            return False
        await self._mounter.check_unclaimed(device.device)
        if is_full:
            await self._end(
                volume,
                f"Pool '{volume.pool_name}' is full, and after a snapshot every block that the "
                "checker changes needs new space. Delete volumes or snapshots, or add a "
                "chunkserver.",
            )
            return False
        self.running.add(volume.id)
        try:
            return await self._run(volume, device, kind)
        finally:
            self.running.discard(volume.id)

    async def refuse_if_beyond_repair(self, volume: pb.Volume, device: agent_pb2.Device) -> None:
        """Raises CsiError for an ext4, so that its Event does not name a repair that must fail."""
        if await self._mounter.is_ext4_beyond_repair(device.device):
            raise failed_precondition(
                f"The ext4 of volume '{volume.name}' has lost its superblock. It has no spare one, "
                "and none can be rebuilt, so a repair cannot help. The volume is left as it is. "
                "Restore a snapshot or a backup from before the damage."
            )

    async def _run(self, volume: pb.Volume, device: agent_pb2.Device, kind: str) -> bool:
        volume = await self._client.call("BeginRepair", pb.BeginRepairRequest(volume_id=volume.id))
        repair = repair_of(volume.labels, volume.uuid)
        if repair is None or repair.state is not RepairState.RUNNING:
            return False
        fields = {"volume": volume.name, "snapshot": repair.snapshots[-1]}
        _log.warning("a repair begins", extra=fields)
        outcome = await self._mounter.repair(device.device, kind)
        fields |= {"error": outcome.failure, "output": outcome.output}
        _log.warning("a repair has ended", extra=fields)
        await self._end(volume, outcome.failure, outcome.output)
        if outcome.failure:
            command = curve_command("volume repair {} --last", volume.name)
            raise failed_precondition(
                f"The repair of volume '{volume.name}' has failed: {outcome.failure} "
                f"`{command}` shows the checker's output, and the way back."
            )
        return True

    async def _end(self, volume: pb.Volume, failure: str, output: str = "") -> None:
        request = pb.EndRepairRequest(volume_id=volume.id, failure=failure, output=output)
        await self._client.call("EndRepair", request, _REPORT_SECONDS)

    @contextlib.contextmanager
    def noting_damage(self, volume: pb.Volume, *, reads_only: bool) -> Iterator[None]:
        """Surrounds a mount. It notes a damaged file system for health, and adds the remedy to the
        error, which becomes an Event of the Pod.
        """
        try:
            yield
        except MountError as error:
            if error.kind != "damaged":
                raise
            self.damage[volume.uuid] = Damage(error.message, time.monotonic())
            remedy = repair_remedy(volume.name)
            if reads_only:
                remedy += " Then start one Pod that has write access to the volume, and no other."
            raise MountError("damaged", f"{error.message.rstrip('.')}. {remedy}") from None
        self.damage.pop(volume.uuid, None)
