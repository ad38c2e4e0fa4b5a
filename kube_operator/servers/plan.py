"""A plan: what the executor does in one pass, and what the operator says meanwhile. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass, field
from enum import Enum, auto

from curve_py.rules.health.findings import Finding
from kube_operator.places import Place
from kube_operator.servers.timers import Key

# A refusal is filed under a *subject*. This is the rollout's; a server's is the UID of its claim.
ROLLOUT = "rollout"


class Do(Enum):
    """What a step does with its place. `name` and `text` are the fields of the step."""

    NOTE = auto()  # gives the claim the annotation `name` with `text`, or removes it for None
    NOTE_POD = auto()  # does the same with the Pod
    TELL = auto()  # records an Event with the reason `name`
    # For these four, `name` is the id of a store.
    DRAIN = auto()
    UNDRAIN = auto()
    REMOVE = auto()
    REMOVE_LOST = auto()
    CREATE_HEIR = auto()  # creates the claim of an heir, which may go to the nodes in `name`
    START_HEIR = auto()
    BRING_BACK = auto()  # binds the Pod to its node, although that is cordoned
    APPOINT = auto()  # gives the metaserver's next claim another id
    ADMIT = auto()  # makes the successor `name` a member
    # These delete Pods, so they occur only in a Stop.
    RESTART = auto()
    DISCARD = auto()  # also deletes the claims
    HAND_OVER = auto()  # gives the volumes of an heir to the claims of the StatefulSet


@dataclass(frozen=True, slots=True)
class Step:
    action: Do
    place: Place
    name: str = ""
    text: str | None = None


@dataclass(frozen=True, slots=True)
class Stop:
    """A proposal to delete servers' Pods. The planner decides when it is due."""

    subject: str
    steps: Sequence[Step]
    freed: Sequence[Place]  # the servers whose names then pass to other Pods
    serving: Sequence[Place] = ()  # the servers that may stop only in a turn


def stop_one(action: Do, place: Place, *first: Step, is_serving: bool = False) -> Stop:
    """Proposes to stop one server with `action`, after the steps in `first`."""
    steps = [*first, Step(action, place)]
    return Stop(place.uid, steps, freed=[place], serving=[place] if is_serving else [])


@dataclass(frozen=True, slots=True)
class Offer:
    """Lets a drain evict these servers of one node, if the metaservers grant a turn."""

    subject: str
    places: Sequence[Place]


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """The result of `planner.make_plan`. The defaults are those of a plan that does nothing."""

    # What the executor does, in this order.
    steps: Sequence[Step] = ()
    stops: Sequence[Stop] = ()  # only the proposals that are due

    # Which servers a drain may evict.
    evictable: Set[str] = frozenset()  # the Pods whose eviction needs no turn
    may_open: bool = False  # the disruption budget may let any one server go
    offers: Sequence[Offer] = ()  # if the budget stays closed, the first that gets a turn holds

    # Which idle Pods run (idle_pods.py).
    guards: Mapping[str, Place] = field(default_factory=dict)  # by node, with one of its servers
    homeless: Sequence[Place] = ()  # the servers that find no free node, and get placeholders

    # What the operator's readiness and `curve health` say.
    moving: Sequence[str] = ()  # a sentence for each server on its way, and each starting guard
    rollout: str = ""  # what the rollout waits for; empty once all servers are current and up
    findings: Sequence[Finding] = ()
    intentions: Mapping[str, str] = field(default_factory=dict)  # what the operator will do, by Pod
    lost: Set[str] = frozenset()  # the Pods whose nodes or disks are gone

    # The planner's only memory, which the next pass gets (timers.py).
    since: Mapping[Key, float] = field(default_factory=dict)
