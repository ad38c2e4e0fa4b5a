"""The leader's evaluation of health: its evidence, its metrics, and followers that lag."""

import asyncio
from copy import deepcopy
from dataclasses import replace

import pytest
from harness.models.metaserver_cluster import CLUSTER
from harness.models.native import FakeStore
from harness.wait import eventually_async
from prometheus_client.parser import text_string_to_metric_families

from curve_py.client.core.calls import run_async
from curve_py.client.status import health
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.diagnosis import unknown
from curve_py.rules.health.platforms import Site
from metaserver.features.status import evaluation, health_metrics
from metaserver.features.status.lag_watch import Followers, Position
from metaserver.service.health import Health


@pytest.fixture(autouse=True)
def without_corruption(monkeypatch):
    status = FakeStore.status
    monkeypatch.setattr(FakeStore, "status", lambda store: status(store) | {"counters": {}})


async def codes(cluster):
    report = await run_async(cluster.client, health.check(cluster.addresses))
    return {each.code for each in report.findings}


async def until_well(cluster):
    await eventually_async(lambda: codes(cluster), holds=lambda found: not found)


async def until_exported(cluster, number, expected, seconds=30):
    """`expected` has the verdict under (), and the findings by their labels, without notices."""

    async def scrape():
        page = (await cluster.get(number, "/metrics")).text
        return {
            tuple(sample.labels.values()): sample.value
            for family in text_string_to_metric_families(page)
            for sample in family.samples
            if family.name.startswith("curve_health") and sample.labels.get("severity") != "OK"
        }

    await eventually_async(
        scrape, holds=lambda found: found == expected, seconds=seconds, pause_seconds=3
    )


async def test_only_the_present_leader_exports_findings_and_only_fresh_ones(cluster, monkeypatch):
    await cluster.ready()
    await until_exported(cluster, 0, {(): 0})
    await cluster.stop(2)
    down = {(): 1, ("metaserver_down", "WARN", cluster.addresses[2]): 1}
    await until_exported(cluster, 0, down)
    cluster.group.elect(cluster.group.nodes[1])
    await until_exported(cluster, 1, down)
    await until_exported(cluster, 0, {}, seconds=1)
    with monkeypatch.context() as broken:
        broken.setattr(evaluation, "diagnose", lambda _: 1 / 0)
        await until_exported(cluster, 1, {}, 2 * health_metrics.STALE_SECONDS)
        assert await codes(cluster) == {"health_unknown"}
    await until_exported(cluster, 1, down)


async def test_the_first_request_after_a_stop_is_not_ok(cluster):
    await cluster.ready()
    await until_well(cluster)
    await cluster.stop(cluster.stores[2])
    assert "chunkserver_down" in await codes(cluster)


async def test_a_follower_that_only_its_leader_misses_is_named(cluster):
    await cluster.ready()
    leader = next(each for each in cluster.stores if any(map(each.leads, each.formed)))
    follower = next(each for each in cluster.stores if each is not leader)
    status = leader.status()
    peer = {"store_id": follower.store_id, "lag_entries": 0, "role": "voter", "active": False}
    next(each for each in status["copysets"] if each["role"] == "leader")["peers"] = [peer]
    leader.status = lambda: deepcopy(status)
    for code in ("chunkserver_cut_off", "replicas_lagging"):
        expected = {code, "copysets_degraded", "copysets_at_risk"}
        await eventually_async(
            lambda: codes(cluster), holds=expected.__eq__, seconds=300, pause_seconds=5
        )
        peer.update(active=True, lag_entries=2)
    peer.update(lag_entries=0)
    await until_well(cluster)


async def test_a_volume_is_not_healthy_in_a_full_pool(cluster):
    await cluster.ready()
    request = pb.GetVolumeConditionsRequest(volume_ids=[(await cluster.create("v")).id])

    async def word():
        return (await cluster.call("GetVolumeConditions", request)).volumes[0].health

    assert await word() == "healthy"
    for store in cluster.stores[:2]:
        store.status = (store.status() | {"full": True}).copy
    await eventually_async(lambda: codes(cluster), holds={"pool_full"}.issubset)
    assert await word() == "full"


def test_a_busy_follower_is_not_behind_but_one_that_loses_ground_is():
    followers = Followers()
    for now in range(1, 200, 3):
        index = 1000 * now
        positions = {
            "busy": Position(index, 900),
            "slow": Position(index, index * 9 // 10),
            "stuck": Position(5, 1),
            "hiccup": Position(5, 0, answers=now % 2 == 0),
            "flapping": Position(index, index - 5, answers=now % 2 == 0),
            "silent": Position(5, 1, answers=False),
        }
        followers.note(now, positions)
        assert not {"busy", "hiccup"} & (followers.behind | followers.unreached)
    assert (followers.behind, followers.unreached) == ({"slow", "stuck", "flapping"}, {"silent"})


def test_the_series_of_a_code_are_bounded():
    report = Site().report(replace(unknown("it", ""), subject=f"v{n}") for n in range(300))
    samples = health_metrics.measure(report)[1].samples
    assert len(samples) == health_metrics.SUBJECTS_MAX + 1
    assert sum(each.value for each in samples) == 300


@pytest.mark.parametrize(("disks", "is_shared"), [("aabc", False), ("aaab", True), ("aaaa", False)])
async def test_a_new_pool_avoids_a_found_disk_if_it_can(cluster, monkeypatch, disks, is_shared):
    found = {bytes([number + 1]) * 16: disk for number, disk in enumerate(disks)}
    monkeypatch.setattr(Health, "found_disks", lambda _: found)
    for store_id in found:
        cluster.stores.append(cluster.make_store(store_id, CLUSTER))
        cluster.start_chunkserver(cluster.stores[-1], server="one")
    await asyncio.sleep(5)
    await cluster.call("CreatePool", pb.CreatePoolRequest(name="default", copyset_count=8))
    assert ("disk_shared" in await codes(cluster)) == is_shared
