"""A pool's replica count and failure domain change while it is in use."""

from __future__ import annotations

import pytest
from harness.cluster import RunningCluster
from harness.faults import checked_load, more
from harness.wait import eventually


@pytest.fixture
def running(tmp_path):
    made = RunningCluster(tmp_path / "c", "128MiB", copysets=4)
    try:
        yield made
    finally:
        made.run("down")


def start(running, metaservers, servers):
    running.describe(metaservers, len(servers))
    for number, server in enumerate(servers, start=1):
        running.configure(f"chunkserver-{number}", server=server)
    running.start()


def refusal(running, *words):
    done = running.run(*words, json=False)
    assert done.returncode == 1
    return done.stderr


def reach(running, count):
    """Returns when each copyset has so many replicas, and no store has another one."""

    def counts():
        with running.connect() as cluster:
            [pool], stores = cluster.pools(), cluster.chunkservers()
        return pool.replicas_fewest, pool.replicas_most, sum(s.replica_count for s in stores)

    eventually(counts, holds=lambda found: found == (count, count, 4 * count))
    running.caught_up()


def test_what_weakens_a_pool_needs_consent(running):
    start(running, 1, "aabc")
    update = ("pool", "update", "default")
    running.curve(*update, "--failure-domain", "server")
    assert "--accept-risk" in refusal(running, *update, "--replicas", "2")
    assert "--accept-risk" in refusal(running, *update, "--failure-domain", "chunkserver")
    assert "different servers" in refusal(running, *update, "--replicas", "4")
    assert "only 2 would be left" in refusal(running, "chunkserver", "drain", "c")
    running.curve("chunkserver", "drain", "c", "--accept-risk")
    assert running.curve("pool", "show", "default")["pool"]["failure_domain"] == "chunkserver"
    running.curve("chunkserver", "undrain", "c")
    running.curve(*update, "--replicas", "1", "--accept-risk")
    reach(running, 1)


@pytest.mark.parametrize(("servers", "domain"), [("aaa", "chunkserver"), ("abc", "server")])
def test_a_pool_with_one_replica_takes_the_widest_domain_that_fits(running, servers, domain):
    start(running, 1, servers)
    running.curve("pool", "create", "lone", "--replicas", "1", "--accept-risk", "--copysets", "1")
    update = ("pool", "update", "lone", "--replicas")
    eventually(lambda: "different chunkservers" in refusal(running, *update, "4"))
    running.curve(*update, "3")
    with running.connect() as cluster:
        assert [pool.failure_domain for pool in cluster.pools() if pool.name == "lone"] == [domain]


@pytest.mark.long
@pytest.mark.timeout(900)
def test_the_count_changes_under_load_with_snapshots_failures_and_a_restore(running, tmp_path):
    start(running, 3, "abcde")
    (backups := tmp_path / "backups").mkdir()
    with running.connect() as cluster:
        cluster.volumes().create("base", "64MiB")
        with cluster.volumes().open("base") as volume:
            volume.write(0, b"1" * 8192)
            running.curve("snapshot", "create", "base@first")
            running.curve("volume", "clone", "base@first", "clone")
            volume.write(0, b"2" * 4096)
    with checked_load(running, "load") as loads:
        for count, victim in ((5, "chunkserver-2"), (1, "chunkserver-3"), (3, "chunkserver-1")):
            running.settled()
            running.curve("pool", "update", "default", "--replicas", str(count), "--accept-risk")
            more(loads, 100)
            running.crash(running.metaserver_leader(), victim)
            running.start()
            reach(running, count)

    running.curve("metadata", "backup", "--to", f"file://{backups}")
    running.curve("pool", "update", "default", "--replicas", "5")
    reach(running, 5)
    running.lose_metaservers()
    report = running.curve("metadata", "restore", "--from", f"file://{backups}")
    assert "replica_count_raised" in {each["kind"] for each in report["differences"]}
    reach(running, 5)
    with running.connect() as cluster:
        for name, first in (("base", b"2"), ("base@first", b"1"), ("clone", b"1")):
            running.curve("volume", "check", name.partition("@")[0])
            with cluster.volumes().open(name) as volume:
                assert volume.read(0, 8192) == first * 4096 + b"1" * 4096
