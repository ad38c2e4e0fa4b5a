"""The operator's loop: keyring, claims, replacements, drains, founding, rollout and security.

Each pass reads the state anew, so the operator can be stopped at any moment. It is not on the path
of any I/O, and a cluster that is formed and current runs without it. Its /readyz answers 200 once
all servers are of the current release and have caught up, and the keyring has no steps left, which
`helm upgrade --wait` waits for.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import httpx2
from lightkube.resources.core_v1 import PersistentVolumeClaim, Pod, Secret
from prometheus_client import CollectorRegistry

from csi_driver.operator import auto_stores, host_directories, managed_nodes, pruning
from csi_driver.operator.claim_growth import ClaimGrowth
from csi_driver.operator.declarations import Declarations, Entry
from csi_driver.operator.drains import Drains
from csi_driver.operator.failover import Failover
from csi_driver.operator.fitness import Plan
from csi_driver.operator.founding import HAS_LOG, Founding, ask_token, is_formed
from csi_driver.operator.hearing import report_findings
from csi_driver.operator.lost_pods import LostPods
from csi_driver.operator.node_checks import NodeChecks, forget_checks
from csi_driver.operator.nodes import Nodes
from csi_driver.operator.places import HANDS_OVER, Place, note_starts, places_of
from csi_driver.operator.plans import server_pods
from csi_driver.operator.predecessors import stop_predecessors
from csi_driver.operator.release import NotAppliedError, Release, ServerPod, pod_spec_of
from csi_driver.operator.replacing.duty import Outcome, Replacements
from csi_driver.operator.replacing.guards import Guards
from csi_driver.operator.replacing.heirs import Heirs
from csi_driver.operator.replacing.successors import Successors
from csi_driver.operator.rollout import RightOfWay, next_to_restart
from csi_driver.operator.security import Security, secret_items
from csi_driver.operator.uninstall_guard import create_uninstall_guard
from csi_driver.operator.unused_keys import delete_unused_keys
from csi_driver.operator.workloads import Workloads
from curve_py import supervisor
from curve_py.access.credential import Credential
from curve_py.client import Cluster
from curve_py.errors import ConflictError, CurveError
from curve_py.host_errors import explain
from curve_py.proto.health_pb2 import OperatorPlans
from curve_py.rules.health.findings import Finding
from curve_py.service.http import Health, HttpPort
from curve_py.service.meta_client import MetaClient

_BUSY_SECONDS = 1.0
_IDLE_SECONDS = 5.0
_SWEEP_SECONDS = 60.0
_RESTART_SECONDS = 300.0  # a server that is still down by then needs a person
_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class Settings:
    """The chart's arguments of the same names."""

    host_class: str
    host_directory: str
    claim_size: str  # empty where the chunkservers have host directories
    pod_name: str
    budget: str
    uninstall_guard: str  # empty if the chart has none
    node_failover: bool
    replace_pods: bool
    node_checks: str  # a Plan as JSON; empty if nodes are not checked
    accept_local_disks: bool
    replace_after_seconds: float | None  # None: only a person replaces nodes
    metaserver_ids: Sequence[str]
    auto_stores: Sequence[Mapping[str, Any]]  # the fields of AutoSet
    repositories: Sequence[Entry]
    policies: Sequence[Entry]


