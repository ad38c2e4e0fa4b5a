"""Capacity with unequal failure domains, refused writes, and the space for a rebuild."""

from dataclasses import replace

import pytest
from harness.models.metaserver_cluster import CLUSTER
from harness.models.native import FakeStore
from harness.models.scheduler import GIB, Model
from harness.wait import eventually_async

from csi_driver.failures import CsiError
from csi_driver.pools import Pools
from curve_py.client.core.calls import run_async
from curve_py.client.status import health
from curve_py.proto import common_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.space import usable_bytes, within_limits
from metaserver.domain import machine, quotas
from metaserver.domain.codec import encode_command
from metaserver.domain.log_version import LOG_0_5
from metaserver.domain.tables import Tables
from metaserver.features.chunkservers.records import ChunkserverLife
from metaserver.features.pools.commands import UpdatePool
from metaserver.features.pools.records import PoolSettings
from metaserver.features.status.pool_space import full_copysets, space_by_pool, unusable_bytes
from metaserver.features.status.rebuild_space import rebuild_shortages
from metaserver.features.volumes.commands.lifecycle import CreateVolume
from metaserver.service.health import Health


def model_of(*sizes_gib, replicas=3):
    model = Model()
    for size in sizes_gib:
        model.add(capacity=size * GIB)
    model.pool(copysets=64, replicas=replicas)
    return model


