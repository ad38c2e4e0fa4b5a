"""Times the wait for deleted nodes and empty directories, and says what will follow it.

A deleted Node may register again, and a missing disk may still be mounted. The operator therefore
waits for `replace_after_seconds` before it replaces their servers. Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass, field

from curve_py.base.chart import operator_command
from curve_py.rules.health.findings import Finding
from curve_py.rules.health.operator import reported
from curve_py.rules.health.remedies import do, if_decided, investigate
from kube_operator.node_life import Life, NodeState
from kube_operator.places import Place
from kube_operator.servers.snapshot import Fate, Snapshot
from kube_operator.servers.timers import Timers


@dataclass(frozen=True, slots=True)
class Outlook:
    """What `curve health` learns about servers on local disks before a replacement begins."""

    lost: Set[str] = frozenset()  # the Pods whose nodes or disks are gone
    forecasts: Mapping[str, str] = field(default_factory=dict)  # by Pod, from `Snapshot.forecast`
    findings: Sequence[Finding] = ()  # one for each empty directory that a person must judge


def overdue_nodes(seen: Snapshot, timers: Timers) -> set[str]:
    """The nodes that have had their time to register again, or to mount their disks."""
    for name in seen.unsure:  # A missing answer allows no step, but is no sign of life either.
        timers.keep(name)
    gone = {name for name, life in seen.lives.items() if life is Life.GONE}
    empty = {place.node for place in seen.places if place.node and place.has_found_no_data}
    wait_seconds = seen.replace_after_seconds or 0
    return {name for name in gone | empty if _missing_seconds(seen, timers, name) >= wait_seconds}


def _missing_seconds(seen: Snapshot, timers: Timers, node: str) -> float:
    """Each boot of the node and each change of its life starts the time anew."""
    return timers.seconds(node, seen.lives[node], seen.nodes.get(node, NodeState()).boot_id)


def outlook(seen: Snapshot, timers: Timers) -> Outlook:
    if not seen.is_formed:
        return Outlook()
    lost, forecasts, findings = set(), {}, []
    for place in seen.places:
        if not (place.is_local and place.node):
            continue
        is_gone = seen.lives[place.node] is Life.GONE
        if is_gone or seen.fate_of(place) is Fate.IS_LOST:
            lost.add(place.name)
        elif place.has_found_no_data:
            findings.append(_empty_directory(place))
        gone_seconds = _missing_seconds(seen, timers, place.node) if is_gone else 0
        forecasts[place.name] = seen.forecast(place, gone_seconds)
    return Outlook(lost, forecasts, findings)


def _empty_directory(place: Place) -> Finding:
    """The machine shows no sign of a new disk, so the old one may just not be mounted."""
    node = place.node
    command = operator_command("replace-node {} --in-place", node)
    text = f"The server {place.name} does not start, because its directory on {node} is empty."
    mount = do(investigate(f"mount the data disk of {node}"))
    give_up = if_decided("that disk is lost or new", investigate(f"run `{command}`"))
    return reported("node_replacement_waits", place.name, text, mount, give_up)
