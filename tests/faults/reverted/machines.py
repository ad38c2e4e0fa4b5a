"""A cluster whose disks can be copied and reverted, and the steps of its tests."""

import shutil
import subprocess

from harness.cluster import RunningCluster
from harness.wait import eventually

from curve_py.client import AttachMode

OLD, NEW = b"o" * 4096, b"n" * 4096


class Machines(RunningCluster):
    def snapshot(self, *names):
        self.stop(*names)
        for name in names:
            disk = self.local.directory.data_dir(name)
            shutil.rmtree(f"{disk}.old", ignore_errors=True)
            subprocess.run(["cp", "-a", "--sparse=always", disk, f"{disk}.old"], check=True)
        self.start()
        self.caught_up()

    def revert(self, *names):
        """A second call puts the current disks back."""
        self.stop(*names)
        for name in names:
            disk = self.local.directory.data_dir(name)
            shutil.move(disk, f"{disk}.swapped")
            shutil.move(f"{disk}.old", disk)
            shutil.move(f"{disk}.swapped", f"{disk}.old")


def codes(cluster):
    report = cluster.health()
    return {each.code for each in report.findings + report.notices}


def write(cluster, name, data):
    with cluster.volumes().open(name) as volume:
        volume.write(0, data)


def read(cluster, name):
    with cluster.volumes().open(name, AttachMode.READ_ONLY) as volume:
        return volume.read(0, 4096)


def await_health(cluster):
    eventually(lambda: cluster.health().findings, "health is OK", holds=lambda found: not found)
