"""Which replica goes when a copyset has got, or is to get, one voter too many.

Owns: the choice among its replicas and the target of its move. The voters that stay are as far
apart as they can be (R26), and within that none in order is given up while another is lost. Asked
anew before each order, because a dead store counts as up for seconds, and a store can change its
place. Must not order anything. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Collection

from metaserver.domain.health_view import StoreState
from metaserver.domain.placement import closed_domains, crowding, domain_of
from metaserver.domain.state import MetaState
from metaserver.features.replicas.assess import is_stalled
from metaserver.features.replicas.records import Move, MoveReason, MoveStep
from metaserver.service.health import Health


def may_vote(move: Move, state: MetaState) -> bool:
    """Whether the failure domain allows the move's target, where the stores are now."""
    if move.reason is MoveReason.RETURN:  # a second copy in one domain is better than none (R28)
        return True
    pool, stores = state.pools[move.copyset_id >> 32], state.chunkservers
    replicas = [stores[each] for each in state.copysets[move.copyset_id].replicas]
    closed = closed_domains(pool, replicas, move.source)
    return domain_of(stores[move.target], pool.failure_domain) not in closed


def who_goes(
    move: Move, state: MetaState, health: Health, voters: Collection[bytes]
) -> bytes | None:
    """The replica that the move names, unless another one is out already, shares a failure domain
    or is lost. None while another is silent and may come back.

    `voters`: as the copyset's leader has just reported them; empty while the target is filled.
    """
    if not move.leaving:
        return b""  # a replica is added
    replicas = state.copysets[move.copyset_id].replicas
    members = [*replicas, *filter(None, [move.target])]
    is_last_step = move.step in (MoveStep.REMOVE, MoveStep.CANCEL)
    if move.step is MoveStep.CANCEL and move.target not in voters:
        return move.target
    if is_last_step and voters and len(voters) < len(members):
        # One is out, by an order whose answer was lost, and no second one can go.
        # After a write-off several are: the lost ones are replaced later, no other would be.
        out = (store for store in members if store not in voters)
        return min(out, key=lambda s: (health.state_of(s).is_lost, s != move.leaving))
    lost = lost_members(move, state, health)
    level = state.pools[move.copyset_id >> 32].failure_domain

    def rank(leaving: bytes) -> tuple[object, ...]:
        staying = [store for store in members if store != leaving]
        return (
            2 * len(lost - {leaving}) >= len(staying),  # they would have no majority
            crowding((state.chunkservers[store] for store in staying), level),
            leaving not in lost,
            leaving != move.leaving,
            leaving != move.target,
        )

    goes = min(members if is_last_step else replicas, key=rank)
    others = set(members if is_last_step else replicas) - lost - {goes}
    is_known = goes in lost or all(health.state_of(store) is StoreState.UP for store in others)
    return goes if is_known else None


def lost_members(move: Move, state: MetaState, health: Health) -> set[bytes]:
    """A target is not waited for as long as others: nothing is lost with it."""
    members = filter(None, (*state.copysets[move.copyset_id].replicas, move.target))
    return {
        store_id
        for store_id in members
        if health.state_of(store_id).is_lost
        or (store_id == move.target and is_stalled(health.live(), store_id))
    }