class Operator:
    def __init__(
        self,
        release: Release,
        founding: Founding,
        security: Security,
        metaservers: Sequence[str],
        settings: Settings,
    ) -> None:
        self._release = release
        self._founding = founding
        self._metaservers = metaservers
        self._settings = settings
        self._nodes = Nodes(release.api)
        self._drains = Drains(release, settings.budget)
        self._growth = ClaimGrowth(release, settings.claim_size)
        self._security = security
        plan = Plan.parse(settings.node_checks) if settings.node_checks else None
        self._checks = NodeChecks(release, plan, settings.pod_name) if plan else None
        self._client: MetaClient | None = None
        self._replacements: Replacements | None = None
        self._declarations: Declarations | None = None
        self._failover: Failover | None = None
        self._replacing = Outcome()
        self._restarted: dict[str, float] = {}  # when the rollout deleted its latest Pods
        self._is_rolling = False
        self._right_of_way = RightOfWay()
        self._sweep_due = 0.0
        self._lacks_guard = bool(settings.uninstall_guard)
        self._is_complete = False
        self._state = Health(False, "The operator is starting.")

    async def run(self, http_listen: str, stop: asyncio.Event) -> None:
        http = HttpPort(CollectorRegistry(), lambda: Health(True, "running"), lambda: self._state)
        await http.start(http_listen)
        self._nodes.start()
        try:
            while not stop.is_set():
                state = await asyncio.to_thread(self._try_pass)
                if state != self._state:
                    _log.info(state.text)
                self._state = state
                await supervisor.wait_for(stop, _IDLE_SECONDS if state.ok else _BUSY_SECONDS)
        finally:
            await http.close()

    def _try_pass(self) -> Health:
        try:
            return self._pass()
        except ConflictError as waiting:
            problem = f"Waiting: {waiting}"
        except NotAppliedError:
            problem = "Waiting: The StatefulSets are not those of this revision of the release."
        except (CurveError, OSError) as error:
            problem = str(explain(error))
        except httpx2.HTTPError as error:
            problem = f"A call of the Kubernetes API failed: {error}"
        return Health(False, problem)

    def _pass(self) -> Health:
        claims, all_pods = self._release.server_claims(), self._release.pods()
        if self._is_replaced(all_pods):
            return Health(False, "Another operator has taken over.")
        if stop_predecessors(self._release, all_pods, self._settings.pod_name):
            return Health(False, "Waiting: The operator of the previous revision stops.")
        if self._lacks_guard:
            names = self._settings.uninstall_guard, self._settings.budget
            self._lacks_guard = not create_uninstall_guard(self._release, *names)
        keyring = self._security.publish()
        pruning.protect(self._release, claims)
        if self._client is None:
            pruning.protect_earlier(self._security)
            cluster = Cluster(self._metaservers, Credential(keyring))
            client = self._client = cluster.client
            ids, after_seconds = self._settings.metaserver_ids, self._settings.replace_after_seconds
            successors = Successors(self._release, cluster, self._founding.record_name, ids)
            guards = Guards(self._release, self._settings.budget)
            self._replacements = Replacements(successors, self._drains, guards, after_seconds)
            declared = self._settings.repositories, self._settings.policies
            apart = Cluster(self._metaservers, client.credential)
            self._declarations = Declarations(apart, self._read_secret, *declared)
            workloads = Workloads(self._release.api, self._founding.driver_name)
            if self._settings.node_failover:
                own = MetaClient(self._metaservers, client.credential)
                self._failover = Failover(workloads, self._nodes, own)
                self._failover.start()
            if self._settings.replace_pods:
                LostPods(workloads, MetaClient(self._metaservers, client.credential)).start()
        if keyring != self._client.credential.held():
            self._client.credential.update(keyring)
        places = places_of(claims, all_pods)
        if not self._tend_claims(self._client, claims, places, all_pods):
            return Health(False, "Waiting: The stores of the earlier installation return.")
        growing = self._growth.tend(places) if self._settings.claim_size else []
        pods = self._release.server_pods()  # anew, since a restart must not rest on old news
        metaservers = [pod for pod in pods if pod.component == "metaserver"]
        outdated = [pod for pod in pods if pod.is_outdated]
        self._is_rolling = bool(outdated)
        if not self._founding.settle(metaservers, claims, lambda: self._check_disks(places)):
            # Until a metaserver has a log, it serves nothing that a restart could interrupt.
            self._restart([pod for pod in outdated if not pod.is_running or _is_empty(pod)])
            return Health(False, "Waiting: The cluster forms when all metaservers have started.")
        if self._replacing.moving:
            return Health(False, f"Waiting: {' '.join(self._replacing.moving)}")
        vacant = {place.name for place in places if place.is_vacant}
        serving = [pod for pod in pods if pod.is_outdated or pod.name not in vacant]
        if outdated or not self._is_complete:
            self._is_complete = False
            self._right_of_way.wait()
            if chosen := next_to_restart(serving, self._client):
                self._right_of_way.give(chosen, self._replacing.evicting, self._client)
                if any(pod.is_running for pod in chosen):
                    self._drains.hold(places_of(claims, self._release.pods()))
                    if self._release.server_pods() != pods:  # an eviction has come first
                        return Health(False, "Waiting: The servers' Pods have changed.")
                self._restart(chosen)
                self._restarted = {pod.name: time.monotonic() for pod in chosen}
                return Health(False, f"Restarted {', '.join(pod.name for pod in chosen)}.")
            self._is_complete, self._restarted = True, {}
        self._sweep(self._client, claims, has_keys=bool(keyring.trusted))
        if remaining := self._security.advance(self._client):
            return Health(False, remaining)
        if growing:
            return Health(False, f"Waiting: The claim of {growing[0]} is growing; see its events.")
        return Health(True, "All servers are of the current release.")

    def _is_replaced(self, pods: Sequence[Pod]) -> bool:
        """Kubernetes starts a successor without waiting for a Pod on a silent node."""
        return not any(
            each and each.name == self._settings.pod_name and not each.deletionTimestamp
            for each in (pod.metadata for pod in pods)
        )

    def _tend_claims(
        self,
        client: MetaClient,
        claims: Sequence[PersistentVolumeClaim],
        places: Sequence[Place],
        pods: Sequence[Pod],
    ) -> bool:
        """Returns whether all stores that an earlier installation has left are in use again."""
        release, settings, nodes = self._release, self._settings, self._nodes.states
        if nodes is None:
            raise ConflictError("The Nodes have not been listed yet.")
        record, sets = self._founding.record(), release.statefulsets()
        kept = {} if is_formed(record) else host_directories.kept_volumes(release)
        earlier = host_directories.earlier_volumes(kept, claims)
        if record is None:
            self._founding.recall_successors(earlier.values(), claims)
        new = host_directories.take_back(release, earlier, claims)
        # The volume of an heir is on its way to these Pods, so they must not begin empty.
        inheriting = {place.final_name for place in places if HANDS_OVER in place.notes}
        waiting = [place.claim for place in places if place.final_name in inheriting]
        new = [claim for claim in new if claim not in waiting]
        if self._checks:
            nodes = self._checks.tend(nodes, places, pods)
            new = self._checks.admitted(new)
        else:
            forget_checks(release, self._founding.driver_name, nodes)
        if settings.host_directory:
            host_directories.provision(release, new, settings.host_class, settings.host_directory)
        note_starts(release, [place for place in places if place.final_name not in inheriting])
        have_returned = [
            auto.name in sets
            and auto_stores.tend(
                release, auto, pod_spec_of(sets[auto.name]), nodes, places, auto.ordinals(kept)
            )
            for auto in (auto_stores.AutoSet(**fields) for fields in settings.auto_stores)
        ]
        if is_formed(record) and self._replacements and self._declarations:
            heirs = Heirs(release, sets, nodes, settings.budget)
            in_use = [place for place in places if not place.is_vacant]
            expects_node = bool(self._checks and self._checks.has_newcomer)
            self._replacing = self._replacements.tend(in_use, pods, heirs, expects_node)
            findings = [*self._replacing.findings, *self._node_findings(places)]
            plans = self._plans(in_use, (record and record.data) or {})
            report_findings(client, findings + self._declarations.tend(), plans)
        return all(have_returned)

    def _plans(self, places: Sequence[Place], successors: Mapping[str, str]) -> OperatorPlans:
        ids = {
            ordinal: (each, successors.get(each, each))
            for ordinal, each in enumerate(self._settings.metaserver_ids)
        }
        since = time.monotonic() - _RESTART_SECONDS
        restarted = {name for name, at in self._restarted.items() if at > since}
        return OperatorPlans(
            pods=server_pods(places, ids, self._replacing, restarted),
            rollout=f"restarts the servers in turn. {self._state.text}" if self._is_rolling else "",
            failovers=self._failover.plans if self._failover else {},
        )

    def _read_secret(self, name: str) -> dict[str, str] | None:
        found = self._release.find(Secret, name)
        return secret_items(found) if found else None

    def _check_disks(self, places: Sequence[Place]) -> None:
        if not self._settings.accept_local_disks:
            managed_nodes.refuse_places(self._release, self._nodes.states or {}, places)

    def _node_findings(self, places: Sequence[Place]) -> list[Finding]:
        nodes = self._nodes.states or {}
        found = [] if self._settings.accept_local_disks else managed_nodes.findings(nodes, places)
        return found + (self._checks.findings(nodes) if self._checks else [])

    def _sweep(
        self, client: MetaClient, claims: Sequence[PersistentVolumeClaim], has_keys: bool
    ) -> None:
        if time.monotonic() < self._sweep_due:
            return
        if nodes := self._nodes.states:
            host_directories.forget_replaced(self._release, claims, nodes)
        try:
            if has_keys:
                delete_unused_keys(self._release, client)
        except CurveError as error:
            _log.warning("unused keys stay for now", extra={"error": error.message})
        self._sweep_due = time.monotonic() + _SWEEP_SECONDS

    def _restart(self, pods: Sequence[ServerPod]) -> None:
        for pod in pods:
            self._release.api.delete(Pod, pod.name, namespace=self._release.namespace)


def _is_empty(pod: ServerPod) -> bool:
    """Whether the Pod is a metaserver that waits for the cluster to form."""
    return pod.component == "metaserver" and ask_token(pod.ip) not in (None, HAS_LOG)
