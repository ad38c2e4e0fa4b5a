"""Stopping the test bed leaves nothing on the machine, even while volumes are in use.

This test stops the bed. The next test that needs one starts a new one.
"""

from __future__ import annotations

import contextlib
from pathlib import Path

from harness.kubernetes.bed import images
from harness.kubernetes.bed.machine import STATE, Machine


def writer(name, volume_mode):
    """A Pod that writes without pause to a volume of its own."""
    is_block = volume_mode == "Block"
    target = "/data" if is_block else "/data/file"
    container = {
        "name": "writer",
        "image": images.BUSYBOX,
        "command": ["sh", "-c", f"while :; do dd if=/dev/urandom of={target} count=2048; done"],
    }
    if is_block:
        container["volumeDevices"] = [{"name": "data", "devicePath": "/data"}]
    else:
        container["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
    claim = {
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": "curve",
        "volumeMode": volume_mode,
        "resources": {"requests": {"storage": "64Mi"}},
    }
    volume = {"name": "data", "ephemeral": {"volumeClaimTemplate": {"spec": claim}}}
    spec = {"containers": [container], "volumes": [volume]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def backing_files():
    return {path.read_text().strip() for path in Path("/sys/block").glob("loop*/loop/backing_file")}


def processes_in(cgroup_name):
    found = []
    for path in Path("/proc").glob("[0-9]*/cgroup"):
        with contextlib.suppress(OSError):
            if cgroup_name in path.read_text():
                found.append(path.parent.name)
    return found


def test_down_with_volumes_in_use_leaves_nothing(curve):
    before = backing_files()
    curve.apply([writer("file-writer", "Filesystem"), writer("block-writer", "Block")])
    pods = ["pod/file-writer", "pod/block-writer"]
    curve.kubectl("wait", "--for=condition=Ready", *pods, "--timeout=10m")
    recorded = "".join(
        curve.on_node(node, "cat /proc/mounts; grep -rh . /var/lib/curve-agent", check=False)
        for node in curve.nodes
    )
    devices = {file for file in backing_files() - before if file.split(":")[-1] in recorded}
    assert len(devices) >= 3  # two of Curve, and the kubelet's for the raw block volume
    cgroups = Machine(1).cgroups()
    assert processes_in("curve-kubernetes")

    curve.down()

    assert not curve.is_up
    assert not processes_in("curve-kubernetes")
    assert not any(cgroup.exists() for cgroup in cgroups)
    assert not devices & backing_files()
    assert not any("curve.disk" in file for file in backing_files())
    assert not STATE.exists()
