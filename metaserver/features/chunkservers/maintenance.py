"""Grants maintenances and turns by the rule of curve_py/rules/stopping.py, and lets them expire.

Invariant: each grant is judged after all earlier ones are committed. The rule runs in a worker
thread on copies. The scheduler moves the leadership away. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence, Set
from functools import partial
from typing import TypeVar

from curve_py.base import clock
from curve_py.errors import ConflictError, CurveError, NotFoundError
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.stopping import Evidence, Server, check_stop
from metaserver.domain import ties
from metaserver.domain.health_view import StoreState
from metaserver.domain.limits import TURN_SECONDS
from metaserver.domain.tables import Tables
from metaserver.features.chunkservers.commands.lives import need_chunkserver
from metaserver.features.chunkservers.commands.maintenance import (
    ExpireMaintenance,
    SetMaintenance,
    entering,
)
from metaserver.features.chunkservers.convert import chunkserver_message
from metaserver.features.chunkservers.turns import Turn, begin_turn, end_turn, present_turn
from metaserver.features.replicas.records import MoveStep
from metaserver.service.health import Health, Heard
from metaserver.service.metaserver import Metaserver
from metaserver.service.passes import Pace, on_change, repeat
from metaserver.service.replicator import Replicator

_LOOK_AGAIN_SECONDS = 1.2  # more than the interval of heartbeats
_OPEN_SECONDS = 10.0  # by then the holder of an open answer has asked again
_POLL_SECONDS = 0.1

Nodes = Mapping[str, pb.NodeStatus | CurveError]
T = TypeVar("T")


class Maintenance:
    """One per process. Its methods raise CurveError."""

    def __init__(self, metaserver: Metaserver, ask_nodes: Callable[[], Awaitable[Nodes]]) -> None:
        self._meta = metaserver
        self._ask_nodes = ask_nodes
        self._granting = asyncio.Lock()
        self._open_until = 0.0

    async def set(self, command: SetMaintenance) -> None:
        """Begins, extends or ends a person's maintenance."""
        await _with_second_look(partial(self._set, command))

    async def _set(self, command: SetMaintenance, looks: list[Evidence]) -> None:
        has_ties = any(pool.breaks_ties for pool in self._meta.replicator.state.pools.values())
        nodes = await self._ask_nodes() if has_ties and command.until_ms else {}
        async with self._granting:
            state = await self._meta.replicator.read_barrier()
            stopping = entering(state.chunkservers, command)
            if stopping and command.request_id not in state.remembered:
                servers = pb.Servers(store_ids=stopping)
                request = pb.RequestStopRequest(need=pb.STOP_NEED_IO, stopping=servers)
                await self._judge(request, nodes, looks)
            await self._meta.change(command)

    async def request_stop(self, request: pb.RequestStopRequest) -> int:
        """Returns the number of copysets that the stores have yet to hand over."""
        if request.stays_open:  # its holder asks again and again, and must not be held up
            return await self._request_stop(request, [])
        return await _with_second_look(partial(self._request_stop, request))

    async def _request_stop(self, request: pb.RequestStopRequest, looks: list[Evidence]) -> int:
        replicator, health = self._meta.replicator, self._meta.health
        await self._turn_for(request)
        if request.need == pb.STOP_NEED_IO:
            await asyncio.sleep(self._open_until - clock.monotonic())
        if not request.stays_open:
            await self._hear_all_again()
        nodes = await self._ask_nodes()
        if unknown := {*request.stopping.metaservers} - nodes.keys():
            raise NotFoundError(
                f"No metaserver has the address {min(unknown)!r:.80}.", "See: curve metaserver list"
            )
        stores = [need_chunkserver(replicator.state, i) for i in request.stopping.store_ids]
        async with self._granting:
            await self._judge(request, nodes, looks)
            if request.stays_open:
                self._open_until = clock.monotonic() + _OPEN_SECONDS
            elif request.holder:
                addresses = {*request.stopping.metaservers, *(s.data_address for s in stores)}
                up = (s.store_id for s in stores if health.state_of(s.store_id) is StoreState.UP)
                resting = frozenset(up if request.hand_over else ())
                await begin_turn(replicator, request.holder, addresses, resting)
        handing = present_turn(replicator.state).resting if request.hand_over else ()
        return sum(
            chunkserver_message(health, s, 0).leader_count for s in stores if s.store_id in handing
        )

    async def end_turn(self, holder: str) -> None:
        async with self._granting:
            await end_turn(self._meta.replicator, holder)

    async def _turn_for(self, request: pb.RequestStopRequest) -> Turn:
        turn = present_turn(await self._meta.replicator.read_barrier())
        if request.holder and turn.holder not in ("", request.holder):
            raise ConflictError(
                f"It is the turn of {turn.holder}.",
                "Wait until that has finished. If it was interrupted, repeat it, or wait up to "
                f"{TURN_SECONDS // 60} minutes.",
            )
        return turn

    async def _hear_all_again(self) -> None:
        """A chunkserver that has just died counts as up for 5 s, which bounds this wait."""
        health = self._meta.health
        for store_id, last in health.heard().heartbeats.items():
            while health.heartbeat(store_id) is last and health.state_of(store_id) is StoreState.UP:  # noqa: ASYNC110
                await asyncio.sleep(_POLL_SECONDS)

    async def _judge(
        self, request: pb.RequestStopRequest, nodes: Nodes, looks: list[Evidence]
    ) -> None:
        """Adds its evidence to `looks`, which are those of the same request."""
        turn = await self._turn_for(request)
        state, health = self._meta.replicator.state, self._meta.health
        health.check_heard(state.chunkservers)
        stores = {i: chunkserver_message(health, each, 0) for i, each in state.chunkservers.items()}
        stopping, leaving = _servers(request.stopping), _servers(request.leaving)
        if request.holder:  # it has finished with the servers of its earlier request
            for store_id in turn.resting:
                stores[store_id].maintenance_until_ms = 0
        elif request.need != pb.STOP_NEED_NONE:
            leaving |= {i for i, store in stores.items() if turn.covers(store.data_address)}
            leaving |= {*filter(turn.covers, nodes)}
        tables, heard = Tables.of(state), health.heard()
        earlier = looks[-1] if looks else None
        looks.append(await asyncio.to_thread(_evidence, tables, heard, stores, nodes))
        await asyncio.to_thread(check_stop, looks[-1], request.need, stopping, leaving, earlier)


