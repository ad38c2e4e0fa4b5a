"""What users learn while one of two replicas has gone on alone (R28)."""

from types import SimpleNamespace

import pytest
from harness.models.bystanders import request_class
from harness.models.metaserver_cluster import CLUSTER
from harness.wait import eventually_async

from curve_py.base.types import uuid_text
from curve_py.cli.task import list_tasks
from curve_py.errors import ConflictError
from curve_py.proto import health_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.records.replicas import task_list
from curve_py.rules.health import one_copy
from curve_py.rules.health.messages import health_report
from metaserver.entrypoints.bootstrap import KeyCalls


@pytest.fixture
async def alone(cluster):
    """The first store has gone on without the second, which is down. There are seven volumes."""

    async def has(state, count):
        answer = await cluster.call("ListChunkservers", pb.ListChunkserversRequest())
        return sum(each.state == state for each in answer.chunkservers) == count

    async def is_formed():
        return (await cluster.pool()).state == pb.POOL_STATE_READY

    await cluster.start_chunkservers(2)
    await eventually_async(lambda: has(pb.CHUNKSERVER_STATE_UP, 2))
    pool = {"copyset_count": 8, "replica_count": 2, "settings": {"min_replicas": 1}}
    await cluster.call("CreatePool", pb.CreatePoolRequest(**pool, accept_risk=True))
    await eventually_async(is_formed)
    cluster.volumes = [await cluster.create(f"v{number}") for number in range(7)]
    survivor, other = cluster.stores
    await cluster.stop(other)
    await eventually_async(lambda: has(pb.CHUNKSERVER_STATE_DOWN, 1), pause_seconds=1)
    request = pb.BreakTiesRequest(cluster_id=CLUSTER, store_id=survivor.store_id)
    for index in range(8):
        request.ties.add(copyset_id=1 << 32 | index, term=1, other_store_id=other.store_id)
    await cluster.call("BreakTies", request)
    return cluster


async def findings(cluster):
    report = health_report(await cluster.call("GetHealth", health_pb2.GetHealthRequest(), 60))
    return {each.code: each for each in report.findings}


async def test_health_and_the_metrics_name_the_volumes_and_the_time(alone):
    found = await findings(alone)
    assert "8 of 8 copysets" in found["one_copy"].message
    assert "UTC (under 1 min)" in found["one_copy"].message
    assert "v0, v1, v2, v3, v4 and more" in found["one_copy"].message
    assert found["one_copy"].cause_subject == uuid_text(alone.stores[1].store_id)
    assert "copysets_degraded" in found
    assert not found.keys() & {"only_copy_down", "replicas_missing", "recovery_stalled"}
    request = pb.GetVolumeConditionsRequest(volume_ids=[each.id for each in alone.volumes])
    conditions = (await alone.call("GetVolumeConditions", request)).volumes
    assert [bool(each.one_copy_since_ms) for each in conditions] == [True] * 7
    metrics = (await alone.get(0, "/metrics")).text
    assert 'curve_pool_copysets_with_one_copy{pool="default"} 8.0' in metrics
    assert metrics.count("curve_volume_one_copy_timestamp_seconds{") == 7


async def test_the_returns_share_a_row_and_the_survivor_may_not_stop(alone):
    tasks = task_list(await alone.call("ListTasks", pb.ListTasksRequest()))
    assert [row[0] for row in list_tasks._rows(tasks.running)] == ["1.0 and 7 more"]
    stopping = {"store_ids": [alone.stores[0].store_id]}
    with pytest.raises(ConflictError, match="the only current copy"):
        await alone.call(
            "RequestStop", pb.RequestStopRequest(need="STOP_NEED_ALL", stopping=stopping)
        )


async def test_with_only_the_stale_replica_health_names_both_ways_out(alone):
    survivor, stale = alone.stores
    await alone.stop(survivor)
    alone.start_chunkserver(stale)

    async def waiting():
        found = await findings(alone)
        return found if "only_copy_down" in found else None

    found = await eventually_async(waiting, pause_seconds=1)
    down, subject = found["only_copy_down"], uuid_text(survivor.store_id)
    assert down.subject == subject
    assert "Their I/O waits" in down.message
    assert "Nothing is lost if it returns with its disk" in down.message
    start, give_up = down.remedies
    assert (start.steps[0].action, give_up.condition) == ("start", "disk_lost")
    assert "copyset recover --accept-loss` (this gives up the writes since 20" in give_up.text
    commands = [
        s.argv for f in found.values() for r in f.remedies for s in r.steps if "--lost" in s.argv
    ]
    assert {each[-2:] for each in commands} == {("--accept-loss", subject[:8])}


async def test_after_the_survivors_removal_health_still_says_which_writes_are_lost(alone):
    survivor, stale = alone.stores
    await alone.stop(survivor)
    alone.start_chunkserver(stale)
    await eventually_async(lambda: findings(alone), holds=lambda f: "only_copy_down" in f)
    removal = pb.RemoveChunkserverRequest(store_id=survivor.store_id, lost=True, accept_loss=True)
    await alone.call("RemoveChunkserver", removal)
    found = await eventually_async(lambda: findings(alone), holds=lambda f: "copysets_lost" in f)
    assert "lack the writes since 20" in found["copysets_lost"].message


@pytest.mark.parametrize(("store_count", "action"), [(1, "add_chunkserver"), (2, "wait")])
def test_health_asks_for_a_chunkserver_when_no_replica_can_return(store_count, action):
    pool = pb.Pool(name="p", replica_count=2, store_ids=[bytes([n]) for n in range(store_count)])
    survivors = [health_pb2.OneCopy.Survivor(copyset_count=1, since_ms=1)]
    survey = SimpleNamespace(now_ms=2, stores_of=lambda _: [])
    draft = one_copy._one_copy(pool, health_pb2.OneCopy(), survivors, survey)
    assert draft.remedies[0].steps[0].action == action


async def test_the_stores_learn_which_pools_break_ties(alone):
    await eventually_async(lambda: alone.stores[0].tie_pools == [1])


async def test_a_project_sees_only_its_own_volumes(alone, monkeypatch):
    monkeypatch.setattr(KeyCalls, "_uses_keys", lambda _: True)  # this network has no TLS
    await alone.call("PutProject", request_class("PutProject")(name="shop", create=True))
    await alone.create("shop.db")
    key = request_class("CreateKey")(name="k", role="viewer", project="shop", public_key=b"k" * 32)
    await alone.call("CreateKey", key)
    request = pb.GetClusterStatusRequest(header={"for_key": key.name})
    (found,) = (await alone.call("GetClusterStatus", request)).one_copies
    assert (list(found.volume_names), found.has_more_volumes) == (["shop.db"], False)
