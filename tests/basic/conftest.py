"""A real cluster for the usual path of each feature. No test here needs root or a device."""

import pytest
from harness.models.volume import Model


@pytest.fixture(scope="module")
def cluster(shared_cluster):
    """Three metaservers and three chunkservers. Every test leaves them running."""
    return shared_cluster.take()


@pytest.fixture(scope="module")
def client(cluster):
    with cluster.connect() as connected:
        yield connected


@pytest.fixture
def model(client):
    made = Model(client)
    yield made
    made.clear()
