"""A real cluster, and nodes with an agent and a driver; needs root, /dev/fuse and loop devices."""

from __future__ import annotations

import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from harness.cluster import RunningCluster
from harness.nodes.csi import CsiNode


@pytest.fixture(scope="module")
def cluster(shared_cluster) -> RunningCluster:
    """One metaserver and three chunkservers; every test leaves them running."""
    return shared_cluster.take(metaservers=1, store_size="2GiB")


def node_directory() -> Path:
    """Not below pytest's own directory, because the path of a socket must be short."""
    return Path(tempfile.mkdtemp(prefix="curve-node-"))


@pytest.fixture
def make_node(request: pytest.FixtureRequest) -> Iterator[Callable[..., CsiNode]]:
    """Nodes that do not run yet; whatever is left of them is taken away at the end."""
    made: list[CsiNode] = []

    def make(node_id: str, prefix: tuple[str, ...] = (), cluster: Path | None = None) -> CsiNode:
        """`cluster`: the directory of another cluster than that of all tests."""
        if cluster is None:
            cluster = request.getfixturevalue("cluster").directory
        made.append(CsiNode(node_directory(), cluster, node_id, prefix))
        return made[-1]

    yield make
    for node in made:
        node.remove()


@pytest.fixture(scope="module")
def idle_nodes() -> Iterator[list[CsiNode]]:
    """Holds the running node that one test of a file leaves to the next."""
    idle: list[CsiNode] = []
    yield idle
    for node in idle:
        node.remove()


@pytest.fixture
def node(cluster: RunningCluster, idle_nodes: list[CsiNode]) -> Iterator[CsiNode]:
    """A running node without devices or mounts. Starting one costs more than most tests, so the
    next test of the file reuses it if this test leaves it in that state.
    """
    if not idle_nodes:
        idle_nodes.append(CsiNode(node_directory(), cluster.directory, "node-1"))
    (node,) = idle_nodes
    is_reusable = False
    try:
        if not node.is_running:
            node.start()
        yield node
        is_reusable = node.is_running and not (node.devices() or node.mounts() or node.loops())
    finally:
        if is_reusable:
            node.clear()
        else:
            idle_nodes.pop().remove()
