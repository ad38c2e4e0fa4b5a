"""Fixtures for tests on the Kubernetes test bed. Run them with `tools/kubernetes test`.

The tests use a bed that is already up and leave it up. Otherwise they start one and stop it.
"""

from __future__ import annotations

import signal
import uuid
from pathlib import Path

import pytest
from harness.kubernetes.bed.cluster import Bed
from harness.kubernetes.bed.commands import eventually_on_bed
from harness.kubernetes.example_namespace import Namespace
from harness.kubernetes.workload import Workload

TEST_SECONDS_MAX = 3600  # the first test may have to build the bed


def pytest_collection_modifyitems(items):
    for item in items:
        if Path(__file__).parent in item.path.parents and not item.get_closest_marker("timeout"):
            # A signal, unlike the default method, lets the fixtures stop the bed.
            item.add_marker(pytest.mark.timeout(TEST_SECONDS_MAX, method="signal"))


@pytest.fixture(scope="session")
def session_bed():
    """The bed, which may be down. For tests that choose their own nodes or IP family."""
    # tools/test ends a stage with SIGTERM, which would otherwise leave the bed running.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    bed = Bed()
    was_up = bed.is_up
    if was_up:
        bed.load_checkout()
    yield bed
    if not was_up:
        bed.down()


@pytest.fixture
def bed(session_bed):
    """A bed that is up with at least three nodes. The chart may or may not be installed."""
    if not session_bed.is_up or len(session_bed.nodes) < 3:
        session_bed.down()
        session_bed.up()
    return session_bed


@pytest.fixture
def curve(bed):
    """A bed with the chart installed and ready. A missing chart is installed with its defaults."""
    bed.ensure_chart()
    return bed


@pytest.fixture
def example(curve):
    namespace = Namespace(curve)
    curve.kubectl("create", "namespace", namespace.name)
    yield namespace
    print(namespace.kubectl("get", "pods,pvc,events"))  # pytest shows it if the test has failed
    curve.kubectl("delete", "namespace", namespace.name, "--timeout=15m")

    def volumes_are_deleted():
        claims = (each["spec"].get("claimRef", {}) for each in curve.get("pv")["items"])
        return all(claim.get("namespace") != namespace.name for claim in claims)

    eventually_on_bed(volumes_are_deleted, "the example's volumes to be deleted")


@pytest.fixture
def workload(curve):
    running = Workload(curve, f"writer-{uuid.uuid4().hex[:8]}")
    running.start(curve.nodes[1])
    yield running
    running.delete()
