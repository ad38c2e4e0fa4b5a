"""A cluster as the guide sets it up for OpenStack: two gateways, two pools, and a project's key."""

import contextlib
import sys
import tempfile
from pathlib import Path

from harness.cluster import RunningCluster
from harness.nodes.gateway import Gateway
from harness.paths import ROOT

DRIVER = ROOT / "cinder_driver"
PROJECT = "cloud"


class Site:
    def __init__(self, stack):
        self.cluster = RunningCluster(Path(tempfile.mkdtemp(prefix="curve-test-")), "2GiB")
        stack.callback(self.cluster.remove)
        self.cluster.start(metaservers=1)
        self.client = stack.enter_context(self.cluster.connect())
        self.gateways = [Gateway(self.cluster, self.client, name) for name in "ab"]
        for gateway in self.gateways:
            gateway.start()
            stack.callback(gateway.stop)
        self.key_file = self.cluster.directory / "cinder.key"
        self.curve("pool create fast --copysets 4")
        self.curve(f"project create {PROJECT}")
        self.curve(
            f"key create cinder --role provisioner --project {PROJECT} --output {self.key_file}"
        )
        for gateway in self.gateways:
            gateway.wait_ready()

    def curve(self, line):
        return self.cluster.curve(*line.split())

    def backend(self):
        """The backend's section of cinder.conf."""
        return {
            "volume_driver": "curve_cinder.driver.CurveDriver",
            "curve_metaservers": ",".join(self.client.metaservers),
            "curve_key_file": self.key_file,
            "curve_command": Path(sys.executable).with_name("curve"),
            "max_over_subscription_ratio": 1000,  # the stores are small
        }

    def volume(self, volume_id):
        return self.client.volumes().get(name_of(volume_id))

    def hosts(self, volume_id):
        """The NQNs that the volume's export admits, or None if there is no export."""
        if not self.volume(volume_id).is_exported:
            return None
        return {host.nqn for host in self.client.gateways().get(name_of(volume_id)).hosts}

    def names(self):
        """Those of all volumes and snapshots."""
        found = (*self.client.volumes().list(), *self.client.snapshots().list())
        return {each.name for each in found}

    def write(self, volume_id, data):
        with self.client.volumes().open(name_of(volume_id)) as disk:
            disk.write(0, data)

    def read(self, volume_id, size):
        with self.client.volumes().open(name_of(volume_id)) as disk:
            return disk.read(0, size)


@contextlib.contextmanager
def running_site():
    with contextlib.ExitStack() as stack:
        yield Site(stack)


def name_of(volume_id):
    return f"{PROJECT}.volume-{volume_id}"


def connector(host, **changes):
    """What os-brick reports about a compute host that is set up as the guide says."""
    nqn = f"nqn.2026-01.org.example:{host}"
    return {"host": host, "nqn": nqn, "multipath": True, "nvme_native_multipath": True, **changes}
