"""The health and used space of volumes: the record, and the operation that asks."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from curve_py.base.types import CONDITION_VOLUMES_MAX
from curve_py.client.core.calls import Operation, Rpc
from curve_py.proto import meta_pb2 as pb
from curve_py.records.by_name import record_from


@dataclass(frozen=True, slots=True)
class VolumeCondition:
    """How one volume is doing."""

    volume_id: int
    health: str = "unknown"  # docs/reference/health.md lists the words
    problem: str = ""  # with its remedy
    used_bytes: int | None = None  # of one replica, with the volume's snapshots; None: not known
    is_estimate: bool = False  # some of its stores did not answer


def get_conditions(
    volume_ids: Sequence[int], *, without_space: bool = False, without_healthy: bool = False
) -> Operation[list[VolumeCondition]]:
    found: list[VolumeCondition] = []
    for start in range(0, len(volume_ids), CONDITION_VOLUMES_MAX):
        part = volume_ids[start : start + CONDITION_VOLUMES_MAX]
        request = pb.GetVolumeConditionsRequest(
            volume_ids=part, without_space=without_space, without_healthy=without_healthy
        )
        answer = yield Rpc("GetVolumeConditions", request)
        found += (
            record_from(
                VolumeCondition,
                each,
                used_bytes=each.used_bytes if each.HasField("used_bytes") else None,
            )
            for each in answer.volumes
        )
    return found
