"""A pool with one replica loses a host, and its volumes say so, also after a restore."""

from __future__ import annotations

import shutil

import pytest
from harness.cluster import RunningCluster
from harness.wait import eventually

from curve_py.client import Cluster
from curve_py.errors import ConflictError

MIB = 1 << 20
WIDE_BYTES = 64 << 30  # it reaches a copyset of the lost host


@pytest.fixture
def site(tmp_path):
    running = RunningCluster(tmp_path / "cluster", "256MiB")
    running.describe(metaservers=1, chunkservers=2)
    running.configure("chunkserver-2", server="host2")
    running.start()
    yield running
    running.curve("down")


def test_a_host_is_given_up_and_the_team_learns_what_it_has_lost(site, tmp_path):
    with site.connect() as admin:
        admin.create_pool("solo", copyset_count=4, replica_count=1, accept_risk=True)
        for name, pool in (("db", "solo"), ("unused", "solo"), ("other", "default")):
            admin.volumes().create(name, WIDE_BYTES, pool=pool)
        for name in ("db", "other"):
            with admin.volumes().open(name) as volume:
                volume.write(0, b"d" * MIB)
        keys = {pool: tmp_path / f"{pool}.key" for pool in ("solo", "default")}
        for pool, key in keys.items():
            options = "--role", "provisioner", "--pool", pool
            site.curve("key", "create", pool, *options, "--output", str(key))
        site.stop("chunkserver-2")
        eventually(lambda: site.chunkserver(admin, "chunkserver-2").state == "down")
        host = site.chunkserver(admin, "chunkserver-2").server

    assert "add --accept-loss" in site.run("host", "remove", host, "--lost").stderr
    site.curve("host", "remove", host, "--lost", "--accept-loss")
    assert site.curve("copyset", "recover")["copysets"] == []

    def losses(pool):
        with Cluster.connect(site.directory, secret=keys[pool]) as team:
            return [each for each in team.health().findings if each.code == "data_lost"]

    (finding,) = losses("solo")
    assert (finding.subject, losses("default")) == ("db", [])
    marks = {each["name"]: each["lost_at_ms"] for each in site.curve("volume", "list")["volumes"]}
    assert [name for name in marks if marks[name]] == ["db"]
    assert "data lost" in site.run("volume", "list", json=False).stdout

    for node in ("old", "new"):
        site.curve("key", "create", node, "--role", "node", "--output", str(tmp_path / node))
    site.curve("volume", "publish", "db", "--node", "old")
    site.curve("metadata", "backup", "--to", str(tmp_path / "backups"))
    site.curve("down")
    shutil.rmtree(site.local.directory.data_dir("metaserver-1"))
    site.curve("metadata", "restore", "--from", str(tmp_path / "backups"))
    restored = site.curve("volume", "show", "db")["volume"]
    assert (restored["lost_at_ms"], restored["publications"][0]["node_id"]) == (marks["db"], "old")
    site.curve("volume", "publish", "db", "--node", "new")
    assert "published to node new" in site.run("volume", "publish", "db", "--node", "old").stderr

    team = Cluster.connect(site.directory, secret=keys["solo"])
    with team, pytest.raises(ConflictError, match="latest loss"):
        team.volumes().acknowledge_loss("db", marks["db"] - 1)  # its key may ask
    remedy = finding.remedies[-1].steps[0].argv[1:]
    assert remedy == ("volume", "acknowledge-loss", "db", str(marks["db"]))
    site.curve(*remedy)
    assert losses("solo") == []
