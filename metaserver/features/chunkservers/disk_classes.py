"""Records the disk classes that chunkservers report. Thread: the asyncio loop."""

from __future__ import annotations

from curve_py.errors import InvalidError
from metaserver.domain.limits import check_disk_class
from metaserver.features.chunkservers.commands.lives import SetDiskClass
from metaserver.service.metaserver import Metaserver


async def hear_disk_class(meta: Metaserver, store_id: bytes, disk_class: str) -> None:
    """Called before a heartbeat counts, so that the scheduler never sees a stale class."""
    replicator = meta.replicator
    if disk_class in ("", replicator.state.chunkservers[store_id].disk_class):
        return
    if complaint := check_disk_class(disk_class):
        raise InvalidError(complaint)
    if not replicator.is_reverted:
        await meta.change(SetDiskClass((store_id,), disk_class))
