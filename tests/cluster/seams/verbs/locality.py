"""Locality. The test's clients are always beside one chunkserver, and far from the others."""

import itertools

import pytest
from cluster.seams.content import BLOCK, Content
from cluster.seams.registry import after_restore, check, set_up, verb
from cluster.seams.servers import host_of
from harness.models.volume import MIB
from harness.wait import eventually

from curve_py.client.discovery.place import ENV_HOST, ENV_ZONE


def move_beside(world, chunkserver):
    """Open attachments stay where they are."""
    world.note(f"new clients are beside {chunkserver}")
    patch = world.resources.enter_context(pytest.MonkeyPatch.context())
    patch.setenv(ENV_HOST, host_of(chunkserver))
    patch.delenv(ENV_ZONE, raising=False)


def set_locality(world, pool, locality):
    world.note(f"{pool.name} gets locality {locality}")
    world.client.update_pool(pool.name, locality=locality)
    pool.locality = locality


def turn_on(world, pool):
    if pool.locality == "off":
        set_locality(world, pool, world.random.choice(("zone", "host")))


def reads_near(handle):
    """Whether a follower serves one of a few reads."""
    before = handle.stats()["near_reads"]
    for offset in range(0, min(handle.size, MIB), BLOCK):
        handle.read(offset, min(4096, handle.size - offset))
    return handle.stats()["near_reads"] > before


def attach_beside_a_follower(world, volume):
    stores = itertools.cycle(world.random.sample(world.servers.chunkservers, 3))

    def attempt():
        world.detach(volume)
        move_beside(world, next(stores))
        volume.handle = world.client.volumes().open(volume.name)
        return any(reads_near(volume.handle) for _ in range(3))

    eventually(attempt, "a near read")


@set_up
def attract_a_leader(world):
    info = world.client.volumes().create(world.free_name(), MIB)
    volume = world.add_volume(info, world.pools[0], MIB, Content())
    attach_beside_a_follower(world, volume)
    data = world.random.randbytes(4096)

    def writes_are_near():
        for _ in range(20):
            volume.handle.write(0, data)
        rates = world.client.activity().total
        return rates.write_iops and rates.near_percent == 100

    eventually(writes_are_near, pause_seconds=0.2)
    volume.change(volume.content.written(0, data))
    world.verify(volume)


@verb("pool update")
def switch_locality(world):
    volume = world.pick([v for v in world.volumes if v.handle is not None]) or world.some_volume()
    others = sorted({"off", "zone", "host"} - {volume.pool.locality})
    set_locality(world, volume.pool, world.random.choice(others))
    world.scribble(volume)
    world.verify(volume)


@verb()
def work_beside_a_follower(world):
    volume = world.some_volume()
    world.heal()
    turn_on(world, volume.pool)
    attach_beside_a_follower(world, volume)
    for _ in range(2):
        world.scribble(volume)
        world.verify(volume)


@check
def check_localities(world):
    found = {pool.name: pool.locality for pool in world.client.pools()}
    assert found == {pool.name: pool.locality for pool in world.pools}


@after_restore
def repeat_localities(world):
    for pool in world.pools:
        set_locality(world, pool, pool.locality)
