"""Shares with the kernel's NFS client and XFS project quotas. Run by `tools/vm-test --share`.

All clients are in the guest. A service takes most of a minute to start there, so the share servers
are in the guest only where a test needs quotas, or a node that is both server and client.
"""

from __future__ import annotations

import os
from pathlib import Path

import pytest
from vm.share.claims import Claim
from vm.share.share_bed import Bed

if "CURVE_VM" not in os.environ:
    collect_ignore_glob = ["test_*.py"]

# The emulated guest can stall for longer than the defaults allow. No test depends on these times.
METASERVER_SETTINGS = {"share_failover_seconds": 60}
SERVER_SETTINGS = {"lease_seconds": 60, "grace_seconds": 120, "stop_seconds": 120}
TEST_SECONDS_MAX = 1800


def pytest_collection_modifyitems(items):
    for item in items:
        if Path(__file__).parent in item.path.parents:
            # A signal, unlike the default method, lets the fixtures keep the logs.
            item.add_marker(pytest.mark.timeout(TEST_SECONDS_MAX, method="signal"))
    # The guest's servers then start only once.
    items.sort(key=lambda item: "guest_servers" in getattr(item, "fixturenames", ()))


@pytest.fixture(scope="session")
def bed():
    with Bed.running(METASERVER_SETTINGS) as running:
        for name in ("guest1", "guest2", "outsider", "host1", "host2"):
            in_guest = not name.startswith("host")
            running.add_node(name, in_guest=in_guest, server_settings=SERVER_SETTINGS)
        yield running


@pytest.fixture
def nodes(bed):
    """The guest's two nodes with an agent and a CSI node service."""
    found = [bed.nodes["guest1"], bed.nodes["guest2"]]
    for node in found:
        if not node.runs("csi"):
            node.start_driver()
    return found


@pytest.fixture
def guest_servers(bed, nodes):
    """The guest's nodes are the share servers."""
    bed.serve_from(nodes)
    return nodes


@pytest.fixture
def host_servers(bed):
    """Two nodes on the host are the share servers. They are fast, but may lack quotas."""
    found = [bed.nodes["host1"], bed.nodes["host2"]]
    bed.serve_from(found)
    return found


@pytest.fixture
def outsider(bed):
    """A node in the guest that runs no part of Curve."""
    node = bed.nodes["outsider"]
    if not node.is_alive:
        node.boot()
    return node


@pytest.fixture
def claim(bed):
    """Creates claims, and deletes them after the test."""
    created = []

    def create(name, size_bytes, **parameters):
        created.append(Claim(bed, name, size_bytes, **parameters))
        return created[-1]

    create.created = created
    yield create
    for each in created:
        each.delete()
