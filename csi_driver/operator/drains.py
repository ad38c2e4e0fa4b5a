"""Keeps one disruption budget for all servers, so that a drain is safe and comes to an end.

While every replica is healthy, the budget lets one Pod go. That eviction chooses the node. From
then on the budget is zero, and the operator exempts the other servers of a cordoned node by a
label, if no Raft group needs them. One budget for both kinds of server keeps two drains from each
taking what the other one needs. Blocks, and raises the Kubernetes client's errors.
"""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Iterator, Sequence, Set
from dataclasses import dataclass

from lightkube.resources.core_v1 import ConfigMap, Pod
from lightkube.resources.policy_v1 import PodDisruptionBudget

from csi_driver.operator.catch_up import all_copysets, can_vote
from csi_driver.operator.places import Place
from csi_driver.operator.release import COMPONENT_LABEL, INSTANCE_LABEL, Release, unless_gone
from curve_py.errors import CurveError
from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import MetaClient

MAY_STOP = "curve.storage/may-stop"
_LAG_ENTRIES_MAX = 1024
_CALL_SECONDS = 5.0
_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class Group:
    """A copyset, or the metaservers."""

    size: int
    voting: frozenset[str]  # the Pods of its replicas that are up and vote
    healthy: frozenset[str]  # those of them that keep up, and are not in maintenance


def may_stop(groups: Set[Group], pods: Set[str], stopping: Set[str]) -> bool:
    """Whether these Pods of one node can stop in addition to those in `stopping`.

    A group whose majority is on that node can never spare them, so it only has to be whole
    elsewhere. Its owner has accepted that its I/O waits for a single node.
    """
    for group in groups:
        here, remaining = len(group.voting & pods), len(group.healthy - pods - stopping)
        if here and 2 * remaining <= group.size and remaining + here < group.size:
            return False
    return True


def exempt_pods(places: Sequence[Place], cordoned: Set[str], groups: Set[Group] | None) -> set[str]:
    """`groups` is None if the metaservers have no leader."""
    stopped = {place.name for place in places if not place.has_started}
    begun = {place.node for place in places if place.name in stopped}
    exempt: set[str] = set()
    for node in sorted(cordoned, key=lambda node: (node not in begun, node)):
        pods = {place.name for place in places if place.node == node}
        if groups is None:  # only if this drain has taken the metaservers' majority
            is_safe = node in begun and all(p.is_ready for p in places if p.name not in pods)
        else:
            is_safe = may_stop(groups, pods, exempt | (stopped - pods))
        exempt |= pods if is_safe else pods & stopped
    return exempt


