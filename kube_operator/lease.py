"""Lets only one operator act, by a Lease of Kubernetes.

A Pod on a silent node may still run when its successor starts. Invariant: the holder stops acting
well before a rival takes the Lease, and each measures that by its own clock. An operator that
finds its Lease taken exits, which also ends the duties that have threads of their own.
"""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Callable
from datetime import UTC, datetime

import httpx2
from lightkube.models.coordination_v1 import LeaseSpec
from lightkube.resources.coordination_v1 import Lease

from curve_py.base import clock
from curve_py.errors import ConflictError
from kube_operator.release import Release

LEASE_SECONDS = 15
_ACT_SECONDS = 10.0  # after the start of a renewal
_RENEW_SECONDS = 2.0
_log = logging.getLogger(__name__)


class OperatorLease:
    def __init__(self, release: Release, name: str, pod: str) -> None:
        """`name` is also that of the ConfigMap that owns it. A restarted `pod` goes on at once."""
        self._release, self._name, self._pod = release, name, pod
        self._seen: LeaseSpec | None = None
        self._seen_at = self._acts_until = 0.0

    def check(self) -> None:
        """Raises ConflictError unless this operator may act. Any thread."""
        if clock.monotonic() >= self._acts_until:
            holder = (self._seen and self._seen.holderIdentity) or self._pod
            raise ConflictError(f"The Lease {self._name} is last known to be held by {holder}.")

    def keep(self, on_loss: Callable[[], object]) -> None:
        """Runs in a thread of its own, because a pass can take longer than the Lease lasts."""
        while self._pod:
            try:
                if not self.renew() and self._acts_until:
                    _log.warning("another operator has taken over")
                    on_loss()
                    return
            except httpx2.HTTPError as error:
                _log.info("the Lease is not renewed", extra={"error": str(error)})
            clock.sleep(_RENEW_SECONDS)

    def renew(self) -> bool:
        """Returns False while a rival holds it. Raises the Kubernetes client's errors."""
        began, found = clock.monotonic(), self._release.find(Lease, self._name)
        if (spec := found.spec if found else None) != self._seen:
            self._seen, self._seen_at = spec, clock.monotonic()
        is_rivals = spec and spec.holderIdentity not in (None, self._pod)
        if is_rivals and began < self._seen_at + LEASE_SECONDS:
            return False
        renewed_at = datetime.fromtimestamp(clock.now(), UTC)
        spec = LeaseSpec(
            holderIdentity=self._pod or None,
            leaseDurationSeconds=LEASE_SECONDS,
            renewTime=renewed_at,
        )
        if found:  # Kubernetes refuses this if a rival has written it meanwhile
            self._release.api.replace(Lease(metadata=found.metadata, spec=spec))
        elif metadata := self._release.owned(self._name, self._name):
            self._release.api.create(Lease(metadata=metadata, spec=spec))
        else:
            return True
        self._acts_until = began + _ACT_SECONDS
        return True

    def release(self) -> None:
        """Spares a successor the wait. The operator must have ended its last pass."""
        pod, self._pod = self._pod, ""
        with contextlib.suppress(httpx2.HTTPError):
            found = self._release.find(Lease, self._name)
            if found and found.spec and found.spec.holderIdentity == pod:
                self._release.api.replace(Lease(metadata=found.metadata, spec=LeaseSpec()))
