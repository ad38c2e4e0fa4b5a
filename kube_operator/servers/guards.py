"""Decides which nodes run a drain guard (idle_pods.py), and waits for those that are starting.

A node that may have the only copy of some data has a guard until its servers may leave. Pure, any
thread.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass, field

from curve_py.rules.health.findings import Finding
from kube_operator.places import Place
from kube_operator.servers.progress import STALL_SECONDS, waits
from kube_operator.servers.snapshot import Snapshot
from kube_operator.servers.timers import Timers

_REMEDY = "See the events of the drain guard's Pod, and the namespace's quotas."


@dataclass(frozen=True, slots=True)
class Guards:
    wanted: Mapping[str, Place] = field(default_factory=dict)  # by node, with one of its servers
    starting: Sequence[str] = ()  # a sentence for each guard for which the rollout and drains wait
    findings: Sequence[Finding] = ()  # one for each guard that has not started in its time


def decide(seen: Snapshot, timers: Timers, held: Set[str], *, is_replacing: bool) -> Guards:
    if not seen.is_formed:
        return Guards()
    released = _released_nodes(seen, held, is_replacing=is_replacing)
    wanted = {
        place.node: place
        for place in seen.at_stake
        if place.node not in released and place.set_name in seen.sets
    }
    starting, findings = [], []
    for node in sorted(wanted.keys() - seen.guarded):
        if seen.nodes[node].ready != "True":
            continue  # No Pod can start there, so nothing waits for this guard.
        cause = seen.refusals[node].message if node in seen.refusals else "It has not started."
        text = f"The node {node} may have the only copy of some data, and has no drain guard."
        if timers.seconds(node, "guard") < STALL_SECONDS:
            starting.append(f"{text} {cause}")
        else:
            findings.append(waits(node, f"{text} {cause}", _REMEDY))
    return Guards(wanted, starting, findings)


def _released_nodes(seen: Snapshot, held: Set[str], *, is_replacing: bool) -> set[str]:
    """The nodes whose drains may finish. A guard leaves together with its node's servers, and those
    stay while any replacement is on its way.
    """
    with_heir = {place.node for place in seen.places if place.heir_of and not place.is_leaving}
    released = seen.evicting - held - with_heir
    return released - seen.guarded if is_replacing else released
