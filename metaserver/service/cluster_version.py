"""Raises the cluster's version: by itself to the floor, and on request to that of this release.

Invariants (docs/formats/control-plane.md, The cluster's version):

- A leader serves only a state that is at the floor or above, so its code knows no older one.
- No copyset gets an entry that an older chunkserver would skip, until every store that is not
  removed has durably shut such programs out. One of them in a copyset would lose data silently.
- The version passes the floor only when a cluster is founded, or when an admin completes an
  upgrade. An upgrade alone can therefore be taken back.

Every step is idempotent, so callers need no lock. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable, Mapping

from curve_py.base.features import STORE_FORMATS
from curve_py.base.version import FLOOR_VERSION, release_of
from curve_py.errors import ConflictError
from metaserver.domain.cluster import CompleteUpgrade
from metaserver.domain.health_view import StoreState
from metaserver.domain.log_version import FLOOR, NEWEST
from metaserver.domain.old_formats import (
    CONFIRM_STORE_FORMATS,
    REQUIRE_STORE_FORMATS,
    stores_are_at_floor,
)
from metaserver.domain.ports import ChunkserverGateway, UnreachableError
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.service.health import Health
from metaserver.service.passes import Pace, repeat
from metaserver.service.replicator import Replicator

_log = logging.getLogger(__name__)

_RETRY_SECONDS = 2.0
_NAMED_MAX = 5  # chunkservers in one message

# Returns the newest version that each metaserver reads, by address; None: it does not answer.
AskVersions = Callable[[], Awaitable[Mapping[str, int | None]]]


def too_old(program: str) -> ConflictError:
    return ConflictError(
        f"{program} is too old for this cluster, which works with {FLOOR_VERSION} and later.",
        f"Upgrade all services to {FLOOR_VERSION} first, or stop them all and start the new "
        "version (docs/guides/upgrading.md).",
    )


def check_program(version: str) -> None:
    """Raises ConflictError for a service that states a release below the floor."""
    if version and release_of(version) < release_of(FLOOR_VERSION):
        raise too_old(f"Version {version:.20} of this service")


class ClusterVersion:
    """One per process; `keep_stores_raised` is a duty of the leader."""

    def __init__(
        self, replicator: Replicator, health: Health, gateway: ChunkserverGateway, ask: AskVersions
    ) -> None:
        self._replicator = replicator
        self._health = health
        self._gateway = gateway
        self._ask_metaservers = ask

    async def reach_floor(self) -> None:
        """Runs before a new leader serves, and needs only a majority and no store.

        While an older metaserver answers, it raises ConflictError and changes nothing. One that
        returns later stops at the first entry that it cannot read. The keyring stays as it is,
        because a change of it would need every server.
        """
        state = self._replicator.state
        is_new = state.cluster is None
        if not is_new and state.log_version >= FLOOR and state.agreement.required == STORE_FORMATS:
            return
        stated = {at: v for at, v in (await self._ask_metaservers()).items() if v is not None}
        for address, version in stated.items():
            if version < FLOOR:
                raise too_old(f"The metaserver {address}")
        goal = FLOOR
        await self._replicator.prepare_with(REQUIRE_STORE_FORMATS)
        if is_new:
            await self._replicator.prepare_with(CONFIRM_STORE_FORMATS)
            if all(version >= NEWEST for version in stated.values()):
                goal = NEWEST
        await self._replicator.prepare_with(CompleteUpgrade(goal))

    async def require_stores(self) -> None:
        """Returns once all stores are at the floor. Raises ConflictError that names the others."""
        if stores_are_at_floor(self._replicator.state):
            return
        await self._replicator.read_barrier()
        # A store that registers after this point has no replica, and is raised before it gets one.
        if left := await self._raise_stores(self._replicator.state.chunkservers.values()):
            named = "; ".join(left[:_NAMED_MAX])
            if len(left) > _NAMED_MAX:
                named += "; and more"
            raise ConflictError(
                f"After an upgrade, every store must take on the new formats once, but {named}.",
                f"Start each such chunkserver with version {FLOOR_VERSION} or later, and try "
                "again. If its disk is lost, run `curve chunkserver remove --lost ADDRESS`.",
            )
        await self._replicator.submit(CONFIRM_STORE_FORMATS)

    async def require_metaservers(self) -> None:
        """Raises ConflictError unless every metaserver reads this release's version."""
        for address, version in (await self._ask_metaservers()).items():
            if version is None or version < NEWEST:
                raise ConflictError(
                    f"The upgrade cannot be completed, because the metaserver {address} is older "
                    "or does not answer.",
                    "Upgrade, start or replace that metaserver, and try again.",
                )

    async def keep_stores_raised(self) -> None:
        """Also for stores that have registered later, or have come back from an older copy."""
        complaint = ""

        async def one_pass() -> Pace:
            nonlocal complaint
            try:
                await self.require_stores()
                stores = self._replicator.state.chunkservers.values()
                await self._raise_stores(e for e in stores if self._health.heartbeat(e.store_id))
            except ConflictError as error:
                if error.message != complaint:
                    complaint = error.message
                    _log.warning("the upgrade waits for stores", extra={"error": str(error)})
            return Pace(_RETRY_SECONDS)

        await repeat(one_pass)

    async def _raise_stores(self, stores: Iterable[Chunkserver]) -> list[str]:
        """Returns a clause about each store that is still below the floor."""
        below = filter(self._may_be_below, stores)
        return list(filter(None, await asyncio.gather(*map(self._raise_store, below))))

    def _may_be_below(self, store: Chunkserver) -> bool:
        heartbeat = self._health.heartbeat(store.store_id)
        enabled = heartbeat.report.features.enabled if heartbeat else 0
        return not store.is_removed and bool(STORE_FORMATS & ~enabled)

    async def _raise_store(self, store: Chunkserver) -> str:
        called = f"chunkserver {store.data_address} on {store.server}"
        if self._health.state_of(store.store_id) not in (StoreState.UP, StoreState.UNKNOWN):
            return f"{called} is down"
        try:
            await self._gateway.enable_features(store.admin_address, store.store_id, STORE_FORMATS)
        except UnreachableError:
            return f"{called} has not done so yet"
        return ""
