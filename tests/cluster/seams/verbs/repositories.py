"""Names for the one repository. The backups through them are checked by URL, like all others."""

import pytest
from cluster.seams.registry import after_restore, check, clean_up, verb
from cluster.seams.verbs.backups import Backup, Backups, some_backup
from harness.models.volume import KIB, MIB

from curve_py.backup.catalog import BackupCatalog
from curve_py.backup.keys import read_key
from curve_py.errors import ConflictError, NotFoundError


class Names(dict):
    """Whether each encrypts. All have the private key."""


def some_name(world):
    return world.pick(list(world.part(Names))) or create_repository(world)


@verb("repository create")
def create_repository(world):
    name = world.unique_name("repository")
    world.client.repositories().create(name, world.url, key_file=world.key_file)
    world.part(Names)[name] = True
    return name


@verb("repository update", "backup create")
def change_repository_under_a_backup(world):
    name, snapshot = some_name(world), world.some_snapshot(lambda each: not each.was_backed_up)
    world.note(f"{snapshot.name} to {name}")
    task = world.client.backups().create(snapshot.name, name, rate=512 * KIB)
    snapshot.was_backed_up = True
    world.part(Backups).append(Backup(snapshot.name, snapshot.size, snapshot, task.task_id))
    (public := world.directory / "public.key").write_text(read_key(world.key_file).recipient)
    for key_file in (public, world.key_file):  # each change starts the backup again
        world.client.repositories().update(name, key_file=key_file)


@verb("backup restore", "backup verify")
def restore_by_name(world):
    name, backup, pool = some_name(world), some_backup(world), world.pick(world.pools)
    assert BackupCatalog(name, world.client).verify(backup.name) == []
    options = {"pool": pool.name, "rate": world.pick([0, MIB])}
    info = world.client.backups().restore(backup.name, world.free_name(), name, **options)
    world.add_volume(info, pool, backup.size, backup.snapshot.content)


@verb("repository delete", "repository show")
def delete_repository(world):
    name, repositories = some_name(world), world.client.repositories()
    was_used = any(each.url == name for each in world.open_transfers())
    try:
        repositories.delete(name)
    except ConflictError:
        assert was_used
        return
    assert all(each.url != name for each in world.open_transfers())
    del world.part(Names)[name]
    with pytest.raises(NotFoundError):
        repositories.get(name)


def listed(world):
    found = world.client.repositories().list()
    return {each.name: bool(each.recipient) for each in found if each.name.startswith("repository")}


@check
@verb("repository list")
def list_repositories(world):
    assert listed(world) == world.part(Names)


@after_restore
def take_restored_repositories(world):
    world.part(Names).clear()
    world.part(Names).update(listed(world))


@clean_up
def delete_repositories(world):
    for name in world.part(Names):
        world.after_transfers(world.client.repositories().delete, name)
