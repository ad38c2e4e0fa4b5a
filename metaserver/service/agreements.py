"""The feature gate: a new format is used only after every server has durably agreed to it.

Older chunkservers acknowledge log entries that they do not know, and skip them, so one of them in a
copyset would lose data silently. An agreement has four steps (docs/formats/control-plane.md):

1. Every chunkserver that is not removed says that it supports the feature. So does every
   metaserver, unless the version of the log shows that already.
2. RequireFeatures is committed. From here on, older metaservers stop at that entry, older
   chunkservers cannot register, and a store enables the feature before it gets a replica (the
   chunkserver gateway sees to that). A new leader continues from here by itself.
3. Every store enables the feature durably, after which older programs refuse to open it.
4. ConfirmFeatures is committed, and the feature may be used.

Every step is idempotent, so callers need no lock. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from typing import NoReturn

from curve_py.errors import ConflictError, UnavailableError
from curve_py.features import (
    FEATURES,
    GUARDS,
    LAYERS,
    LOADING,
    Feature,
    feature_names,
)
from curve_py.version import UNREPORTED_VERSION
from metaserver.domain.cluster import (
    ConfirmFeatures,
    automatic_features,
    founders_version,
    requiring,
)
from metaserver.domain.health_view import StoreState
from metaserver.domain.ports import ChunkserverGateway, UnreachableError
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.service.health import Health
from metaserver.service.passes import PASS_SECONDS, Pace, every, on_change, repeat
from metaserver.service.replicator import Replicator

_log = logging.getLogger(__name__)

_RETRY_SECONDS = 2.0
_NAMED_MAX = 5  # servers in one message
_UPGRADE = "Upgrade each server that is too old (docs/guides/upgrading.md)."
_START_METASERVER = "Start each metaserver that does not answer, or replace it."
_START_CHUNKSERVER = (
    "Start each chunkserver that is down; if its disk is lost, run `curve chunkserver remove "
    "--lost ADDRESS`."
)
_WAIT = "That takes one flush of the store; if it lasts, see the chunkserver's log."

_Obstacle = tuple[str, str]  # a clause about one server, and the remedy


class Features:
    """One per process; `all` returns duties of the leader."""

    def __init__(self, replicator: Replicator, health: Health, gateway: ChunkserverGateway) -> None:
        self._replicator = replicator
        self._health = health
        self._gateway = gateway

    def all(self) -> list[Callable[[], Awaitable[None]]]:
        return [self._adopt_founders_version, self._keep_agreed, self._keep_stores_enabled]

    async def require(self, feature: Feature, purpose: str = "") -> None:
        """Returns once the feature and all earlier ones may be used, with their log versions.

        Raises ConflictError that names the servers which are too old or down, and other CurveErrors
        if this metaserver does not lead or has not heard the chunkservers yet. `purpose` replaces
        that of the feature in the message.
        """
        agreement = self._replicator.state.agreement
        wanted = FEATURES[: FEATURES.index(feature) + 1]
        if purpose:
            wanted = tuple(replace(each, purpose=purpose) for each in wanted)
            feature = wanted[-1]
        missing = [each for each in wanted if not agreement.enabled & each.bit]
        if len(missing) > 1 and not agreement.required & feature.bit:
            await self._replicator.read_barrier()
            await self._check_support(feature)  # a refusal must leave the earlier ones off too
        for each in missing:
            await self._agree(each)

    async def require_layers(self) -> None:
        await self.require(LAYERS)

    async def require_loading(self) -> None:
        await self.require(LOADING)

    async def require_guards(self) -> None:
        await self.require(GUARDS)

    def check_program(self, data_address: str, version: str, supported: int) -> None:
        """Raises ConflictError if a chunkserver's program lacks a feature that is required."""
        missing = self._replicator.state.agreement.required & ~supported
        if missing:
            names = ", ".join(feature_names(missing))
            raise ConflictError(
                f"The chunkserver {data_address} is too old for this cluster: version "
                f"{version or UNREPORTED_VERSION} lacks the feature '{names}'.",
                "Upgrade it to the version of the other servers. Its store is unchanged.",
            )

    async def _adopt_founders_version(self) -> None:
        """Raises the log version of a new cluster at once, so that later a majority suffices."""
        await self._replicator.watches.servers_until(lambda: self._replicator.state.cluster)
        while (command := founders_version(self._replicator.state)) is not None:
            try:
                await self._replicator.submit(command)
            except ConflictError:  # a metaserver is older, or has not started yet
                await asyncio.sleep(PASS_SECONDS)

    async def _keep_agreed(self) -> None:
        """Finishes the agreements that have begun, and begins those of a new cluster."""
        complaint = ""

        async def one_pass() -> Pace:
            nonlocal complaint
            try:
                for feature in filter(self._is_due, FEATURES):
                    await self._agree(feature)
            except (ConflictError, UnavailableError) as error:
                if isinstance(error, ConflictError) and error.message != complaint:
                    complaint = error.message
                    _log.warning("a feature is not enabled yet", extra={"error": str(error)})
                return Pace(_RETRY_SECONDS)
            return on_change()

        await repeat(one_pass, self._replicator.watches.servers())

    async def _keep_stores_enabled(self) -> None:
        """For stores that registered after an agreement, or came back from a copy made before."""

        async def enable(store: Chunkserver, features: int) -> None:
            with contextlib.suppress(UnreachableError):  # tried again with the next pass
                await self._gateway.enable_features(store.admin_address, store.store_id, features)

        async def one_pass() -> None:
            if features := self._replicator.state.agreement.enabled:
                lacking = [store for store in self._stores() if self._lacks(store, features)]
                await asyncio.gather(*(enable(store, features) for store in lacking))

        await every(_RETRY_SECONDS, one_pass)

    def _lacks(self, store: Chunkserver, features: int) -> bool:
        heartbeat = self._health.heartbeat(store.store_id)
        return (
            heartbeat is not None
            and bool(features & ~heartbeat.report.features.enabled)
            and self._health.state_of(store.store_id) is StoreState.UP
        )

    def _is_due(self, feature: Feature) -> bool:
        state = self._replicator.state
        if state.agreement.enabled & feature.bit:
            return False
        if state.agreement.required & feature.bit:
            return True
        return bool(state.pools and automatic_features(state) & feature.bit)

    async def _agree(self, feature: Feature) -> None:
        state = await self._replicator.read_barrier()
        if state.agreement.enabled & feature.bit:
            return
        if not state.agreement.required & feature.bit:
            await self._check_support(feature)
            await self._replicator.submit(requiring(feature.bit, readers_of=feature.bit))
        # A store that registers after this point has no replica, and enables before it gets one.
        await self._ask_stores(feature, self._enable)
        await self._replicator.submit(ConfirmFeatures(feature.bit))
        _log.info("feature enabled", extra={"feature": feature.name})

    async def _check_support(self, feature: Feature) -> None:
        """Changes nothing, so a refused cluster can still be downgraded."""
        obstacles: list[_Obstacle] = []
        is_read = self._replicator.state.log_version >= feature.log_version
        answers = {} if is_read else await self._replicator.ask_log_versions()
        for address, log_version in answers.items():
            if log_version is None:
                obstacles.append((f"metaserver {address} does not answer", _START_METASERVER))
            elif log_version < feature.log_version:
                obstacles.append((f"metaserver {address} is too old", _UPGRADE))
        stores = self._stores()
        obstacles += filter(None, (self._heard_obstacle(feature, store) for store in stores))
        if obstacles:
            _refuse(feature, obstacles)
        # A chunkserver counts as up for seconds after it has stopped, so each is asked as well.
        await self._ask_stores(feature, self._probe)

    def _stores(self) -> list[Chunkserver]:
        return [c for c in self._replicator.state.chunkservers.values() if not c.is_removed]

    def _heard_obstacle(self, feature: Feature, store: Chunkserver) -> _Obstacle | None:
        heartbeat = self._health.heartbeat(store.store_id)
        state = self._health.state_of(store.store_id)
        if state not in (StoreState.UP, StoreState.UNKNOWN):
            return f"{_called(store)} is down", _START_CHUNKSERVER
        if heartbeat is not None and not heartbeat.report.features.supported & feature.bit:
            return f"{_called(store)} is too old", _UPGRADE
        return None

    async def _ask_stores(
        self, feature: Feature, ask: Callable[[Feature, Chunkserver], Awaitable[_Obstacle | None]]
    ) -> None:
        """Raises ConflictError if `ask` finds an obstacle at any store."""
        obstacles = await asyncio.gather(*(ask(feature, store) for store in self._stores()))
        if any(obstacles):
            _refuse(feature, list(filter(None, obstacles)))

    async def _probe(self, feature: Feature, store: Chunkserver) -> _Obstacle | None:
        try:
            supported = await self._gateway.supported_features(store.admin_address, store.store_id)
        except UnreachableError:
            return f"{_called(store)} does not answer", _START_CHUNKSERVER
        return None if supported & feature.bit else (f"{_called(store)} is too old", _UPGRADE)

    async def _enable(self, feature: Feature, store: Chunkserver) -> _Obstacle | None:
        heartbeat = self._health.heartbeat(store.store_id)
        if heartbeat is not None and heartbeat.report.features.enabled & feature.bit:
            return None
        try:
            await self._gateway.enable_features(store.admin_address, store.store_id, feature.bit)
        except UnreachableError:
            unfinished = f"{_called(store)} has not enabled it yet", _WAIT
            return await self._probe(feature, store) or unfinished
        return None


def _called(store: Chunkserver) -> str:
    return f"chunkserver {store.data_address} on {store.server}"


def _refuse(feature: Feature, obstacles: Sequence[_Obstacle]) -> NoReturn:
    clauses = [clause for clause, _ in obstacles[:_NAMED_MAX]]
    if len(obstacles) > _NAMED_MAX:
        clauses.append(f"`curve status` names {len(obstacles) - _NAMED_MAX} more")
    remedies = dict.fromkeys(remedy for _, remedy in obstacles)
    raise ConflictError(
        f"{feature.purpose.capitalize()} need every server to agree once to the feature "
        f"'{feature.name}', but {'; '.join(clauses)}.",
        " ".join([*remedies, "Then try again."]),
    )
