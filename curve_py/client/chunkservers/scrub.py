"""The operation that starts a scrub and reads its progress, through the metaservers."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from curve_py.base.types import uuid_text
from curve_py.client.core.calls import Operation, Rpc
from curve_py.proto import common_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.records.chunkservers import UnreachableStore, store_id_bytes, unreachable_stores


@dataclass(frozen=True, slots=True)
class ScrubInfo:
    """How scrub goes on one store; counts are since the store was made, sectors since its start."""

    store_id: str
    running: bool
    bytes_per_second: int
    passes: int
    started_at_ms: int
    finished_at_ms: int  # 0: no whole pass yet
    blocks_done: int
    blocks_total: int
    damaged_blocks: int
    damaged_pages: int
    chunks_compared: int
    chunks_differ: int
    damaged_sectors: int
    repaired_sectors: int
    repairs_failed: int


@dataclass(frozen=True, slots=True)
class ScrubReport:
    stores: tuple[ScrubInfo, ...]
    unreachable: tuple[UnreachableStore, ...]


def scrub(store_ids: Sequence[str], start: bool, bytes_per_second: int) -> Operation[ScrubReport]:
    request = pb.ScrubStoresRequest(
        store_ids=[store_id_bytes(store_id) for store_id in store_ids],
        start=start,
        bytes_per_second=bytes_per_second,
    )
    answer = yield Rpc("ScrubStores", request)
    return ScrubReport(
        tuple(_scrub_info(status) for status in answer.stores),
        unreachable_stores(answer.unreachable),
    )


def _scrub_info(status: common_pb2.ScrubStatus) -> ScrubInfo:
    names = [field.name for field in common_pb2.ScrubStatus.DESCRIPTOR.fields][1:]
    values = {name: getattr(status, name) for name in names}
    return ScrubInfo(store_id=uuid_text(status.store_id), **values)
