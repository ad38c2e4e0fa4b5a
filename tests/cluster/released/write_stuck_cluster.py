"""Writes stuck-0.3.0.tar.xz: a cluster of that release whose stores can write no checkpoint.

    RELEASE/bin/python write_stuck_cluster.py stuck-0.3.0.tar.xz

Records of deleted snapshots overflow the checkpoints, and a client then fills the WALs. It writes
each number from 1 on into slot `number % SLOTS` of the volume `db`. The archive has `cluster/`, and
the last number that was acknowledged in the file `acknowledged`. In the end, elections have used up
the WALs' reserves too, so that no copyset has a leader.
"""

from __future__ import annotations

import asyncio
import itertools
import math
import os
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from harness.wait import eventually

from curve_py.client import AsyncCluster, Cluster
from curve_py.local import ports
from curve_py.local.cluster import ClusterDirectory, LocalCluster, service_names

SLOTS, SLOT_BYTES = 16, 60 << 10  # less than a block, so that each write goes into the WAL
VOLUMES, ROUNDS = 100, 14  # every second volume loses all its snapshots
STUCK_SECONDS = 30


def slot_of(number: int) -> tuple[int, bytes]:
    """The offset and the data of a write."""
    return number % SLOTS * SLOT_BYTES, number.to_bytes(8).ljust(SLOT_BYTES, b"\0")


async def get_stuck(directory: Path) -> int:
    cluster = await AsyncCluster.connect(directory).__aenter__()
    volumes, snapshots = cluster.volumes(), cluster.snapshots()
    for name in ("db", *(f"v{i}" for i in range(VOLUMES))):
        await volumes.create(name, "16MiB")
    db = await volumes.open("db")
    for taken in range(ROUNDS):
        await snapshots.create([f"v{i}@{taken}" for i in range(VOLUMES)])
    for i in range(0, VOLUMES, 2):
        await asyncio.gather(*(snapshots.delete(f"v{i}@{taken}") for taken in range(ROUNDS)))
    with Cluster.connect(directory) as blocking:
        eventually(lambda: not blocking.status().deletions_pending, seconds=math.inf)
    for number in itertools.count(1):
        write = asyncio.ensure_future(db.write(*slot_of(number)))
        if not (await asyncio.wait([write], timeout=STUCK_SECONDS))[0]:
            break
        write.result()
    for taken in range(ROUNDS):  # an operator tries to free space
        await snapshots.delete(f"v1@{taken}")
    return number - 1


def use_up_reserves(directory: Path) -> None:
    """Pauses one store after the other, until no WAL takes another vote."""
    with Cluster.connect(directory) as cluster:
        used: list[int] = []
        for store in itertools.cycle(cluster.chunkservers()):
            for number in (signal.SIGSTOP, signal.SIGCONT):
                os.kill(store.pid, number)
                time.sleep(0.7)
            used.append(sum(each.wal_used_bytes for each in cluster.chunkservers()))
            if used.count(used[-1]) > STUCK_SECONDS:
                return


def main(archive: Path) -> None:
    ports.LOOPBACK = "127.0.1.0"  # as in write_cluster.py
    with tempfile.TemporaryDirectory(prefix="curve-released-") as made:
        top = Path(made)
        local = LocalCluster(ClusterDirectory(top / "cluster"), copysets=64)
        description = local.describe(1, 3, 64 << 20)
        for server in description.chunkservers:
            with open(local.directory.config_file(server.name), "a") as config:
                config.write(f'server = "{server.name}"\nwal_bytes = "64MiB"\n')
        try:
            local.start_missing(description)
            local.wait_ready(description, lambda *_: None)
            number = asyncio.new_event_loop().run_until_complete(get_stuck(top / "cluster"))
            use_up_reserves(top / "cluster")
            for pid in [local.processes.pid(name) for name in service_names(description)]:
                os.kill(pid, signal.SIGKILL)
        finally:
            local.stop(description)
        for server in description.chunkservers:
            log = top / "cluster/log" / f"{server.name}.log"
            assert "checkpoint_has_no_room_for_fences" in log.read_text()
        (top / "acknowledged").write_text(str(number))
        for file in top.glob("cluster/data/*/*"):
            subprocess.run(["fallocate", "--dig-holes", file], check=True)
        command = ["tar", "--create", "--sparse", "--sort=name", "--xz", "--file", archive]
        command += ["--exclude=secret", "--exclude=*.log", "--directory", top]
        subprocess.run([*command, "cluster", "acknowledged"], check=True)
    os._exit(0)  # without closing the attachment


if __name__ == "__main__":
    main(Path(sys.argv[1]).absolute())
