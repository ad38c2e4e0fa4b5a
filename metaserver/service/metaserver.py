"""What every feature needs from the metaserver: committed changes, and reads that are current.

Invariants: changes are answered after commit (R16); reads see everything answered before them.
Knows no gRPC. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial

from curve_py.base import clock
from curve_py.base.command_text import command_text
from curve_py.base.supervisor import wait_for
from curve_py.base.types import new_uuid, uuid_text
from curve_py.errors import (
    CurveError,
    CurveTimeoutError,
    ErrorKind,
    InvalidError,
    NotFoundError,
    error_of_kind,
)
from metaserver.domain.cluster import VERSION_MAX, InitCluster
from metaserver.domain.command import Command, Outcome
from metaserver.domain.ports import ChunkserverGateway
from metaserver.domain.results import Postponed, Reason, Refusal
from metaserver.domain.state import not_found
from metaserver.features.members.records import Cluster
from metaserver.features.volumes.records import MOVES_MAX, Volume, data_id
from metaserver.service.clock_skews import ClockSkews
from metaserver.service.cluster_version import ClusterVersion
from metaserver.service.health import DOWN_AFTER_SECONDS, Health
from metaserver.service.instances import Instances
from metaserver.service.map_watches import MapWatches
from metaserver.service.passes import until
from metaserver.service.replicator import Replicator

ATTACH_SECONDS = 30.0
FENCE_LOOK_SECONDS = 1.0  # for a refused fence, which changes nothing of the volume
_POSTPONED_SECONDS = 1.5  # less than a client waits for one try; it then asks again
STUCK_REMEDY = (
    "Check that a majority of each copyset's chunkservers runs (`curve health`), and ask again."
)
_KIND_OF_REASON = {
    Reason.NOT_FOUND: ErrorKind.NOT_FOUND,
    Reason.EXISTS: ErrorKind.EXISTS,
    Reason.INVALID: ErrorKind.INVALID,
    Reason.CONFLICT: ErrorKind.CONFLICT,
    Reason.FENCED: ErrorKind.FENCED,
    Reason.NO_PLACEMENT: ErrorKind.NO_PLACEMENT,
    Reason.FULL: ErrorKind.NO_SPACE,
    Reason.FORBIDDEN: ErrorKind.FORBIDDEN,
}


def error_of(refusal: Refusal) -> CurveError:
    return error_of_kind(_KIND_OF_REASON[refusal.reason], refusal.message, refusal.remedy)


class Metaserver:
    """One per process."""

    def __init__(
        self,
        replicator: Replicator,
        health: Health,
        gateway: ChunkserverGateway,
        version: ClusterVersion,
        cluster_id: bytes,
        cluster_name: str,
        gateway_failover_seconds: float = DOWN_AFTER_SECONDS,
    ) -> None:
        self.replicator = replicator
        self.health = health
        self.version = version
        self.clock_skews = ClockSkews()
        self.instances = Instances(
            gateway_failover_seconds, lambda: len(replicator.state.nodes), health.listening
        )
        self.map_watches = MapWatches()
        self.gateway = gateway
        self.configured_cluster_id = cluster_id
        self._cluster_name = cluster_name

    async def found_cluster(self) -> None:
        """A leader's first duty: the cluster's identity, if there is none yet."""
        state = self.replicator.state
        removed = [s for s, c in state.chunkservers.items() if c.is_removed]
        self.health.reset(removed, state.silences.values())
        if state.cluster is None:
            cluster_id = self.configured_cluster_id or new_uuid()
            await self.change(InitCluster(cluster_id, self._cluster_name, clock.now_ms()))

    def require_cluster(self, cluster_id: bytes) -> Cluster:
        """Raises unless `cluster_id` is this cluster's."""
        cluster = self.replicator.state.cluster
        if cluster is None:
            raise error_of_kind(ErrorKind.UNAVAILABLE, "The cluster has no identity yet.")
        if cluster.cluster_id != cluster_id:
            raise error_of_kind(
                ErrorKind.CONFLICT,
                f"The store is of cluster {uuid_text(cluster_id)}; this is "
                f"{uuid_text(cluster.cluster_id)}.",
                "Check the list of metaservers in the chunkserver's configuration.",
            )
        return cluster

    def check_version(self, known: int) -> None:
        """Checks a version that a client or a store claims to know, because the state's versions
        are then raised above it. Raises InvalidError.
        """
        if known > max(VERSION_MAX, self.replicator.state.counters.version):
            raise InvalidError(f"No metaserver has ever given the version {known}.")

    async def change(self, command: Command[Outcome]) -> Outcome:
        """Commits it; a refusal is raised as CurveError. A command that a snapshot, clone,
        rollback or move has postponed is proposed again once that has finished.
        """
        return await self.settle(partial(self.replicator.submit, command))

    async def settle(
        self, submit: Callable[[], Awaitable[Outcome | Refusal | Postponed]]
    ) -> Outcome:
        deadline = clock.monotonic() + _POSTPONED_SECONDS
        while isinstance(result := await submit(), Postponed):
            seconds = deadline - clock.monotonic()
            is_free = partial(self._is_free, result.volume_id)
            if not (result.volume_id and await until(self.replicator, is_free, seconds)):
                raise CurveTimeoutError(result.message, STUCK_REMEDY)
        if isinstance(result, Refusal):
            raise error_of(result)
        return result

    def _is_free(self, volume_id: int) -> bool:
        state = self.replicator.state
        return not (state.is_busy(volume_id) or state.is_paused(volume_id))

    async def get_volume(self, name: str, volume_id: int) -> Volume:
        state = await self.replicator.read_barrier()
        volume = state.find_volume(name, volume_id)
        if volume is None:
            noun = "snapshot" if "@" in name else "volume"
            raise NotFoundError(
                not_found(name, volume_id), command_text("See: curve {} list", noun)
            )
        return volume

    async def shut_out(self, volume_id: int, seconds: float) -> None:
        """R12: returns once every attachment that has ended is fenced everywhere."""
        volume = self.replicator.state.volumes.get(volume_id)
        if volume is not None:
            await self.await_fence(volume_id, volume.fence_seq, seconds)

    async def await_fence(self, volume_id: int, fence_seq: int, seconds: float) -> None:
        try:
            async with asyncio.timeout(min(seconds, ATTACH_SECONDS)):
                await self._fence_reached(volume_id, fence_seq)
        except TimeoutError:
            raise CurveTimeoutError(
                "Not every copyset has confirmed yet that whoever had the volume is fenced.",
                "Check that a majority of each copyset's chunkservers runs (`curve task list` says "
                "what waits), and ask again.",
            ) from None

    async def _fence_reached(self, volume_id: int, fence_seq: int) -> None:
        with self.replicator.watches.volume(volume_id) as changed:
            while True:
                changed.clear()
                self.replicator.require_leader()
                state = self.replicator.state
                volume = state.volumes.get(volume_id)
                if volume is None:
                    ids = {data_id(volume_id, moves) for moves in range(MOVES_MAX + 1)}
                    if ids & state.deletions.keys() <= self.health.deleted_in_reach:
                        return
                elif volume.fenced_seq >= fence_seq or not volume.was_active:
                    return
                elif refused := self.health.fence_refused.get(volume_id):
                    raise refused
                await wait_for(changed, FENCE_LOOK_SECONDS)
