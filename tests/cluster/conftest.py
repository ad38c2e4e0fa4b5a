"""A real cluster of separate processes."""

import pytest


@pytest.fixture(scope="module")
def cluster(shared_cluster):
    """Three metaservers and three chunkservers. Every test leaves them running."""
    return shared_cluster.take()
