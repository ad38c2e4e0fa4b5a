"""What release 0.5.0 adds to its stored cluster (write_cluster.py).

Version 12 of the metaservers' log has new fields, and also judges some older commands differently.
The log holds such commands, so a replay under the earlier rules gives another state.
"""

from __future__ import annotations

import contextlib
import mmap
from pathlib import Path
from typing import Any

from additions import KIB, MIB
from harness.wait import eventually

from curve_py.bench.systems import CurveSystem
from curve_py.client import Cluster
from curve_py.errors import CorruptError, NoSpaceError
from curve_py.local.cluster import LocalCluster
from curve_py.proto.snapshot_pb2 import FlattenVolumeRequest

CHAIN_SNAPSHOTS = 255  # the limit for users; before version 12, hidden snapshots counted too
LOST = b"lost".ljust(4 * KIB, b"!")


def add_once(cluster: Cluster, model: Any, local: LocalCluster) -> None:
    volumes = cluster.volumes()
    volumes.create("long", MIB)
    model.content["long", 0] = bytearray(MIB)
    with volumes.open("long") as volume:
        for number in range(CHAIN_SNAPSHOTS):
            if number % 32 == 0:
                model.write(volume, "long", number * 4 * KIB, 4 * KIB, f"layer-{number}")
            cluster.snapshots().create(f"long@{number}")
    lose_a_sector(cluster, local)


def lose_a_sector(cluster: Cluster, local: LocalCluster) -> None:
    """Once a read has failed, the checkpoints name the sector's block."""
    cluster.volumes().create("lost", MIB)
    with cluster.volumes().open("lost") as volume:
        volume.write(0, LOST + b"kept".ljust(4 * KIB, b"!"))
        CurveSystem(local).wait_drained()
        for path in local.directory.path.glob("data/chunkserver-*/data"):
            with path.open("r+b") as file, mmap.mmap(file.fileno(), 0) as stored:
                at = stored.find(LOST)
                assert at >= 0
                stored[at] ^= 255
                stored.flush()
        with contextlib.suppress(CorruptError):
            volume.read(0, len(LOST))
            raise AssertionError("a replica still has the sector")


def add_round(cluster: Cluster, model: Any, top: Path, word: str) -> None:
    """Runs once before the checkpoints and the metaservers' snapshots, and once after them."""
    volumes, policies, name = cluster.volumes(), cluster.policies(), f"ended-{word}"
    with volumes.open("long") as volume:
        model.write(volume, "long", 4 * KIB, 4 * KIB, f"{word}-small")
        volumes.clone("long", name)  # its hidden snapshot exceeds the earlier limit
    model.copy("long", name)

    backups = {"backup_to": str(top / name), "keep_backups": 40, "key_file": top / f"{word}.age"}
    cluster.snapshots().schedule(name, "366d", 2, **backups)
    cluster.snapshots().schedule(name, "366d", 2, no_backup=True)
    policies.create(name, labels=[f"paused={word}"], every="366d", keep=2, **backups)
    policies.update(name, no_backup=True)
    policies.pause(name)

    [trashed] = cluster.trash().find(f"trashed-{word}")
    request = {"volume_id": trashed.volume_id}
    eventually(
        lambda: not cluster.client.call("FlattenVolume", FlattenVolumeRequest(**request)).flattening
    )


def add_refusal(cluster: Cluster) -> None:
    """The first store has grown. The volume would fit a third of the stores' sum."""
    cluster.update_pool("second", overcommit=1)
    third = sum(each.capacity_bytes for each in cluster.chunkservers()) // 3
    free = third - cluster.volumes().get("held").size_bytes
    with contextlib.suppress(NoSpaceError):
        cluster.volumes().create("refused", free // MIB * MIB, pool="second")
        raise AssertionError("the limit ignores the failure domains")
