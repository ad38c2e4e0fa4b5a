"""Settings for all tests: no test fails because the machine is slow, and none reaches AWS."""

from __future__ import annotations

import contextlib
import ctypes
import gc
import os
import shutil
import socket
import subprocess

import pytest
from hypothesis import HealthCheck, settings

gc.set_threshold(50_000)  # with the default, collections take about a tenth of the time

pytest.register_assert_rewrite("harness")
pytest_plugins = ["harness.shared_cluster"]

settings.register_profile(
    "curve", deadline=None, suppress_health_check=[HealthCheck.too_slow], database=None
)
settings.load_profile("curve")

for name in [name for name in os.environ if name.startswith("AWS_")]:
    del os.environ[name]
os.environ.update(
    AWS_EC2_METADATA_DISABLED="true",
    AWS_CONFIG_FILE=os.devnull,
    AWS_SHARED_CREDENTIALS_FILE=os.devnull,
)
os.environ["CURVE_ROOT"] = "/nonexistent"  # hides a cluster that this host has joined

CLONE_NEWNS = 0x20000
STORED_IMAGE_PORT = 18020  # IMAGE_ADDRESS in cluster/released/additions.py


def pytest_configure(config):
    """Gives each parallel worker its own mounts, where it has the privilege. Otherwise a namespace
    that one test creates would copy the mounts of another, and keep that test's devices open.
    """
    if hasattr(config, "workerinput") and ctypes.CDLL(None).unshare(CLONE_NEWNS) == 0:
        subprocess.run(["mount", "--make-rslave", "/"], check=True)


@pytest.fixture(scope="session", autouse=True)
def _keep_the_port_of_the_stored_image():
    """The stored releases load an image from a fixed port. While this socket is bound, no cluster
    takes that port for a free one, and so none listens there on all addresses.
    """
    with socket.socket() as keeper:
        keeper.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)  # for the other workers
        with contextlib.suppress(OSError):  # Only the stored releases' tests need the port.
            keeper.bind(("127.0.0.1", STORED_IMAGE_PORT))
        yield


def pytest_itemcollected(item):
    """Marks what the short run of tools/test leaves out."""
    is_short = item.nodeid.startswith(("tests/unit/", "tests/basic/"))
    if not is_short or any(name.startswith(("minio", "seaweed")) for name in item.fixturenames):
        item.add_marker(pytest.mark.system)


def pytest_collection_finish(session):
    """The guests and the Kubernetes bed start their few programs as users do."""
    from harness.programs import forking

    beds = ("tests/aarch64/", "tests/kubernetes/", "tests/vm/")
    if not any(item.nodeid.startswith(beds) for item in session.items):
        forking.enable()


@pytest.fixture(autouse=True)
def _remove_tmp_path_last(request):
    """Other fixtures may still have processes and mounts in that directory."""
    if "tmp_path" in request.fixturenames:
        request.getfixturevalue("tmp_path")


@pytest.fixture(scope="module")
def module_directory(tmp_path_factory):
    """Makes directories that are removed after the module's tests and its other fixtures."""
    made = []

    def make(name):
        made.append(tmp_path_factory.mktemp(name))
        return made[-1]

    yield make
    for directory in made:
        shutil.rmtree(directory, ignore_errors=True)


@pytest.fixture(scope="module")
def minio_server(module_directory):
    from harness.minio_server import Minio

    server = Minio(module_directory("minio"))
    yield server
    server.kill()


@pytest.fixture
def minio(minio_server, monkeypatch):
    """A running S3 server, whose credentials are in the environment. A test may kill it."""
    minio_server.start()
    for variable, value in minio_server.environment.items():
        monkeypatch.setenv(variable, value)
    return minio_server
