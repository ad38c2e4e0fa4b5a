"""Finds the attachments whose NBD, NVMe/TCP or vhost-user exporter does not run.

An exporter of any version keeps a watch on the map of each of its volumes. That stream ends with
the process, or when the process answers no ping, so exporters need no heartbeat. Other users of the
library are not judged. Nothing is replicated. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.base import clock
from curve_py.proto import health_pb2 as pb
from metaserver.domain.snapshot_index import By
from metaserver.features.attachments.records import Attachment
from metaserver.service.acting_key import is_visible
from metaserver.service.metaserver import Metaserver

RESTART_SECONDS = 15.0


def unwatched(meta: Metaserver) -> Iterator[tuple[Attachment, float]]:
    """The exporters' attachments without a watch, and for how long each is known to lack it."""
    state, watches = meta.replicator.state, meta.map_watches
    before, missed, now = watches.missed_at, {}, clock.monotonic()
    for volume_id in state.snapshots.find(By.EXPORTED, ""):
        volume = state.volumes[volume_id]
        for each in volume.attachments:
            is_answered = each.fence_seq <= volume.fenced_seq  # the watch begins after that
            if each.is_of_exporter and is_answered and not watches.is_open(each.attachment_id):
                missed[each.attachment_id] = each, before.get(each.attachment_id, now)
    watches.missed_at = {attachment_id: at for attachment_id, (_, at) in missed.items()}
    return (
        (each, meta.health.listening.silent_seconds(at))
        for each, at in missed.values()
        if is_visible(state, each.volume_id)
    )


def silent_exporters(meta: Metaserver) -> Iterator[pb.SilentExporter]:
    for each, seconds in unwatched(meta):
        if seconds >= RESTART_SECONDS:
            yield pb.SilentExporter(
                volume_name=meta.replicator.state.volumes[each.volume_id].name,
                attachment_id=each.attachment_id,
                holder=each.holder,
                host=each.host,
            )
