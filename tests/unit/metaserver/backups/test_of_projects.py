"""Repositories, policies, mirrors, moves and renames of two projects, through the RPCs."""

import os

import pytest
from harness.models.bystanders import metered_cluster, request_class

from curve_py.errors import ConflictError, ForbiddenError, InvalidError, NoSpaceError, NotFoundError

MIB, DAY = 1 << 20, 86400
OWN = {"access_key_id": "id", "secret_access_key": "secret"}
DAILY = {"name": "1d", "every_seconds": DAY, "keep": 2}


class Cloud:
    """Each project has a volume, a repository and an admin's key of its own name. No worker runs,
    so no URL is opened.
    """

    def __init__(self, meter):
        self.cluster, self.state = meter.cluster, meter.parts.replicator.state

    async def __call__(self, method, by="", /, **fields):
        request = request_class(method)(header={"for_key": by}, **fields)
        return await self.cluster.call(method, request)

    def url(self, prefix):
        return f"s3://bucket/{prefix}?endpoint=http://{self.cluster.http[0]}"

    def volume(self, name):
        return self.state.find_volume(name, 0)

    async def repository(self, name, prefix, by="", **fields):
        fields = {"create": True, "url": self.url(prefix), "secrets": OWN} | fields
        return await self("PutRepository", by, name=name, **fields)

    async def schedule(self, name, url, by="", secrets=None):
        backup = {"url": url, "secrets": secrets}
        return await self("UpdateSchedules", by, name=name, set=[DAILY | {"backup": backup}])

    async def policy(self, name, by="", **fields):
        return await self(
            "SetPolicy", by, name=name, every_seconds=DAY, **{"selector": {}} | fields
        )

    async def mirror(self, name, url, *members, by="", **fields):
        volumes = [{"name": each} for each in members]
        return await self(
            "CreateMirror", by, name=name, target={"url": url}, volumes=volumes, **fields
        )

    async def apply_round(self, mirror, number, name):
        """Acts as a standby's worker for a round with one volume."""
        round_id = f"{number:06}-0000000{number}"
        line = [{"id": f"{n:06}-0000000{n}", "taken_at_ms": n} for n in range(1, number + 1)]
        layout = {"stripe_unit_bytes": 16 * MIB, "stripe_count": 1, "sector_bytes": 4096}
        volume = {"key": "k", "name": name, "size_bytes": MIB, "content": "raw", **layout}
        begin = {"rounds": line, "volumes": [volume], "every_seconds": DAY}
        for step in ({"begin": begin}, {"cut": round_id}):
            await self("StepMirror", name=mirror, token=self.state.mirrors[mirror].token, **step)


@pytest.fixture
async def cloud(tmp_path, monkeypatch):
    async with metered_cluster(tmp_path, monkeypatch) as meter:
        cloud = Cloud(meter)
        for pool in ("fast", "private"):
            await cloud("CreatePool", name=pool, copyset_count=1)
        await cloud("CreateVolume", name="db", size_bytes=MIB)
        await cloud.repository("vault", "vault")
        key = {"role": "admin", "public_key": os.urandom(32)}
        await cloud("CreateKey", name="tenant", pool="default", **key)
        for name in ("shop", "lab"):
            settings = {"pools": {"names": ["default", "fast"]}}
            await cloud("PutProject", name=name, create=True, settings=settings)
            await cloud("CreateKey", name=name, project=name, **key)
            await cloud("CreateVolume", name, name=f"{name}.db", size_bytes=MIB)
            await cloud.repository(f"{name}.s3", name, name)
        yield cloud


async def refused(kind, match, call, *unsaid):
    with pytest.raises(kind, match=match) as caught:
        await call
    for word in unsaid:
        assert word not in f"{caught.value.message} {caught.value.remedy}"


# --- Repositories ---------------------------------------------------------------------------------


async def test_a_project_sees_uses_and_changes_only_its_own_repositories(cloud):
    for key, names in {
        "shop": ["shop.s3"],
        "tenant": [],
        "": ["lab.s3", "shop.s3", "vault"],
    }.items():
        assert [e.name for e in (await cloud("ListRepositories", key)).repositories] == names
    for name in ("vault", "lab.s3", "lab.absent"):
        await refused(NotFoundError, "no repository", cloud.schedule("shop.db", name, "shop"))
        await refused(NotFoundError, "no repository", cloud("UnwrapDataKey", "shop", name=name))
        for method in ("GetRepository", "PutRepository", "DeleteRepository"):
            await refused(ForbiddenError, "outside its project", cloud(method, "shop", name=name))
    await refused(ForbiddenError, "repository", cloud.repository("x", "x", "tenant"))
    await cloud.schedule("shop.db", "shop.s3", "shop")
    shown = await cloud("GetRepository", "shop", name="shop.s3", with_users=True)
    assert list(shown.users) == ["schedule '1d' of volume 'shop.db'"]
    await cloud.repository("shop.s3", "moved", "shop", create=False)
    await cloud("UpdateSchedules", "shop", name="shop.db", remove=["1d"])
    await cloud("DeleteRepository", "shop", name="shop.s3")
    assert sorted(cloud.state.repositories) == ["lab.s3", "vault"]


