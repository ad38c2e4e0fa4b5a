"""The metrics of each volume: which volumes have them, who serves them, and when a pass runs."""

import asyncio

import pytest
from harness.models.native import FakeStore
from harness.wait import eventually_async
from prometheus_client.parser import text_string_to_metric_families

from curve_py.proto import meta_pb2 as pb
from metaserver.features.status import volume_metrics
from metaserver.features.status.volume_metrics import REST_SECONDS_MIN


async def scrape(cluster, number=0):
    """Keys are like `protection:default:a:unprotected`."""
    families = text_string_to_metric_families((await cluster.get(number, "/metrics")).text)
    return {
        ":".join([name, *(v for k in ("pool", "volume", "state") if (v := each.labels.get(k)))]): (
            each.value
        )
        for family in families
        for each in family.samples
        if (name := each.name.removeprefix("curve_volume_")) != each.name or "omitted" in name
    }


@pytest.fixture
async def ready(cluster):
    await cluster.ready()
    return cluster


async def test_listed_volumes_have_them_and_the_trash_does_not(ready):
    await ready.call("UpdatePool", pb.UpdatePoolRequest(settings={"trash_seconds": 3600}))
    kept, _ = await ready.create("kept"), await ready.create("trashed")
    await ready.call("DeleteVolume", pb.DeleteVolumeRequest(name="trashed"))
    assert (await ready.pool()).trash_count == 1
    assert await scrape(ready) == {
        "used_bytes:default:kept": 65536 * kept.id,
        "protection:default:kept:unprotected": 1,
        "curve_cluster_volumes_omitted": 0,
    }


async def test_the_limits_that_apply_have_series(ready):
    await ready.create("a")
    await ready.call("UpdatePool", pb.UpdatePoolRequest(settings={"max_qos": {"iops": 500}}))
    found = await scrape(ready)
    assert {key: found[key] for key in found if "limit" in key} == {"iops_limit:default:a": 500}


async def test_only_the_leader_serves_them(ready):
    await ready.create("a")
    before = await scrape(ready)
    assert before
    assert not await scrape(ready, 1)
    ready.group.elect(ready.group.nodes[1])
    assert await eventually_async(lambda: scrape(ready, 1), pause_seconds=1) == before
    assert not await scrape(ready, 0)


async def test_volumes_beyond_the_limit_are_counted(ready, monkeypatch):
    monkeypatch.setattr(volume_metrics, "VOLUMES_MAX", 3)
    monkeypatch.setattr(volume_metrics, "CONDITION_VOLUMES_MAX", 2)
    for name in "abcde":
        await ready.create(name)
    found = await scrape(ready)
    assert [key[-1] for key in found if key.startswith("used_bytes")] == ["a", "b", "c"]
    assert found["curve_cluster_volumes_omitted"] == 2


async def test_the_stores_are_asked_only_for_scrapes_and_not_for_each(ready, monkeypatch):
    asked = []
    monkeypatch.setattr(
        FakeStore, "mapped_bytes", lambda _, ids: asked.extend(ids) or [0] * len(ids)
    )
    volume = await ready.create("a")
    await asyncio.sleep(2 * REST_SECONDS_MIN)
    assert not asked
    for _ in range(10):
        await scrape(ready)
    assert asked.count(volume.id) == 3
    await ready.create("b")
    await asyncio.sleep(3 * REST_SECONDS_MIN)
    assert asked.count(volume.id) == 6
    assert "used_bytes:default:b" in await scrape(ready)


async def test_a_store_that_is_down_leaves_the_used_space(ready):
    await ready.create("a")
    before = await scrape(ready)
    await ready.stop(ready.stores[0])
    await asyncio.sleep(REST_SECONDS_MIN + 1)
    assert await scrape(ready) == before
