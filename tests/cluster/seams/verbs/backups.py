"""Backups and restores. They share one repository with the schedules."""

import contextlib
import os
from dataclasses import dataclass

from cluster.seams.content import Content
from cluster.seams.model import Snapshot
from cluster.seams.registry import STEP_SECONDS_MAX, check, clean_up, verb
from harness.models.volume import KIB, MIB
from harness.wait import eventually

from curve_py.backup.repository import Repository
from curve_py.errors import CurveError, NotFoundError


@dataclass(eq=False)
class Backup:
    name: str
    size: int
    snapshot: Snapshot
    task_id: int


class Backups(list):
    """The backups that the test has ordered and not deleted. Some may still be running."""


def order(world, snapshot, rate, *, full=False):
    world.note(f"back up {snapshot.name}: {rate=}, {full=}")
    task = world.client.backups().create(
        snapshot.name, world.url, key_file=world.key_file, rate=rate, full=full
    )
    snapshot.was_backed_up = True
    world.part(Backups).append(Backup(snapshot.name, snapshot.size, snapshot, task.task_id))
    return world.part(Backups)[-1]


def finished(world, backup):
    """A restore of the metadata may have forgotten the finished task."""
    if any(each.task_id == backup.task_id for each in world.open_transfers()):
        world.client.transfers().wait(backup.task_id)
    return backup


def some_backup(world):
    return finished(world, world.pick(world.part(Backups)) or back_up(world))


@verb("backup create", "backup keygen", weight=2)
def back_up(world):
    snapshot = world.some_snapshot(lambda each: not each.was_backed_up)
    return order(world, snapshot, world.random.choice((0, 512 * KIB)), full=world.chance(0.2))


@verb("backup create", "task wait", weight=3)
def extend_chain(world):
    """Backs up a volume that still has the snapshot of an earlier backup."""
    bases = [b for b in world.part(Backups) if b.snapshot in world.snapshots]
    base = world.pick([b for b in bases if b.snapshot.volume in world.volumes])
    base = finished(world, base or order(world, world.snapshot(world.some_volume()), 0))
    world.scribble(base.snapshot.volume)
    order(world, world.snapshot(base.snapshot.volume), 0)


@verb("task cancel")
def cancel_backup(world):
    backup = order(world, world.some_snapshot(lambda each: not each.was_backed_up), 64 * KIB)
    world.part(Backups).remove(backup)
    transfers = world.client.transfers()
    eventually(lambda: transfers.get(backup.task_id).state != "queued", seconds=STEP_SECONDS_MAX)
    with contextlib.suppress(NotFoundError):
        transfers.cancel(backup.task_id)
    assert transfers.get(backup.task_id).state in ("cancelled", "done")


@verb("backup restore", weight=2)
def restore_backup(world):
    backup = some_backup(world)
    restore(world, backup.name, backup.size, backup.snapshot.content)


def restore(world, name, size, content):
    pool, size, rate = world.pick(world.pools), world.some_size(size), world.pick([0, MIB])
    world.note(f"restore {name}: {rate=}")
    options = {"key_file": world.key_file, "size": size, "pool": pool.name, "rate": rate}
    info = world.client.backups().restore(name, world.free_name(), world.url, **options)
    world.add_volume(info, pool, size, content)


@verb("backup verify", "backup show")
def verify_backup(world):
    backup = some_backup(world)
    assert world.catalog.get(backup.name).size_bytes == backup.size
    assert world.catalog.verify(backup.name, key_file=world.key_file) == []


@verb("backup verify")
def damage_backup(world):
    """The next backup must not inherit the damage."""
    volume = world.create_volume()
    while not volume.content.blocks:
        world.scribble(volume)
    damaged = finished(world, order(world, world.snapshot(volume), 0))
    stored = Repository(world.url).find(damaged.name)
    pack = min((world.directory / "repository" / stored.data_key(stored.backup_id)).glob("*.pack"))
    pack.write_bytes(bytes(pack.stat().st_size))
    assert world.catalog.verify(damaged.name)
    finished(world, order(world, world.snapshot(volume), 0))
    world.catalog.delete(damaged.name)
    world.part(Backups).remove(damaged)


@verb("backup delete", weight=3)
def delete_backup(world):
    backup = some_backup(world)
    world.note(backup.name)
    restored_content(world, Repository(world.url).find(backup.name))
    world.after_transfers(world.catalog.delete, backup.name)
    world.part(Backups).remove(backup)


def restored_content(world, stored):
    """Restores a backup into a file and checks it. None: its schedule has deleted it meanwhile."""
    repository, path = Repository(world.url), world.directory / "restored"
    try:
        taken = repository.manifest(stored).snapshot
        world.catalog.restore_to_file(stored.unique_name, path, key_file=world.key_file)
    except CurveError:
        if any(each.is_complete for each in repository.backups(stored.unique_name)):
            raise
        return None
    with path.open("rb") as file:
        content = Content.read(lambda at, size: os.pread(file.fileno(), size, at), taken.size_bytes)
    path.unlink()
    if snapshot := world.ever.get(taken.snapshot_id):
        content.assert_is(snapshot.content, f"backup {stored.name}")
    else:
        world.ever[taken.volume_id].assert_had(content, taken.taken_at_ms, f"backup {stored.name}")
    return content


@check
@verb("backup list")
def restore_every_complete_backup(world):
    ordered = {finished(world, backup).name for backup in world.part(Backups)}
    complete = [each for each in Repository(world.url).backups() if each.is_complete]
    assert ordered <= {each.name for each in complete if restored_content(world, each)}


@clean_up
def empty_repository(world):
    restore_every_complete_backup(world)
    repository = Repository(world.url)
    while stored := world.pick(repository.backups()):
        if stored.is_complete:
            restored_content(world, stored)
        world.catalog.delete(stored.unique_name)
    assert not [*repository.objects.keys("backups/"), *repository.objects.keys("data/")]