async def test_a_project_gets_no_directory_and_no_credentials_of_the_cluster(cloud, tmp_path):
    for url, secrets, what in (
        (f"file://{tmp_path}", OWN, "directory"),
        (cloud.url("x"), {}, "S3"),
    ):
        await refused(ForbiddenError, what, cloud.schedule("shop.db", url, "shop", secrets))
        changing = cloud.repository("shop.s3", "", "shop", create=False, url=url, secrets=secrets)
        await refused(ForbiddenError, what, changing)
    await refused(InvalidError, "a pool", cloud.repository("shop.x", "x", "shop", pool="fast"))


async def test_no_route_leads_the_data_of_others_into_a_projects_repository(cloud):
    await cloud("CreateSnapshots", snapshots=[{"volume_name": "lab.db", "name": "a"}])
    for url in ("shop.s3", cloud.url("shop/inner"), cloud.url("%73hop"), cloud.url("")):
        target = {"url": url}
        scheduled = {"size_bytes": MIB, "schedules": [DAILY | {"backup": target}]}
        for call in (
            cloud.schedule("db", url),
            cloud("CreateBackup", name="lab.db@a", target=target),
            cloud("CreateVolume", name="lab.new", **scheduled),
            cloud("ScheduleMetadata", schedule={"every_seconds": DAY, "target": target}),
            cloud.policy("all", backup=target),
            cloud.mirror("all", url, "shop.db"),
            cloud.mirror("shop.m", url, "lab.db"),
        ):
            await refused(ConflictError, "takes only", call)
    await refused(
        ConflictError, "overlaps", cloud.schedule("lab.db", cloud.url(""), "lab", OWN), "shop"
    )
    await cloud.schedule("shop.db", cloud.url("shop/inner"), "shop", OWN)


async def test_an_overlap_is_refused_without_the_other_url(cloud):
    await cloud.schedule("db", cloud.url("outer/hidden"))
    await cloud.repository("lab.more", "around/hidden", "lab")
    for prefix in ("outer", "around", "vault/inner"):
        creating = cloud.repository("shop.x", prefix, "shop")
        await refused(ConflictError, "overlaps", creating, "hidden", "lab", "'db'")
    await refused(ConflictError, "overlaps", cloud.repository("wide", "shop/inner"))
    await cloud.repository("shop.x", "shop/inner", "shop")


async def test_the_notes_of_a_backup_stay_with_the_project_that_made_it(cloud):
    async def noted(key):
        notes = await cloud("GetBackupNotes", key, backups_of="lab.db")
        return [each.backup for each in notes.damaged]

    damaged = [{"backup": "lab.db@1", "name": "lab.db@a"}]
    await cloud("UpdateBackupNotes", "shop", url=cloud.url("shop"), damaged=damaged)
    assert not await noted("")
    await cloud("UpdateBackupNotes", "lab", url=cloud.url("lab"), damaged=damaged)
    assert (await noted("lab"), await noted("shop")) == (["lab.db@1"], [])
    await cloud("RenameVolume", name="lab.db", new_name="shop.got")
    assert not await noted("shop")


async def test_a_project_cannot_hold_up_the_restore_of_another(cloud):
    await cloud("UpdateBackupNotes", "shop", url=cloud.url("lab"), deleting=["lab.db@1"])
    source = {"url": "lab.s3", "format": "backup", "version": "lab.db@1", "size_bytes": MIB}
    taking = cloud("LoadVolume", "shop", volume={"name": "shop.back"}, source=source)
    await refused(NotFoundError, "no repository", taking)
    await cloud("LoadVolume", "lab", volume={"name": "lab.back"}, source=source)
    for key, count in (("lab", 1), ("shop", 0)):
        assert len((await cloud("GetBackupNotes", key, backups_of="lab.db")).restores) == count
        assert len((await cloud("ListTransfers", key)).transfers) == count


# --- Policies and mirrors -------------------------------------------------------------------------


