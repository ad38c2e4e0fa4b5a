"""Every way to add a volume or bytes meets the quotas of the project and of the pool (R16)."""

from dataclasses import replace

import pytest
from harness.commands.core import pool_command
from harness.commands.snapshots import GIB, World

from metaserver.domain.layer_ports import OwnerSpace
from metaserver.domain.results import Reason, Refusal
from metaserver.features.clones.commands.clones import CloneVolume
from metaserver.features.pool_moves.commands import MoveVolume
from metaserver.features.pools.commands import UpdatePool
from metaserver.features.pools.records import PoolSettings
from metaserver.features.projects.charges import charges_of, readers_of
from metaserver.features.projects.commands import PutProject
from metaserver.features.projects.records import ProjectSettings
from metaserver.features.snapshots.commands.snapshots import DeleteSnapshot
from metaserver.features.trash.commands import RestoreVolume
from metaserver.features.volumes.commands.lifecycle import DeleteVolume, ResizeVolume
from metaserver.features.volumes.commands.renaming import RenameVolume


class Tenants(World):
    def project(self, name, **changes):
        is_new = name not in self.state.projects
        self.run(PutProject(b"", 0, name, ProjectSettings(**changes), tuple(changes), is_new))

    def limit_pool(self, name, **changes):
        self.run(UpdatePool(b"", name, PoolSettings(**changes), tuple(changes)))

    def move(self, name):
        return self.run(MoveVolume(self.request(), 0, name, 0, "other"))


@pytest.fixture
def world():
    world = Tenants()
    world.run(replace(pool_command(), request_id=world.request(), name="other"))
    world.limit_pool("default", trash_seconds=60)
    world.project("shop")
    for name in ("shop.db", "shop.old", "image", "old"):
        world.create(name)
    world.take("image@v1")
    for name in ("shop.old", "old"):
        world.run(DeleteVolume(world.request(), name, 0, True, 1000))
    return world


WAYS = {
    "create": lambda w: w.create("shop.new"),
    "clone": lambda w: w.run(
        CloneVolume(w.request(), 1, "image@v1", 0, "shop.new", pool_name="default")
    ),
    "restore": lambda w: w.run(RestoreVolume(w.request(), "shop.old", 0)),
    "restore as": lambda w: w.run(RestoreVolume(w.request(), "old", 0, "shop.new")),
    "transfer": lambda w: w.run(RenameVolume(w.request(), "image", 0, "shop.new")),
}


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("quota", ["quota_bytes", "volume_quota"])
def test_a_project_gets_a_volume_only_within_its_quota(world, way, quota):
    one = world.get("shop.db").size_bytes if quota == "quota_bytes" else 1
    world.project("shop", **{quota: one})
    refusal = WAYS[way](world)
    assert (refusal.reason, refusal.message[:14]) == (Reason.FULL, "Project 'shop'")
    world.project("shop", **{quota: 2 * one})
    assert not isinstance(WAYS[way](world), Refusal)


@pytest.mark.parametrize("way", WAYS)
def test_a_project_gets_no_volume_in_a_pool_that_it_may_not_use(world, way):
    world.state.projects["shop"] = replace(
        world.state.projects["shop"], settings=ProjectSettings(pools=("other",))
    )
    assert "may not use pool 'default'" in WAYS[way](world).message


def test_a_full_project_can_rename_and_move_but_not_grow(world):
    world.project("shop", quota_bytes=1, volume_quota=1)
    assert world.run(ResizeVolume(world.request(), "shop.db", 0, 64 * GIB)).reason is Reason.FULL
    assert world.run(RenameVolume(world.request(), "shop.db", 0, "shop.a")).name == "shop.a"
    world.limit_pool("other", quota_bytes=1)
    refusal = world.move("shop.a")
    assert refusal.message.startswith("Pool 'other'")
    assert "ask an admin of the cluster" in refusal.remedy
    world.limit_pool("other", quota_bytes=0)
    assert world.move("shop.a").name == "shop.a"


def test_a_pool_limits_the_number_of_its_volumes(world):
    world.limit_pool("default", volume_quota=2)
    assert "it has 2, and its quota admits 2" in world.create("third").message


async def test_the_clones_pay_for_an_image_once_it_is_deleted(world):
    state = world.state
    world.limit_pool("default", trash_seconds=0)
    image = world.create("base.image")
    world.take("base.image@v1")
    owners = {image.volume_id: OwnerSpace(100, 0, 100, 100, 0)}
    for name in ("shop.a", "shop.b", "blog.a"):
        owners[world.clone("base.image@v1", name).volume_id] = OwnerSpace(1, 1, 0, 1, 1)

    async def charged():
        charges = await charges_of(state, image.pool_id, owners, await readers_of(state))
        return charges.pool_bytes, charges.by_prefix

    assert await charged() == (103, {"base": 100, "shop": 2, "blog": 1})
    world.run(DeleteVolume(world.request(), "base.image", 0, True))
    assert await charged() == (103, {"base": 100, "shop": 2, "blog": 1})
    world.run(DeleteSnapshot(world.request(), "base.image@v1", 0, True))
    assert await charged() == (103, {"shop": 102, "blog": 101})
