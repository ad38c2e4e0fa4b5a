"""Tests on the small Kubernetes bed (harness/kubernetes/small)."""

import pytest
from harness.kubernetes.small.cluster import SmallBed


@pytest.fixture
def bed(tmp_path):
    """A control plane without nodes."""
    with SmallBed(tmp_path) as bed:
        yield bed
