"""Enlarges the chunkservers' claims after `chunkserver.storage` was raised.

Kubernetes lets no StatefulSet's claim template change, so the chart keeps the old one, and the
operator asks for the new size on each claim. A store grows only when it starts. A Pod that ran
while its claim grew is therefore marked as outdated afterwards, and the rollout restarts it.
Blocks, and raises the Kubernetes client's errors.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping, Sequence
from decimal import Decimal

from lightkube import ApiError
from lightkube.resources.core_v1 import PersistentVolumeClaim
from lightkube.utils.quantity import parse_quantity

from kube_operator.events import record_event
from kube_operator.objects import name_of
from kube_operator.places import GROWTH, HAS_GROWN, Place
from kube_operator.release import Release

_IS_GROWING = "growing"
_GIVEN_UP = ("ResizeInfeasible", "ResizeFailed")  # Kubernetes has renamed the second to the first
_log = logging.getLogger(__name__)


class ClaimGrowth:
    def __init__(self, release: Release, size: str) -> None:
        self._release = release
        self._size = size  # a Kubernetes quantity
        self._refused: set[str] = set()

    def tend(self, places: Sequence[Place]) -> list[str]:
        """Returns the Pods whose claims are growing."""
        stores = (place for place in places if not place.is_metaserver)
        return [place.name for place in stores if self._tend(place)]

    def _tend(self, place: Place) -> bool:
        spec, status = place.claim.spec, place.claim.status
        if not (spec and spec.resources and status and status.phase == "Bound"):
            return False
        actual, requested = _bytes(status.capacity), _bytes(spec.resources.requests)
        is_growing = actual < requested
        state = (status.allocatedResourceStatuses or {}).get("storage", "")
        if is_growing and state.endswith(_GIVEN_UP):
            said = " ".join(each.message for each in status.conditions or () if each.message)
            self._give_up(place, f"Its driver has given up ({state}). {said}")
            return False
        if max(actual, requested) < _bytes({"storage": self._size}):
            is_growing = self._enlarge(place)
        if place.pod and (GROWTH in place.pod_notes or (is_growing and place.has_started)):
            self._release.mark(place.pod, GROWTH, _IS_GROWING if is_growing else HAS_GROWN)
        return is_growing

    def _give_up(self, place: Place, cause: str) -> None:
        """Nothing will end this wait, so neither an upgrade nor a remedy may depend on it."""
        text = f"The claim keeps its size, and the operator does not wait for it. {cause}"
        record_event(self._release.api, place.claim, "ClaimCannotGrow", text, is_warning=True)
        if place.pod:
            self._release.mark(place.pod, GROWTH, None)

    def _enlarge(self, place: Place) -> bool:
        """A claim of a class that cannot expand stays as it is, until the operator starts again."""
        name = name_of(place.claim)
        if name in self._refused:
            return False
        patch = {"spec": {"resources": {"requests": {"storage": self._size}}}}
        try:
            self._release.patch(PersistentVolumeClaim, name, patch)
        except ApiError as error:
            if error.status.code not in (403, 422):
                raise
            self._refused.add(name)
            self._give_up(place, str(error))
            return False
        _log.info("enlarging", extra={"claim": name, "size": self._size})
        return True


def _bytes(resources: Mapping[str, str] | None) -> Decimal:
    return parse_quantity((resources or {}).get("storage")) or Decimal(0)
