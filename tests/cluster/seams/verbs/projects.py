"""Two projects with a key each. Their volumes are the world's, so all other verbs work on them too.

Between the steps, both may use all pools, because the other verbs move volumes anywhere.
"""

import pytest
from cluster.seams.content import Content
from cluster.seams.registry import check, clean_up, verb
from cluster.seams.verbs import backups, moves

from curve_py.base.types import name_prefix
from curve_py.client import Cluster
from curve_py.errors import ForbiddenError

NAMES = "shop", "lab"


class KeyFiles(dict):
    """By project."""


def create_projects(world):
    world.heal()
    files = world.part(KeyFiles)
    for name in (each for each in NAMES if each not in files):
        world.client.projects().create(name)
        files[name] = world.directory / f"{name}.key"
        world.client.keys().create(name, "admin", files[name], project=name)


def connected_as(world, project):
    key_file = world.part(KeyFiles)[project]
    return Cluster.connect(metaservers=world.client.client.metaservers, secret=key_file)


def owned(records, project):
    return [each for each in records if name_prefix(each.name) == project]


def is_free(world, volume):
    """Whether no mirror or schedule keeps it from changing its pool or its owner."""
    info, snapshots = world.client.volumes().get(volume.name), world.unlisted_snapshots()
    return not (info.mirror or info.schedules or any(s.volume_id == volume.id for s in snapshots))


def some_volume_of(world, project):
    create_projects(world)
    if volume := world.pick([v for v in owned(world.volumes, project) if is_free(world, v)]):
        return volume
    name, size, pool = world.unique_name(f"{project}.v"), world.some_size(), world.pick(world.pools)
    with connected_as(world, project) as own:
        info = own.volumes().create(name, size, pool=pool.name)
    volume = world.add_volume(info, pool, size, Content())
    world.scribble(volume)
    return volume


@verb("volume rename")
def transfer_to_the_other_project(world):
    """Each loss of the metaservers begins with it too."""
    giver, taker = world.random.sample(NAMES, 2)
    volume, name = some_volume_of(world, giver), world.unique_name(f"{taker}.v")
    world.note(f"{volume.name} to {name}")
    world.snapshot(volume)
    world.detach(volume)
    with connected_as(world, giver) as own, pytest.raises(ForbiddenError):
        own.volumes().rename(volume.name, name)
    world.after_transfers(world.client.volumes().rename, volume.name, name)
    world.renamed(volume, name)


@verb("volume move")
def move_with_a_projects_key(world):
    project = world.pick(NAMES)
    volume = some_volume_of(world, project)
    with world.focused_on(volume):
        moves.movable_volume(world)
    pool = moves.another_pool(world, volume)
    world.note(f"move {volume.name} from {volume.pool.name} to {pool.name}")
    world.client.projects().update(project, pools=[each.name for each in world.pools])
    with connected_as(world, project) as own:
        world.after_transfers(own.volumes().move, volume.name, pool.name, accept_risk=True)
    world.client.projects().update(project, pools=[])
    volume.move_to(pool)
    moves.verify(world, volume)


@verb("backup restore")
def restore_into_a_project(world):
    create_projects(world)
    backup, pool = backups.some_backup(world), world.pick(world.pools)
    name = world.unique_name(f"{world.pick(NAMES)}.v")
    options = {"key_file": world.key_file, "pool": pool.name, "size": backup.size}
    info = world.client.backups().restore(backup.name, name, world.url, **options)
    world.add_volume(info, pool, backup.size, backup.snapshot.content)


def await_copy(world):
    """A revocation returns when the stores' copy of the metadata has it, and all before it."""
    name = world.unique_name("brief")
    world.client.keys().create(name, "viewer", world.directory / f"{name}.key")
    world.client.keys().revoke(name, forget=True)


def ids_by_project(world):
    records = world.volumes + world.trash + world.snapshots
    return {name: {each.id for each in owned(records, name)} for name in world.part(KeyFiles)}


@check
def check_projects(world):
    """The model lacks the snapshots that schedules take."""
    for project, ids in ids_by_project(world).items():
        with connected_as(world, project) as own:
            seen = {each.volume_id for each in (*own.volumes().list(), *own.trash().list())}
            snapshots = list(own.snapshots().list())
        assert owned(snapshots, project) == snapshots
        assert seen | ({each.snapshot_id for each in snapshots} & world.ever.keys()) == ids, project


@clean_up
def delete_projects(world):
    for name in world.part(KeyFiles):
        world.client.keys().revoke(name, forget=True)
        world.client.projects().delete(name)
    assert not world.client.projects().list()
