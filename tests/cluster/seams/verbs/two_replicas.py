"""Pools in which one of two replicas goes on alone. All other verbs then meet them."""

from concurrent.futures import ThreadPoolExecutor

from cluster.seams.registry import after_restore, check, set_up, verb, with_tie_breakers
from cluster.seams.verbs.pools import create_pool


def protect(world, pool, *, breaks_ties):
    count, least = (2, 1) if breaks_ties else (3, 2)
    world.note(f"{pool.name} has {count} replicas, and needs {least}")
    world.client.update_pool(pool.name, replica_count=count, min_replicas=least, accept_risk=True)
    pool.replica_count, pool.breaks_ties = count, breaks_ties


@set_up
@with_tie_breakers
def create_pool_of_two(world):
    protect(world, create_pool(world), breaks_ties=True)


@verb("pool update")
@with_tie_breakers
def convert_pool_under_load(world):
    """In both directions, and sometimes once more, so that backups of the metadata are outdated."""
    world.heal()
    volume = world.some_volume()
    with ThreadPoolExecutor(1) as thread:
        for _ in range(world.random.choice((2, 3))):
            protect(world, volume.pool, breaks_ties=not volume.pool.breaks_ties)
            converted = thread.submit(world.await_all_replicas)
            while not converted.done():
                world.scribble(volume)
                world.verify(volume)
            converted.result()


@check
@with_tie_breakers
def check_protection(world):
    assert {p.name: (p.replica_count, p.min_replicas == 1) for p in world.client.pools()} == {
        p.name: (p.replica_count, p.breaks_ties) for p in world.pools
    }


@after_restore
def repeat_protection(world):
    found = {p.name: (p.replica_count, p.min_replicas == 1) for p in world.client.pools()}
    for pool in world.pools:
        if found[pool.name] != (pool.replica_count, pool.breaks_ties):
            protect(world, pool, breaks_ties=pool.breaks_ties)