async def _with_second_look(attempt: Callable[[list[Evidence]], Awaitable[T]]) -> T:
    """A refusal of the rule may come from reports in the middle of a change of leader."""
    looks: list[Evidence] = []
    try:
        return await attempt(looks)
    except ConflictError:
        if not looks:
            raise
    await asyncio.sleep(_LOOK_AGAIN_SECONDS)
    return await attempt(looks)


def _servers(message: pb.Servers) -> Set[Server]:
    return {*message.store_ids, *message.metaservers}


def _evidence(
    tables: Tables, heard: Heard, stores: Mapping[bytes, pb.Chunkserver], nodes: Nodes
) -> Evidence:
    reports = {store_id: heartbeat.replicas for store_id, heartbeat in heard.heartbeats.items()}
    pairs = {
        copyset_id: ties.can_spare_one(tables, copyset)
        for copyset_id, copyset in tables.copysets.items()
        if tables.pools[copyset_id >> 32].breaks_ties and len(copyset.replicas) == 2
    }
    survivors = {each.copyset_id: each.replicas[0] for each in ties.with_one_copy(tables)}
    voters = list(voters_of(tables))
    return Evidence(stores, reports, voters, nodes, heard.lagging, pairs, survivors)


def voters_of(tables: Tables) -> Iterator[tuple[int, Sequence[bytes]]]:
    for copyset_id, copyset in tables.copysets.items():
        move = tables.moves.get(copyset_id)
        if move is None or move.step is not MoveStep.REMOVE:
            yield copyset_id, ties.with_returning(tables, copyset)
        else:  # the target, if the move has one, votes already
            joint = [store for store in (*copyset.replicas, move.target) if store]
            yield copyset_id, joint
            yield copyset_id, [store for store in joint if store != move.source]


async def follow_maintenance(replicator: Replicator, health: Health) -> None:
    """Also tells `health` which chunkservers must not count as gone."""

    async def one_pass() -> Pace:
        stores = [c for c in replicator.state.chunkservers.values() if c.maintenance_until_ms]
        health.in_maintenance = frozenset(store.store_id for store in stores)
        for store in stores:
            if store.maintenance_until_ms <= (at_ms := clock.now_ms()):
                await replicator.submit(ExpireMaintenance(store.store_id, at_ms))
        return on_change(unfinished=bool(stores))

    await repeat(one_pass, replicator.watches.servers())
