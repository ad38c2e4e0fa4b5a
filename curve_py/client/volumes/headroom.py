"""The record and the operation behind `Volumes.open_headroom`."""

from __future__ import annotations

from dataclasses import dataclass

from curve_py.base.types import HEADROOM_SECONDS_MAX
from curve_py.client.core.calls import Operation, Rpc
from curve_py.errors import InvalidError
from curve_py.proto import meta_pb2 as pb
from curve_py.records.chunkservers import UnreachableStore, unreachable_stores


@dataclass(frozen=True, slots=True)
class VolumeHeadroom:
    """What a volume may write after its pool has become full."""

    pool: str
    pool_full: bool  # at least one of its stores is full
    usable_bytes: int  # on the store that has the least
    unreachable: tuple[UnreachableStore, ...]


def open_headroom(name: str, seconds: int) -> Operation[VolumeHeadroom]:
    if not 0 <= seconds <= HEADROOM_SECONDS_MAX:
        raise InvalidError(f"The headroom stays open for 0 to {HEADROOM_SECONDS_MAX} seconds.")
    answer = yield Rpc("OpenHeadroom", pb.OpenHeadroomRequest(name=name, seconds=seconds))
    return VolumeHeadroom(
        answer.pool, answer.full, answer.usable_bytes, unreachable_stores(answer.unreachable)
    )
