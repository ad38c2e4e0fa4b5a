"""The operation that moves a volume to another pool."""

from __future__ import annotations

from curve_py.client.core.calls import Operation, Rpc
from curve_py.client.transfers import operations as transfer_operations
from curve_py.proto.meta_pb2 import GetVolumeRequest
from curve_py.proto.transfer_pb2 import MoveVolumeRequest
from curve_py.records.transfers import OnProgress
from curve_py.records.volumes import VolumeInfo, volume_info


def begin(name: str, pool: str, *, accept_risk: bool) -> Operation[tuple[VolumeInfo, list[str]]]:
    """Begins the move, and also returns sentences on how the volume's protection changes."""
    request = MoveVolumeRequest(name=name, pool_name=pool, accept_risk=accept_risk)
    answer = yield Rpc("MoveVolume", request)
    return volume_info(answer), list(answer.move_effects)


def move(
    name: str,
    pool: str,
    wait: bool = False,
    progress: OnProgress | None = None,
    *,
    accept_risk: bool = False,
) -> Operation[VolumeInfo]:
    volume, _ = yield from begin(name, pool, accept_risk=accept_risk)
    if not (wait and volume.move_id):
        return volume
    patience_seconds = transfer_operations.PATIENCE_SECONDS
    yield from transfer_operations.wait(volume.move_id, progress, patience_seconds)
    return volume_info((yield Rpc("GetVolume", GetVolumeRequest(volume_id=volume.volume_id))))
