"""Gives `Release.annotations` to the claims that StatefulSets create.

Blocks, and raises the Kubernetes client's errors.
"""

from __future__ import annotations

from collections.abc import Iterable

from lightkube.resources.core_v1 import PersistentVolumeClaim

from csi_driver.operator.objects import marks_of
from csi_driver.operator.release import Release


def protect(release: Release, claims: Iterable[PersistentVolumeClaim]) -> None:
    """An annotation that the user has set stays as it is."""
    for claim in claims:
        for key in release.annotations.keys() - marks_of(claim).keys():
            release.mark(claim, key, release.annotations[key])
