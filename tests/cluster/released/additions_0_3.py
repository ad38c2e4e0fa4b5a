"""What release 0.3.0 adds to its stored cluster (write_cluster.py).

The servers store marks and pack the small writes to clones by themselves.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

from additions import KIB, MIB, SCATTERED

from curve_py.bench.systems import CurveSystem
from curve_py.client import Cluster
from curve_py.local.cluster import ClusterDirectory, LocalCluster


def add_round(cluster: Cluster, model: Any, word: str) -> None:
    """Runs once before the checkpoints and the metaservers' snapshots, and once after them."""
    volumes, snapshots, name = cluster.volumes(), cluster.snapshots(), f"sectors-{word}"
    volumes.create(name, MIB)
    volumes.set_sector_size(name, 512)
    model.content[name, 0] = bytearray(MIB)
    with volumes.open(name) as volume:
        for number in range(6):  # deleted ids alternate with live ones, and so form many ranges
            model.write(volume, name, number * 68 * KIB, 4 * KIB, f"{word}-packed")
            snapshots.create(f"{name}@{number}")
            if number % 2:
                model.copy(name, f"{name}@{number}")
    for number in (0, 2, 4):
        volumes.clone(f"{name}@{number}", "deleted")
        volumes.delete("deleted")
        snapshots.delete(f"{name}@{number}")


def add_mirrors(cluster: Cluster, model: Any, top: Path) -> None:
    """The cluster is the primary of `sent` and the standby of `received`. The archive has neither
    the other cluster nor the repository.
    """
    url, local = str(top / "mirrors"), LocalCluster(ClusterDirectory(top / "other"), copysets=1)
    description = local.describe(1, 1, 64 * MIB)
    try:
        local.start_missing(description)
        local.wait_ready(description, lambda *_: None)
        with Cluster.connect(local.directory.path) as other:
            for name, primary, standby in (("sent", cluster, other), ("received", other, cluster)):
                primary.volumes().create(name, 2 * MIB)
                model.content[name, 0] = bytearray(2 * MIB)
                primary.mirrors().enable(name, url, name=name, every="1d")
                standby.mirrors().follow(name, url)
                for offset in (0, MIB):
                    with primary.volumes().open(name) as volume:
                        model.write(volume, name, offset, 68 * KIB, "mirrored")
                    primary.mirrors().sync(name)
                    standby.mirrors().sync(name)
    finally:
        local.stop(description)


def add_delta_log(cluster: Cluster, local: LocalCluster) -> None:
    """Changes one sector in many pages that a checkpoint has written before."""
    CurveSystem(local).wait_drained()
    with cluster.volumes().open("scattered") as volume:
        for offset in SCATTERED:
            volume.write(offset + 4 * KIB, (offset + 2).to_bytes(512))


def grow_first_store(local: LocalCluster) -> None:
    """It grows at its next start."""
    config = local.directory.config_file("chunkserver-1")
    config.write_text(re.sub("data_bytes = .*", 'data_bytes = "128MiB"', config.read_text()))
