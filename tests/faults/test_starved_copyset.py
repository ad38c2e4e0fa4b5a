"""Two stores write on after the smallest is full, and then one of the two is lost (R24)."""

from __future__ import annotations

import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.cluster import RunningCluster
from harness.faults import MIB
from harness.wait import eventually

from curve_py.client import Cluster
from curve_py.proto import meta_pb2 as pb

KEPT_MIB = 12  # more than the reserve of the full store


@pytest.fixture
def servers(tmp_path: Path) -> Iterator[RunningCluster]:
    made = RunningCluster(tmp_path / "cluster", "384MiB", copysets=1)
    try:
        made.describe(1, 3)
        made.configure("chunkserver-3", data_bytes="128MiB")
        made.start()
        yield made
    finally:
        made.remove()


def content(number: int) -> bytes:
    return bytes([number + 1]) * MIB


def has_a_full_store(cluster: Cluster) -> bool:
    listed = cluster.client.call("ListChunkservers", pb.ListChunkserversRequest())
    return any(each.usage.full for each in listed.chunkservers)


def pool_full(cluster: Cluster) -> str:
    found = (each for each in cluster.health().findings if each.code == "pool_full")
    return " ".join(each.message for each in found)


@pytest.mark.parametrize(
    ("is_whole", "leader_dies"),
    [
        (False, False),
        pytest.param(False, True, marks=pytest.mark.long),
        pytest.param(True, False, marks=pytest.mark.long),
    ],
)
def test_a_copyset_goes_on_without_a_lost_and_a_full_store(
    servers: RunningCluster, is_whole: bool, leader_dies: bool
) -> None:
    """The full replica stays whole if it lags by less than the leader's log holds."""
    with servers.connect() as cluster:
        volumes = cluster.volumes()
        for name in ("filler", "kept"):
            volumes.create(name, 256 * MIB)
        with volumes.open("kept") as kept:
            with volumes.open("filler") as filler:
                for number in range(176):
                    filler.write(number * MIB, content(number))
                    if number == 96:
                        servers.caught_up()
                    if is_whole and number > 96:
                        time.sleep(0.5)  # for the next heartbeat
                        if has_a_full_store(cluster):
                            break
            for number in range(KEPT_MIB):
                kept.write(number * MIB, content(number))
            large = {n: servers.chunkserver(cluster, n) for n in ("chunkserver-1", "chunkserver-2")}
            name, dead = sorted(large.items(), key=lambda each: each[1].leader_count)[leader_dies]
            servers.crash(name)
            volumes.delete("filler")
            said = eventually(
                lambda: pool_full(cluster), holds=lambda s: "take no changes" in s, seconds=40
            )
            assert f"{dead.data_address} on {dead.server} returns" in said
            assert cluster.status().deletions_pending

            servers.curve("chunkserver", "remove", "--lost", dead.store_id)
            eventually(lambda: cluster.recover_copysets(), seconds=120)
            (found,) = (each for each in cluster.health().findings if each.code == "pool_full")
            assert "curve copyset recover" in found.remedy, cluster.copysets()
            done = servers.curve(*found.remedies[-1].steps[0].argv[1:])
            assert (done["recovered"], done["volumes"]) == (1, [])
            eventually(lambda: not cluster.status().deletions_pending, seconds=120)
            for number in range(KEPT_MIB):
                assert kept.read(number * MIB, MIB) == content(number)
            assert "copyset.keep" in servers.run("events").stdout
            kept.write(0, content(0))  # it was not fenced

        servers.describe(chunkservers=4)
        servers.start()
        eventually(lambda: cluster.health().findings, holds=lambda found: not found, seconds=120)
        assert [len(each.replicas) for each in cluster.copysets()] == [3]
        with volumes.open("kept") as kept:
            for number in range(KEPT_MIB):
                assert kept.read(number * MIB, MIB) == content(number)
