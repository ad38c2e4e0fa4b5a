"""Kills. Each one strikes during the step that follows it."""

import time

from cluster.seams.registry import verb


def soon(world, *actions):
    delay = world.random.choice((0.005, 0.02, 0.1)) * world.random.random()

    def fault():
        time.sleep(delay)
        for action in actions:
            action()

    world.next_fault = fault


@verb(weight=2)
def kill_chunkserver(world):
    """It stays down until another server is killed or a verb needs it."""
    world.heal()
    if any(pool.breaks_ties for pool in world.pools):
        world.await_all_replicas()  # or it might have the only copy
    world.note(name := world.random.choice(world.servers.chunkservers))
    soon(world, lambda: world.servers.crash(name))


@verb()
def kill_leading_metaserver(world):
    world.heal()
    servers, address = world.servers, world.client.status().leader_address
    name = next(m.name for m in servers.description.metaservers if m.grpc_address == address)
    soon(world, lambda: servers.crash(name), servers.revive)


@verb()
def kill_workers(world):
    soon(world, world.servers.crash_workers)


@verb()
def kill_all(world):
    servers = world.servers
    soon(world, lambda: servers.crash(*servers.metaservers, *servers.chunkservers), servers.revive)
