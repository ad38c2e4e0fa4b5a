"""Refuses a maintenance that would stop I/O, and ends one whose time is over.

The check goes by what the heartbeats say of the other replicas, and runs in a worker thread on
copies. The scheduler moves the leadership away. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
from collections.abc import Set

from curve_py.proto import common_pb2 as pb
from metaserver.domain.health_view import StoreState
from metaserver.domain.results import RefusedError
from metaserver.domain.tables import Tables
from metaserver.features.chunkservers.commands.maintenance import (
    ExpireMaintenance,
    SetMaintenance,
    check_majority,
    entering,
)
from metaserver.features.replicas.records import MoveStep
from metaserver.service.health import Health, Heard
from metaserver.service.metaserver import Metaserver, error_of, now_ms
from metaserver.service.passes import Pace, on_change, repeat
from metaserver.service.replicator import Replicator

LAG_ENTRIES_MAX = 1024  # a follower under load is always behind by the writes in flight
_LOOK_AGAIN_SECONDS = 1.2  # more than the interval of heartbeats


class Maintenance:
    """One per process."""

    def __init__(self, metaserver: Metaserver) -> None:
        self._meta = metaserver
        self._turn = asyncio.Lock()  # each check sees the requests before it

    async def set(self, command: SetMaintenance) -> None:
        """Commits the command. Raises CurveError."""
        try:
            await self._try(command)
        except RefusedError:
            # A report from the middle of a change of leader shows followers as inactive.
            await asyncio.sleep(_LOOK_AGAIN_SECONDS)
            try:
                await self._try(command)
            except RefusedError as error:
                raise error_of(error.refusal) from None

    async def _try(self, command: SetMaintenance) -> None:
        async with self._turn:
            state, health = await self._meta.replicator.read_barrier(), self._meta.health
            stopping = entering(state.chunkservers, command)
            if stopping and command.request_id not in state.remembered:
                health.check_heard(state.chunkservers)
                await asyncio.to_thread(check_stop, Tables.of(state), health.heard(), stopping)
            await self._meta.change(command)


def check_stop(tables: Tables, heard: Heard, stopping: Set[bytes]) -> None:
    """Raises RefusedError if a copyset of these stores has no serving majority without them."""
    for copyset_id, copyset in tables.copysets.items():
        configurations = [copyset.replicas]
        move = tables.moves.get(copyset_id)
        if move is not None and move.step is MoveStep.REMOVE:  # the target votes already
            joint = (*copyset.replicas, move.target)
            configurations = [joint, tuple(store for store in joint if store != move.source)]
        for store_ids in configurations:
            if not stopping.isdisjoint(store_ids):
                voters = [tables.chunkservers[store_id] for store_id in store_ids]
                troubles = {i: _trouble(heard, copyset_id, i) for i in store_ids}
                pool = tables.pools[copyset_id >> 32]
                check_majority(pool, copyset_id, voters, stopping, troubles)


def _trouble(heard: Heard, copyset_id: int, store_id: bytes) -> str:
    """Why the replica could not acknowledge writes now; empty if it could."""
    if heard.state_of(store_id) is not StoreState.UP:
        return "is down"
    own = heard.report_of(store_id, copyset_id)
    if own is None or own.damaged or own.role == pb.REPLICA_ROLE_SYNCING:
        return "is catching up"
    if heard.heartbeats[store_id].report.usage.full:
        return "is full"
    leader = heard.leader_of(copyset_id)
    led = heard.report_of(leader[1], copyset_id) if leader else None
    peer = next((each for each in led.peers if each.store_id == store_id), None) if led else None
    if peer and not peer.active:
        return "does not answer the copyset's leader"
    return "is catching up" if peer and (peer.syncing or peer.lag_entries > LAG_ENTRIES_MAX) else ""


async def follow_maintenance(replicator: Replicator, health: Health) -> None:
    """Also tells `health` which chunkservers must not count as gone."""

    async def one_pass() -> Pace:
        stores = [c for c in replicator.state.chunkservers.values() if c.maintenance_until_ms]
        health.in_maintenance = frozenset(store.store_id for store in stores)
        for store in stores:
            if store.maintenance_until_ms <= (at_ms := now_ms()):
                await replicator.submit(ExpireMaintenance(store.store_id, at_ms))
        return on_change(unfinished=bool(stores))

    await repeat(one_pass, replicator.watches.servers())
