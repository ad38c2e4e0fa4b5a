"""Moves between pools. Each one ends within its step, so that the model knows every volume's pool.

A move cannot switch while a snapshot of its volume is attached. That keeps it running for as long
as the verbs of other features work on the volume.
"""

import time

import pytest
from cluster.seams.footprint import Footprint
from cluster.seams.registry import STEP_SECONDS_MAX, verb
from cluster.seams.verbs import backups, loads, schedules, snapshots, trash, volumes
from cluster.seams.verbs.pools import create_pool
from harness.wait import eventually

from curve_py.errors import ConflictError

MEANWHILE = (
    volumes.write,
    volumes.resize,
    volumes.attach,
    volumes.limit,
    volumes.change_sector_size,
    snapshots.take_snapshots,
    snapshots.roll_back,
    snapshots.diff,
    snapshots.clone_snapshot,
    snapshots.clone_volume,
    snapshots.flatten,
    loads.copy_to_another_pool,
    backups.back_up,
    schedules.schedule,
)


class Footprints(dict):
    """Of each volume, when its last move began."""


def another_pool(world, volume):
    return world.pick([p for p in world.pools if p is not volume.pool]) or create_pool(world)


def movable_volume(world):
    volume = world.some_volume()
    if world.client.volumes().get(volume.name).mirror:
        with pytest.raises(ConflictError, match="is in mirror"):
            world.client.volumes().move(volume.name, another_pool(world, volume).name)
        volume = world.create_volume()
    eventually(
        lambda: not world.client.volumes().get(volume.name).load_id, seconds=STEP_SECONDS_MAX
    )
    return volume


def begin(world, volume):
    """Returns the new pool and the task's id."""
    pool = another_pool(world, volume)
    world.note(f"move {volume.name} (id {volume.id}) from {volume.pool.name} to {pool.name}")
    world.part(Footprints)[volume] = Footprint(world, volume)
    move = world.client.volumes().move  # the pools' trash times differ
    info = world.after_transfers(move, volume.name, pool.name, wait=False, accept_risk=True)
    return pool, info.move_id


def await_end(world, task_id):
    def has_ended():
        return all(each.task_id != task_id for each in world.open_transfers())

    eventually(has_ended, seconds=STEP_SECONDS_MAX)


def finish(world, volume, pool, task_id):
    await_end(world, task_id)
    arrive(world, volume, pool)
    verify(world, volume)


def arrive(world, volume, pool):
    volume.move_to(pool)
    world.part(Footprints).pop(volume).assert_is_kept()


def verify(world, volume):
    info = world.client.volumes().get(volume.name)
    assert (info.volume_id, info.pool, info.move_id) == (volume.id, volume.pool.name, 0)
    world.scribble(volume)
    clones = (each for each in world.volumes if each.origin is volume)
    for record in (volume, *clones, *(s for s in world.snapshots if s.volume is volume)):
        world.verify(record)


@verb("volume move")
def move_under_a_kill(world):
    volume, servers = movable_volume(world), world.servers
    if volume.handle is None and world.chance(0.5):
        volume.handle = world.client.volumes().open(volume.name)
    world.heal()
    pool, task_id = begin(world, volume)
    time.sleep(world.random.random())
    world.scribble(volume)
    victims = world.random.choice(([], servers.metaservers, [world.pick(servers.chunkservers)]))
    world.note(f"kill {victims or 'the workers'}")
    if victims:
        servers.crash(*victims)
        servers.revive()
    else:
        servers.crash_workers()
    finish(world, volume, pool, task_id)


@verb("volume move", "task cancel", "volume delete", weight=2)
def work_on_a_moving_volume(world):
    """The move then goes on, is cancelled, or ends because its volume goes to the trash."""
    volume = movable_volume(world)
    with world.focused_on(volume):
        with world.opened(world.snapshot(volume).name):
            pool, task_id = begin(world, volume)
            for step in world.random.sample(MEANWHILE, 3):
                world.note(step.__name__)
                step(world)
            end = world.random.choice(("finish", "finish", "cancel", "trash"))
            world.note(end)
            if end == "cancel":
                world.client.transfers().cancel(task_id)
            elif end == "trash":
                trash.move_to_trash(world)
        if end == "finish":
            finish(world, volume, pool, task_id)
            return
    assert world.client.transfers().get(task_id).state == "cancelled"
    if end == "trash":
        trash.restore_from_trash(world, volume)
    verify(world, volume)
