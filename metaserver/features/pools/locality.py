"""Chooses the locality of a new pool, and keeps it off while a server is older than version 0.4.0.

An older leader of a copyset would not delay its fences for clients that read from followers.
Thread: the asyncio loop.
"""

from __future__ import annotations

import logging

from curve_py.errors import ConflictError, InvalidError
from curve_py.features import PRUNING
from metaserver.domain.cluster import automatic_features, has_pruning
from metaserver.domain.placement import Placement
from metaserver.features.pools.records import FailureDomain, Locality
from metaserver.service.metaserver import Metaserver

_log = logging.getLogger(__name__)


def locality_of(text: str) -> Locality | None:
    """Takes "none" too, as the pool's other settings do. Raises InvalidError."""
    word = text.strip().lower()
    try:
        return Locality("off" if word == "none" else word) if text else None
    except ValueError:
        raise InvalidError(f"{text[:40]!r} is no locality.", "Use off, zone or host.") from None


async def require_locality(meta: Metaserver, locality: Locality) -> None:
    """Raises ConflictError that names the servers which are too old or down."""
    if locality is not Locality.OFF:
        await meta.features.require(PRUNING, purpose="pools with locality")


async def default_locality(meta: Metaserver, placement: Placement) -> Locality:
    """It starts no agreement in an upgraded cluster, because that would rule out a downgrade."""
    state = meta.replicator.state
    hosts = {state.chunkservers[store_id].server for store_id in placement.stores}
    if len(hosts) < 2 or not (has_pruning(state) or automatic_features(state) & PRUNING.bit):
        return Locality.OFF
    zones = {state.chunkservers[store_id].zone for store_id in placement.stores}
    # With at most one replica in each zone, the zone alone names the nearest.
    is_by_zone = placement.failure_domain is FailureDomain.ZONE and len(zones) > 1
    locality = Locality.ZONE if is_by_zone else Locality.HOST
    try:
        await require_locality(meta, locality)
    except ConflictError as error:
        _log.warning("a new pool gets no locality", extra={"error": str(error)})
        return Locality.OFF
    return locality
