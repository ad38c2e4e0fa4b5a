"""Puts the plan of one pass together: which servers stop now, and which ones a drain may evict.

Each decision is a function that returns a value, and `make_plan` shows what each one depends on.
Replacements, spreading and the rollout only propose stops, so they cannot race (decision 0038).

Invariants: a server that serves stops only in a turn, which the executor takes for one stop or one
node at a time. While a server is on its way to another node, only its replacement stops servers. A
node with the only copy of some data is never offered to a drain. All state but the timers is in the
snapshot, so a new operator carries on, and at worst waits longer. Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from kube_operator.servers import drains, guards, losses, notes, placement, replacing, rollout
from kube_operator.servers.plan import Plan
from kube_operator.servers.snapshot import Snapshot
from kube_operator.servers.timers import Key, Timers


def make_plan(seen: Snapshot, earlier: Mapping[Key, float], now: float) -> Plan:
    """`earlier` is `since` of the plan before, and `now` is on a monotonic clock."""
    timers = Timers(earlier, now)

    # 1. A server counts as lost only after its node has had its time to return.
    seen = replace(seen, overdue=losses.overdue_nodes(seen, timers))
    outlook = losses.outlook(seen, timers)

    # 2. A server that is lost or must leave gets an heir or a successor. Drains wait for that.
    replacements = replacing.propose(seen, timers)
    held = replacements.held_nodes

    # 3. A node that may have an only copy runs a drain guard.
    guarding = guards.decide(seen, timers, held, is_replacing=bool(replacements.moving))
    moving = [*replacements.moving, *guarding.starting]

    # 4. Other restarts are less urgent. Stores spread out only while nothing else happens, and the
    # rollout stops no server that serves while another one is on its way.
    proposed = [*placement.restarts_of_misdirected_pods(seen), *replacements.stops]
    is_busy = bool(replacements.moving or proposed)
    proposed += placement.restarts_to_spread_out(seen, timers, is_busy=is_busy)
    next_restart = rollout.propose(seen, moving)
    proposed += next_restart.stops

    # 5. A drain stops servers too, so the proposals and the drains have to take turns.
    if not seen.leader:  # Only a leader grants the turn that a serving server needs.
        proposed = [stop for stop in proposed if not stop.serving]
    due = drains.due_stops(seen, timers, proposed)
    permits = drains.permits(seen, proposed, held, is_moving=bool(moving))

    # 6. An evicted server returns to its cordoned node if the drain cannot finish without it.
    returns = drains.bring_back(seen, timers, held, permits.evictable)

    return Plan(
        steps=[*notes.steps(seen), *replacements.steps, *returns],
        stops=due,
        evictable=permits.evictable,
        may_open=permits.may_open,
        offers=permits.offers,
        guards=guarding.wanted,
        homeless=replacements.homeless,
        moving=moving,
        rollout=next_restart.waits_for,
        findings=[*outlook.findings, *replacements.findings, *guarding.findings],
        intentions={**outlook.forecasts, **replacements.intentions},
        lost=outlook.lost,
        since=timers.since(),
    )
