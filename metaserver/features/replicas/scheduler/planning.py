"""One pass over the cluster, which asks the policies in the order of their urgency.

It only returns decisions, and is deterministic given the seed. Any thread.

It converges: lost and drained replicas only leave; a count only nears that of its pool;
a move for a failure domain makes the spread
wider, and every other one keeps it; a move for space lowers the fullest store, and no move for
balance goes to a store above `fill_percent`; after a move for balance or a change of leader, the
giver still has no smaller share than the receiver, so the sum of the squares has fallen. A target
that makes no progress is given up and barred for a while: no move that can wait goes there then.
A leader that follows its clients lowers their distances, and the balancer then leaves it alone.
A leadership leaves a full store, and returns only once that store has space to spare.
"""

from __future__ import annotations

from metaserver.domain.health_view import HealthView
from metaserver.domain.tables import Tables
from metaserver.features.replicas.scheduler.counts import add_replicas, drop_replicas
from metaserver.features.replicas.scheduler.decisions import Limits, Plan
from metaserver.features.replicas.scheduler.draft import Draft
from metaserver.features.replicas.scheduler.leaders import (
    balance_leaders,
    leave_full_stores,
    move_leaders_away,
)
from metaserver.features.replicas.scheduler.locality import NO_DEMAND, Demand, follow_clients
from metaserver.features.replicas.scheduler.repair import (
    drain,
    name_unreachable,
    replace_demoted,
    replace_lost,
)
from metaserver.features.replicas.scheduler.running import review_moves
from metaserver.features.replicas.scheduler.space import make_room
from metaserver.features.replicas.scheduler.spread import (
    balance_replicas,
    follow_classes,
    is_calm,
    separate,
    widen,
)


def plan(
    tables: Tables,
    health: HealthView,
    limits: Limits,
    seed: int,
    now_ms: int,
    demand: Demand = NO_DEMAND,
) -> Plan:
    draft = Draft(tables, health, limits, seed, now_ms)
    draft.board.moving.update(tables.write_offs)  # first they are to be led
    review_moves(draft)
    name_unreachable(draft)
    move_leaders_away(draft)
    leave_full_stores(draft)
    replace_demoted(draft)
    replace_lost(draft)
    drain(draft)
    if any(pool.unformed for pool in tables.pools.values()):
        draft.board.moving.update(filter(tables.unformed_for, tables.copysets))
    add_replicas(draft)
    if is_calm(draft):
        drop_replicas(draft)
    make_room(draft)
    if is_calm(draft):
        follow_classes(draft)
        widen(draft)
        balance_replicas(draft)
    else:
        separate(draft)
    follow_clients(draft, demand)
    if not draft.decisions and not draft.queued and not draft.is_moving:
        balance_leaders(draft)
    needs = tuple(draft.needs.values())
    return Plan(tuple(draft.decisions), draft.sentences(), draft.queued, draft.queued_bytes, needs)