async def test_a_projects_policy_selects_only_its_volumes(cloud):
    assert (await cloud.policy("shop.p", "shop", backup={"url": "shop.s3"})).volume_count == 1
    assert (await cloud.policy("all", backup={"url": "vault"})).volume_count == 3
    assert [e.policy for e in cloud.volume("shop.db").schedules] == ["all", "shop.p"]
    assert [e.policy for e in cloud.volume("lab.db").schedules] == ["all"]
    for key, names in (("shop", ["shop.p"]), ("lab", []), ("tenant", [])):
        assert [each.name for each in (await cloud("ListPolicies", key)).policies] == names
    assert [each.name for each in (await cloud("ListProtection", "lab")).volumes] == ["lab.db"]
    for name in ("shop.p", "shop.absent"):
        assert not (await cloud("ListProtection", "lab", policy=name)).volumes
    hidden = cloud.policy("lab.p", "lab", selector={"pools": ["private"]})
    await refused(NotFoundError, "no pool", hidden)
    await refused(InvalidError, "belongs to a project", cloud.policy("lab.p", "tenant"))


async def test_a_projects_mirror_has_only_its_volumes(cloud):
    await refused(ConflictError, "only volumes of", cloud.mirror("shop.m", "vault", "lab.db"))
    await cloud.mirror("shop.m", "shop.s3", "shop.db", by="shop")
    for key, count in (("shop", 1), ("lab", 0), ("tenant", 0)):
        assert len((await cloud("ListMirrors", key)).mirrors) == count


async def test_the_other_cluster_cannot_name_a_standby_for_another_project(cloud):
    await cloud.mirror("shop.m", "shop.s3", by="shop", follows=16 * "a")
    await refused(ConflictError, "only volumes of", cloud.apply_round("shop.m", 1, "lab.x"), "lab")
    await cloud.apply_round("shop.m", 1, "shop.x")
    await refused(ConflictError, "only volumes of", cloud.apply_round("shop.m", 2, "lab.x"))
    assert cloud.volume("shop.x").is_standby
    assert not cloud.volume("lab.x")


async def test_a_standby_of_the_cluster_follows_a_transfer_and_falls_to_no_project(cloud):
    await cloud.mirror("all", "vault", follows=16 * "a")
    await cloud.policy("shop.p", "shop", backup={"url": "shop.s3"})
    await cloud.apply_round("all", 1, "shop.x")
    assert (await cloud("RunPolicy", name="shop.p")).volume_count == 2
    await cloud("CreateVolume", name="shop", size_bytes=MIB)
    await cloud.apply_round("all", 2, "shop")
    assert cloud.volume("shop-standby-1").schedules == ()


async def test_standbys_and_drills_stay_within_the_quotas(cloud):
    await cloud.mirror("all", "vault", follows=16 * "a")
    await cloud("PutProject", name="shop", settings={"volume_quota": 1})
    await refused(NoSpaceError, "Project 'shop'", cloud.apply_round("all", 1, "shop.x"))
    await cloud.apply_round("all", 1, "x")
    await refused(NoSpaceError, "Project 'shop'", cloud.apply_round("all", 2, "shop.x"))
    await cloud("PutProject", name="shop", settings={"volume_quota": 2})
    await cloud.apply_round("all", 2, "shop.x")
    await cloud.apply_round("all", 3, "shop.y")
    assert cloud.volume("shop.y").is_standby
    await refused(NoSpaceError, "Project 'shop'", cloud("DrillMirror", name="all", suffix="-d"))


async def test_a_drill_gives_no_clone_to_a_project(cloud):
    await cloud.mirror("all", "vault", follows=16 * "a")
    await cloud.apply_round("all", 1, "shop")
    await refused(InvalidError, "to a project", cloud("DrillMirror", name="all", suffix=".d"))
    await cloud("DrillMirror", name="all", suffix="-d")
    assert cloud.volume("shop-d")


# --- Loads and moves ------------------------------------------------------------------------------


async def test_only_its_project_acts_as_the_worker_of_a_local_import(cloud):
    source = {"url": "file:///disk.raw", "format": "raw", "size_bytes": MIB, "local": True}
    loading = await cloud("LoadVolume", "shop", volume={"name": "shop.new"}, source=source)
    task = cloud.state.transfers.open[loading.load_id]
    base, worker = f".load-{task.base_id}", {"worker": "w", "local_transfer_id": loading.load_id}
    attaching = cloud.cluster.attach(base, holder=task.holder, header={"for_key": "lab"})
    await refused((ForbiddenError, NotFoundError), None, attaching, "shop")
    await refused(ForbiddenError, "worker", cloud("WorkerHeartbeat", "lab", **worker), "shop")
    await cloud("WorkerHeartbeat", "shop", **worker)
    await cloud.cluster.attach(base, holder=task.holder, header={"for_key": "shop"})


