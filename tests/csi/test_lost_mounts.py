"""The node plugin names the Pods whose mount no longer works, and no others."""

import json
import subprocess
import time
import uuid

import pytest
from harness.nodes.csi import MIB, block_capability, mount_capability, write_synced
from harness.wait import eventually

from csi_driver.proto import csi_pb2 as csi
from curve_py.proto.health_pb2 import GetHealthRequest, GetLostMountsRequest

LOOKS_SECONDS = 2  # the plugin looks twice a second


class Claim:
    """A staged volume, whose Pods have the kubelet's paths. They are known here by name."""

    def __init__(self, node, client, name, capability):
        self.node, self.client, self.name, self.capability = node, client, name, capability
        self.id, self.uids = node.create(name, capability, 320 * MIB), {}
        self.staging = node.stage(self.id, capability, node.publish(self.id, capability))

    def target(self, _, pod):
        uid = self.uids.setdefault(pod, str(uuid.uuid4()))
        target = self.node.pods / uid / "volumes/kubernetes.io~csi/pv/mount"
        facts, name = target.parent, "other" if pod == "foreign" else "pv"
        if self.capability.HasField("block"):
            target = self.node.directory / "volumeDevices/publish" / name / uid
            facts = self.node.directory / "volumeDevices" / name / "data"
        if not (facts / "vol_data.json").exists():
            facts.mkdir(parents=True, exist_ok=True)
            driver = "other.curve.storage" if pod == "foreign" else "csi.curve.storage"
            text = json.dumps({"driverName": driver, "volumeHandle": self.id})
            (facts / "vol_data.json").write_text(text)
        return target

    def start(self, pod, readonly=False):
        return self.node.mount(self.id, self.capability, pod, readonly)

    def stop(self, *pods):
        for pod in pods:
            self.node.unmount(self.id, pod)

    def bind_sub_path(self, pod):
        """As the kubelet does, whose remount makes the mount writable."""
        path = self.node.pods / self.uids[pod] / "volume-subpaths/pv/main/0"
        path.mkdir(parents=True)
        source = self.target(self.id, pod) / "sub"
        shell(f"mount --bind {source} {path}; mount -o remount,bind,rw {path}")
        return path

    def named(self):
        answer = self.client.call("GetLostMounts", GetLostMountsRequest())
        # The plugin sees the whole machine's mounts, which may include those of another test run.
        uids = {uid for each in answer.troubles for uid in each.pod_uids}
        return {pod for pod, uid in self.uids.items() if uid in uids}

    def stays(self, expected):
        for _ in range(round(10 * LOOKS_SECONDS)):
            assert self.named() == expected
            time.sleep(0.1)

    def findings(self):
        report = self.client.call("GetHealth", GetHealthRequest())
        return [each.code for each in report.findings if each.subject == f"node-1/{self.name}"]

    def is_abnormal(self, pod):
        path = str(self.target(self.id, pod))
        request = csi.NodeGetVolumeStatsRequest(volume_id=self.id, volume_path=path)
        return self.node.call("NodeGetVolumeStats", request).volume_condition.abnormal

    def remove(self):
        self.stop(*self.uids)
        for step in (self.node.unstage, self.node.unpublish, self.node.delete):
            step(self.id)


def shell(script):
    subprocess.run(["sh", "-ec", script], check=True)


@pytest.fixture
def make_claim(cluster, node, monkeypatch):
    def make(capability):
        claim = Claim(node, connected.client, f"named-{uuid.uuid4().hex[:8]}", capability)
        monkeypatch.setattr(node, "target", claim.target)
        return claim

    with cluster.connect() as connected:
        yield make


