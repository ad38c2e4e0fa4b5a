"""The trash."""

from cluster.seams.registry import STEP_SECONDS_MAX, check, verb
from cluster.seams.verbs.pools import DAY, set_trash_time
from harness.wait import eventually


def listed(world):
    return {each.volume_id: each.name for each in world.client.trash().list()}


@verb("volume delete")
def move_to_trash(world, seconds=DAY):
    volume = world.some_volume()
    set_trash_time(world, volume.pool, seconds)
    world.delete(volume, skip_trash=False)
    return volume


@verb("trash restore", weight=2)
def restore_from_trash(world, volume=None):
    volume = volume or world.pick(world.trash) or move_to_trash(world)
    is_taken = any(each.name == volume.name for each in world.volumes)
    name = world.name_for(volume, world.free_name()) if is_taken else volume.name
    world.note(f"id {volume.id} as {name}")
    world.after_transfers(world.client.trash().restore, volume.id, new_name=name)
    world.trash.remove(volume)
    world.volumes.append(volume)
    if is_taken:
        world.renamed(volume, name)
    world.verify(volume)


@verb("trash purge")
def purge(world):
    world.delete(world.pick(world.trash) or move_to_trash(world))


@verb()
def let_expire(world):
    volume = move_to_trash(world, seconds=1)
    set_trash_time(world, volume.pool, 0)
    eventually(lambda: volume.id not in listed(world), seconds=STEP_SECONDS_MAX)
    world.trash.remove(volume)


@check
@verb("trash list")
def check_trash(world):
    assert listed(world) == {volume.id: volume.name for volume in world.trash}
