"""Where the quotas and the privacy of projects meet repairs, policies, tasks and transfers."""

import asyncio

import pytest
from harness.models.bystanders import metered_cluster, request_class
from harness.models.native import FakeStore

from curve_py.errors import ConflictError, ForbiddenError, NoSpaceError
from curve_py.proto.activity_pb2 import IoCounters
from curve_py.proto.meta_pb2 import ATTACH_MODE_EXCLUSIVE, VOLUME_CONTENT_EXT4
from curve_py.rules.repairs import RUNS_MAX, repair_of
from metaserver.domain.log_version import LOG_0_6
from metaserver.features.status.activity import ActivityMeter

SIZE = 512 << 20
COPYSETS = 2
IMAGE = {"url": "http://bank.invalid/disk", "format": "raw", "size_bytes": SIZE}


class Site:
    def __init__(self, meter):
        self.cluster, self.state = meter.cluster, meter.parts.replicator.state
        self.written = set()  # the ids of the volumes that are full of data

    async def call(self, method, key="", **fields):
        request = request_class(method)(header={"for_key": key}, **fields)
        return await self.cluster.call(method, request)

    async def create(self, name):
        return (await self.call("CreateVolume", name=name, size_bytes=SIZE)).id

    async def take(self, volume, name, **fields):
        new = {"volume_name": volume, "name": name}
        await self.call("CreateSnapshots", snapshots=[new], **fields)

    async def fill(self, project):
        """Returns the id of the volume that has used up the project's quota."""
        await self.call("PutProject", name=project, settings={"used_quota_bytes": SIZE})
        self.written.add(volume_id := await self.create(f"{project}.db"))
        return volume_id

    async def snapshots(self, key=""):
        return (await self.call("ListSnapshots", key)).snapshots


@pytest.fixture
async def site(tmp_path, monkeypatch):
    """Each project has an admin's key of its own name."""

    def count_space(store, copyset_id):
        part = SIZE // COPYSETS
        yield 0, dict.fromkeys(made.written, (part, part, 0, part, part))

    monkeypatch.setattr(FakeStore, "count_space", count_space)
    async with metered_cluster(tmp_path, monkeypatch) as meter:
        made = Site(meter)
        await made.call("UpdatePool", name="default", settings={"trash_seconds": 10**7})
        await made.call("CreatePool", name="second", copyset_count=COPYSETS)
        await asyncio.sleep(3)
        for name in ("shop", "bank"):
            await made.call("PutProject", name=name, create=True)
            key = {"role": "admin", "public_key": name.encode().ljust(32)}
            await made.call("CreateKey", name=name, project=name, **key)
        yield made


async def test_a_full_project_gets_a_few_snapshots_for_repairs_and_no_other(site):
    volume = {"volume_id": await site.fill("shop")}
    await site.call("SetVolumeContent", content=VOLUME_CONTENT_EXT4, **volume)
    with pytest.raises(NoSpaceError):
        await site.take("shop.db", "before-repair-1")
    repairs = []
    for _ in range(RUNS_MAX + 1):
        await site.call("RequestRepair", "shop", **volume)
        with pytest.raises(NoSpaceError):
            await site.take("shop.db", "other")
        answer = await site.call("BeginRepair", "shop", **volume)
        repairs.append(repair_of(answer.labels, answer.uuid))
        await site.call("EndRepair", "shop", **volume)
    assert [each.state for each in repairs] == ["running"] * RUNS_MAX + ["failed"]
    assert "delete snapshots" in repairs[-1].failure


