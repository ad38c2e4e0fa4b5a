"""A block device and the fio engine read a snapshot."""

import json
import os
import subprocess
from pathlib import Path

import pytest
from harness.models.volume import Model
from harness.nodes.agent import Node, fails

BUILD = Path(os.environ.get("CURVE_BUILD", "build")).absolute()
ENGINE = BUILD / "native/fio/fio-curve.so"


@pytest.fixture(scope="module")
def image(cluster):
    """The content of `image@one`. Its volume has changed since."""
    with cluster.connect() as client:
        model = Model(client)
        model.create("image")
        model.scribble("image")
        model.snapshot("image@one")
        model.scribble("image")
    return bytes(model.content["image@one"])


def test_a_device_survives_its_worker(cluster, image):
    node = Node(cluster.directory, "node-snapshots")
    try:
        device = node.agent.attach(volume_name="image@one")
        assert device.read_only
        assert node.agent.attach(volume_name="image@one").device == device.device
        node.kill_worker()
        assert Path(device.device).read_bytes() == image
        assert fails(f"dd if=/dev/zero of={device.device} bs=4k count=1 oflag=direct")
        assert node.agent.detach(volume_name="image@one")
    finally:
        node.close()


@pytest.mark.skipif(not ENGINE.exists(), reason="tools/test --only native builds the fio engine")
def test_the_fio_engine(cluster, image):
    command = [
        *(BUILD / "fio/fio", "--name=read", "--rw=read", "--bs=64k", "--output-format=json"),
        f"--ioengine=external:{ENGINE}",
        *(f"--cluster={cluster.directory}", "--volume=image@one"),
    ]
    done = subprocess.run(command, capture_output=True, text=True, timeout=150, check=False)
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout)["jobs"][0]["read"]["io_bytes"] == len(image)
