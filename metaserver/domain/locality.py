"""How far a client is from a chunkserver, by the locality setting of the volume's pool.

A client's host and zone are its own word, so they decide only speed and never safety.
Pure, any thread.
"""

from __future__ import annotations

from metaserver.features.attachments.records import Attachment
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.features.pools.records import Locality, Pool
from metaserver.features.volumes.records import Volume

SAME_HOST, SAME_ZONE, FAR = 0, 1, 2
UNSTATED_ZONES = ("", "default")


def is_on_host(host: str, zone: str, chunkserver: Chunkserver) -> bool:
    """Two zones may each have a host of the same name."""
    return host == chunkserver.server and (
        zone == chunkserver.zone or zone in UNSTATED_ZONES or chunkserver.zone in UNSTATED_ZONES
    )


def distance(pool: Pool, attachment: Attachment, chunkserver: Chunkserver) -> int:
    """Always FAR if the locality is off, and SAME_HOST only if it is by host."""
    if pool.locality is Locality.OFF:
        return FAR
    if is_on_host(attachment.host, attachment.zone, chunkserver):
        return least_distance(pool)
    return SAME_ZONE if attachment.zone == chunkserver.zone else FAR


def least_distance(pool: Pool) -> int:
    """The distance at which a request counts as near."""
    return SAME_HOST if pool.locality is Locality.HOST else SAME_ZONE


def attachment_at(volume: Volume | None, epoch: int) -> Attachment | None:
    """The attachment whose requests a store has counted under this epoch, unless it has ended."""
    for attachment in volume.attachments if volume else ():
        if attachment.epoch == epoch:
            return attachment
    return None
