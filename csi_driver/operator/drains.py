"""Keeps one disruption budget for all servers, so that a drain is safe and comes to an end.

While the metaservers say that any one server may stop, the budget lets one Pod go. That eviction
chooses the node. From then on the budget is zero. The operator takes a turn for the other servers
of that cordoned node, and exempts them by a label. One budget for both kinds of server keeps two
drains from each taking what the other one needs. Blocks, and raises the Kubernetes client's errors.
"""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Callable, Mapping, Sequence, Set
from functools import partial

from lightkube.models.policy_v1 import PodDisruptionBudgetSpec
from lightkube.resources.core_v1 import ConfigMap, Pod
from lightkube.resources.policy_v1 import PodDisruptionBudget

from csi_driver.operator.catch_up import DRAIN, ROLLOUT, View, look
from csi_driver.operator.places import Place, places_of
from csi_driver.operator.release import (
    COMPONENT_LABEL,
    INSTANCE_LABEL,
    Release,
    controlled_by,
    unless_gone,
)
from curve_py.client.chunkservers.stops import end_turn, request_stop
from curve_py.client.core.calls import run
from curve_py.errors import ConflictError, CurveError
from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import MetaClient

MAY_STOP = "curve.storage/may-stop"
_log = logging.getLogger(__name__)

TakeTurn = Callable[[Set[str], Set[str]], bool]  # given a node's Pods, and all that have stopped


def exempt_pods(places: Sequence[Place], cordoned: Set[str], ask: TakeTurn | None) -> set[str]:
    """Those that have stopped, and those of one node. Without a leader, `ask` is None."""
    stopped = {place.name for place in places if not place.has_started}
    begun = {place.node for place in places if place.name in stopped}
    exempt = stopped & {place.name for place in places if place.node in cordoned}
    for node in sorted(cordoned, key=lambda node: (node not in begun, node)):
        pods = {place.name for place in places if place.node == node}
        if ask is None:  # only if this drain has taken the metaservers' majority
            is_safe = node in begun and all(p.is_ready for p in places if p.name not in pods)
        else:
            is_safe = bool(pods - stopped) and ask(pods, stopped)
        if is_safe:
            return exempt | pods
    return exempt


def _take_turn(client: MetaClient, view: View, pods: Set[str], stopped: Set[str]) -> None:
    """It begins no maintenance, which would hold up rebuilds while a node is only cordoned."""
    stopping, leaving = view.servers_in(pods), view.servers_in(stopped)
    run(client, request_stop(pb.STOP_NEED_MAJORITY, stopping, leaving=leaving, holder=DRAIN))


def _may_evict(client: MetaClient, view: View, pods: Set[str], stopped: Set[str]) -> bool:
    with contextlib.suppress(CurveError):
        if pods & stopped:  # a rollout would wait for a Pod that cannot return to this node
            run(client, end_turn(ROLLOUT))
        _take_turn(client, view, pods, stopped)
        return True
    return False


def _can_spare_any(client: MetaClient) -> bool:
    with contextlib.suppress(CurveError):
        run(client, request_stop(pb.STOP_NEED_ALL, holder=DRAIN, stays_open=True))
        return True
    return False


def update_budget(release: Release, name: str, spec: Mapping[str, object]) -> bool:
    """Returns whether the budget exists."""
    with unless_gone():
        found = release.api.get(PodDisruptionBudget, name, namespace=release.namespace)
        if any(getattr(found.spec, key) != value for key, value in spec.items()):
            patch = {"spec": spec}
            release.api.patch(PodDisruptionBudget, name, patch, namespace=release.namespace)
        return True
    return False


def create_budget(release: Release, name: str, owner: ConfigMap, spec: dict[str, object]) -> None:
    metadata = release.metadata(name)
    metadata.ownerReferences = [controlled_by(owner)]
    parsed = PodDisruptionBudgetSpec.from_dict(spec)
    assert isinstance(parsed, PodDisruptionBudgetSpec)
    release.api.create(PodDisruptionBudget(metadata=metadata, spec=parsed))


class Drains:
    def __init__(self, release: Release, name: str) -> None:
        """`name` is that of the budget, and of the chart's ConfigMap that owns it."""
        self._release, self._name = release, name

    def update(
        self, client: MetaClient, places: Sequence[Place], cordoned: Set[str], may_open: bool = True
    ) -> None:
        """Without `may_open`, servers can be evicted only from the `cordoned` nodes."""
        places = [place for place in places if place.pod or place.node in cordoned]
        try:
            view = look(client)
        except ConflictError:  # the leader knows too little yet
            self.hold(places)
            return
        except CurveError:
            self._set_budget(0)
            self._label(places, exempt_pods(places, cordoned, None))
            return
        exempt: set[str] = set()
        if (
            may_open
            and all(place.is_ready for place in places if place.pod)
            and _can_spare_any(client)
        ):
            self._label(places, exempt)
            self._set_budget(1)
        else:
            self._set_budget(0)
            exempt = exempt_pods(places, cordoned, partial(_may_evict, client, view))
            self._label(places, exempt)
        if not any(place.has_started and place.name in exempt for place in places):
            with contextlib.suppress(CurveError):
                run(client, end_turn(DRAIN))

    def hold(self, places: Sequence[Place]) -> None:
        """Allows no eviction of a running server until the next `update`."""
        self._set_budget(0)
        self._label([place for place in places if place.has_started], set())

    def take_turn(self, client: MetaClient, view: View, place: Place) -> None:
        """Returns if the operator itself may stop that server now. Raises CurveError."""
        claims = self._release.server_claims()
        self.hold(places_of(claims, self._release.pods()))
        places = places_of(claims, self._release.pods())  # an eviction may have come first
        run(client, end_turn(ROLLOUT))
        _take_turn(client, view, {place.name}, {p.name for p in places if not p.has_started})

    def _set_budget(self, unavailable_max: int) -> None:
        if update_budget(self._release, self._name, {"maxUnavailable": unavailable_max}):
            return
        if owner := self._release.find(ConfigMap, self._name):
            self._create_budget(owner, unavailable_max)

    def _create_budget(self, owner: ConfigMap, unavailable_max: int) -> None:
        release, servers = self._release, ["metaserver", "chunkserver"]
        selector = {
            "matchLabels": {INSTANCE_LABEL: release.name},
            "matchExpressions": [
                {"key": COMPONENT_LABEL, "operator": "In", "values": servers},
                {"key": MAY_STOP, "operator": "DoesNotExist"},
            ],
        }
        spec = {"maxUnavailable": unavailable_max, "selector": selector}
        create_budget(release, self._name, owner, spec)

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
