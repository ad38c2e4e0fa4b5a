"""The operator's loop: keyring, claims, founding, the servers' plan, and security.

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
from functools import partial
from typing import Any

import httpx2
from lightkube.resources.apps_v1 import StatefulSet
from lightkube.resources.core_v1 import PersistentVolumeClaim, Secret
from prometheus_client import CollectorRegistry

from curve_py.access.credential import Credential
from curve_py.base import supervisor
from curve_py.base.host_errors import explain
from curve_py.client import Cluster
from curve_py.errors import ConflictError, CurveError
from curve_py.proto.health_pb2 import OperatorPlans
from curve_py.service.http import Health, HttpPort
from curve_py.service.meta_client import MetaClient
from kube_operator import auto_stores, host_directories, managed_nodes
from kube_operator.claim_growth import ClaimGrowth
from kube_operator.declarations import Declarations, Entry
from kube_operator.failover import Failover
from kube_operator.fitness import Plan
from kube_operator.founding import Founding, is_formed
from kube_operator.hearing import report_findings
from kube_operator.lease import OperatorLease
from kube_operator.lost_pods import LostPods
from kube_operator.node_checks import NodeChecks, forget_checks
from kube_operator.node_life import NodeState
from kube_operator.nodes import Nodes
from kube_operator.outage import explained
from kube_operator.places import Phase, Place, note_starts, places_of
from kube_operator.predecessors import stop_predecessors
from kube_operator.release import Release, pod_names, pod_spec_of
from kube_operator.security import Security, secret_items
from kube_operator.servers.keeper import Keeper
from kube_operator.servers.leader import Metaservers
from kube_operator.servers.rollout import NOT_APPLIED, outdated_places
from kube_operator.telling import Teller
from kube_operator.unheard_nodes import unheard_findings
from kube_operator.uninstall_guard import create_uninstall_guard
from kube_operator.unused_keys import delete_unused_keys
from kube_operator.workloads import Workloads

_BUSY_SECONDS = 1.0
_IDLE_SECONDS = 5.0
_SWEEP_SECONDS = 60.0
_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class Settings:
    """The chart's arguments of the same names."""

    host_class: str
    host_directory: str
    claim_size: str  # empty where the chunkservers have host directories
    pod_name: str
    budget: str
    guard_resources: Mapping[str, Any] | None
    uninstall_guard: str  # empty if the chart has none
    node_failover: bool
    replace_pods: bool
    node_checks: str  # a Plan as JSON; empty if nodes are not checked
    accept_local_disks: bool
    replace_after_seconds: float | None  # None: only a person replaces nodes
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
        self._lease = OperatorLease(release, settings.budget, settings.pod_name)
        self._growth = ClaimGrowth(release, settings.claim_size)
        self._security = security
        self._teller = Teller(release, settings.pod_name)
        plan = Plan.parse(settings.node_checks) if settings.node_checks else None
        self._checks = NodeChecks(release, plan, settings.pod_name) if plan else None
        self._duties: tuple[Keeper, Declarations] | None = None
        self._failover: Failover | None = None
        self._sweep_due = 0.0
        self._lacks_guard = bool(settings.uninstall_guard)
        self._state = Health(False, "The operator is starting.")

    async def run(self, http_listen: str, stop: asyncio.Event) -> None:
        http = HttpPort(CollectorRegistry(), lambda: Health(True, "running"), lambda: self._state)
        await http.start(http_listen)
        self._nodes.start()
        on_loss = partial(asyncio.get_running_loop().call_soon_threadsafe, stop.set)
        supervisor.keep_in_thread("lease", self._lease.keep, on_loss)
        try:
            while not stop.is_set():
                state = await asyncio.to_thread(self._try_pass)
                if state != self._state:
                    _log.info(state.text)
                self._state = state
                await supervisor.wait_for(stop, _IDLE_SECONDS if state.ok else _BUSY_SECONDS)
            await asyncio.to_thread(self._lease.release)
        finally:
            await http.close()

    def _try_pass(self) -> Health:
        try:
            return self._pass()
        except ConflictError as waiting:
            problem = f"Waiting: {waiting}"
        except (CurveError, OSError) as error:
            problem = str(explain(error))
        except httpx2.HTTPError as error:
            problem = f"A call of the Kubernetes API failed: {error}"
        return Health(False, problem)

    def _pass(self) -> Health:
        release, settings = self._release, self._settings
        claims, pods = release.server_claims(), release.pods()
        if stop_predecessors(release, pods, settings.pod_name):
            raise ConflictError("The operator of the previous revision stops.")
        self._lease.check()
        if self._lacks_guard:
            names = settings.uninstall_guard, settings.budget
            self._lacks_guard = not create_uninstall_guard(release, *names)
        keyring = self._security.publish()
        release.protect(claims)
        keeper, declarations = self._duties = self._duties or self._begin(Credential(keyring))
        client = keeper.metaservers.cluster.client
        if keyring != client.credential.held():
            client.credential.update(keyring)
        places, sets = places_of(claims, pods), release.statefulsets()
        nodes = self._present_nodes()
        if self._checks:
            nodes = self._checks.tend(nodes, places, pods)
        else:
            forget_checks(release, self._founding.driver_name, nodes)
        if not self._tend_claims(claims, places, nodes, sets):
            raise ConflictError("The stores of the earlier installation return.")
        growing = self._growth.tend(places) if settings.claim_size else []
        formed = self._form(claims, places, sets)
        expects_node = bool(self._checks and self._checks.has_newcomer)
        waiting = keeper.tend(nodes, is_formed=formed, expects_node=expects_node)
        if formed:
            self._report(keeper, declarations, places)
        if waiting:
            return Health(False, waiting)
        self._sweep(client, claims, has_keys=bool(keyring.trusted))
        if remaining := self._security.advance(client):
            return Health(False, remaining)
        if growing:
            raise ConflictError(f"The claim of {growing[0]} is growing; see its events.")
        return Health(True, "All servers are of the current release.")

    def _begin(self, credential: Credential) -> tuple[Keeper, Declarations]:
        """Creates the duties that need the keyring."""
        release, settings, addresses = self._release, self._settings, self._metaservers
        workloads = Workloads(release.api, self._founding.driver_name)
        if settings.node_failover:
            self._failover = Failover(workloads, self._nodes, MetaClient(addresses, credential))
            self._failover.start()
        if settings.replace_pods:
            LostPods(workloads, MetaClient(addresses, credential)).start()
        keeper = Keeper(
            release,
            Metaservers(Cluster(addresses, credential), addresses),
            self._founding.record,
            settings.budget,
            settings.replace_after_seconds,
            self._present_nodes,
            settings.guard_resources,
        )
        declared = settings.repositories, settings.policies
        return keeper, Declarations(Cluster(addresses, credential), self._read_secret, *declared)

    def _present_nodes(self) -> Mapping[str, NodeState]:
        self._lease.check()
        if (nodes := self._nodes.states) is None:
            raise ConflictError("The Nodes have not been listed yet.")
        return nodes

    def _tend_claims(
        self,
        claims: Sequence[PersistentVolumeClaim],
        places: Sequence[Place],
        nodes: Mapping[str, NodeState],
        sets: Mapping[str, StatefulSet],
    ) -> bool:
        """Returns whether all stores that an earlier installation has left are in use again."""
        release, settings = self._release, self._settings
        record = self._founding.record.read()
        kept = {} if is_formed(record) else host_directories.kept_volumes(release)
        earlier = host_directories.earlier_volumes(kept, claims)
        if record is None:
            self._founding.recall_successors(earlier.values(), claims)
        new = host_directories.take_back(release, earlier, claims)
        # The volume of an heir is on its way to these Pods, so they must not begin empty.
        inheriting = {place.final_name for place in places if place.phase is Phase.HANDING_OVER}
        waiting = [place.claim for place in places if place.final_name in inheriting]
        new = [claim for claim in new if claim not in waiting]
        if self._checks:
            new = self._checks.admitted(new)
        if settings.host_directory:
            host_directories.provision(release, new, settings.host_class, settings.host_directory)
        note_starts(release, [place for place in places if place.final_name not in inheriting])
        have_all_returned = True
        for fields in settings.auto_stores:
            auto = auto_stores.AutoSet(**fields)
            if auto.name not in sets:
                have_all_returned = False
                continue
            spec = pod_spec_of(sets[auto.name])
            if not auto_stores.tend(release, auto, spec, nodes, places, auto.ordinals(kept)):
                have_all_returned = False
        return have_all_returned

    def _form(
        self,
        claims: Sequence[PersistentVolumeClaim],
        places: Sequence[Place],
        sets: Mapping[str, StatefulSet],
    ) -> bool:
        """Returns whether the cluster is formed."""
        if not (
            self._release.are_applied(sets.values()) or is_formed(self._founding.record.read())
        ):
            raise ConflictError(NOT_APPLIED)
        ips = {place.name: place.ip for place in places}
        metaservers = {name: ips.get(name, "") for name in pod_names(sets.values(), "metaserver")}
        return self._founding.settle(metaservers, claims, lambda: self._check_disks(places))

    def _report(self, keeper: Keeper, declarations: Declarations, places: Sequence[Place]) -> None:
        nodes = self._nodes.states or {}
        findings = [*keeper.plan.findings, *keeper.refused_pods(), *declarations.tend()]
        if not self._settings.accept_local_disks:
            findings += managed_nodes.findings(nodes, places)
        findings += self._checks.findings(nodes) if self._checks else []
        rollout = f"restarts the servers in turn. {self._state.text}"
        plans = OperatorPlans(
            pods=keeper.server_pods(),
            rollout=rollout if outdated_places(keeper.seen) else "",
            failovers=self._failover.plans if self._failover else {},
        )
        client, seen = keeper.metaservers.cluster.client, keeper.seen
        if seen.leader:
            findings += unheard_findings(client, seen, self._founding.driver_name)
        report_findings(client, findings, plans)
        if not seen.leader:
            findings = explained(seen, findings, plans.pods, self._release.namespace)
        self._teller.tell(findings, seen.pods, has_leader=bool(seen.leader))

    def _read_secret(self, name: str) -> dict[str, str] | None:
        found = self._release.find(Secret, name)
        return secret_items(found) if found else None

    def _check_disks(self, places: Sequence[Place]) -> None:
        if not self._settings.accept_local_disks:
            managed_nodes.refuse_places(self._release, self._nodes.states or {}, places)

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
