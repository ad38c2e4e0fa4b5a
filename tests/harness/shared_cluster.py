"""A pytest plugin that passes one running cluster from each test file of a worker to the next.

A file gets the cluster without volumes, exports or other pools than the default one. A cluster that
is not healthy, or whose settings have changed, is replaced. An idle cluster uses about 4 % of a
core, so it is removed when a file begins that does not use it.
"""

import contextlib
import os
import signal
import tempfile
from pathlib import Path

import pytest

from curve_py.errors import CurveError
from curve_py.local.cluster import DEFAULT_POOL
from curve_py.local.exports.exports import Exports
from harness.cluster import RunningCluster, processes_of
from harness.wait import WaitTimeoutError, eventually

_RECOVERY_SECONDS = 10  # after that, a new cluster is cheaper than waiting


class SharedCluster:
    def __init__(self):
        self._running = self._shape = self._settings = None

    def take(self, metaservers=3, store_size=RunningCluster.store_size):
        """Returns an empty and healthy cluster with three chunkservers."""
        shape = metaservers, store_size
        if self._shape != shape or not self._recycle():
            self.remove()
            # pytest's own directories are too deep for the paths of sockets.
            self._running = RunningCluster(Path(tempfile.mkdtemp(prefix="curve-test-")), store_size)
            self._running.start(metaservers=metaservers)
            self._shape, self._settings = shape, _settings_of(self._running)
        return self._running

    def remove(self):
        running, self._running, self._shape = self._running, None, None
        if running:
            running.run("down")
            for pid in processes_of(running.directory):  # none, unless `down` has failed
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            running.remove()

    def _recycle(self):
        """Empties the cluster, and returns whether it is fit for another file."""
        running = self._running
        try:
            if running.local.ended() or _settings_of(running) != self._settings:
                return False
            exports = Exports(running.local.directory)
            exports.stop_all()
            with running.connect() as client:
                empty(client)
                eventually(lambda: _is_clean(client), seconds=_RECOVERY_SECONDS)
            return not exports.ended()
        except (CurveError, WaitTimeoutError):
            return False


def empty(client):
    """Deletes all data, and all pools but the default one."""
    for policy in client.policies().list():
        client.policies().delete(policy.name)
    for mirror in client.mirrors().list():
        client.mirrors().disable(mirror.name, force=True)
    for volume in list(client.volumes().list()):
        client.volumes().delete(volume.name, force=True, skip_trash=True)
    for volume in list(client.trash().list()):
        client.trash().purge(volume.volume_id)
    for snapshot in list(client.snapshots().list()):
        client.snapshots().delete(snapshot.name, force=True)
    for each in client.repositories().list():
        eventually(
            lambda name=each.name: not client.repositories().delete(name),
            retry_on=CurveError,
            seconds=_RECOVERY_SECONDS,
        )
    for pool in client.pools():
        if pool.name != DEFAULT_POOL:
            client.delete_pool(pool.name)


def _is_clean(client):
    return not (client.status().deletions_pending or client.health().findings)


def _settings_of(running):
    """Everything that a test can change and `empty` does not undo."""
    with running.connect() as client:
        pool = client.pools()[0]
        return (
            {file.name: file.read_text() for file in running.directory.glob("etc/*")},
            (pool.name, pool.copyset_count, pool.replica_count, pool.disk_class),
            (pool.quota_bytes, pool.overcommit_percent, pool.trash_seconds, pool.locality),
            client.backups().metadata_schedule(),
            client.gateways().list().gateways,
            client.keys().list(),
        )


@pytest.fixture(scope="session")
def _cluster_of_the_worker():
    shared = SharedCluster()
    yield shared
    shared.remove()


@pytest.fixture(scope="module")
def shared_cluster(_cluster_of_the_worker):
    """A file that names this fixture, directly or not, keeps the worker's cluster alive."""
    return _cluster_of_the_worker


@pytest.fixture(scope="module", autouse=True)
def _remove_an_unused_cluster(request, _cluster_of_the_worker):
    users = (item for item in request.session.items if "shared_cluster" in item.fixturenames)
    if not any(item.path == request.path for item in users):
        _cluster_of_the_worker.remove()
