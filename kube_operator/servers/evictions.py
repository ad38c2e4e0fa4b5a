"""The disruption budget of all servers, and the exemptions from it.

While the metaservers say that any one server may stop, the budget lets one Pod go. That eviction
chooses the node. From then on the budget is zero, and the other servers of that node are exempted
by a label. One budget for both kinds of server keeps two drains from each taking what the other
one needs. Blocks, and raises the Kubernetes client's errors.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping, Sequence, Set

from lightkube.models.policy_v1 import PodDisruptionBudgetSpec
from lightkube.resources.policy_v1 import PodDisruptionBudget

from kube_operator.places import MAY_STOP, Place
from kube_operator.release import COMPONENT_LABEL, INSTANCE_LABEL, SERVERS, Release

_log = logging.getLogger(__name__)


def keep_budget(
    release: Release, name: str, owner_name: str, spec: Mapping[str, int], selector: object
) -> None:
    if found := release.find(PodDisruptionBudget, name):
        if any(getattr(found.spec, key) != value for key, value in spec.items()):
            release.patch(PodDisruptionBudget, name, {"spec": spec})
    elif metadata := release.owned(name, owner_name):
        parsed = PodDisruptionBudgetSpec.from_dict({**spec, "selector": selector})
        assert isinstance(parsed, PodDisruptionBudgetSpec)
        release.api.create(PodDisruptionBudget(metadata=metadata, spec=parsed))


class Evictions:
    """For one pass."""

    def __init__(self, release: Release, name: str, places: Sequence[Place]) -> None:
        """`name` is that of the budget, and of the chart's ConfigMap that owns it."""
        self._release, self._name, self._places = release, name, places
        self.exempt = {place.name for place in places if place.is_exempt}

    def allow(self, exempt: Set[str], *, any_one: bool = False) -> None:
        """Permissions end before others begin."""
        self._label(self.exempt - exempt, None)
        selector = {
            "matchLabels": {INSTANCE_LABEL: self._release.name},
            "matchExpressions": [
                {"key": COMPONENT_LABEL, "operator": "In", "values": SERVERS},
                {"key": MAY_STOP, "operator": "DoesNotExist"},
            ],
        }
        keep_budget(
            self._release, self._name, self._name, {"maxUnavailable": int(any_one)}, selector
        )
        self._label(exempt - self.exempt, "true")
        self.exempt = set(exempt)

    def _label(self, names: Set[str], value: str | None) -> None:
        for place in self._places:
            if place.pod and place.name in names:
                self._release.mark(place.pod, MAY_STOP, value, "labels")
                if value:
                    _log.info("may be evicted", extra={"pod": place.name, "node": place.node})