async def test_a_full_project_gets_no_load_share_or_offered_clone(site):
    await site.create("bank.image")
    await site.take("bank.image", "v1")
    await site.call("UpdateOffers", name="bank.image@v1", projects=["shop"])
    await site.fill("shop")
    new = {"name": "shop.new", "size_bytes": SIZE}
    ways = (
        ("LoadVolume", {"volume": new, "source": IMAGE}),
        ("CreateShare", new),
        ("CloneVolume", {"source_name": "bank.image@v1", **new}),
        ("CloneVolume", {"source_name": "bank.image@v1", "pool_name": "second", **new}),
    )
    unlimited = {"used_quota_bytes": 0, "quota_bytes": 0, "volume_quota": 0}
    for quota in ({"used_quota_bytes": SIZE}, {"quota_bytes": SIZE}, {"volume_quota": 1}):
        await site.call("PutProject", name="shop", settings=unlimited | quota)
        for method, fields in ways:
            with pytest.raises(NoSpaceError, match="Project 'shop'"):
                await site.call(method, "shop", **fields)


async def test_a_full_project_holds_up_no_other_volume_of_its_host(site, tmp_path):
    await site.fill("shop")
    for name in ("bank.db", "plain"):
        await site.create(name)
    for name in ("shop.db", "bank.db", "plain"):
        await site.cluster.attach(name, host="one")
    await site.call("PutRepository", name="all", create=True, url=f"file://{tmp_path}/all")
    policy = {"selector": {}, "every_seconds": 86400, "keep": 2, "backup": {"url": "all"}}
    await site.call("SetPolicy", name="daily", **policy)
    await asyncio.sleep(3)
    await site.call("RunPolicy", name="daily")
    await asyncio.sleep(10)
    tasks = (await site.call("ListTransfers")).transfers
    for found in (await site.snapshots(), [each for each in tasks if each.volume_id]):
        assert sorted(each.name.partition("@")[0] for each in found) == ["bank.db", "plain"]
    (schedule,) = (await site.call("GetVolume", "shop", name="shop.db")).policy_schedules
    assert "no room in its quota" in schedule.failure
    assert "shop" not in str(await site.call("GetHealth", "bank"))


async def test_a_key_sees_the_quotas_of_its_own_project_alone(site):
    for project in ("shop", "bank"):
        await site.fill(project)
    await site.call("UpdatePool", name="default", settings={"volume_quota": 2})
    await asyncio.sleep(25)
    near = (await site.call("GetClusterStatus", "shop")).near_limits
    assert [(each.kind, each.subject) for each in near] == [("project:used-quota", "shop")]
    health = str(await site.call("GetHealth", "shop"))
    assert "quota" in health
    assert "bank" not in health


async def test_a_transferred_volume_does_not_name_its_earlier_owner(site):
    await site.create("bank.image")
    await site.take("bank.image", "v1")
    await site.call("CloneVolume", source_name="bank.image@v1", name="bank.db")
    await site.take("bank.db", "monday", group="bank.group")
    await site.call("SetPolicy", name="bank.daily", selector={}, every_seconds=86400, keep=1)
    await asyncio.sleep(3)
    await site.call("RunPolicy", name="bank.daily")
    await asyncio.sleep(5)
    await site.call("DeleteVolume", name="bank.db", force=True)
    await site.call("RestoreVolume", name="bank.db", new_name="bank.a")
    assert (await site.call("GetVolume", "bank", name="bank.a")).trash_name == "bank.db"
    assert any("bank.a@policy-bank.daily-" in each.name for each in await site.snapshots())
    await site.call("RenameVolume", name="bank.a", new_name="shop.db")
    snapshots = await site.snapshots("shop")
    assert [each.name[:14] for each in snapshots] == ["shop.db@monday", "shop.db@former"]
    assert "bank" not in f"{snapshots} {await site.call('GetVolume', 'shop', name='shop.db')}"


