"""Keeps out chunkservers whose replicas other metaservers of the same cluster id have created.

Metaservers that were bootstrapped again repeat the ids of copysets and volumes. Their orders would
delete the old volumes, or give their data to new ones (R1, R12). A store registers before it gets
its first replica, so an unregistered store that has one is *foreign*. It stays unregistered, and
therefore gets no order. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Sequence

from curve_py.base import clock
from curve_py.errors import ConflictError
from metaserver.domain.state import MetaState
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.service.health import Health

_FORGET_SECONDS = 15.0


def foreign_error(data_address: str) -> ConflictError:
    return ConflictError(
        f"The chunkserver {data_address} holds copysets that these metaservers never made: new "
        "volumes would be mixed with old data.",
        "Bring back the metaservers that know its volumes, or restore the metadata "
        "(docs/guides/recovery.md). If its volumes are not needed, format it as a new store.",
    )


class ForeignStores:
    """One per process."""

    def __init__(self, health: Health) -> None:
        self._health = health
        self._refused_at: dict[str, float] = {}  # by data address

    def check(self, state: MetaState, store: Chunkserver, copyset_ids: Sequence[int]) -> None:
        """Raises ConflictError if a store that has these replicas may not register."""
        if copyset_ids and not self._belongs(state, store.store_id, copyset_ids):
            self._refused_at[store.data_address] = clock.monotonic()
            raise foreign_error(store.data_address)
        self._refused_at.pop(store.data_address, None)

    def addresses(self) -> list[str]:
        """Returns the addresses of the refused stores that keep trying to register."""
        since = clock.monotonic() - _FORGET_SECONDS
        self._refused_at = {each: at for each, at in self._refused_at.items() if at > since}
        return sorted(self._refused_at)

    def _belongs(self, state: MetaState, store_id: bytes, copyset_ids: Sequence[int]) -> bool:
        """Metaservers that came back from an older state may have forgotten a store of theirs.

        A leader then lists it as a member, unless a restore has found copysets without a leader.
        """
        if store_id in state.chunkservers:
            return True
        heard = self._health.live()
        gaps = state.restoration.differences if state.restoration else ()
        unread_pools = {each.subject for each in gaps if each.kind == "copysets_without_leader"}
        for copyset_id in state.copysets.keys() & copyset_ids:
            if leader := heard.leader_of(copyset_id):
                report = heard.report_of(leader[1], copyset_id)
                if report and any(peer.store_id == store_id for peer in report.peers):
                    return True
            elif state.pools[copyset_id >> 32].name in unread_pools:
                return True
        return False
