"""A cluster of release 0.3.0 whose checkpoints overflow is upgraded one server at a time (R8)."""

from __future__ import annotations

import subprocess

import pytest
from cluster.released.stuck_cluster import StuckCluster
from harness.paths import ROOT
from harness.wait import eventually

from curve_py.errors import CurveError
from curve_py.local.relocation import relocate

pytestmark = pytest.mark.timeout(3600)  # the first run builds the release


def test_writes_go_on_once_most_stores_are_upgraded(tmp_path):
    programs = subprocess.check_output([ROOT / "tools/build-release", "0.3.0"], text=True).strip()
    stuck = StuckCluster(tmp_path)

    def has_all_stores():
        with stuck.connect() as cluster:
            running = set(stuck.pids("chunkserver").values())
            return {each.pid for each in cluster.chunkservers() if each.state == "up"} == running

    def upgrade(name):
        stuck.stop(name)
        stuck.launch(name)

    try:
        relocate(stuck.local.directory)  # it gets free ports and a secret, like any copy
        for name in stuck.names:
            program = ["env", "-u", "PYTHONPATH", f"{programs}/curve-{name.partition('-')[0]}"]
            config = stuck.local.directory.config_file(name)
            stuck.local.processes.start(name, [*program, "--config", str(config)])
        for name in ("metaserver-1", "chunkserver-1", "chunkserver-2"):
            eventually(has_all_stores, retry_on=CurveError)
            upgrade(name)
        stuck.start()
        stuck.check_content()
        stuck.write_more_than_a_wal()  # so the last store needs a backfill
        upgrade("chunkserver-3")
        eventually(has_all_stores)
        stuck.caught_up()
        stuck.check_verbs_without_pruning()

        stuck.stop("chunkserver-1")
        stuck.check_content()
        stuck.write_more_than_a_wal()
    finally:
        stuck.stop()
