"""PostgreSQL recovers from a group snapshot of its data and WAL volumes, taken under pgbench.

`tools/test long` installs PostgreSQL. It refuses to run as root, so it runs in a user namespace in
which root has another name. It listens only on a socket in the test's directory.
"""

from __future__ import annotations

import contextlib
import os
import subprocess
from pathlib import Path

import pytest
from harness.nodes.agent import Node, shell
from harness.wait import eventually

pytestmark = pytest.mark.long

AS_NOBODY = ("unshare", "--map-user=65534", "--map-group=65534")
TRANSACTIONS = "SELECT count(*) FROM pgbench_history"
# Each transaction of pgbench adds one amount to all four tables.
SUMS = """SELECT (SELECT sum(abalance) FROM pgbench_accounts),
    (SELECT sum(tbalance) FROM pgbench_tellers), (SELECT sum(bbalance) FROM pgbench_branches),
    (SELECT sum(delta) FROM pgbench_history)"""


class Postgres:
    """A database on two mounted volumes."""

    def __init__(self, data: Path, wal: Path, home: Path):
        link = Path(os.environ.get("CURVE_BUILD", "build")) / "bin/postgres"
        assert link.exists(), "no PostgreSQL: `tools/test long` installs it"
        self._programs = link.resolve().parent
        self.data, self.wal, self.log = data / "data", wal / "wal", home / "postgres.log"
        self._home = home
        home.mkdir()
        self._environment = {"PATH": os.environ["PATH"], "PGHOST": str(home)}
        self._environment |= {"PGDATABASE": "postgres", "PGDATA": str(self.data)}

    def _command(self, program, *arguments):
        return [*AS_NOBODY, self._programs / program, *arguments]

    def run(self, *command, check=True):
        done = subprocess.run(
            self._command(*command),
            env=self._environment,
            capture_output=True,
            text=True,
            timeout=300,
            check=False,
        )
        assert not (check and done.returncode), f"{command}: {done.stdout}{done.stderr}"
        return done

    def sql(self, statement):
        return self.run("psql", "--no-psqlrc", "-Atc", statement).stdout.strip()

    @contextlib.contextmanager
    def started(self, *command):
        with self.log.open("a") as log:
            process = subprocess.Popen(
                self._command(*command), env=self._environment, stdout=log, stderr=log
            )
        try:
            yield process
        finally:
            process.terminate()
            process.wait(120)

    @contextlib.contextmanager
    def serving(self):
        # A small cache keeps the data volume as busy as the WAL.
        settings = ("--listen_addresses=", "--shared_buffers=1MB", "--backend_flush_after=8kB")
        with self.started("postgres", "-k", self._home, *settings) as server:

            def is_ready():
                assert server.poll() is None, self.log.read_text()
                return self.run("pg_isready", check=False).returncode == 0

            eventually(is_ready, "PostgreSQL does not start")
            yield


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


def check_recovery(restored, least_transactions):
    (restored.data / "pg_wal").unlink()  # it leads to the WAL of the live database
    (restored.data / "pg_wal").symlink_to(restored.wal)
    (restored.data / "postmaster.pid").unlink()
    with restored.serving():
        assert int(restored.sql(TRANSACTIONS)) >= least_transactions
        assert len(set(restored.sql(SUMS).split("|"))) == 1
        restored.run("pg_amcheck", "--install-missing", "--heapallindexed")
    log = restored.log.read_text()
    assert "redo done" in log
    assert not [word for word in ("PANIC", "ERROR", "WARNING") if word in log], log
    restored.run("pg_checksums", "--check")
