"""Records the disk classes that chunkservers report. Thread: the asyncio loop."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable

from curve_py.errors import InvalidError
from metaserver.domain.limits import check_disk_class
from metaserver.features.chunkservers.commands.lives import SetDiskClass
from metaserver.service.metaserver import Metaserver


async def hear_disk_class(meta: Metaserver, store_id: bytes, disk_class: str) -> None:
    """Called before a heartbeat counts, so that the scheduler never sees a stale class."""
    reported, replicator = meta.health.disk_classes, meta.replicator
    if not disk_class:
        return
    if reported.get(store_id) != disk_class:
        if complaint := check_disk_class(disk_class):
            raise InvalidError(complaint)
        reported[store_id] = disk_class
    if not replicator.is_reverted:
        await record_disk_classes(meta, [store_id])


async def record_disk_classes(meta: Metaserver, store_ids: Iterable[bytes]) -> None:
    changed: defaultdict[str, list[bytes]] = defaultdict(list)
    for store_id in store_ids:
        reported = meta.health.disk_classes.get(store_id)
        if reported and reported != meta.replicator.state.chunkservers[store_id].disk_class:
            changed[reported].append(store_id)
    for disk_class, members in changed.items():
        await meta.change(SetDiskClass(tuple(members), disk_class))
