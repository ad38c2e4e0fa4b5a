"""The operations on the trash, where deleted volumes stay for the time that their pool sets."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from curve_py.client.core.calls import Operation, Rpc
from curve_py.errors import InvalidError
from curve_py.proto import meta_pb2 as pb
from curve_py.records.by_name import record_from
from curve_py.records.volumes import VolumeInfo, volume_info

PAGE_MAX = 200


@dataclass(frozen=True, slots=True)
class TrashedVolume:
    volume_id: int
    name: str  # several volumes in the trash can have the same
    pool: str
    size_bytes: int
    deleted_at_ms: int
    expires_at_ms: int
    is_share: bool
    labels: Mapping[str, str]


def page(
    pool: str, after: int, limit: int = PAGE_MAX, name: str = ""
) -> Operation[tuple[list[TrashedVolume], int | None]]:
    """Returns the volumes with an id above `after`, and `after` of the next page, if any."""
    request = pb.ListTrashRequest(
        pool_name=pool, after_volume_id=after, limit=min(limit, PAGE_MAX), name=name
    )
    answer = yield Rpc("ListTrash", request)
    volumes = [record_from(TrashedVolume, each, pool=each.pool_name) for each in answer.volumes]
    return volumes, answer.next_after_volume_id or None


def find(volume: str | int) -> Operation[tuple[TrashedVolume, ...]]:
    found: list[TrashedVolume] = []
    if isinstance(volume, str):
        after: int | None = 0
        while after is not None:
            volumes, after = yield from page("", after, name=volume)
            found += volumes
    elif 0 < volume < 2**64:
        found, _ = yield from page("", volume - 1, 1)
    return tuple(each for each in found if volume in (each.name, each.volume_id))


def restore(volume: str | int, new_name: str) -> Operation[VolumeInfo]:
    request = pb.RestoreVolumeRequest(new_name=new_name, **_selection(volume))
    return volume_info((yield Rpc("RestoreVolume", request)))


def purge(volume: str | int) -> Operation[None]:
    yield Rpc("PurgeVolume", pb.PurgeVolumeRequest(**_selection(volume)))


def _selection(volume: str | int) -> dict[str, Any]:
    if isinstance(volume, str):
        return {"name": volume}
    if not 0 < volume < 2**64:
        raise InvalidError(f"{volume} is not the id of a volume.", "See: curve trash list")
    return {"volume_id": volume}
