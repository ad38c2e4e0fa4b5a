"""Volumes, their data and their attachments."""

import pytest
from cluster.seams.content import BLOCK, Content
from cluster.seams.registry import STEP_SECONDS_MAX, after_restore, check, verb
from harness.wait import eventually

from curve_py.errors import ConflictError
from curve_py.proto import meta_pb2 as pb

VOLUMES_KEPT = 6


@verb("volume create", weight=2)
def create_volume(world):
    world.create_volume()


@verb("volume create")
def create_with_exact_size(world):
    size, pool = world.some_size() - 512, world.pick(world.pools)
    info = world.client.volumes().create(world.free_name(), size, pool=pool.name, sector_size=512)
    world.scribble(world.add_volume(info, pool, size, Content()))


@verb(weight=10)
def write(world):
    world.scribble(world.some_volume())


@verb(weight=4)
def read(world):
    world.verify(world.some_volume() if world.chance(0.6) else world.some_snapshot())


@verb("volume resize", weight=2)
def resize(world):
    volume = world.some_volume()
    volume.size = world.some_size(volume.size + BLOCK)
    world.note(f"{volume.name} to {volume.size} B")
    world.client.volumes().resize(volume.name, volume.size)


@verb("volume rename", weight=2)
def rename(world):
    volume = world.some_volume()
    name = world.name_for(volume, world.free_name())
    world.note(f"{volume.name} to {name}")
    world.detach(volume)
    world.after_transfers(world.client.volumes().rename, volume.name, name)
    world.renamed(volume, name)


@verb("volume sector-size")
def change_sector_size(world):
    volume, size = world.some_volume(), world.random.choice((512, 4096))
    world.note(f"{volume.name} to sectors of {size} B")
    world.detach(volume)
    if volume.size % size:
        with pytest.raises(ConflictError, match="multiple of 4096"):
            world.client.volumes().set_sector_size(volume.name, size)
        volume.size += -volume.size % size
        world.client.volumes().resize(volume.name, volume.size)
    assert world.client.volumes().set_sector_size(volume.name, size).sector_bytes == size
    world.verify(volume)


@verb("volume qos")
def limit(world):
    volume = world.some_volume()
    volume.iops = world.random.randrange(5000, 9000)
    world.client.volumes().set_qos(volume.name, iops=volume.iops)


@verb("volume delete", weight=2)
def delete_volumes(world):
    world.some_volume()
    for volume in world.random.sample(world.volumes, max(1, len(world.volumes) - VOLUMES_KEPT)):
        world.delete(volume, skip_trash=world.chance(0.5))


@verb("volume attach", weight=2)
def attach(world):
    volume = world.some_volume()
    world.note(volume.name)
    handle = world.client.volumes().open(volume.name, steal=volume.handle is not None)
    world.detach(volume, is_fenced=True)
    volume.handle = handle
    return volume


@verb("volume detach", "volume attachments", "volume show")
def detach_by_force(world):
    volume = world.pick([v for v in world.volumes if v.handle is not None]) or attach(world)
    assert len(world.client.volumes().get(volume.name).attachments) == 1
    world.end_attachment(volume.handle)
    world.detach(volume, is_fenced=True)


@verb("volume publish", "volume unpublish")
def publish(world):
    volume, call = world.some_volume(), world.client.client.call
    world.detach(volume)
    call("RegisterNode", pb.RegisterNodeRequest(node_id="node", zone="zone", volumes_max=1))
    to_node = {"volume_id": volume.id, "node_id": "node"}
    call("PublishVolume", pb.PublishVolumeRequest(**to_node, mode=pb.ATTACH_MODE_EXCLUSIVE))
    with pytest.raises(ConflictError, match=r"published|is in mirror"):
        world.client.volumes().delete(volume.name)
    call("UnpublishVolume", pb.UnpublishVolumeRequest(**to_node))


@verb("volume check")
def compare_replicas(world):
    volume = world.some_volume()
    world.heal()

    def is_compared():
        """Not while a restarted replica still catches up."""
        checks = world.client.volumes().check(volume.name)
        assert not any(each.differences for each in checks), (volume.name, checks)
        return not any(each.error for each in checks)

    eventually(is_compared, seconds=STEP_SECONDS_MAX)


@check
@verb("volume list")
def check_volumes(world):
    assert {
        v.volume_id: (v.name, v.pool, v.size_bytes, v.qos.iops)
        for v in world.client.volumes().list()
    } == {v.id: (v.name, v.pool.name, v.size, v.iops) for v in world.volumes}
    for volume in world.volumes:
        world.verify(volume)


@after_restore
def repeat_resizes_and_limits(world):
    for volume in world.volumes:
        found = world.client.volumes().get(volume.name)
        volume.size = max(volume.size + -volume.size % found.sector_bytes, found.size_bytes)
        world.client.volumes().resize(volume.name, volume.size)
        world.client.volumes().set_qos(volume.name, iops=volume.iops)
