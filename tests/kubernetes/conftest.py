"""Fixtures for tests on the Kubernetes test bed. Run them with `tools/kubernetes test`.

Between `tools/kubernetes up` and `down`, a run leaves its bed up. The next run uses that bed only
if this one has passed and all its files are in LEAVE_THE_BED_CLEAN, and otherwise replaces it.
Without `up`, a run starts a bed and stops it.
"""

from __future__ import annotations

import signal
import uuid
from pathlib import Path

import pytest
from harness.kubernetes.bed import sharing
from harness.kubernetes.bed.cluster import Bed
from harness.kubernetes.bed.commands import eventually_on_bed
from harness.kubernetes.example_namespace import Namespace
from harness.kubernetes.workload import Workload

TEST_SECONDS_MAX = 3600  # the first test may have to build the bed
# These files change no chart value, harm no node or service, and delete the objects they create.
LEAVE_THE_BED_CLEAN = {
    "test_encrypted.py",
    "test_examples.py",
    "test_locality.py",
    "test_move_in.py",
    "test_qos.py",
    "test_repair.py",
}
USED_BED = pytest.StashKey[Bed]()


def pytest_collection_modifyitems(items):
    for item in items:
        if Path(__file__).parent in item.path.parents and not item.get_closest_marker("timeout"):
            # A signal, unlike the default method, lets the fixtures stop the bed.
            item.add_marker(pytest.mark.timeout(TEST_SECONDS_MAX, method="signal"))


def pytest_sessionfinish(session, exitstatus):
    """Unlike a fixture, this hook also learns of an interruption and of a failed last teardown."""
    bed = session.stash.get(USED_BED, None)
    if bed is None or not bed.is_up or exitstatus != pytest.ExitCode.OK:
        return
    if all(item.path.name in LEAVE_THE_BED_CLEAN for item in session.items):
        sharing.mark_clean()


@pytest.fixture(scope="session")
def session_bed(request):
    """The bed, which may be down. For tests that choose their own nodes or IP family."""
    # tools/test ends a stage with SIGTERM, which would otherwise leave the bed running.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    bed = Bed()
    sharing.begin_run(bed)
    request.session.stash[USED_BED] = bed
    yield bed
    if not sharing.is_kept():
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
