"""The cluster's metrics: their values, and which metaserver serves them when."""

from __future__ import annotations

from dataclasses import replace

import pytest
from harness.models.scheduler import GIB
from harness.models.scheduler import cluster as model_of
from harness.virtual.clock import advance
from harness.wait import eventually_async
from prometheus_client.parser import text_string_to_metric_families

from curve_py.proto import common_pb2 as pb
from curve_py.proto import meta_pb2
from metaserver.domain.tables import Tables
from metaserver.features.replicas.journal import Progress
from metaserver.features.status import cluster_metrics
from metaserver.features.status.pool_space import space_by_pool
from metaserver.features.volumes.commands.lifecycle import CreateVolume
from metaserver.service.health import Health


def by_name(families):
    """Keys are like `pool_copysets:default`."""
    return {
        ":".join([sample.name.removeprefix("curve_"), *sample.labels.values()]): sample.value
        for family in families
        for sample in family.samples
    }


class Reports:
    """Three stores of 100 GiB with a pool of 8 copysets of 1 GiB, which the first store leads."""

    def __init__(self):
        self.model = model_of(3, copysets=8)
        self.stores = list(self.model.state.chunkservers)
        self.health = Health()
        self.send(0, 1, 2)

    def send(self, *numbers, failure="", findings=None, memory=None, **usage):
        for number in numbers:
            usage = {"capacity_bytes": 100 * GIB, "used_bytes": 8 * GIB} | usage
            report = pb.StoreReport(usage=pb.StoreUsage(**usage), failure=failure, memory=memory)
            role = pb.REPLICA_ROLE_FOLLOWER if number else pb.REPLICA_ROLE_LEADER
            for copyset_id in self.model.state.copysets:
                report.replicas.add(copyset_id=copyset_id, role=role, term=1, used_bytes=GIB)
            self.health.record(self.stores[number], 1, 0, report, 1, "h", scrub_findings=findings)

    def values(self, *names, progress=None):
        state = self.model.state
        volumes = cluster_metrics.volumes_by_pool(state)
        metrics = cluster_metrics.measure(
            Tables.of(state), self.health.heard(), volumes, progress or Progress()
        )
        found = by_name(metrics)
        return [found[name + ":default" * name.startswith("pool_")] for name in names]


@pytest.fixture
def reports():
    return Reports()


def test_copysets_and_chunkservers_are_counted_by_their_condition(reports):
    copysets = [f"pool_copysets_{each}" for each in ("degraded", "at_risk", "without_leader")]
    states = [f"cluster_chunkservers:{each}" for each in ("up", "down", "gone", "failed")]
    assert reports.values("pool_copysets", *copysets, *states) == [8, 0, 0, 0, 3, 0, 0, 0]
    advance(6)
    reports.send(0, 1)
    assert reports.values(*copysets, *states) == [8, 8, 0, 2, 1, 0, 0]
    advance(600)
    reports.send(1)
    reports.send(0, failure="The disk is dead.")
    assert reports.values(*copysets, *states) == [8, 8, 8, 1, 0, 1, 1]


def test_a_pool_is_as_full_as_its_fullest_store_and_refuses_writes_without_a_majority(reports):
    names = ("pool_fill_ratio", "pool_stores_full", "pool_copysets_full", "pool_headroom_bytes")
    reports.send(0, 1, headroom_bytes=GIB)
    reports.send(2, used_bytes=90 * GIB, reserved_bytes=8 * GIB, full=True, headroom_bytes=5)
    assert reports.values(*names) == [0.98, 1, 0, 5]
    reports.send(1, used_bytes=99 * GIB, full=True)
    assert reports.values(*names) == [0.99, 2, 8, 0]
    advance(601)
    reports.send(0, headroom_bytes=GIB)
    assert reports.values(*names) == [0.08, 0, 0, GIB], "stores that are gone do not count"


def test_overcommitment_counts_every_pool_on_the_same_stores(reports):
    reports.model.run(CreateVolume(b"v" * 16, 1, "v", "default", 150 * GIB, 1 << 24, 1))
    names = ("volumes", "volume_bytes", "used_bytes", "capacity_bytes", "overcommit_ratio")
    expected = [1, 150 * GIB, 8 * GIB, 100 * GIB, 1.5]
    assert reports.values(*(f"pool_{name}" for name in names)) == expected
    tables = Tables.of(reports.model.state)
    single = replace(tables.copysets[1 << 32], copyset_id=2 << 32, replicas=(reports.stores[0],))
    other = replace(tables.pools[1], pool_id=2, copyset_count=1, replica_count=1)
    tables = replace(
        tables, pools={**tables.pools, 2: other}, copysets={**tables.copysets, 2 << 32: single}
    )
    spaces = space_by_pool(tables, reports.health.heard(), {1: 150 * GIB, 2: 30 * GIB})
    assert [spaces[pool_id].overcommit_ratio for pool_id in (1, 2)] == [1.6, 1.8]


def test_running_chunkservers_that_share_too_little_memory_are_counted(reports):
    name, host = "cluster_chunkservers_memory_low", pb.MemoryLimit(id=1, free_bytes=GIB)
    assert reports.values(name) == [0]
    reports.send(0, 1, memory=pb.StoreMemory(used_bytes=5 * GIB, limits=[host]))
    assert reports.values(name) == [2]
    advance(6)
    reports.send(0, memory=pb.StoreMemory(used_bytes=5 * GIB, limits=[host]))
    assert reports.values(name) == [0]


def test_findings_recovery_and_shared_servers(reports):
    reports.send(0, 1, findings=meta_pb2.ScrubFindings(damaged_sectors=2))
    kinds = ("cluster_scrub_findings:damaged_sectors", "cluster_scrub_findings:repairs_failed")
    assert reports.values(*kinds) == [4, 0]
    names = ("moves_running", "moves_queued", "left_bytes", "bytes_per_second")
    found = reports.values(*(f"recovery_{name}" for name in names), progress=Progress(1, 2, 3, 4))
    assert found == [1, 2, 3, 4]
    servers = reports.model.state.chunkservers
    assert reports.values("pool_copysets_sharing_server") == [0]
    servers[reports.stores[0]] = replace(servers[reports.stores[0]], server="s2")
    assert reports.values("pool_copysets_sharing_server", "pool_copysets_sharing_zone") == [8, 0]


async def test_only_a_leader_that_has_listened_serves_them(cluster):
    await cluster.ready()

    async def scrape(number):
        answer = await cluster.get(number, "/metrics")
        return by_name(text_string_to_metric_families(answer.text))

    async def shows(number, name, value):
        return (await scrape(number)).get(name) == value

    async def is_silent(number):
        return not any(n.startswith(("cluster", "pool", "recovery")) for n in await scrape(number))

    await eventually_async(lambda: shows(0, "pool_copysets_degraded:default", 0), pause_seconds=1)
    assert await is_silent(1)
    await cluster.stop(cluster.stores[2])
    for leader in (1, 0):  # the second has the heartbeats of its earlier leadership
        cluster.group.elect(cluster.group.nodes[leader])
        await eventually_async(lambda leader=leader: shows(leader, "metaserver_serving", 1))
        await eventually_async(lambda leader=leader: shows(1 - leader, "metaserver_serving", 0))
        assert await is_silent(0)
        assert await is_silent(1)
    await eventually_async(lambda: shows(0, "cluster_chunkservers:down", 1), pause_seconds=3)
    await eventually_async(lambda: shows(0, "pool_copysets_degraded:default", 8))
