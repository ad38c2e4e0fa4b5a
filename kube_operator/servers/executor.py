"""Carries out one plan. No other code stops a server, or lets a drain evict one.

Invariants: before a server that serves may stop, the executor learns that Kubernetes would create
its next Pod, closes the budget, takes the turn, and then finds that no server has stopped and no
drain has begun since the snapshot. It takes one turn in a pass. A refused step ends those of its
subject, and the next snapshot has that refusal.
Blocks, and raises the Kubernetes client's errors, except those that are refusals.
"""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Callable, Iterable, Mapping, Sequence, Set
from dataclasses import dataclass, field
from functools import partial

from lightkube import ApiError
from lightkube.models.core_v1 import ObjectReference
from lightkube.models.meta_v1 import ObjectMeta
from lightkube.resources.core_v1 import Binding, PersistentVolumeClaim

from curve_py.errors import ConflictError, CurveError
from curve_py.records.chunkservers import store_id_bytes
from curve_py.rules.stopping import Server
from kube_operator.admission import REMEDY, Admission
from kube_operator.events import record_event
from kube_operator.founding import Record
from kube_operator.node_life import NodeState
from kube_operator.objects import meta
from kube_operator.places import Place, places_of
from kube_operator.quotas import Json
from kube_operator.release import Release, unless_gone
from kube_operator.servers import leader, plan
from kube_operator.servers.evictions import Evictions
from kube_operator.servers.heirs import Heirs
from kube_operator.servers.plan import Do, Plan, Step, Stop
from kube_operator.servers.snapshot import Snapshot

_BUDGET = "budget"  # the subject of a refusal that keeps the disruption budget closed
_log = logging.getLogger(__name__)


def discard(release: Release, place: Place) -> None:
    """Deletes the claims and the Pod. A StatefulSet then creates empty ones."""
    claim = release.find(PersistentVolumeClaim, f"data-{place.name}")
    if claim and meta(claim).uid == place.uid:
        log = release.find(PersistentVolumeClaim, f"log-{place.name}")
        _delete(release, place.name, [log, claim] if log else [claim])


def _delete(release: Release, pod: str, claims: Sequence[PersistentVolumeClaim]) -> None:
    for claim in claims:
        release.delete_claim(claim)
    release.delete_pod(pod, grace_seconds=0 if claims else None)


