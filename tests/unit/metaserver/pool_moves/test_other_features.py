"""The commands of other features, for a volume that moves to another pool (R27)."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace

import pytest
from harness.commands.core import pool_command
from harness.commands.snapshots import World

from curve_py.access.key import Role
from metaserver.domain.log_version import LOG_0_6, LOG_0_7
from metaserver.domain.results import Refusal
from metaserver.features.access.records import KeyRecord
from metaserver.features.attachments.commands.attaching import ConfirmFenced
from metaserver.features.attachments.records import AttachMode, Publication
from metaserver.features.mirrors.commands.roles import CreateMirror, NamedVolume
from metaserver.features.pool_moves import commands as c
from metaserver.features.replicas.consent import mark_losses
from metaserver.features.snapshots.commands.snapshots import BeginSnapshots, NewSnapshot
from metaserver.features.snapshots.records import Schedule
from metaserver.features.transfers.commands import CancelTransfer
from metaserver.features.transfers.records import Remote


@pytest.fixture
def world():
    made = World()
    made.state.raise_log_version(LOG_0_6)
    made.run(replace(pool_command(made.request()), name="fast"))
    made.create("db")
    return made


def move(world):
    return world.run(c.MoveVolume(world.request(), 9, "db", 0, "fast"))


def take_hidden(world):
    world.attempt = int.from_bytes(world.request(), "big")
    wanted = NewSnapshot("", world.get("db").volume_id, "")
    world.run(BeginSnapshots(world.attempt, 9, (wanted,), hidden=True))
    return world.finish().snapshot_ids[0]


def switch(world):
    task = world.state.transfers.moves[move(world).volume_id]
    worker = world.attach(world.state.volumes[task.move.target_id].name).attachment
    world.run(c.FreezeVolume(task.transfer_id, ()))
    world.run(ConfirmFenced(task.volume_id, world.get("db").fence_seq))
    world.run(c.ReportCopy(task.transfer_id, worker.attachment_id, take_hidden(world), 2**50, 1))
    assert world.run(c.SwitchPool(task.transfer_id)).changed


@pytest.mark.parametrize("version", [LOG_0_6, LOG_0_7])
@pytest.mark.parametrize("pool", ["fast", "default"])
async def test_a_loss_in_the_new_pool_cancels_the_move(world, version, pool):
    async def submit(command, _reason):
        return world.run(command)

    world.state.raise_log_version(version)
    task = world.state.transfers.moves[move(world).volume_id]
    for volume_id in (task.volume_id, task.move.target_id):
        world.attach(world.state.volumes[volume_id].name)
        world.run(ConfirmFenced(volume_id, world.state.volumes[volume_id].fence_seq))
    pool_id = world.state.pool_of_name(pool).pool_id
    losing = [each for each in world.state.copysets if each >> 32 == pool_id]
    await mark_losses(SimpleNamespace(state=world.state, submit=submit), losing)
    keeps_moving = pool == "default"  # The volume has the mark then, and takes it along.
    assert (task.volume_id in world.state.transfers.moves) == keeps_moving
    assert (task.move.target_id in world.state.volumes) == keeps_moving
    assert bool(world.get("db").loss_mark) == keeps_moving


def test_a_mirror_takes_no_volume_that_is_moving(world):
    def enable():
        remote, volumes = Remote("file:///mirrors"), (NamedVolume("db", 0),)
        return world.run(CreateMirror(world.request(), 9, "m", remote, "site", "", 0, volumes))

    task_id = world.state.transfers.moves[move(world).volume_id].transfer_id
    assert "'db' is moving to pool fast" in enable().message
    assert not world.state.mirrors
    world.run(CancelTransfer(world.request(), 9, task_id))
    assert enable().changed


@pytest.mark.parametrize(("key_pool", "is_refused"), [("default", True), ("", False)])
def test_no_key_of_the_old_pool_gets_backups_from_the_new_one(world, key_pool, is_refused):
    key = world.state.keys["tenant"] = KeyRecord("tenant", Role.ADMIN, (b"k",), 1, key_pool)
    schedule = Schedule("daily", 86400, 1, backup=Remote("s3://tenant", owner=key.as_owner))
    world.state.put_volume(replace(world.get("db"), schedules=(schedule,)))
    result = move(world)
    assert isinstance(result, Refusal) == is_refused
    assert not is_refused or "curve snapshot unschedule db daily" in result.remedy


@pytest.mark.parametrize(
    ("key_pools", "is_refused"),
    [(["default"], True), (["default", "fast"], False), ([""], False), ([], False)],
)
def test_no_node_of_the_old_pool_stays_published_in_the_new_one(world, key_pools, is_refused):
    for pool in key_pools:
        world.state.keys[f"k{pool}"] = KeyRecord(f"k{pool}", Role.NODE, (b"k",), 1, pool, "n1")
    published = Publication("n1", AttachMode.EXCLUSIVE, False, 9)
    world.state.put_volume(replace(world.get("db"), publications=(published,)))
    result = move(world)
    assert isinstance(result, Refusal) == is_refused
    assert not is_refused or "published to node n1" in result.message


@pytest.mark.parametrize("asked", ["", "default", "fast"])
def test_a_clone_gets_the_right_pool_if_its_source_moves_during_the_call(world, asked):
    base_id = take_hidden(world)
    switch(world)
    clone = world.clone("db", "copy", base_id=base_id, pool_name=asked)
    assert world.state.pools[clone.pool_id].name == (asked or "fast")
    assert world.state.load_of(clone.volume_id).snapshot_id == base_id


def test_a_clone_that_names_the_pool_of_its_source_copies_nothing(world):
    clone = world.clone("db", "copy", base_id=take_hidden(world), pool_name="default")
    assert (clone.source_name, world.state.load_of(clone.volume_id)) == ("db", None)
