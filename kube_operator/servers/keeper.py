"""One pass over the servers: it reads the snapshot, plans, executes, and says where things stand.

Blocks, and raises CurveError and the Kubernetes client's errors. One thread.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from curve_py.base import clock
from curve_py.base.types import uuid_text
from curve_py.errors import ConflictError, CurveError
from curve_py.proto import health_pb2 as pb
from curve_py.rules.health.findings import Finding
from curve_py.rules.stopping import stragglers
from kube_operator.admission import Admission, pod_refused
from kube_operator.founding import HAS_LOG, Record, ask_token
from kube_operator.missing_pods import refused_workloads
from kube_operator.node_life import Life, NodeState, life_of
from kube_operator.places import GROWTH, STORE, Place, places_of
from kube_operator.release import Release
from kube_operator.servers import leader
from kube_operator.servers.evictions import Evictions
from kube_operator.servers.executor import Executor
from kube_operator.servers.heirs import Heirs
from kube_operator.servers.idle_pods import IdlePods, guarded_nodes
from kube_operator.servers.plan import ROLLOUT, Plan
from kube_operator.servers.planner import make_plan
from kube_operator.servers.progress import STALL_SECONDS
from kube_operator.servers.rollout import outdated_places
from kube_operator.servers.snapshot import Fate, Snapshot


@dataclass(slots=True)
class Keeper:
    release: Release
    metaservers: leader.Metaservers
    record: Record
    budget: str
    replace_after_seconds: float | None
    present_nodes: Callable[[], Mapping[str, NodeState]]  # raises if this operator may not act
    guard_resources: Mapping[str, Any] | None = None
    seen: Snapshot = field(default_factory=lambda: Snapshot((), {}, {}))
    plan: Plan = field(default_factory=Plan)
    _refusals: Mapping[str, CurveError] = field(default_factory=dict)
    _restarted: Mapping[str, float] = field(default_factory=dict)  # the rollout's latest Pods
    _is_rolled_out: bool = False
    # Sentences by workload: why a Pod is missing, and why a server could not return after a stop.
    _missing: Mapping[str, str] = field(default_factory=dict)
    _held: Mapping[str, str] = field(default_factory=dict)

    def tend(self, nodes: Mapping[str, NodeState], *, is_formed: bool, expects_node: bool) -> str:
        """Returns what the operator's readiness still waits for, or nothing."""
        waiting = self._plan_and_execute(nodes, is_formed, expects_node)
        self._missing = refused_workloads(self.release)
        return " ".join([waiting, *self._missing.values()]) if waiting else ""

    def refused_pods(self) -> list[Finding]:
        return [pod_refused(name, text) for name, text in {**self._held, **self._missing}.items()]

    def _plan_and_execute(
        self, nodes: Mapping[str, NodeState], is_formed: bool, expects_node: bool
    ) -> str:
        seen = replace(self._observe(nodes, is_formed), expects_node=expects_node)
        self.seen, self.plan = seen, make_plan(seen, self.plan.since, clock.monotonic())
        idle_pods = IdlePods(self.release, self.budget, seen, self.guard_resources)
        refused = idle_pods.keep_guards(self.plan.guards)
        idle_pods.keep_placeholders(self.plan.homeless)
        executor = Executor(
            self.release,
            self.metaservers,
            self.record,
            Heirs(self.release, seen, self.budget),
            Evictions(self.release, self.budget, seen.places),
            Admission(self.release),
            seen,
            self.present_nodes,
            {node: ConflictError(f"{error}.") for node, error in refused.items()},
        )
        self._refusals, self._held = executor.refusals, executor.held
        executor.execute(self.plan)
        if self._is_rolled_out and (not seen.is_applied or outdated_places(seen)):
            self._is_rolled_out = False
        for stop in executor.stopped:
            if stop.subject == ROLLOUT:
                self._restarted = {place.name: clock.monotonic() for place in stop.freed}
                return f"Restarted {', '.join(self._restarted)}."
        if self.plan.moving or (self.plan.rollout and not self._is_rolled_out):
            return f"Waiting: {self._refusals.get(ROLLOUT, self.plan.rollout)}"
        try:
            if not self._is_rolled_out:
                self.metaservers.check_caught_up()
        except CurveError as waiting:
            return f"Waiting: {waiting}"
        self._is_rolled_out, self._restarted = True, {}
        return ""

    def _observe(self, nodes: Mapping[str, NodeState], is_formed: bool) -> Snapshot:
        claims, pods = self.release.server_claims(), self.release.pods()
        places, sets, now = places_of(claims, pods), self.release.statefulsets(), clock.now()
        names = {place.node for place in places if place.node}
        silent = sorted(name for name in names if life_of(name, nodes, None, now) is Life.SILENT)
        heard = self.metaservers.hear(silent) if is_formed else {}
        seen = Snapshot(
            [place for place in places if not place.is_vacant],
            nodes,
            {name: life_of(name, nodes, heard.get(name), now) for name in names},
            sets,
            now,
            pods,
            vacant=[place for place in places if place.is_vacant],
            is_applied=self.release.are_applied(sets.values()),
            is_formed=is_formed,
            without_log=set() if is_formed else {p.name for p in places if _has_no_log(p)},
            metaserver_count=len(self.metaservers.addresses),
            successors=self.record.successors(),
            guarded=guarded_nodes(pods),
            replace_after_seconds=self.replace_after_seconds,
            replica_counts=self.seen.replica_counts,
            unsure={name for name, is_heard in heard.items() if is_heard is None},
            refusals=self._refusals,
        )
        with contextlib.suppress(CurveError):
            return self._with_leader(seen) if is_formed else seen
        return seen

    def _with_leader(self, seen: Snapshot) -> Snapshot:
        found = self.metaservers.look()
        seen = replace(seen, leader=found, replica_counts=found.replica_counts)
        leaving = {p.node for p in seen.places if p.heir_of or seen.fate_of(p, True) is Fate.LEAVES}
        only_copies = {node for node in leaving if self.metaservers.has_only_copy(found, node)}
        copysets: dict[str, set[int]] = {}
        behind: set[str] = set()
        if found.is_informed and any(not each.is_metaserver for each in outdated_places(seen)):
            evidence = self.metaservers.evidence()
            behind = {uuid_text(each) for each in stragglers(evidence) if isinstance(each, bytes)}
            for copyset_id, voters in evidence.voters:
                for store_id in voters:
                    copysets.setdefault(uuid_text(store_id), set()).add(copyset_id)
        return replace(seen, only_copies=only_copies, copysets=copysets, stragglers=behind)

    def server_pods(self) -> list[pb.ServerPod]:
        """For `curve health`. Each text continues "Wait for the operator, which", and promises
        only what this operator is going to do.
        """
        pods, ids = [], self.record.metaserver_ids
        for place in self.seen.places:
            pod = pb.ServerPod(
                name=place.name,
                node=place.node,
                replacement=self.plan.intentions.get(place.name, ""),
                is_lost=place.name in self.plan.lost,
            )
            if place.is_metaserver:
                for given in ids[place.ordinal : place.ordinal + 1]:
                    pod.server_ids.extend([given, self.seen.successors.get(place.ordinal, given)])
            elif STORE in place.notes:
                pod.server_ids.append(place.notes[STORE])
            at = self._restarted.get(place.name)
            if at and clock.monotonic() < at + STALL_SECONDS:  # later it needs a person
                pod.restart = "has restarted this server in its turn, and goes on once it is up"
            if not place.pod and (cause := self._missing.get(place.set_name)):
                pod.restart = f"waits until `pod_refused` is resolved. {cause}"
            if GROWTH in place.pod_notes:
                pod.growth = "restarts this chunkserver in its turn, once its claim has grown"
            pods.append(pod)
        return pods


def _has_no_log(place: Place) -> bool:
    return bool(place.is_metaserver and place.ip) and ask_token(place.ip) not in (None, HAS_LOG)
