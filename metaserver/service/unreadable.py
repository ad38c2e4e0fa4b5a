"""Says which volumes and snapshots have sectors that no replica supplies (R11).

The leaders of copysets report a bounded number of such ranges in each heartbeat. The metaservers
store nothing of them, so a new leader knows them after one heartbeat. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.proto import common_pb2, meta_pb2
from curve_py.rules.placement import volume_ranges
from metaserver.domain.health_view import StoreState
from metaserver.domain.state import MetaState
from metaserver.features.volumes.records import Volume
from metaserver.service.acting_key import is_visible
from metaserver.service.health import Health

_VOLUMES_MAX, _RANGES_MAX = 20, 8


def _reported(
    state: MetaState, health: Health
) -> Iterator[tuple[Volume, common_pb2.UnreadableRange]]:
    heard = health.live()
    for store_id, each in heard.unreadable():
        volume = state.stored_as(each.volume_id)
        if volume and heard.state_of(store_id) is StoreState.UP:
            yield volume, each


def _head_id(volume: Volume) -> int:
    return volume.snapshot.volume_id if volume.snapshot else volume.volume_id


def with_lost_sectors(state: MetaState, health: Health) -> set[int]:
    return {volume.volume_id for volume, each in _reported(state, health) if each.lost}


def inherits_lost_sectors(state: MetaState, health: Health, volume_id: int) -> bool:
    """Whether a flattening of this clone cannot end."""
    return any(
        each.lost and each.inherited and _head_id(volume) == volume_id
        for volume, each in _reported(state, health)
    )


def unreadable_messages(state: MetaState, health: Health) -> list[meta_pb2.UnreadableSectors]:
    """Those that the acting key may see, with volumes before snapshots."""
    found: dict[tuple[bool, bool, int, bool], list[common_pb2.UnreadableRange]] = {}
    for volume, each in _reported(state, health):
        if is_visible(state, volume.volume_id):
            key = volume.hidden, not volume.is_plain, volume.volume_id, each.lost
            found.setdefault(key, []).append(each)
    return [_message(state.volumes[key[2]], found[key]) for key in sorted(found)[:_VOLUMES_MAX]]


def _message(
    volume: Volume, reported: list[common_pb2.UnreadableRange]
) -> meta_pb2.UnreadableSectors:
    message = meta_pb2.UnreadableSectors(
        name=volume.name,
        is_snapshot=volume.snapshot is not None,
        is_hidden=volume.hidden,
        is_trashed=volume.trashed is not None,
        lost=reported[0].lost,
        awaited_store_ids=sorted({i for each in reported for i in each.awaited_store_ids}),
        heir_id=_head_id(volume) if any(each.inherited for each in reported) else 0,
    )
    stripes = volume.stripe_unit_bytes, volume.stripe_count
    ranges = {
        piece
        for each in reported
        for piece in volume_ranges(each.chunk, each.offset_bytes, each.size_bytes, *stripes)
    }
    for offset_bytes, size_bytes in sorted(ranges)[:_RANGES_MAX]:
        message.ranges.add(offset_bytes=offset_bytes, size_bytes=size_bytes)
    return message
