"""The turn: the permission to stop servers, which one upgrade, rollout, drain or growth holds.

A turn must outlast the leader, and earlier releases must be able to read it, because upgrades take
turns before any feature is enabled. So the turn is the latest event about turns, and no record of
its own. Invariant: a maintenance belongs to the turn only while both end at the same millisecond.
A person who sets that maintenance thereby takes it over. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Set
from dataclasses import dataclass, replace

from curve_py.base import clock
from curve_py.service.callers import caller
from metaserver.domain.event_texts import Text
from metaserver.domain.limits import TURN_SECONDS
from metaserver.domain.state import MetaState
from metaserver.features.chunkservers.commands.maintenance import SetMaintenance
from metaserver.features.events.records import TURN_BEGIN, TURN_END
from metaserver.service.event_origin import event_of
from metaserver.service.replicator import Replicator

_TURN_MS = 1000 * TURN_SECONDS


@dataclass(frozen=True, slots=True)
class Turn:
    holder: str = ""  # empty: the turn is free
    addresses: Set[str] = frozenset()  # of the servers that may stop; empty: any of them
    until_ms: int = 0
    resting: Set[bytes] = frozenset()  # the stores whose maintenance belongs to the turn

    def covers(self, address: str) -> bool:
        return bool(self.holder) and (address in self.addresses or not self.addresses)


def present_turn(state: MetaState) -> Turn:
    event = state.events.last_turn
    if event is None or event.action == TURN_END or abs(clock.now_ms() - event.at_ms) >= _TURN_MS:
        return Turn()
    until_ms = event.at_ms + _TURN_MS
    resting = {i for i, each in state.chunkservers.items() if each.maintenance_until_ms == until_ms}
    return Turn(event.subject, set(event.detail.split()), until_ms, resting)


async def begin_turn(
    replicator: Replicator, holder: str, addresses: Set[str], resting: Set[bytes]
) -> None:
    """Also renews the holder's turn, or moves it on to other servers. Raises CurveError."""
    if replicator.is_reverted:
        return  # the log takes no change
    turn = present_turn(replicator.state)
    if turn.addresses != addresses or turn.until_ms - clock.now_ms() < _TURN_MS / 2:
        await _set_maintenance(replicator, turn.resting, 0, holder)
        event = event_of(Text(TURN_BEGIN, holder), caller.get())
        await replicator.record(replace(event, detail=" ".join(sorted(addresses))))
    free = {i for i in resting if not replicator.state.chunkservers[i].maintenance_until_ms}
    await _set_maintenance(replicator, free, present_turn(replicator.state).until_ms, holder)


async def end_turn(replicator: Replicator, holder: str) -> None:
    turn = present_turn(await replicator.read_barrier())
    if holder and turn.holder == holder and not replicator.is_reverted:
        await _set_maintenance(replicator, turn.resting, 0, holder)
        await replicator.record(event_of(Text(TURN_END, holder), caller.get()))


async def _set_maintenance(
    replicator: Replicator, store_ids: Set[bytes], until_ms: int, holder: str
) -> None:
    """The command refuses the stores of a pool that needs all its replicas. They stop with the turn
    alone.
    """
    if store_ids:
        command = SetMaintenance(b"", tuple(sorted(store_ids)), until_ms)
        await replicator.submit(command, f"for {holder}")
