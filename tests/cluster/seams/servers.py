"""The processes of the test's cluster, which are killed while a step runs."""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import time
from pathlib import Path

from harness.cluster import RunningCluster
from harness.models.volume import MIB

from curve_py.client.directory import ClusterDirectory
from curve_py.local.cluster import LocalCluster


class Servers(RunningCluster):
    def __init__(self, directory, metaserver_count):
        super().__init__(directory)
        self._local = LocalCluster(ClusterDirectory(directory), copysets=4)
        self.description = self._local.describe(metaserver_count, 3, 256 * MIB)
        self.metaservers = [each.name for each in self.description.metaservers]
        self.chunkservers = [each.name for each in self.description.chunkservers]
        self._killed = {*self.metaservers, *self.chunkservers}

    def start(self):
        """Starts the killed servers, and fails if another one has exited."""
        ended = {n: str(why) for n, why in self._local.ended().items() if n not in self._killed}
        assert not ended, f"servers have exited by themselves: {ended}"
        self._local.start_missing(self.description)
        self._killed.clear()

    def heal(self):
        """Returns when all servers are up."""
        self.start()
        self._local.wait_ready(self.description, lambda *_: None)

    def crash(self, *names):
        self.kill(*(name for name in names if name not in self._killed))
        self._killed.update(names)
        while any(map(self._local.processes.pid, names)):
            time.sleep(0.01)

    def crash_workers(self):
        """The workers are the children of this cluster's metaservers."""
        parents = set(map(self._local.processes.pid, self.metaservers))
        for stat in Path("/proc").glob("[0-9]*/stat"):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                if int(stat.read_bytes().rpartition(b")")[2].split()[1]) in parents:
                    os.kill(int(stat.parent.name), signal.SIGKILL)

    def lose_metaservers(self):
        self.crash(*self.metaservers)
        for name in self.metaservers:
            shutil.rmtree(self._local.directory.data_dir(name))

    def stop(self):
        self._local.stop(self.description)
