"""Replicas that share a server or a zone are refused or shown, until added servers cure it."""

from __future__ import annotations

import os
import socket

import pytest
from harness.cluster import RunningCluster
from harness.wait import eventually

from curve_py.client.directory import ClusterDirectory
from curve_py.local.cluster import LocalCluster

MIB = 1 << 20


@pytest.fixture
def local(tmp_path):
    made = LocalCluster(ClusterDirectory(tmp_path / "c"), copysets=4)
    try:
        yield made
    finally:
        RunningCluster(made.directory.path).run("down")


def start(local, count, **places):
    """`places`: zone and server of chunkservers, which are restarted with them."""
    description = local.describe(1, count, 64 * MIB)
    for key, (zone, server) in places.items():
        config = local.directory.config_file(key.replace("_", "-"))
        kept = [x for x in config.read_text().splitlines() if not x.startswith(("zone", "server"))]
        config.write_text("\n".join([*kept, f'zone = "{zone}"', f'server = "{server}"']))
        local.processes.stop([config.stem])
    local.start_missing(description)
    local.wait_ready(description, lambda *_: None)


def test_one_server_is_shown_until_added_servers_have_cured_it(local):
    start(local, 3)
    running, here = RunningCluster(local.directory.path), socket.gethostname()
    refused = running.run("pool", "create", "wide", "--failure-domain", "server", json=False)
    assert refused.returncode == 1
    assert f"3 replicas need as many different servers and there is 1: {here}." in refused.stderr

    warning = (
        f"4 of 4 copysets have two or more replicas on one server ({here}), and depend on it. "
        "Start chunkservers on 2 more servers; the replicas then move apart by themselves."
    )
    text = " ".join(running.run("status", json=False).stdout.split())
    assert (
        f"0 at risk, 4 with replicas that share a server pool default: 3 replicas {warning}" in text
    )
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
            start(local, 5, chunkserver_4=("default", "b"), chunkserver_5=("default", "c"))
            eventually(lambda: cluster.pools()[0], holds=lambda pool: not pool.placement_warning)
            assert volume.read(0, MIB) == content
        server_of = {c.store_id: c.server for c in cluster.chunkservers()}
        for copyset in cluster.copysets():
            if copyset.name.startswith("1."):
                assert {server_of[r.store_id] for r in copyset.replicas} == {here, "b", "c"}


def test_a_pool_that_was_promised_zones_shows_a_shared_zone(local):
    start(local, 3, **{f"chunkserver_{n}": (f"z{n}", f"s{n}") for n in (1, 2, 3)})
    with RunningCluster(local.directory.path).connect() as cluster:
        (pool,) = cluster.pools()
        assert (pool.failure_domain, pool.placement_warning) == ("zone", "")
        start(local, 3, chunkserver_3=("z1", "s3"))
        pool = eventually(lambda: cluster.pools()[0], holds=lambda pool: pool.copysets_sharing_zone)
    assert pool.copysets_sharing_server == 0
    assert pool.placement_warning == (
        "4 of 4 copysets have two or more replicas in one zone (z1), and depend on it. "
        "Start chunkservers in 1 more zone; the replicas then move apart by themselves."
    )
