"""The next move in the replacement of a server, and whether that replacement still advances.

A replacement that advances is *on its way*: the rollout and the drains wait for it. One that is
stuck becomes a finding instead, so that it cannot block them for ever. Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from curve_py.errors import ConflictError, CurveError
from curve_py.rules.health.findings import Finding
from curve_py.rules.health.operator import reported
from curve_py.rules.health.remedies import do, investigate
from kube_operator.node_life import MANAGED_LABEL
from kube_operator.places import Place
from kube_operator.servers.plan import Step, Stop
from kube_operator.servers.snapshot import Snapshot
from kube_operator.servers.timers import Timers

STALL_SECONDS = 300.0  # in one phase, after which a server is on its way only while replicas move
_TROUBLE_SECONDS = 30.0  # a copyset also looks unwell while its leader or its voters change
_LOOK = "See the events of the servers' Pods and claims, and `curve task list`."


class NoRoomError(ConflictError):
    """Waiting does not help, until a node is added."""

    def __init__(self) -> None:
        super().__init__(
            "No node is free for it.",
            "Add a node that may run this server. If its own node only reboots, uncordon that, "
            f"and give it the label {MANAGED_LABEL}=false.",
        )


@dataclass(frozen=True, slots=True)
class Move:
    """What the operator does next for one server."""

    waits_for: str = ""  # a sentence that says where the replacement stands
    steps: Sequence[Step] = ()
    stops: Sequence[Stop] = ()
    obstacle: CurveError | None = None  # why the replacement cannot go on


@dataclass(frozen=True, slots=True)
class Progress:
    """Where the replacement of one server stands."""

    place: Place
    is_on_its_way: bool
    needs_node: bool
    cause: str
    remedy: str

    @property
    def intention(self) -> str:
        """Continues "Wait for the operator, which"."""
        if self.is_on_its_way:
            return f"is replacing this server. {self.cause}"
        return f"replaces this server once `node_replacement_waits` is resolved. {self.cause}"

    def as_sentence(self) -> str:
        """Describes a replacement that is on its way."""
        return f"{self.place.name} changes its node. {self.cause}"

    def as_finding(self) -> Finding:
        """Describes a replacement that is stuck."""
        name = self.place.name
        message = f"The operator cannot finish replacing the server {name}. {self.cause}"
        return waits(name, message, self.remedy)


def waits(subject: str, message: str, remedy: str) -> Finding:
    return reported("node_replacement_waits", subject, message, do(investigate(remedy)))


def judge(seen: Snapshot, timers: Timers, place: Place, move: Move) -> Progress:
    """A step that the last pass was refused counts as trouble, just like an obstacle."""
    trouble = move.obstacle or seen.refusals.get(place.uid)
    needs_node = isinstance(trouble, NoRoomError)
    is_stalled = _seconds_in_phase(seen, timers, place) >= STALL_SECONDS
    are_replicas_moving = not place.is_metaserver and seen.leader and seen.leader.is_moving
    if needs_node:
        is_on_its_way = seen.expects_node and not is_stalled
    elif trouble or (is_stalled and not are_replicas_moving):
        is_on_its_way = timers.seconds(place.uid, "trouble") < _TROUBLE_SECONDS
    else:
        is_on_its_way = True
    if trouble:
        return Progress(place, is_on_its_way, needs_node, trouble.message, trouble.remedy or _LOOK)
    return Progress(place, is_on_its_way, needs_node, move.waits_for, _LOOK)


def _seconds_in_phase(seen: Snapshot, timers: Timers, place: Place) -> float:
    """A timer stands in while the claim does not note when its phase began."""
    if place.since:
        return abs(seen.time - place.since)
    return timers.seconds(place.uid, "waiting")
