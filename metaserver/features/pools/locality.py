"""Reads a pool's locality from a request, and chooses that of a new pool. Pure."""

from __future__ import annotations

from curve_py.errors import InvalidError
from metaserver.domain.placement import Placement
from metaserver.domain.state import MetaState
from metaserver.features.pools.records import FailureDomain, Locality


def locality_of(text: str) -> Locality | None:
    """Takes "none" too, as the pool's other settings do. Raises InvalidError."""
    word = text.strip().lower()
    try:
        return Locality("off" if word == "none" else word) if text else None
    except ValueError:
        raise InvalidError(f"{text[:40]!r} is no locality.", "Use off, zone or host.") from None


def default_locality(state: MetaState, placement: Placement) -> Locality:
    if len({state.chunkservers[store_id].server for store_id in placement.stores}) < 2:
        return Locality.OFF
    zones = {state.chunkservers[store_id].zone for store_id in placement.stores}
    # With at most one replica in each zone, the zone alone names the nearest.
    is_by_zone = placement.failure_domain is FailureDomain.ZONE and len(zones) > 1
    return Locality.ZONE if is_by_zone else Locality.HOST