def heard_of(tables, data_gib=0, full=()):
    """Each pool has so much data. The first store leads all its copysets."""
    heard = Health()
    for number, (store_id, store) in enumerate(tables.chunkservers.items()):
        report = common_pb2.StoreReport()
        role = common_pb2.REPLICA_ROLE_FOLLOWER if number else common_pb2.REPLICA_ROLE_LEADER
        for each in tables.held[store_id]:
            report.replicas.add(copyset_id=each, role=role, term=1, used_bytes=data_gib * GIB // 64)
        report.usage.capacity_bytes, report.usage.full = store.capacity_bytes, number in full
        report.usage.used_bytes = sum(each.used_bytes for each in report.replicas)
        heard.record(store_id, 1, 0, report, 1, "h")
    return heard.heard()


@pytest.mark.parametrize(
    ("hosts", "level", "replicas", "expected"),
    [
        ([[1024], [1024], [256]], "server", 3, 256),
        ([[1024], [1024], [256]], "server", 2, 1152),
        ([[1024], [1024], [256]], "server", 1, 2304),
        ([[900], [100], [100], [100]], "server", 3, 150),
        ([[300, 300], [300], [300]], "server", 3, 300),
        ([[300, 300], [300], [300]], "chunkserver", 3, 400),
        ([[300, 300], [300], [300]], "zone", 3, 300),
        ([[300, 300], [300, 300]], "server", 3, 400),
        ([[300], [300]], "server", 3, 200),
        ([], "server", 3, 0),
    ],
)
def test_a_failure_domain_holds_one_replica_at_most(hosts, level, replicas, expected):
    sizes = [
        (pb.Chunkserver(store_id=bytes([host, disk]), server=str(host)), size)
        for host, disks in enumerate(hosts)
        for disk, size in enumerate(disks)
    ]
    assert usable_bytes(sizes, level, replicas) == expected


def test_the_metrics_and_the_status_count_what_some_pool_can_use():
    tables = Tables.of(model_of(1024, 1024, 256).state)
    space = space_by_pool(tables, heard_of(tables), {1: 512 * GIB})[1]
    assert (space.capacity_bytes, space.overcommit_ratio) == (256 * GIB, 2)
    assert list(unusable_bytes(tables).values()) == [768 * GIB, 768 * GIB, 0]
    single = replace(tables.pools[1], pool_id=2, replica_count=1)
    assert not any(unusable_bytes(replace(tables, pools={**tables.pools, 2: single})).values())


def test_the_limit_of_overcommitment_counts_domains_only_in_the_new_log():
    model = model_of(1024, 1024, 256)
    pool = model.run(
        UpdatePool(b"", "default", PoolSettings(overcommit_percent=100), ("overcommit_percent",))
    )
    assert quotas.capacity_bytes(model.state, pool) == 256 * GIB
    model.run(CreateVolume(b"", 1, "old", "default", 300 * GIB, 1 << 24, 1))
    model.state.raise_log_version(LOG_0_5)
    command = CreateVolume(b"", 1, "new", "default", GIB, 1 << 24, 1)
    refusal = machine.apply(model.state, encode_command(command))
    assert "100 % of 256 GiB, which is all that its servers of unequal size" in refusal.message


@pytest.fixture
def unequal(cluster, monkeypatch):
    """Stores of 256, 1024, 1024 and 256 GiB, on which each replica has `replica_bytes`."""
    status = FakeStore.status

    def report(store):
        found = status(store)
        for each in found["copysets"]:
            each["used_bytes"] = cluster.replica_bytes
        size = (256 if store in cluster.stores[::3] else 1024) * GIB
        used = cluster.replica_bytes * len(found["copysets"])
        return found | {"capacity_bytes": size, "used_bytes": used, "counters": {}}

    cluster.replica_bytes = 0
    monkeypatch.setattr(FakeStore, "status", report)
    return cluster


async def test_clients_see_the_usable_capacity(unequal):
    await unequal.ready()
    status = await unequal.call("GetClusterStatus", pb.GetClusterStatusRequest())
    assert (status.capacity_bytes, status.pools[0].capacity_bytes) == (768 * GIB, 256 * GIB)
    pool = await Pools(unequal.client).find("default")
    assert 250 * GIB < pool.free_bytes == pool.even_free_bytes < 251 * GIB


async def test_the_pool_the_driver_and_the_metrics_give_one_figure(unequal):
    await unequal.ready()
    unequal.replica_bytes = GIB
    pool = await eventually_async(unequal.pool, holds=lambda pool: pool.used_bytes == 8 * GIB)
    assert pool.free_bytes == (await Pools(unequal.client).find("default")).free_bytes
    await unequal.call("UpdatePool", pb.UpdatePoolRequest(settings={"quota_bytes": 20 * GIB}))
    await unequal.create("a", 15 * GIB)
    pool = await unequal.pool()
    assert (pool.free_bytes, pool.disk_free_bytes // GIB) == (12 * GIB, 242)
    page = (await unequal.get(0, "/metrics")).text
    for name in ("used_bytes", "free_bytes", "disk_free_bytes"):
        value = page.partition(f'curve_pool_{name}{{pool="default"}}')[2].split()[0]
        assert float(value) == getattr(pool, name)


async def test_a_new_leader_gives_no_figure_before_it_has_heard_the_stores(unequal):
    await unequal.ready()
    before = (await unequal.pool()).free_bytes
    await unequal.stop(unequal.stores[1])
    unequal.group.elect(unequal.group.nodes[1])
    assert not (await unequal.pool()).HasField("free_bytes")
    view = await Pools(unequal.client).find("default")
    with pytest.raises(CsiError, match="not known yet"):
        _ = view.free_bytes
    await eventually_async(unequal.pool, holds=lambda p: p.free_bytes == before, pause_seconds=1)


@pytest.mark.parametrize(
    ("sizes", "replicas", "change", "free_gib"),
    [
        ((100, 100, 100, 100), 3, "", 100),
        ((100, 100, 100, 100), 3, "drain", 67),  # the others must take its replicas
        ((100, 100, 100, 100), 3, "silent", 67),
        ((100, 100, 100), 3, "silent", 67),  # its replicas stay missing
        ((100, 100, 100), 1, "", 263),
        ((100, 100, 100), 1, "three replicas", 67),
        ((100, 100, 100), 3, "another class", 0),
    ],
)
def test_the_free_space_counts_data_where_it_will_be(sizes, replicas, change, free_gib):
    tables = Tables.of(model_of(*sizes, replicas=replicas).state)
    heard, (first, store) = heard_of(tables, 30), next(iter(tables.chunkservers.items()))
    if change == "drain":
        tables.chunkservers[first] = replace(store, life=ChunkserverLife.DRAINING)
    elif change == "silent":
        del heard.heartbeats[first]
    elif change == "three replicas":
        tables.pools[1] = replace(tables.pools[1], replica_count=3)
    elif change == "another class":
        tables.pools[1] = replace(tables.pools[1], settings=PoolSettings(disk_class="nvme"))
    assert space_by_pool(tables, heard, {})[1].free_bytes // GIB == free_gib


@pytest.mark.parametrize(
    ("used", "provisioned", "provisionable", "free"),
    [(10, 50, None, 100), (10, 50, 0, 40), (10, 50, 30, 70), (80, 50, 30, 30), (10, 500, 0, 100)],
)
def test_a_quota_leaves_what_its_volumes_can_take(used, provisioned, provisionable, free):
    assert within_limits(100, used, provisioned, provisionable) == free


async def test_health_warns_of_a_rebuild_only_if_there_is_a_spare_domain(unequal):
    async def findings():
        report = await run_async(unequal.client, health.check(unequal.addresses))
        return {each.code: each.message for each in report.findings}

    await unequal.ready()
    unequal.replica_bytes = 30 * GIB
    found = await eventually_async(findings, holds=lambda found: "pool_nearly_full" in found)
    assert "rebuild_would_not_fit" not in found
    unequal.stores.append(unequal.make_store(b"4" * 16, CLUSTER))
    unequal.start_chunkserver(unequal.stores[-1])
    found = await eventually_async(findings, holds=lambda found: "rebuild_would_not_fit" in found)
    assert "all replicas of server server-" in found["rebuild_would_not_fit"]


@pytest.mark.parametrize(("full", "count"), [((), 0), ((0,), 64), ((1,), 0), ((1, 2), 64)])
def test_a_full_leader_or_a_full_majority_refuses_writes(full, count):
    tables = Tables.of(model_of(100, 100, 100).state)
    assert len(full_copysets(tables, heard_of(tables, full=full))) == count


@pytest.mark.parametrize(
    ("sizes", "replicas", "data_gib", "lack_gib"),
    [
        ((100, 100, 100, 160), 3, 90, 0),
        ((100, 100, 100, 160), 3, 100, 20),  # each of the others can take 93.1 GiB
        ((50, 200, 200, 200), 3, 60, 13),  # the free space is in the wrong place
        ((100, 100, 100, 100, 100), 3, 120, 0),
        ((100, 100, 100, 100, 100), 3, 130, 17),
        ((100, 100, 100), 3, 90, 0),
        ((100, 100, 100), 2, 120, 0),
    ],
)
def test_the_space_for_a_rebuild(sizes, replicas, data_gib, lack_gib):
    tables = Tables.of(model_of(*sizes, replicas=replicas).state)
    found = rebuild_shortages(tables, heard_of(tables, data_gib), 95)
    assert [each.lack_bytes // GIB for each in found.values()] == [lack_gib] * bool(lack_gib)


def test_pools_on_the_same_stores_share_the_space_for_a_rebuild():
    tables = Tables.of(model_of(100, 100, 100, 100).state)
    copies = {
        i + (1 << 32): replace(c, copyset_id=i + (1 << 32)) for i, c in tables.copysets.items()
    }
    pools = {**tables.pools, 2: replace(tables.pools[1], pool_id=2)}
    tables = replace(tables, pools=pools, copysets={**tables.copysets, **copies})
    assert not rebuild_shortages(tables, heard_of(tables, 46), 95)
    assert rebuild_shortages(tables, heard_of(tables, 48), 95).keys() == {1, 2}
