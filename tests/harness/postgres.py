"""PostgreSQL with its data and its WAL on two mounted volumes.

The stage `long` of tools/test installs it. It refuses to run as root, so it runs in a user
namespace in which root has another name. It listens only on a socket in the test's directory.
"""

import contextlib
import os
import subprocess
from pathlib import Path

from harness.wait import eventually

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
        assert link.exists(), "no PostgreSQL: the stage `long` of tools/test installs it"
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

    def relink(self):
        """For a copy, whose link leads to the WAL of the original."""
        (self.data / "pg_wal").unlink()
        (self.data / "pg_wal").symlink_to(self.wal)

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


def check_recovery(restored, least_transactions):
    restored.relink()
    (restored.data / "postmaster.pid").unlink()
    with restored.serving():
        assert int(restored.sql(TRANSACTIONS)) >= least_transactions
        assert len(set(restored.sql(SUMS).split("|"))) == 1
        restored.run("pg_amcheck", "--install-missing", "--heapallindexed")
    log = restored.log.read_text()
    assert "redo done" in log
    assert not [word for word in ("PANIC", "ERROR", "WARNING") if word in log], log
    restored.run("pg_checksums", "--check")
