"""Real Spark shuffles more than the first size of a volume of the chart's class curve-scratch.

The real CSI driver stages the volume and grows it. Needs root, FUSE, loop devices and Java 17;
pyspark is installed once, into ~/.cache/curve.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest
import yaml
from harness.nodes.csi import MIB, CsiNode, mount_capability, small_cluster
from harness.paths import ROOT

from csi_driver.proto import csi_pb2 as csi

PYSPARK_VERSION = "4.0.1"
FIRST_BYTES = 512 * MIB


@pytest.fixture
def pyspark() -> Path:
    assert shutil.which("java"), "Spark needs Java: apt-get install openjdk-17-jre-headless"
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "curve"
    installed = cache / f"pyspark-{PYSPARK_VERSION}"
    if not installed.exists():
        cache.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=cache) as scratch:
            pip = [sys.executable, "-m", "pip", "install", "--quiet", "--no-cache-dir"]
            target = Path(scratch) / "packages"
            subprocess.run([*pip, "--target", target, f"pyspark=={PYSPARK_VERSION}"], check=True)
            target.rename(installed)
    return installed


@pytest.fixture
def node():
    with small_cluster("spark", "2GiB") as cluster:
        made = CsiNode(Path(tempfile.mkdtemp(prefix="curve-node-")), cluster.directory, "node-1")
        try:
            made.start()
            yield made
        finally:
            made.remove()


def scratch_class():
    values = yaml.safe_load((ROOT / "deploy/helm/curve/values.yaml").read_text())
    return next(each for each in values["storageClasses"] if each["name"] == "curve-scratch")


def example_properties():
    objects = yaml.safe_load_all((ROOT / "deploy/examples/spark-executor-scratch.yaml").read_text())
    return next(each for each in objects if each["kind"] == "ConfigMap")["data"]["spark.properties"]


@pytest.mark.timeout(1800)
def test_a_shuffle_outgrows_the_first_size_of_its_volume(pyspark, node, tmp_path):
    storage_class = scratch_class()
    capability = mount_capability(storage_class["fsType"])
    volume = node.create("shuffle", capability, FIRST_BYTES, **storage_class["parameters"])
    target = node.use(volume, capability)
    properties = tmp_path / "spark.properties"
    properties.write_text(example_properties())

    job = subprocess.run(
        [sys.executable, Path(__file__).with_name("spark_shuffle_job.py"), target, properties],
        env={
            **{name: value for name, value in os.environ.items() if not name.startswith("SPARK_")},
            "PYTHONPATH": str(pyspark),
            "PYSPARK_PYTHON": sys.executable,
            "SPARK_LOCAL_IP": "127.0.0.1",
        },
        cwd=tmp_path,
        capture_output=True,
        text=True,
        check=False,
    )
    assert job.returncode == 0, job.stderr[-4000:] + node.log("csi")
    found = json.loads(job.stdout.splitlines()[-1])
    answer = node.call("ControllerGetVolume", csi.ControllerGetVolumeRequest(volume_id=volume))
    print(found, "volume bytes:", answer.volume.capacity_bytes)
    assert found["correct"]
    assert answer.volume.capacity_bytes > found["shuffle_bytes"] > FIRST_BYTES
    assert found["unknown_settings"] == []
    assert "OnDemand,Some(curve-scratch),Some(20Gi)" in found["volumes"]
    node.end_use(volume)
    node.delete(volume)