@pytest.mark.parametrize("is_offered", [False, True])
async def test_a_task_names_a_foreign_source_only_if_that_was_offered(site, is_offered):
    await site.create("bank.image")
    await site.take("bank.image", "v1")
    if is_offered:
        await site.call("UpdateOffers", name="bank.image@v1", projects=["shop"])
    await site.call("CloneVolume", source_name="bank.image@v1", name="shop.a", pool_name="second")
    await site.call("CloneVolume", source_name="bank.image@v1", name="shop.b")
    await site.call("FlattenVolume", name="shop.b")
    await site.call("LoadVolume", volume={"name": "shop.c"}, source=IMAGE)
    for key, source in (("", "bank.image@v1"), ("shop", "bank.image@v1" if is_offered else "")):
        tasks = (await site.call("ListTransfers", key)).transfers
        assert [each.url for each in tasks] == [source, source, IMAGE["url"]]
    assert is_offered or "bank.image" not in str(await site.call("ListTasks", "shop"))


async def test_a_projects_node_attaches_only_its_published_volumes(site):
    key = {"role": "node", "subject": "host", "public_key": bytes(32)}
    await site.call("CreateKey", name="host", project="shop", **key)
    await site.call("RegisterNode", "host", node_id="host", zone="z")
    use = {"mode": ATTACH_MODE_EXCLUSIVE, "node_id": "host"}
    for name in ("shop.db", "bank.db"):
        await site.call("PublishVolume", volume_id=await site.create(name), **use)
    await site.cluster.attach("shop.db", node_id="host", header={"for_key": "host"})
    with pytest.raises(ForbiddenError):
        await site.cluster.attach("bank.db", node_id="host", header={"for_key": "host"})


async def test_the_io_of_a_project_is_that_of_its_volumes(site, monkeypatch):
    ids = [await site.create(name) for name in ("shop.a", "shop.b", "bank.a", "plain")]

    async def counters(_):
        rows = [{"volume_id": each, "writes": 5, "written_bytes": 500} for each in ids]
        return {next(iter(site.state.chunkservers)): IoCounters(duration_ns=10**9, volumes=rows)}

    monkeypatch.setattr(ActivityMeter, "_take_all", counters)
    for key, expected in (("shop", [(10, 1000)]), ("", [(5, 500), (10, 1000)])):
        uses = [each.use[0] for each in (await site.call("ListProjects", key)).projects]
        assert [(each.write_iops, each.write_bytes_per_second) for each in uses] == expected


async def test_the_clone_of_an_offered_share_admits_no_network_of_its_owner(site):
    await site.call("CreateShare", name="bank.s", size_bytes=SIZE, allowed_networks=["10.9.0.0/16"])
    await site.take("bank.s", "v1")
    await site.call("UpdateOffers", name="bank.s@v1", projects=["shop"])
    for pool in ("default", "second"):
        new = {"source_name": "bank.s@v1", "name": f"shop.{pool}", "pool_name": pool}
        clone = await site.call("CloneVolume", "shop", **new)
        assert not site.state.shares[clone.id].allowed_networks


async def test_a_cluster_without_projects_has_no_metric_of_them(cluster):
    await cluster.ready()
    await cluster.create("shop.db")
    await cluster.call("RenameVolume", request_class("RenameVolume")(name="shop.db", new_name="a"))
    await cluster.get(0, "/metrics")
    await asyncio.sleep(25)
    assert "project" not in (await cluster.get(0, "/metrics")).text


async def test_nothing_of_projects_is_written_before_the_upgrade_is_complete(site, monkeypatch):
    await site.create("db")
    await site.take("db", "v1")
    monkeypatch.setattr(site.state, "log_version", LOG_0_6)
    key = {"name": "k", "role": "admin", "public_key": bytes(32), "project": "shop"}
    limits = [{"used_quota_bytes": 1}, {"volume_quota": 1}, {"max_qos": {"iops": 100}}]
    for method, fields in (
        ("PutProject", {"name": "new", "create": True}),
        ("CreateKey", key),
        ("UpdateOffers", {"name": "db@v1", "projects": ["shop"]}),
        *(("UpdatePool", {"name": "default", "settings": each}) for each in limits),
        *(("CreatePool", {"name": "new", "settings": each}) for each in limits),
    ):
        with pytest.raises(ConflictError, match="upgrade is complete"):
            await site.call(method, **fields)
