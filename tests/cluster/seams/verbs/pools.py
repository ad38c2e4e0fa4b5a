"""Pools and their settings."""

import pytest
from cluster.seams.model import Pool
from cluster.seams.registry import after_restore, check, verb

from curve_py.errors import ConflictError, NoSpaceError

DAY = 86400


def set_trash_time(world, pool, seconds):
    world.client.update_pool(pool.name, trash_time=seconds)
    pool.trash_seconds = seconds


def provisioned(world, pool):
    return sum(volume.size for volume in world.volumes if volume.pool is pool)


@verb("pool create")
def create_pool(world):
    world.heal()
    taken = {pool.name for pool in world.pools}
    name = min({f"p{number}" for number in range(len(taken))} - taken)
    world.note(f"create pool {name}")
    info = world.client.create_pool(name, copyset_count=2, trash_time=DAY)
    world.pools.append(Pool(info.pool_id, name, 2, DAY))
    return world.pools[-1]


@verb("pool grow")
def grow_pool(world):
    world.heal()
    pool = world.pick(world.pools)
    pool.copyset_count *= 2
    world.note(f"{pool.name} to {pool.copyset_count} copysets")
    world.client.grow_pool(pool.name, copyset_count=pool.copyset_count)


@verb("pool update")
def reach_quota(world):
    volume = world.some_volume()
    world.client.update_pool(volume.pool.name, quota=provisioned(world, volume.pool))
    with pytest.raises(NoSpaceError):
        world.client.volumes().clone(volume.name, world.free_name())
    world.client.update_pool(volume.pool.name, quota=0)


@verb("pool delete")
def delete_pool(world):
    pool = world.pick(world.pools[1:]) or create_pool(world)
    world.note(pool.name)
    if any(volume.pool is pool for volume in world.volumes + world.trash):
        with pytest.raises(ConflictError):
            world.client.delete_pool(pool.name)
    world.empty([pool])
    world.after_transfers(world.client.delete_pool, pool.name)
    world.pools.remove(pool)


@check
@verb("pool list")
def check_pools(world):
    assert {
        p.name: (p.copyset_count, p.trash_seconds, p.provisioned_bytes)
        for p in world.client.pools()
    } == {p.name: (p.copyset_count, p.trash_seconds, provisioned(world, p)) for p in world.pools}


@after_restore
def repeat_pool_settings(world):
    for pool in world.pools:
        set_trash_time(world, pool, pool.trash_seconds)
