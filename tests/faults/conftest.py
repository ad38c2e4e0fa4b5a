"""Clusters for the tests of faults; every process that a test started is stopped by it."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from harness.cluster import RunningCluster


@pytest.fixture(scope="module")
def servers(shared_cluster) -> RunningCluster:
    """Three metaservers and three chunkservers that run; tests may kill them."""
    return shared_cluster.take()


@pytest.fixture
def healthy(servers: RunningCluster) -> Iterator[RunningCluster]:
    """The same, whole before and after the test."""
    servers.start()
    servers.caught_up()
    yield servers
    servers.all_run()
