"""The setting that lets one of two replicas go on alone, and what the leader needs for it (R28)."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace

import pytest

from curve_py.client import Cluster
from curve_py.client.core.calls import run_async
from curve_py.client.pools import operations
from curve_py.errors import ConflictError, InvalidError
from curve_py.proto import membership_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.pool_settings import pool_settings
from kube_operator.first_pool import create_first_pool
from metaserver.domain.results import RefusedError
from metaserver.domain.tie_breakers import check_change, shortfall
from metaserver.features.members.records import Member


def update(cluster, replicas=None, minimum=None, accept_risk=False):
    settings = pool_settings(min_replicas=minimum)
    operation = operations.update_pool("default", settings, replicas, accept_risk=accept_risk)
    return run_async(cluster.client, operation)


def members(*hosts):
    return [Member(bytes([n]) * 16, f"10.0.0.{h}:{7000 + n}", "") for n, h in enumerate(hosts)]


async def test_it_needs_consent_and_ends_with_another_count(cluster):
    await cluster.ready()
    for replicas, minimum in ((None, 1), (None, 3), (2, 3), (1, 2)):
        with pytest.raises(InvalidError, match="minimum cannot be"):
            await update(cluster, replicas, minimum, accept_risk=True)
    with pytest.raises(ConflictError, match="new writes are on one disk"):
        await update(cluster, 2, 1)
    assert (await update(cluster, 2, 1, accept_risk=True)).min_replicas == 1
    assert (await update(cluster, 2, 1)).min_replicas == 1
    assert (await update(cluster, minimum=2)).min_replicas == 2
    with pytest.raises(ConflictError, match="new writes are on one disk"):
        await update(cluster, minimum=1)
    await update(cluster, minimum=1, accept_risk=True)
    pool = await update(cluster, 3)
    assert (pool.replica_count, pool.min_replicas) == (3, 2)
    assert 3 < pool.raw_bytes_per_usable_byte < 4


async def test_the_command_says_when_it_ends(shell):
    line = "pool create two --replicas 2 --min-replicas 1 --copysets 1"
    assert "--accept-risk" in await shell.run(line, 1)
    assert "min replicas 1" in await shell.run(f"{line} --accept-risk")
    assert "raw bytes per usable byte" in await shell.run("pool show two --parts 0")
    await shell.run("pool update --replicas 2 --min-replicas 1 --accept-risk")
    assert "is off now" not in await shell.run("pool update --replicas 2")
    assert "is off now" in await shell.run("pool update --replicas 3")


async def test_the_charts_job_sets_it_with_the_replica_count(shell, cluster):
    def apply(minimum, accept_risk):
        settings = pool_settings(trash_time="1h", min_replicas=minimum)
        request = pb.CreatePoolRequest(
            name="default", replica_count=2, settings=settings, accept_risk=accept_risk
        )
        with Cluster.connect() as connected:
            create_first_pool(connected.client, request, 3, 10)
            return connected.pools()[0].min_replicas

    assert await asyncio.to_thread(apply, 1, True) == 1
    assert await asyncio.to_thread(apply, None, False) == 1
    assert await asyncio.to_thread(apply, 2, False) == 2
    with pytest.raises(InvalidError, match="on one disk"):
        await asyncio.to_thread(apply, 1, False)


async def test_such_a_pool_keeps_its_metaservers(cluster):
    await cluster.ready()
    fields = {"name": "two", "replica_count": 2, "settings": {"min_replicas": 1}}
    with pytest.raises(ConflictError, match="new writes are on one disk"):
        await cluster.call("CreatePool", pb.CreatePoolRequest(**fields))
    await cluster.call("CreatePool", pb.CreatePoolRequest(**fields, accept_risk=True))
    removal = membership_pb2.ChangeMetaserversRequest(remove_id=b"\xa2" * 16)
    with pytest.raises(ConflictError, match="would have only 2"):
        await cluster.call("ChangeMetaservers", removal)


async def test_it_waits_for_the_end_of_an_upgrade(as_released, cluster):
    await cluster.ready()
    with pytest.raises(ConflictError, match="before its upgrade is complete"):
        await update(cluster, 2, 1, accept_risk=True)
    assert (await cluster.pool()).replica_count == 3


def test_an_older_leader_is_asked_first():
    asking = operations.update_pool("p", pool_settings(min_replicas=1), 2, accept_risk=True)
    assert next(asking).method == "ListProjects"


@pytest.mark.parametrize(
    ("hosts", "lack"),
    [
        ((1, 2, 3), ""),
        ((1, 1, 2, 2, 3), ""),
        ((1, 2), "only 2"),
        ((1, 1, 2), "2 of its 3 on 10.0.0.1"),
        ((1, 1, 2, 3), "2 of its 4 on 10.0.0.1"),
    ],
)
def test_the_metaservers_must_outlast_any_host(hosts, lack):
    assert shortfall(members(*hosts)) == lack


def test_a_metaserver_can_be_replaced_and_a_lost_one_removed():
    state = SimpleNamespace(pools={1: SimpleNamespace(name="p", breaks_ties=True)})
    *before, fourth = members(1, 2, 3, 4)
    without = [*before[:2], replace(before[2], leaving=True)]
    up = {each.node_id for each in before}
    check_change(state, before, [*without, fourth], up)
    check_change(state, before, without, up - {before[2].node_id})
    check_change(SimpleNamespace(pools={}), before, without, up)
    with pytest.raises(RefusedError):
        check_change(state, before, [*without, replace(fourth, peer_address="10.0.0.1:9")], up)
