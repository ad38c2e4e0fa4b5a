"""Which replica goes when a copyset has got, or is to get, one voter too many.

Owns: the choice among its replicas and the target of its move, so that none in order is given up
while another is lost. Asked anew before each order, because who has died counts as up for seconds;
the copyset's leader, who knows earlier, refuses such an order too. Must not order anything.
Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Collection

from metaserver.domain.health_view import StoreState
from metaserver.features.pools.records import Copyset
from metaserver.features.replicas.assess import is_stalled
from metaserver.features.replicas.records import Move, MoveStep
from metaserver.service.health import Health


def who_goes(
    move: Move, copyset: Copyset, health: Health, voters: Collection[bytes]
) -> bytes | None:
    """Who the move says, unless that is there and another one is lost, or out already. None while
    another is silent and may come back.

    `voters`: as the copyset's leader has just reported them; empty while the target is filled.
    """
    members = [*copyset.replicas]
    if not move.leaving:
        return b""  # a replica is added
    if move.step in (MoveStep.REMOVE, MoveStep.CANCEL):
        if move.step is MoveStep.CANCEL and move.target not in voters:
            return move.target  # who does not vote may always go
        members += filter(None, [move.target])
        if voters and len(voters) < len(members):
            # One is out, by an order whose answer was lost, and no second one can go.
            # After a write-off several are: the lost ones are replaced later, no other would be.
            out = (store for store in members if store not in voters)
            return min(out, key=lambda s: (health.state_of(s).is_lost, s != move.leaving))
    if health.state_of(move.leaving).is_lost:
        return move.leaving
    others = [store for store in members if store != move.leaving]
    lost = [store for store in others if _is_lost(store, move, health)]
    if lost:
        return lost[0]
    is_up = all(health.state_of(store) is StoreState.UP for store in others)
    return move.leaving if is_up else None


def _is_lost(store_id: bytes, move: Move, health: Health) -> bool:
    """A target is not waited for as long as others: nothing is lost with it."""
    state = health.state_of(store_id)
    if store_id == move.target and state is StoreState.DOWN:
        return is_stalled(health.heard(), store_id)
    return state.is_lost
