"""One of the clusters of a test about mirrors, with short ways to write and compare volumes."""

import contextlib
import os
import subprocess
from pathlib import Path

from curve_py.local.processes import console_script
from harness.cluster import RunningCluster
from harness.shared_cluster import empty
from harness.wait import eventually

MIB = 1024**2


class Site(RunningCluster):
    def __init__(self, directory, chunkservers=1, store_size="768MiB"):
        super().__init__(directory, store_size, copysets=4)
        self.describe(1, chunkservers)

    def __enter__(self):
        try:
            self.start()
            self.client = self.connect()
        except BaseException:
            self.remove()
            raise
        self.mirrors, self.volumes = self.client.mirrors(), self.client.volumes()
        self.snapshots = self.client.snapshots()
        return self

    def __exit__(self, *_):
        self.client.close()
        self.remove()

    def write(self, name, offset=0, size=MIB):
        with self.volumes.open(name, raw=True) as volume:
            volume.write(offset, os.urandom(size))

    def read(self, name):
        with self.volumes.open(name, "read_only", raw=True) as volume:
            return volume.read(0, volume.size)

    def shown(self, mirror):
        """By volume, the content of the newest complete round."""
        return {each.name: self.read(each.snapshot) for each in self.mirrors.get(mirror).volumes}

    def mirror_once(self, mirror, holds):
        return eventually(lambda: self.mirrors.get(mirror), holds=holds)

    @contextlib.contextmanager
    def extra_worker(self):
        address, secret = (
            self.description.metaservers[0].grpc_address,
            self.local.directory.secret_file,
        )
        command = [
            console_script("curve-worker"),
            "--metaservers",
            address,
            "--secret-file",
            secret,
        ]
        with subprocess.Popen(command) as process:
            try:
                yield
            finally:
                process.terminate()

    def findings(self):
        return {each.code: each for each in self.client.health().findings}

    def empty(self):
        self.start()
        empty(self.client)


def sync(name, primary, standby):
    primary.mirrors.sync(name)
    return standby.mirrors.sync(name)


def set_up(primary, standby, url, sizes, name="m", **options):
    """Creates volumes with some data, and mirrors them. Rounds then come only by `sync`."""
    for volume, size in sizes.items():
        primary.volumes.create(volume, size)
        primary.write(volume)
    primary.mirrors.enable(list(sizes), url, name=name, every="1d", **options)
    standby.mirrors.follow(name, url, **options)
    sync(name, primary, standby)


def stored(url, pattern="*"):
    found = Path(url.removeprefix("file://"), "mirrors").rglob(pattern)
    return {path: path.stat().st_size for path in found if path.is_file()}
