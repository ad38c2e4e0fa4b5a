"""A plan: what the executor does in one pass, and what the operator says meanwhile. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto

from curve_py.rules.health.findings import Finding
from kube_operator.places import Place

Key = tuple[object, ...]
ROLLOUT = "rollout"  # the subject of its refusals; that of a replacement is the UID of its claim


class Do(Enum):
    NOTE = auto()  # gives the claim the annotation `name` with `text`, or removes it for None
    NOTE_POD = auto()
    TELL = auto()  # records an Event with the reason `name`
    DRAIN = auto()  # the store `name`, like the next three
    UNDRAIN = auto()
    REMOVE = auto()
    REMOVE_LOST = auto()
    CREATE_HEIR = auto()  # for the nodes in `name`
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
    freed: Sequence[Place]  # those whose names then pass to other Pods
    serving: Sequence[Place] = ()  # those that may stop only in a turn


@dataclass(frozen=True, slots=True)
class Offer:
    """Lets a drain evict these servers of one node, if the metaservers grant a turn."""

    subject: str
    places: Sequence[Place]


@dataclass(slots=True)
class Plan:
    """It holds the planner's only memory: since when some things have been true in every pass."""

    now: float  # on a monotonic clock
    earlier: Mapping[Key, float]  # `since` of the plan before
    since: dict[Key, float] = field(default_factory=dict)
    steps: list[Step] = field(default_factory=list)
    stops: list[Stop] = field(default_factory=list)
    may_open: bool = False  # the budget may let any one server go
    offers: list[Offer] = field(default_factory=list)  # else the first that is granted holds
    evictable: set[str] = field(default_factory=set)  # the Pods whose eviction needs no turn
    held: set[str] = field(default_factory=set)  # the nodes whose servers must not be evicted
    guards: dict[str, Place] = field(default_factory=dict)  # by node, with one of its servers
    homeless: list[Place] = field(default_factory=list)  # they get placeholders
    moving: list[str] = field(default_factory=list)  # a sentence for each server on its way
    rollout: str = ""  # what the rollout waits for; empty once all servers are current and up
    findings: list[Finding] = field(default_factory=list)
    intentions: dict[str, str] = field(default_factory=dict)  # by Pod, for `curve health`
    lost: set[str] = field(default_factory=set)  # the Pods whose nodes or disks are gone

    def do(self, action: Do, place: Place, name: str = "", text: str | None = None) -> None:
        self.steps.append(Step(action, place, name, text))

    def stop(self, action: Do, place: Place, *first: Step, is_serving: bool = False) -> None:
        """Proposes to stop one server."""
        steps = [*first, Step(action, place)]
        self.stops.append(Stop(place.uid, steps, [place], [place] * is_serving))

    def seconds(self, *key: object) -> float:
        """For how long every plan has asked for this key, or has kept it."""
        began = self.since.setdefault(key, min(self.now, self.earlier.get(key, self.now)))
        return self.now - began

    def keep(self, subject: object) -> None:
        """For a pass that cannot judge `subject`, with which the keys of its timers begin."""
        self.since |= {key: at for key, at in self.earlier.items() if key[0] == subject}
