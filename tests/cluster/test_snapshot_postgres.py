"""PostgreSQL recovers from a group snapshot of its data and WAL volumes, taken under pgbench."""

from __future__ import annotations

import contextlib

import pytest
from harness.nodes.agent import Node, shell
from harness.postgres import TRANSACTIONS, Postgres, check_recovery
from harness.wait import eventually

pytestmark = pytest.mark.long


def test_postgresql_starts_from_a_group_snapshot(cluster, tmp_path):
    with contextlib.ExitStack() as stack:
        client = stack.enter_context(cluster.connect())
        node = Node(cluster.directory, "node-postgres")
        stack.callback(node.close)
        volumes, snapshots = client.volumes(), client.snapshots()
        names = ("pg-data", "pg-wal")

        def device(name):
            return node.agent.attach(volume_name=name).device

        for name in names:
            volumes.create(name, "256MiB", stripe_unit_bytes=1 << 20, stripe_count=4)
            shell(f"mkfs.ext4 -q {device(name)}")
        live = Postgres(*(node.mount(device(name)) for name in names), tmp_path / "live")
        live.run("initdb", "--data-checksums", "--auth=trust", f"--waldir={live.wal}")
        committed = []
        with live.serving():
            live.run("pgbench", "--initialize", "--quiet")
            with live.started("pgbench", "--no-vacuum", "--client=4", "--time=3600") as load:
                for number in range(3):
                    least = 200 + int(live.sql(TRANSACTIONS))
                    eventually(lambda: int(live.sql(TRANSACTIONS)) >= least, "pgbench is stuck")  # noqa: B023
                    committed.append(int(live.sql(TRANSACTIONS)))
                    snapshots.create([f"{name}@{number}" for name in names])
                    live.sql("CHECKPOINT")
                assert load.poll() is None, live.log.read_text()

        for number, least in enumerate(committed):
            clones = [volumes.clone(f"{name}@{number}", f"{name}-{number}").name for name in names]
            mounts = [node.mount(device(name)) for name in clones]
            check_recovery(Postgres(*mounts, tmp_path / str(number)), least)
            for name, point in zip(clones, mounts, strict=True):
                node.unmount(point)
                shell(f"e2fsck -fn {device(name)}")
                node.agent.detach(volume_name=name)
                volumes.delete(name)
        node.clean()
        for name in names:
            volumes.delete(name, force=True)
            for number in range(len(committed)):
                snapshots.delete(f"{name}@{number}")
