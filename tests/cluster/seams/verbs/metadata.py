"""Backups of the metadata, and the runbook for the loss of all metaservers."""

import time
from dataclasses import dataclass

import pytest
from cluster.seams import registry
from cluster.seams.content import BLOCK
from cluster.seams.registry import STEP_SECONDS_MAX, verb
from cluster.seams.verbs import moves, projects
from cluster.seams.verbs.loads import import_image
from cluster.seams.verbs.pools import DAY, set_trash_time
from harness.wait import eventually

from curve_py.backup import metadata
from curve_py.backup.keys import read_key
from curve_py.backup.repository import Repository
from curve_py.errors import CurveIoError


@dataclass
class Saved:
    name: str
    ids: set[int]  # of the volumes and snapshots until then
    task_ids: set[int]  # of the transfers that were running


class SavedMetadata(list):
    """Oldest first."""


def note_saved(world, name):
    task_ids = {each.task_id for each in world.open_transfers()}
    world.part(SavedMetadata).append(Saved(name, set(world.ever), task_ids))


@registry.set_up
@verb("metadata backup")
def back_up_metadata(world):
    recipient = read_key(world.key_file).recipient
    note_saved(world, metadata.store(world.client.client, Repository(world.url), recipient).name)


@verb("metadata backup", "volume move")
def back_up_metadata_during_a_move(world):
    volume = moves.movable_volume(world)
    pool, task_id = moves.begin(world, volume)
    time.sleep(world.random.random() / 2)
    back_up_metadata(world)
    moves.finish(world, volume, pool, task_id)


@verb("metadata schedule", "metadata unschedule", "metadata list")
def schedule_metadata(world):
    backups, repository = world.client.backups(), Repository(world.url)
    backups.unschedule_metadata()
    backups.schedule_metadata(world.url, DAY, 100, key_file=world.key_file)
    eventually(lambda: backups.metadata_schedule().backed_up_at_ms, seconds=STEP_SECONDS_MAX)
    note_saved(world, metadata.list_backups(repository)[-1].name)


@verb("metadata restore")
def lose_and_restore_metadata(world):
    saved = world.random.choice(world.part(SavedMetadata)[-2:])
    world.note(f"from backup {world.part(SavedMetadata).index(saved) + 1}, {saved.name}")
    projects.transfer_to_the_other_project(world)
    moving = moves.movable_volume(world)
    moves.another_pool(world, moving)
    settle(world, saved)
    projects.await_copy(world)
    target, _ = moves.begin(world, moving)
    time.sleep(1.5 * world.random.random())
    import_image(world, world.web.url, BLOCK)  # too slow to finish
    subjects = restore(world, saved)
    if has_arrived(world, moving, target):
        moving.move_to(target)
    if doubts := subjects.get("placement_assumed"):
        restore(world, saved, *(f"--placement={i}={placement_of(world, int(i))}" for i in doubts))
    for volume in world.volumes:
        world.detach(volume, is_fenced=True)
    give_up_load(world, world.volumes[-1])
    projects.check_projects(world)  # while the model still has the names from before the loss
    trashed = world.trash[:]
    find_pools(world)
    find_volumes(world)
    for repair in registry.REPAIRS:
        repair(world)
    find_snapshots(world)
    for check in registry.CHECKS:
        world.note(check.__name__)
        check(world)
    for volume in trashed:
        set_trash_time(world, volume.pool, DAY)
        world.delete(volume, skip_trash=False)


def restore(world, saved, *options):
    """Returns the subjects of the report, by kind."""
    options = [*options, f"--from={world.url}", f"--key-file={world.key_file}", "--timeout=120"]
    for record in world.volumes + world.trash + world.snapshots:
        volume = getattr(record, "volume", record)
        if volume.stripe_count > 1 and record.id not in saved.ids:
            options.append(f"--stripes={record.id}={BLOCK}:{volume.stripe_count}")
    world.servers.lose_metaservers()
    subjects = {}
    for each in world.servers.curve("metadata", "restore", saved.name, *options)["differences"]:
        subjects.setdefault(each["kind"], []).append(each["subject"])
    world.note(str(subjects))
    world.heal()
    return subjects


def has_arrived(world, volume, pool):
    """The loss has interrupted its move, so either pool is right. A recovered pool is renamed."""
    name = next(each.name for each in world.client.pools() if each.pool_id == pool.id)
    found = (*world.client.volumes().list(), *world.client.trash().list())  # as the backup had it
    return any((each.volume_id, each.pool) == (volume.id, name) for each in found)


def placement_of(world, record_id):
    volume = getattr(world.ever[record_id], "volume", world.ever[record_id])
    return (volume.origin or volume).id


def settle(world, saved):
    """Waits for the work that no restore can know of: newer tasks, and unsent deletions."""
    client = world.client
    world.heal()
    world.delete_orphans()
    eventually(
        lambda: all(t.schedule or t.task_id in saved.task_ids for t in world.open_transfers()),
        seconds=STEP_SECONDS_MAX,
    )
    eventually(lambda: not client.status().deletions_pending, seconds=STEP_SECONDS_MAX)
    replica_count = sum(pool.copyset_count * pool.replica_count for pool in world.pools)
    eventually(
        lambda: sum(each.replica_count for each in client.chunkservers()) == replica_count,
        seconds=STEP_SECONDS_MAX,
    )


def give_up_load(world, volume):
    """A load that is newer than the backup has lost its source, and must not read as zeros."""
    info = next(each for each in world.client.volumes().list() if each.volume_id == volume.id)
    volume.name = info.name
    with pytest.raises(CurveIoError):
        world.read(volume.name)
    world.delete(volume)
    eventually(
        lambda: world.client.transfers().get(info.load_id).state == "cancelled",
        seconds=STEP_SECONDS_MAX,
    )


def find_pools(world):
    names = {each.pool_id: each.name for each in world.client.pools()}
    assert names.keys() == {pool.id for pool in world.pools}
    for pool in world.pools:
        pool.name = names[pool.id]


def find_volumes(world):
    """Takes all volumes out of the trash, so that they are repaired and checked too."""
    trash = world.client.trash()
    for each in list(trash.list()):
        name = world.name_for(each, world.unique_name("back"))
        world.after_transfers(trash.restore, each.volume_id, new_name=name)
    world.volumes += world.trash
    world.trash.clear()
    names = {each.volume_id: each.name for each in world.client.volumes().list()}
    assert names.keys() == {volume.id for volume in world.volumes}
    for volume in world.volumes:
        volume.name = names[volume.id]


def find_snapshots(world):
    """A recovered snapshot has a new name and an estimated size, and no schedule deletes it."""
    found = {each.snapshot_id: each for each in world.client.snapshots().list()}
    for snapshot in world.snapshots:
        assert snapshot.id in found, f"{snapshot.name} is lost"
        snapshot.name, snapshot.size = found[snapshot.id].name, found[snapshot.id].size_bytes
    for info in world.unlisted_snapshots():
        if not info.schedule:
            if not info.damaged:  # the loss may have interrupted a scheduled snapshot
                world.ever[info.volume_id].assert_had(world.read(info.name), 0, info.name)
            world.after_transfers(world.client.snapshots().delete, info.name)