@pytest.mark.parametrize("end", ["killed", "stopped"])
@pytest.mark.parametrize("kind", ["ext4", "block"])
def test_only_pods_on_the_lost_device_are_named(make_claim, node, kind, end, monkeypatch):
    if end == "stopped":
        node.stop_agent()
        with monkeypatch.context() as environment:
            environment.setenv("CURVE_STOP_SECONDS", "0")
            node.start_agent()
    claim = make_claim(block_capability() if kind == "block" else mount_capability(kind))
    for pod in ("first", "sibling", "foreign"):
        claim.start(pod)
    node.restart_agent()
    claim.stays(set())
    node.kill_agent() if end == "killed" else node.stop_agent()
    claim.stays(set())  # a keeper could have the device

    node.start_agent()
    eventually(claim.named, holds={"first", "sibling"}.__eq__)
    assert claim.is_abnormal("first")
    claim.stop("first")
    claim.start("successor")
    eventually(claim.named, holds={"sibling"}.__eq__)
    claim.stays({"sibling"})
    assert not claim.is_abnormal("successor")
    claim.stop("sibling")
    eventually(lambda: not claim.named())
    claim.remove()


@pytest.mark.parametrize(
    ("kind", "fault"),
    [
        ("xfs", "xfs_io -x -c shutdown {0}"),
        ("ext4", "xfs_io -x -c shutdown {0}"),
        ("ext4", "echo x >/sys/fs/ext4/$(basename $(findmnt -no SOURCE {0}))/trigger_fs_error"),
        ("xfs", "mount -o remount,ro {0}"),
    ],
    ids=["xfs-shutdown", "ext4-shutdown", "ext4-error", "xfs-read-only"],
)
def test_new_pods_get_a_working_mount_beside_those_that_are_named(make_claim, kind, fault):
    flags = ("errors=remount-ro",) if kind == "ext4" else ()
    claim = make_claim(mount_capability(kind, mount_flags=flags))
    first = claim.start("first")
    claim.start("reader", readonly=True)
    (first / "sub").mkdir()
    write_synced(first / "sub/file", b"kept")
    sub_path = claim.bind_sub_path("first")
    shell(f"sync -f {first}; {fault.format(first)}")
    eventually(claim.named, holds={"first", "reader"}.__eq__)
    eventually(claim.findings, holds=["mount_broken"].__eq__)
    assert claim.is_abnormal("first")
    assert claim.is_abnormal("reader")

    successor = claim.start("successor")
    assert (successor / "sub/file").read_bytes() == b"kept"
    write_synced(successor / "sub/next", b"new")
    assert not claim.is_abnormal("successor")
    claim.start(
        "reader", readonly=True
    )  # a kubelet that restarts does that, but no container sees it
    shell(f"umount --lazy {sub_path}")
    claim.stop("first")
    eventually(claim.named, holds={"reader"}.__eq__)
    claim.stays({"reader"})
    claim.stop("reader")
    eventually(lambda: not claim.named() and not claim.findings())
    claim.remove()


def test_the_next_pod_can_write_after_the_staged_mount_was_made_read_only(make_claim):
    claim = make_claim(mount_capability())
    claim.start("first")
    eventually(lambda: claim.node.run("mount", "-o", "remount,ro", str(claim.staging)) == 0)
    assert claim.is_abnormal("first")
    claim.stop("first")
    write_synced(claim.start("successor") / "file", b"new")
    claim.remove()


@pytest.mark.parametrize("kind", ["ext4", "xfs"])
def test_no_pod_is_named_for_a_freeze_a_wait_or_its_own_read_only_mount(make_claim, node, kind):
    claim = make_claim(mount_capability(kind))
    writer = claim.start("writer")
    claim.start("reader", readonly=True)
    (writer / "sub").mkdir()
    shell(f"fsfreeze --freeze {writer}")
    try:
        claim.stays(set())
        assert not claim.is_abnormal("writer")
        assert not claim.is_abnormal("reader")
    finally:
        shell(f"fsfreeze --unfreeze {writer}")
    node.halt_agent()
    with node.start_shell(f"echo waited >{writer}/sub/file; sync {writer}/sub/file") as waiting:
        try:
            claim.stays(set())
        finally:
            node.restart_agent()
    assert waiting.returncode == 0
    claim.stop("writer", "reader")
    node.unstage(claim.id)

    claim.capability = mount_capability(kind, mount_flags=("ro",))
    node.stage(claim.id, claim.capability, {})
    claim.start("reader")
    sub_path = claim.bind_sub_path("reader")
    claim.stays(set())
    assert not claim.is_abnormal("reader")
    shell(f"umount --lazy {sub_path}")
    claim.remove()
