"""The processes of the test's cluster, which are killed while a step runs."""

from __future__ import annotations

import signal

from harness.cluster import RunningCluster


def host_of(chunkserver):
    return chunkserver.replace("chunkserver", "host")


class SpreadCluster(RunningCluster):
    """Each chunkserver has a host and a zone of its own, so a client is near to only one."""

    def describe(self, metaservers=None, chunkservers=None):
        known = self.names if self.local.directory.exists else []
        description = super().describe(metaservers, chunkservers)
        for name in {each.name for each in description.chunkservers}.difference(known):
            self.configure(name, server=host_of(name), zone=name.replace("chunkserver", "zone"))
        for each in description.metaservers:
            self.configure(each.name, locality_sample_seconds=1)
        return description


class CrashingCluster(SpreadCluster):
    def __init__(self, directory, metaserver_count):
        super().__init__(directory, "256MiB", copysets=4)
        description = self.describe(metaserver_count, 3)
        self.metaservers = [each.name for each in description.metaservers]
        self.chunkservers = [each.name for each in description.chunkservers]
        self._killed = {*self.metaservers, *self.chunkservers}

    def revive(self):
        """Starts the killed servers, and fails if another one has exited."""
        ended = {n: str(why) for n, why in self.local.ended().items() if n not in self._killed}
        assert not ended, f"servers have exited by themselves: {ended}"
        self.launch(*self.names)
        self._killed.clear()

    def heal(self):
        """Returns when all servers are up."""
        self.revive()
        self.local.wait_ready(self.description, lambda *_: None)

    def crash(self, *names):
        super().crash(*(name for name in names if name not in self._killed))
        self._killed.update(names)

    def lose_metaservers(self):
        self.crash(*self.metaservers)  # fails if one has exited by itself
        super().lose_metaservers()

    def crash_workers(self):
        self.signal_workers(signal.SIGKILL)
