"""Schedules, which take snapshots and backups while the other steps run."""

import contextlib

from cluster.seams.model import Snapshot
from cluster.seams.registry import STEP_SECONDS_MAX, after_restore, check, verb
from cluster.seams.verbs.backups import restore, restored_content
from cluster.seams.verbs.snapshots import clone
from harness.wait import eventually

from curve_py.backup.repository import Repository
from curve_py.base.types import EVERY_SECONDS_MIN
from curve_py.client import Cluster
from curve_py.errors import CurveError, NotFoundError


class Schedules(dict):
    """The arguments of each volume's schedule."""


def put(world, volume, client=None):
    options = world.part(Schedules)[volume]
    world.note(f"schedule {options['name']} of {volume.name}")
    (client or world.client).snapshots().schedule(
        volume.name, EVERY_SECONDS_MIN, backup_to=world.url, **options
    )


@verb("snapshot schedule", weight=2)
def schedule(world, client=None):
    """Adds a schedule, or changes the retention of one."""
    volume = world.some_volume()
    volume.was_scheduled = True
    new = {"name": world.unique_name("auto"), "key_file": world.key_file}
    options = world.part(Schedules).setdefault(volume, new)
    options.update(keep=world.pick([1, 2]), keep_backups=world.pick([1, 2]))
    put(world, volume, client)
    return volume


@verb("backup adopt")
def revoke_owner_and_adopt(world):
    world.heal()
    client, name = world.client, world.unique_name("key")
    client.keys().create(name, "admin", world.directory / name)
    with Cluster.connect(world.servers.directory, secret=world.directory / name) as owner:
        volume = schedule(world, owner)
    client.keys().revoke(name)
    assert client.snapshots().schedules(volume.name)[0].backup.paused
    client.backups().adopt(volume.name)
    assert not client.snapshots().schedules(volume.name)[0].backup.paused


def own_schedules(world, volume):
    return [each for each in world.client.snapshots().schedules(volume.name) if not each.policy]


def oldest_schedule(world):
    """Returns its volume and its name. The oldest one is the most likely to have run."""
    schedules = world.part(Schedules)
    volume = next((each for each in schedules if each in world.volumes), None) or schedule(world)
    world.note(f"{schedules[volume]['name']} of {volume.name}")
    return volume, schedules[volume]["name"]


@verb("backup restore")
def restore_scheduled_backup(world):
    """Retention may delete the backup before the restore has begun, but not afterwards."""
    (volume, name), repository = oldest_schedule(world), Repository(world.url)

    def backups():
        complete = (each for each in repository.backups() if each.is_complete)
        return {b.unique_name: b for b in complete if b.snapshot.startswith(f"{name}-")}

    while True:
        unique_name, stored = min(eventually(backups, seconds=STEP_SECONDS_MAX).items())
        try:
            if content := restored_content(world, stored):
                return restore(world, unique_name, volume.size, content)
        except CurveError as error:
            if unique_name in backups() and "being deleted" not in error.message:
                raise


@verb("snapshot unschedule")
def unschedule_and_clone(world):
    volume, name = oldest_schedule(world)

    def taken():
        return [each for each in world.unlisted_snapshots() if each.schedule == name]

    eventually(taken, seconds=STEP_SECONDS_MAX)
    assert all(each.policy for each in world.client.snapshots().unschedule(volume.name, name))
    del world.part(Schedules)[volume]
    info = taken()[-1]
    content = checked_content(world, info)
    clone(world, Snapshot(info.snapshot_id, info.name, volume, volume.size, content), volume.pool)


def checked_content(world, info):
    content = world.read(info.name)
    world.ever[info.volume_id].assert_had(content, info.created_at_ms, info.name)
    return content


@check
@verb("snapshot schedules")
def check_schedules(world):
    for volume in world.volumes:
        wanted = filter(None, [world.part(Schedules).get(volume)])
        assert [
            (each.name, each.keep, each.backup.keep, bool(each.backup.recipient))
            for each in own_schedules(world, volume)
        ] == [(w["name"], w["keep"], w["keep_backups"], bool(w["key_file"])) for w in wanted]
    for info in world.unlisted_snapshots():
        with contextlib.suppress(NotFoundError):  # it has expired meanwhile
            checked_content(world, info)


@after_restore
def repeat_schedules(world):
    for volume in world.volumes:
        wanted = world.part(Schedules).get(volume)
        for each in own_schedules(world, volume):
            if not wanted or each.name != wanted["name"]:
                world.client.snapshots().unschedule(volume.name, each.name)
        if wanted:
            put(world, volume)