async def test_an_attached_volume_moves_between_the_pools_of_its_project(cloud):
    await cloud.schedule("shop.db", "shop.s3", "shop")
    await cloud.cluster.attach("shop.db", header={"for_key": "shop"})
    for key, kind in (("shop", ForbiddenError), ("", ConflictError)):
        await refused(
            kind, "may not use", cloud("MoveVolume", key, name="shop.db", pool_name="private")
        )
    task_id = (await cloud("MoveVolume", "shop", name="shop.db", pool_name="fast")).move_id
    await refused(
        ForbiddenError, "task", cloud("CancelTransfer", "lab", transfer_id=task_id), "shop"
    )
    assert (await cloud("CancelTransfer", "shop", transfer_id=task_id)).state == "cancelled"


# --- Transfers and adoption -----------------------------------------------------------------------


async def test_a_rename_leaves_nothing_of_the_earlier_owner(cloud):
    def transfer():
        return cloud("RenameVolume", name="shop.data", new_name="lab.data")

    await cloud.policy("shop.p", "shop", backup={"url": "shop.s3"})
    await cloud.policy("all")
    await cloud.schedule("shop.db", "shop.s3", "shop")
    await cloud("RenameVolume", "shop", name="shop.db", new_name="shop.data")
    await refused(ConflictError, "schedule '1d' sends backups", transfer())
    await cloud("UpdateSchedules", name="shop.data", set=[DAILY], no_backup=True)
    await cloud.mirror("shop.m", "shop.s3", "shop.data", by="shop")
    await refused(ConflictError, "in mirror 'shop.m'", transfer())
    await cloud("DisableMirror", name="shop.m", volumes=[{"name": "shop.data"}])
    await transfer()
    assert [each.policy or each.name for each in cloud.volume("lab.data").schedules] == [
        "1d",
        "all",
    ]
    assert "shop" not in repr(cloud.volume("lab.data"))
    await cloud("CreateVolume", name="far", pool_name="private", size_bytes=MIB)
    await refused(
        ConflictError, "may not use", cloud("RenameVolume", name="far", new_name="lab.far")
    )


async def test_a_restore_for_another_owner_does_not_return_to_the_mirror(cloud):
    await cloud("UpdatePool", name="default", settings={"trash_seconds": DAY})
    await cloud.mirror("shop.m", "shop.s3", "shop.db", by="shop")
    await cloud.schedule("lab.db", "lab.s3", "lab")
    for name in ("shop.db", "lab.db"):
        await cloud("DeleteVolume", name=name, force=True)
    await cloud("RestoreVolume", name="shop.db", new_name="lab.got")
    assert (cloud.volume("lab.got").mirror, cloud.volume("lab.got").former) == (None, None)
    restoring = cloud("RestoreVolume", name="lab.db", new_name="shop.got")
    await refused(ConflictError, "sends backups", restoring)


ADOPTIONS = {
    "also protects 'db'": lambda cloud: cloud.policy("new.p"),
    "policy 'new.p', which belongs": lambda cloud: cloud.policy("new.p", "tenant"),
    "also has 'db'": lambda cloud: cloud.mirror("new.m", "vault", "new.db", "db"),
    "'new.x', which belongs": lambda cloud: cloud.repository("new.x", "x", pool="default"),
    "share with repository 'vault'": lambda cloud: cloud.repository("new.x", "vault/x"),
    "backups of 'db'": lambda cloud: cloud.schedule("db", "new.s3"),
    "backups of 'lab.db'": lambda cloud: cloud.schedule("lab.db", cloud.url("new/x")),
    "backups of 'all'": lambda cloud: cloud.policy("all", backup={"url": "new.s3"}),
    "": lambda cloud: cloud.mirror("new.m", "new.s3", "new.db"),
}


@pytest.mark.parametrize("cause", ADOPTIONS)
async def test_a_project_adopts_only_what_serves_no_other(cloud, cause):
    await cloud("CreateVolume", name="new.db", size_bytes=MIB)
    await cloud.repository("new.s3", "new")
    await cloud.schedule("new.db", "new.s3")
    await ADOPTIONS[cause](cloud)
    adopting = cloud("PutProject", name="new", create=True, adopt=True)
    await (refused(ConflictError, cause, adopting) if cause else adopting)
    assert ("new" in cloud.state.projects) == (not cause)