@dataclass(slots=True)
class Executor:
    release: Release
    metaservers: leader.Metaservers
    record: Record
    heirs: Heirs
    evictions: Evictions
    admission: Admission
    seen: Snapshot
    present_nodes: Callable[[], Mapping[str, NodeState]]  # raises if this operator may not act
    refusals: dict[str, CurveError] = field(default_factory=dict)
    stopped: list[Stop] = field(default_factory=list)
    held: dict[str, str] = field(
        default_factory=dict
    )  # why its servers may not stop, by StatefulSet
    _workloads: dict[str, Json] = field(default_factory=dict)

    def execute(self, planned: Plan) -> None:
        for step in planned.steps:
            if step.place.uid not in self.refusals:
                self._attempt(step.place.uid, partial(self._take, step))
        for stop in sorted(planned.stops, key=lambda each: bool(each.serving)):
            work = partial(self._stop, stop, planned.evictable)
            if stop.subject not in self.refusals and self._attempt(stop.subject, work):
                self.stopped.append(stop)
                if stop.serving:
                    return
        if self.seen.is_formed:
            self._admit_drains(planned)

    def _attempt(self, subject: str, work: Callable[[], None]) -> bool:
        try:
            work()
        except (CurveError, ApiError) as error:
            refusal = error if isinstance(error, CurveError) else ConflictError(f"{error}.")
            self.refusals.setdefault(subject, refusal)
            if str(refusal) != str(self.seen.refusals.get(subject)):
                _log.info("a step must wait", extra={"subject": subject, "cause": refusal.message})
            return False
        return True

    def _stop(self, stop: Stop, evictable: Set[str]) -> None:
        if stop.serving:
            holder = leader.ROLLOUT if stop.subject == plan.ROLLOUT else leader.DRAIN
            self._take_turn(holder, stop.serving, evictable, stop.freed)
        elif stop.subject == plan.ROLLOUT:  # A server that is down may still come up in its Pod.
            self._check_return(stop.freed)
        self._check_unchanged(self.seen.places if stop.serving else stop.freed, stop.freed)
        for step in stop.steps:
            self._take(step)

    def _admit_drains(self, planned: Plan) -> None:
        def offer(places: Sequence[Place]) -> None:
            self._take_turn(leader.DRAIN, places, planned.evictable)
            self._check_unchanged([place for place in self.seen.places if place not in places])
            self.evictions.allow(planned.evictable | {place.name for place in places})

        def check_each_return() -> None:
            for place in self.seen.places:
                self._check_return([place])

        with contextlib.suppress(CurveError):
            if planned.may_open and self._attempt(_BUDGET, check_each_return):
                self.metaservers.take_turn(leader.DRAIN, set(), set())
                self.evictions.allow(set(), any_one=True)
                self.metaservers.end_turn(leader.DRAIN)
                return
        if not any(self._attempt(o.subject, partial(offer, o.places)) for o in planned.offers):
            self.evictions.allow(planned.evictable)
            with contextlib.suppress(CurveError):
                if self.seen.leader:
                    self.metaservers.end_turn(leader.DRAIN)

    def _check_return(self, places: Sequence[Place], freed: Sequence[Place] = ()) -> None:
        """Raises unless Kubernetes would create these servers' next Pods, once the present ones and
        those of `freed` have ended.
        """
        names = [place.set_name for place in places if place.set_name in self.seen.sets]
        for name in set(names) - self._workloads.keys():
            self._workloads[name] = self.seen.sets[name].to_dict()
        ending = {place.name: place.pod for place in (*places, *freed) if place.pod}
        if cause := self.admission.refusal([self._workloads[n] for n in names], ending.values()):
            listed = ", ".join(place.name for place in places)
            text = f"{listed} may not stop, because Kubernetes would refuse a new Pod: {cause}"
            self.held.setdefault(names[0], text)
            raise ConflictError(text, REMEDY)

    def _take_turn(
        self, holder: str, places: Sequence[Place], evictable: Set[str], freed: Sequence[Place] = ()
    ) -> None:
        self._check_return(places, freed)
        self.evictions.allow(evictable | (self.evictions.exempt & {each.name for each in places}))
        away = (each for each in self.seen.places if not each.has_started and each not in places)
        self.metaservers.take_turn(holder, self._servers_in(places), self._servers_in(away))

    def _servers_in(self, places: Iterable[Place]) -> set[Server]:
        assert self.seen.leader
        found: set[Server] = set()
        for place in places:
            stores = (each for each in self.seen.stores_of(place) if each.life != "removed")
            found |= {store_id_bytes(store.store_id) for store in stores}
            if place.is_metaserver and (member := self.seen.leader.find_member(place.ordinal)):
                found.add(member.grpc_address)
        return found

    def _check_unchanged(self, places: Iterable[Place], freed: Sequence[Place] = ()) -> None:
        """An eviction, a start or a cordon may have come since the snapshot."""

        def running(place: Place | None) -> tuple[str, bool] | None:
            return (place.pod_uid, place.has_started) if place and place.is_running else None

        def marks(nodes: Mapping[str, NodeState]) -> list[object]:
            states = (nodes.get(place.node, NodeState()) for place in freed)
            return [(each.is_cordoned, each.is_terminating, each.taints) for each in states]

        present = {p.name: p for p in places_of(self.release.server_claims(), self.release.pods())}
        is_same = all(running(place) == running(present.get(place.name)) for place in places)
        if marks(self.present_nodes()) != marks(self.seen.nodes) or not is_same:
            raise ConflictError("The servers' Pods or their nodes have changed.")

    def _take(self, step: Step) -> None:
        release, cluster, place = self.release, self.metaservers.cluster, step.place
        self.present_nodes()
        match step.action:
            case Do.NOTE:
                release.mark(place.claim, step.name, step.text)
            case Do.NOTE_POD if place.pod:
                release.mark(place.pod, step.name, step.text)
            case Do.TELL:
                record_event(release.api, place.claim, step.name, step.text or "")
            case Do.DRAIN:
                cluster.drain_chunkserver(step.name)
            case Do.UNDRAIN:
                cluster.undrain_chunkserver(step.name)
            case Do.REMOVE | Do.REMOVE_LOST:
                cluster.remove_chunkserver(step.name, lost=step.action is Do.REMOVE_LOST)
            case Do.CREATE_HEIR:
                self.heirs.create(place, step.name)
            case Do.START_HEIR:
                self.heirs.start(place)
            case Do.BRING_BACK:
                pod = ObjectMeta(name=place.name, namespace=release.namespace, uid=place.pod_uid)
                # Kubernetes answers with a Status, which the client fails to read as a Binding.
                with contextlib.suppress(ValueError), unless_gone():
                    release.api.create(Binding(ObjectReference(name=place.node), metadata=pod))
            case Do.APPOINT:
                self.record.appoint(place)
            case Do.ADMIT if self.seen.leader:
                self.metaservers.admit(self.seen.leader, place.ordinal, step.name)
            case Do.RESTART:
                _delete(release, place.name, [])
            case Do.DISCARD:
                discard(release, place)
            case Do.HAND_OVER:
                old, is_bound = self.heirs.hand_over(place)
                if old:
                    _delete(release, place.final_name, old)
                elif is_bound:
                    discard(release, place)
                    _log.info("moved", extra={"pod": place.final_name, "node": place.node})