class Drains:
    def __init__(self, release: Release, name: str, metaservers: Sequence[str]) -> None:
        """`name` is that of the budget, and of the chart's ConfigMap that owns it."""
        self._release, self._name, self._metaservers = release, name, metaservers

    def update(self, client: MetaClient, places: Sequence[Place], cordoned: Set[str]) -> None:
        places = [place for place in places if place.pod or place.node in cordoned]
        groups: set[Group] | None = None
        is_whole = False
        with contextlib.suppress(CurveError):
            status = client.call("GetClusterStatus", pb.GetClusterStatusRequest(), _CALL_SECONDS)
            metaservers = self._metaserver_group(client)
            is_whole = (
                len(metaservers.healthy) == metaservers.size
                and not status.copysets_degraded
                and not any(each.maintenance_until_ms for each in status.chunkservers)
                and all(place.is_ready for place in places if place.pod)
            )
            if cordoned and not is_whole:
                groups = {metaservers, *_copyset_groups(client, status)}
        self._set_budget(1 if is_whole else 0)
        self._label(places, set() if is_whole else exempt_pods(places, cordoned, groups))

    def _metaserver_group(self, client: MetaClient) -> Group:
        healthy = set()
        for address in self._metaservers:
            with contextlib.suppress(CurveError):
                node = client.ask(address, "GetNodeStatus", pb.GetNodeStatusRequest())
                if (
                    node.role in (pb.NODE_ROLE_FOLLOWER, pb.NODE_ROLE_LEADER)
                    and node.leader_node_id
                ):
                    healthy.add(node.hostname)
        return Group(len(self._metaservers), frozenset(healthy), frozenset(healthy))

    def _set_budget(self, unavailable_max: int) -> None:
        api, namespace = self._release.api, self._release.namespace
        with unless_gone():
            found = api.get(PodDisruptionBudget, self._name, namespace=namespace)
            if found.spec and found.spec.maxUnavailable != unavailable_max:
                patch = {"spec": {"maxUnavailable": unavailable_max}}
                api.patch(PodDisruptionBudget, self._name, patch, namespace=namespace)
            return
        if owner := self._release.find(ConfigMap, self._name):
            self._create_budget(owner, unavailable_max)

    def _create_budget(self, owner: ConfigMap, unavailable_max: int) -> None:
        assert owner.metadata
        release, servers = self._release, ["metaserver", "chunkserver"]
        # No Pod with two budgets can be evicted, and `kubectl apply` leaves those of 0.2.0.
        for server in servers:
            with unless_gone():
                older = self._name.removesuffix("servers") + server
                release.api.delete(PodDisruptionBudget, older, namespace=release.namespace)
        reference = {"apiVersion": "v1", "kind": "ConfigMap", "name": self._name}
        budget = PodDisruptionBudget.from_dict(
            {
                "metadata": {
                    "name": self._name,
                    "namespace": release.namespace,
                    "labels": release.labels,
                    "ownerReferences": [{**reference, "uid": owner.metadata.uid}],
                },
                "spec": {
                    "maxUnavailable": unavailable_max,
                    "selector": {
                        "matchLabels": {INSTANCE_LABEL: release.name},
                        "matchExpressions": [
                            {"key": COMPONENT_LABEL, "operator": "In", "values": servers},
                            {"key": MAY_STOP, "operator": "DoesNotExist"},
                        ],
                    },
                },
            }
        )
        assert isinstance(budget, PodDisruptionBudget)
        release.api.create(budget)

    def _label(self, places: Sequence[Place], exempt: Set[str]) -> None:
        """Exemptions end before others begin."""
        for place in sorted(places, key=lambda place: place.name in exempt):
            found = place.pod.metadata if place.pod else None
            is_exempt = place.name in exempt
            if found and is_exempt != (MAY_STOP in (found.labels or {})):
                labels = {MAY_STOP: "true" if is_exempt else None}
                patch = {"metadata": {"uid": found.uid, "labels": labels}}
                with unless_gone():
                    self._release.api.patch(Pod, place.name, patch, namespace=found.namespace)
                if is_exempt:
                    _log.info("may be evicted", extra={"pod": place.name, "node": place.node})


def _copyset_groups(client: MetaClient, status: pb.ClusterStatus) -> Iterator[Group]:
    pods = {
        each.store_id: each.hostname
        for each in status.chunkservers
        if each.state == pb.CHUNKSERVER_STATE_UP
    }
    resting = {each.store_id for each in status.chunkservers if each.maintenance_until_ms}
    for copyset in all_copysets(client, status):
        leader = next((r for r in copyset.replicas if r.store_id == copyset.leader_store_id), None)
        peers = leader.report.peers if leader else ()
        doubted = resting | {peer.store_id for peer in peers if peer.syncing or not peer.active}
        doubted |= {r.store_id for r in copyset.replicas if r.lag_entries > _LAG_ENTRIES_MAX}
        voting = {r.store_id: pods[r.store_id] for r in copyset.replicas if can_vote(r, pods)}
        healthy = (pod for store_id, pod in voting.items() if store_id not in doubted)
        yield Group(len(copyset.replicas), frozenset(voting.values()), frozenset(healthy))
