"""The operator's calls over gRPC: upgrades, disk classes, the trash and bad input."""

import pytest
from harness.models.metaserver_cluster import CLUSTER
from harness.wait import eventually_async

from curve_py.errors import InvalidError, NoPlacementError, NotFoundError
from curve_py.proto import meta_pb2 as pb


def call(cluster, method, **fields):
    return cluster.call(method, getattr(pb, f"{method}Request")(**fields))


async def test_a_pool_keeps_to_its_disk_class(cluster):
    for number, disk_class in enumerate(["ssd", "hdd"], 1):
        cluster.stores.append(cluster.make_store(bytes([number]) * 16, CLUSTER))
        cluster.start_chunkserver(cluster.stores[-1], disk_class=disk_class)

    async def are_up():
        stores = (await call(cluster, "ListChunkservers")).chunkservers
        return {c.disk_class for c in stores if c.incarnation} == {"ssd", "hdd"}

    await eventually_async(are_up)
    pool = {"copyset_count": 2, "accept_risk": True, "settings": {"disk_class": "ssd"}}
    with pytest.raises(NoPlacementError, match="disk class 'ssd'"):
        await call(cluster, "CreatePool", replica_count=2, **pool)
    await call(cluster, "CreatePool", replica_count=1, **pool)

    async def is_ready():
        return (await cluster.pool()).state == pb.POOL_STATE_READY

    await eventually_async(is_ready)
    grown = await call(cluster, "GrowPool", copyset_count=8)
    assert (grown.store_ids, grown.replicas_misplaced) == ([cluster.stores[0].store_id], 0)
    await call(cluster, "DeletePool", name="default")
    assert (await call(cluster, "CreatePool", replica_count=1, **pool)).id == 2


async def test_the_trash_is_paged_and_expires(cluster):
    await cluster.ready()
    await call(cluster, "UpdatePool", settings={"trash_seconds": 3600})
    await call(cluster, "UpdatePool", settings={"quota_bytes": 1 << 30})
    for name in "abc":
        await cluster.create(name)
        deleted = await call(cluster, "DeleteVolume", name=name, skip_trash=name == "c")
        assert bool(deleted.trash_expires_at_ms) == (name != "c")
    first = await call(cluster, "ListTrash", limit=1)
    rest = await call(cluster, "ListTrash", after_volume_id=first.next_after_volume_id)
    assert [each.name for each in (*first.volumes, *rest.volumes)] == ["a", "b"]
    with pytest.raises(NotFoundError):
        await call(cluster, "GetVolume", volume_id=1)
    await call(cluster, "RestoreVolume", name="a")
    pool = await call(cluster, "UpdatePool", settings={"trash_seconds": 1})
    assert (pool.provisioned_bytes, pool.provisionable_bytes, pool.trash_count) == (1 << 30, 0, 1)
    await call(cluster, "DeleteVolume", name="a")
    await eventually_async(
        lambda: any(i == 1 for store in cluster.stores for _, i in store.deleted)
    )
    assert (await call(cluster, "PurgeVolume", name="b")).volume_id == 2


async def test_bad_input_is_refused(cluster):
    for method, fields in [
        ("CreatePool", {"settings": {"disk_class": "Fast disks"}}),
        ("CreatePool", {"replica_count": 100}),
        ("UpdatePool", {"settings": {"quota_bytes": 2**63}}),
        ("UpdatePool", {"settings": {"trash_seconds": 2**63}}),
        ("UpdatePool", {"settings": {"overcommit_percent": 2**31}}),
        ("SetMaintenance", {"store_ids": [b"x"], "seconds": 86401}),
        *((each, {}) for each in ("SetMaintenance", "DeletePool", "RenameVolume", "PurgeVolume")),
    ]:
        with pytest.raises(InvalidError):
            await call(cluster, method, **fields)
    with pytest.raises(NotFoundError):
        await call(cluster, "SetMaintenance", store_ids=[b"x"])
