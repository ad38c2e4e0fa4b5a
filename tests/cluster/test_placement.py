"""Replicas that share a server or a zone are refused or shown, until added servers cure it."""

from __future__ import annotations

import os
import socket

import pytest
from harness.cluster import RunningCluster
from harness.wait import eventually

MIB = 1 << 20


@pytest.fixture
def running(tmp_path):
    made = RunningCluster(tmp_path / "c", "64MiB", copysets=4)
    try:
        yield made
    finally:
        made.run("down")


def start(running, count, **places):
    """`places`: zone and server of chunkservers, which are restarted with them."""
    running.describe(1, count)
    for key, (zone, server) in places.items():
        name = key.replace("_", "-")
        running.configure(name, zone=zone, server=server)
        running.stop(name)
    running.start()


def test_one_server_is_shown_until_added_servers_have_cured_it(running):
    start(running, 3)
    here = socket.gethostname()
    refused = running.run("pool", "create", "wide", "--failure-domain", "server", json=False)
    assert refused.returncode == 1
    assert f"3 replicas need as many different servers and there is 1: {here}." in refused.stderr

    warning = (
        f"4 of 4 copysets have two or more replicas on one server ({here}), and depend on it. "
        "Add a chunkserver on 2 more servers, then wait while the replicas move apart "
        "by themselves."
    )
    shown = f"0 at risk, 4 with replicas that share a server pool default: 3 replicas {warning}"
    # Just after the start, a replica may still be catching up.
    eventually(lambda: shown in " ".join(running.run("status", json=False).stdout.split()))
    assert f"default: {warning}" in running.run("pool", "list", json=False).stdout
    assert warning in running.run("pool", "create", "second", "--copysets", "4", json=False).stdout
    status = running.curve("status")
    assert status["copysets_sharing_server"] == 8
    assert status["pools"][0]["shared_servers"] == [here]

    with running.connect() as cluster:
        cluster.volumes().create("v", 64 * MIB)
        content = os.urandom(MIB)
        with cluster.volumes().open("v") as volume:
            volume.write(0, content)
            start(running, 5, chunkserver_4=("default", "b"), chunkserver_5=("default", "c"))
            eventually(lambda: cluster.pools()[0], holds=lambda pool: not pool.placement_warning)
            assert volume.read(0, MIB) == content
        server_of = {c.store_id: c.server for c in cluster.chunkservers()}
        for copyset in cluster.copysets():
            if copyset.name.startswith("1."):
                assert {server_of[r.store_id] for r in copyset.replicas} == {here, "b", "c"}


def test_a_pool_that_was_promised_zones_shows_a_shared_zone(running):
    start(running, 3, **{f"chunkserver_{n}": (f"z{n}", f"s{n}") for n in (1, 2, 3)})
    with running.connect() as cluster:
        (pool,) = cluster.pools()
        assert (pool.failure_domain, pool.placement_warning) == ("zone", "")
        start(running, 3, chunkserver_3=("z1", "s3"))
        pool = eventually(lambda: cluster.pools()[0], holds=lambda pool: pool.copysets_sharing_zone)
    assert pool.copysets_sharing_server == 0
    assert pool.placement_warning == (
        "4 of 4 copysets have two or more replicas in one zone (z1), and depend on it. "
        "Add a chunkserver in 1 more zone, then wait while the replicas move apart by themselves."
    )


def test_a_dead_server_is_rebuilt_on_another_ones_disk_only_by_command(running):
    running.describe(1, 4)
    running.configure("metaserver-1", gone_after_seconds=6)
    start(running, 4, **{f"chunkserver_{n}": ("z", at) for n, at in enumerate("aabc", 1)})

    def servers():
        server_of = {c.store_id: c.server for c in cluster.chunkservers()}
        found = ([server_of[r.store_id] for r in c.replicas] for c in cluster.copysets())
        return {"".join(sorted(each)) for each in found}

    def stalls():
        return [each for each in cluster.health().findings if "other than a and b" in each.message]

    with running.connect() as cluster:
        cluster.delete_pool("default")
        cluster.create_pool(replica_count=4, copyset_count=4)
        cluster.volumes().create("v", 64 * MIB)
        content = os.urandom(MIB)
        with cluster.volumes().open("v") as volume:
            volume.write(0, content)
            running.crash("chunkserver-4")
            eventually(lambda: any(each.state == "gone" for each in cluster.chunkservers()))
            refused = running.run("pool", "create", "weak", json=False)
            assert "3 replicas need as many different servers" in refused.stderr

            # The voter that goes is a healthy one, because the others would be a majority.
            cluster.update_pool("default", replica_count=3, failure_domain="server")
            eventually(servers, holds=lambda found: found == {"abc"})
            (stall,) = eventually(stalls)
            assert "a chunkserver in a server other than a and b" in stall.remedy
            assert (servers(), cluster.status().copysets_degraded) == ({"abc"}, 4)

            running.curve(*stall.remedies[-1].steps[0].argv[1:])
            eventually(servers, holds=lambda found: found == {"aab"})
            assert volume.read(0, MIB) == content


def test_an_accepted_drain_names_the_narrowed_pool_and_a_removed_host_stays_stopped(running):
    start(running, 4, **{f"chunkserver_{n}": ("z", at) for n, at in enumerate("aabc", 1)})
    running.curve("pool", "update", "--failure-domain", "server")
    drained = running.run("chunkserver", "drain", "chunkserver-4", "--accept-risk", json=False)
    said = " ".join((drained.stdout + drained.stderr).split())
    assert "apart only by chunkserver" in said
    assert "curve pool update default --failure-domain server" in said
    running.curve("host", "remove", "c")
    assert "chunkserver-4" not in running.names
    running.curve("up")
