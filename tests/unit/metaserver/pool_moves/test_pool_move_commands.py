"""The commands of a move between pools, at the moments that a real cluster passes quickly (R27)."""

from __future__ import annotations

from dataclasses import replace

import pytest
from harness.commands.core import pool_command, snapshot
from harness.commands.snapshots import GIB, World

from curve_py.access.key import Role
from curve_py.records import volume_map
from metaserver.domain import pool_moves, transfers
from metaserver.domain.log_version import LOG_0_6, LOG_0_7
from metaserver.domain.results import Postponed, Refusal
from metaserver.domain.serials import is_hidden_serial
from metaserver.domain.state_file import restore
from metaserver.features.access.records import KeyRecord
from metaserver.features.attachments.commands.attaching import ConfirmFenced, DetachVolume
from metaserver.features.attachments.maps import Maps
from metaserver.features.attachments.records import AttachMode
from metaserver.features.policies.records import Policy, Runs, Selector
from metaserver.features.pool_moves import commands as c
from metaserver.features.pools.records import PoolSettings
from metaserver.features.snapshots.commands.snapshots import (
    BeginSnapshots,
    DeleteSnapshot,
    DiscardHidden,
    NewSnapshot,
)
from metaserver.features.transfers.commands import CancelTransfer, ReportTransfer
from metaserver.features.transfers.records import Owner, Progress, Remote
from metaserver.features.volumes.commands.lifecycle import ConfirmDeleted, ResizeVolume
from metaserver.features.volumes.records import MOVES_MAX, data_id


class Moving(World):
    """`db` has a snapshot, and the commands come as the leader and the worker would send them."""

    def __init__(self):
        super().__init__()
        self.state.raise_log_version(LOG_0_6)
        self.run(replace(pool_command(self.request()), name="fast"))
        self.id = self.create("db").volume_id
        self.take("db@a")

    @property
    def task(self):
        return self.state.transfers.moves[self.id]

    def move(self, pool="fast"):
        result = self.run(c.MoveVolume(self.request(), 9, "db", 0, pool))
        if not isinstance(result, Refusal | Postponed):
            self.task_id = self.task.transfer_id
            self.attach_worker()
        return result

    def attach_worker(self):
        target = self.state.volumes[self.task.move.target_id]
        self.worker = self.attach(target.name).attachment

    def fence(self):
        self.run(ConfirmFenced(self.id, self.get("db").fence_seq))

    def report(self, attachment=None):
        attachment_id = (attachment or self.worker).attachment_id
        return self.run(c.ReportCopy(self.task_id, attachment_id, self.task.snapshot_id, 2**50, 1))

    def copy_snapshots(self):
        self.run(c.AdvancePoolMove(self.task_id))
        while self.task.snapshot_id:
            self.report()
            self.run(c.AdvancePoolMove(self.task_id, self.task.snapshot_id))

    def begin_round(self):
        self.attempt = next(self._numbers)
        self.run(BeginSnapshots(self.attempt, 9, (NewSnapshot("", self.id, ""),), hidden=True))

    def copy_round(self):
        self.begin_round()
        self.finish()
        self.report()

    def freeze(self):
        attached = tuple(each.attachment_id for each in self.get("db").attachments)
        return self.run(c.FreezeVolume(self.task_id, attached))

    def switch(self):
        return self.run(c.SwitchPool(self.task_id))

    def until_switched(self, pool="fast"):
        self.move(pool)
        self.copy_snapshots()
        self.freeze()
        self.fence()
        self.copy_round()
        assert self.switch().changed

    def cancel(self):
        return self.run(CancelTransfer(self.request(), 9, self.task_id))

    def admitted(self):
        volume = self.get("db")
        return [volume.fence.admits(each.epoch) for each in volume.attachments]


@pytest.fixture
def world():
    made = Moving()
    yield made
    stored = snapshot(made.state)
    assert snapshot(restore([stored])) == stored


def test_the_switch_needs_a_snapshot_that_was_begun_behind_this_freeze(world):
    world.attach("db")
    world.fence()
    world.move()
    world.copy_snapshots()
    world.copy_round()
    world.freeze()
    world.begin_round()  # before every copyset has the fence
    world.fence()
    world.finish()
    world.report()
    assert isinstance(world.switch(), Postponed)

    world.copy_round()
    world.run(c.ThawVolume(world.task_id))
    world.freeze()
    world.fence()
    assert isinstance(world.switch(), Postponed)

    world.copy_round()
    world.take("db@late")
    assert isinstance(world.switch(), Postponed)
    world.copy_snapshots()
    world.copy_round()
    assert world.switch().changed
    assert {world.get(name).moves for name in ("db", "db@a", "db@late")} == {1}


def test_no_client_is_admitted_from_the_freeze_until_the_old_pool_has_deleted_the_volume(world):
    first, _ = (world.attach("db", AttachMode.SHARED).attachment for _ in range(2))
    world.move()
    world.copy_snapshots()
    assert not world.run(c.FreezeVolume(world.task_id, (first.attachment_id,))).changed
    assert world.admitted() == [True, True]
    world.freeze()
    world.run(DetachVolume(world.request(), world.id, first.attachment_id))
    assert world.admitted() == [False]
    assert isinstance(world.attach("db", AttachMode.SHARED), Postponed)
    world.fence()
    world.copy_round()
    world.switch()

    volume = world.get("db")
    sent = Maps().encode(world.state, volume, volume.attachments[0])
    told = volume_map.decode(sent.encoded)
    assert (sent.moving, told.volume_id) == (True, data_id(world.id, 1))
    assert told.epoch > world.worker.epoch
    assert not volume.fence.admits(told.epoch)
    assert isinstance(world.cancel(), Refusal)
    assert isinstance(world.delete("db", force=True), Postponed)
    world.run(ReportTransfer(9, world.task_id, 1, Progress(error="No."), ended=True))
    assert world.admitted() == [False]

    world.run(c.FinishPoolMove(9, world.task_id))
    assert world.admitted() == [True]
    for is_moving in (True, False):
        volume = world.get("db")
        assert Maps().encode(world.state, volume, volume.attachments[0]).moving == is_moving
        world.fence()


@pytest.mark.parametrize("how", ["cancel", "failure", "lost data"])
def test_each_end_of_a_frozen_move_admits_the_clients_again(world, how):
    before = world.attach("db").attachment
    world.move()
    world.run(c.LimitMovingVolume(world.task_id, 1 << 20))
    world.freeze()
    if how == "cancel":
        world.cancel()
    elif how == "failure":
        world.run(ReportTransfer(9, world.task_id, 1, Progress(error="No."), ended=True))
    else:
        transfers.reload_pool(world.state, world.state.pool_of_name("fast").pool_id)
    volume = world.get("db")
    assert world.admitted() == [True]
    assert not volume.fence.admits(before.epoch)
    assert Maps().encode(world.state, volume, volume.attachments[0]).qos is None
    assert (world.id in world.state.transfers.moves) == (how == "failure")


def test_a_worker_that_was_replaced_reports_nothing(world):
    world.move()
    world.run(c.AdvancePoolMove(world.task_id))
    earlier = world.worker
    world.attach_worker()
    assert isinstance(world.report(earlier), Refusal)
    world.run(ReportTransfer(9, world.task_id, 1, Progress(), ended=True))
    assert (world.task.is_active, world.task.move.offset_bytes) == (True, 0)


def test_only_the_snapshots_that_the_copy_needs_cannot_be_deleted(world):
    for name in ("db@b", "db@c", "db@d"):
        world.take(name)
    world.move()
    world.run(c.AdvancePoolMove(world.task_id))
    for _ in range(2):
        world.report()
        world.run(c.AdvancePoolMove(world.task_id, world.task.snapshot_id))
    refused = [isinstance(world.delete(f"db@{n}", force=True), Refusal) for n in "abcd"]
    assert refused == [False, True, True, False]
    world.report()
    world.run(c.AdvancePoolMove(world.task_id, world.task.snapshot_id))
    world.freeze()
    world.fence()
    world.copy_round()
    world.switch()
    layers = [world.state.volumes[e.layer_id].name for e in world.state.lineage.ancestors(world.id)]
    assert layers == ["db@c", "db@b"]


def test_a_resize_makes_the_worker_attach_the_larger_target(world):
    world.move()
    world.copy_snapshots()
    world.run(ResizeVolume(world.request(), "db", 0, 100 * GIB))
    world.copy_round()
    assert world.task.snapshot_id
    assert world.state.volumes[world.task.move.target_id].size_bytes == 100 * GIB
    world.attach_worker()
    assert world.report().changed


def roll_back_to_a(world):
    """`db@aside` and `db@b` both follow `db@a`."""
    world.take("db@aside")
    world.roll_back("db@a")
    world.confirm("db")
    world.take("db@b")


def copy_with_branches(world):
    """Returns the name of the base of each copy."""
    bases = []
    world.run(c.AdvancePoolMove(world.task_id))
    while world.task.snapshot_id:
        target, base = map(
            world.state.volumes.get, (world.task.move.target_id, world.task.move.copied_id)
        )
        if target.is_branching:
            assert isinstance(world.report(), Refusal)
            assert isinstance(world.attach(target.name), Postponed)
            world.confirm(target.name)
            world.attach_worker()
        bases.append(base and base.name)
        world.report()
        world.run(c.AdvancePoolMove(world.task_id, world.task.snapshot_id))
    return bases


@pytest.mark.parametrize(("version", "parent"), [(LOG_0_6, "db@aside"), (LOG_0_7, "db@a")])
def test_a_snapshot_that_a_rollback_left_aside_stays_aside(world, version, parent):
    world.state.raise_log_version(version)
    roll_back_to_a(world)
    world.move()
    assert copy_with_branches(world) == [None, "db@a", parent]
    world.freeze()
    world.fence()
    world.copy_round()
    assert world.switch().changed
    assert world.state.lineage.parent_of(world.get("db@b").volume_id) == world.get(parent).volume_id
    assert world.get("db").branch is None


@pytest.mark.parametrize("is_cancelled", [False, True])
def test_the_empty_snapshot_below_the_target_lasts_as_long_as_the_copy(world, is_cancelled):
    state = world.state
    state.raise_log_version(LOG_0_7)
    world.move()
    empty_id = world.task.move.empty_id
    assert state.lineage.parent_of(world.task.move.target_id) == empty_id != 0
    assert is_hidden_serial(state.volumes[empty_id].snapshot.serial)
    assert not world.run(DiscardHidden(empty_id)).changed
    stored = snapshot(state)
    assert snapshot(restore([stored])) == stored
    world.copy_snapshots()
    if is_cancelled:
        target_id = world.task.move.target_id
        world.cancel()
        assert empty_id in state.deletions[target_id].after
    else:
        world.freeze()
        world.fence()
        world.copy_round()
        assert world.switch().changed
    assert empty_id in state.deletions
    assert [each.layer_id for each in state.lineage.ancestors(world.id)] == [
        world.get("db@a").volume_id
    ]


def test_the_target_does_not_go_back_beyond_a_deleted_fork(world):
    world.state.raise_log_version(LOG_0_7)
    world.take("db@fork")
    world.take("db@aside")
    world.roll_back("db@fork")
    world.confirm("db")
    world.take("db@b")
    world.delete("db@fork", force=True)
    world.move()
    assert copy_with_branches(world) == [None, "db@a", "db@aside"]


def test_the_total_counts_each_later_copy_from_its_base(world):
    world.state.raise_log_version(LOG_0_7)
    roll_back_to_a(world)
    world.move()
    world.run(c.AdvancePoolMove(world.task_id))
    later = [(a.name, b.name) for a, b in pool_moves.later_copies(world.state, world.task)]
    assert later == [("db@aside", "db@a"), ("db@b", "db@a"), ("db", "db@b")]


def test_a_cancelled_move_keeps_its_progress(world):
    world.state.raise_log_version(LOG_0_7)
    world.move()
    world.run(c.AdvancePoolMove(world.task_id))
    report = c.ReportCopy(world.task_id, world.worker.attachment_id, world.task.snapshot_id, 0, 0)
    world.run(replace(report, size_bytes=900))
    assert world.task.progress == Progress(900, 0)
    for _ in range(2):  # the answer to the first was lost
        world.run(replace(report, offset_bytes=1 << 24, copied_bytes=300, size_bytes=900))
    world.cancel()
    assert world.state.transfers.get(world.task_id).progress == Progress(900, 300)


def test_clones_keep_the_old_layers(world):
    for name in ("one", "two"):
        world.clone("db@a", name)
    world.until_switched()
    lineage = world.state.lineage
    [shared] = lineage.ancestors(world.get("one").volume_id)
    assert shared.deleted
    assert shared.layer_id not in world.state.volumes
    assert [each.layer_id for each in lineage.ancestors(world.id)] == [world.get("db@a").volume_id]
    assert (
        world.clone("db@a", "later").pool_id == world.get("db").pool_id != world.get("one").pool_id
    )


def test_deletions_come_in_the_order_that_a_restore_relies_on(world):
    deletions, snapshot_id = world.state.deletions, world.get("db@a").volume_id
    world.move()
    world.cancel()
    world.move()
    assert "earlier move is still being deleted" in world.freeze().message
    world.run(ConfirmDeleted(data_id(world.id, 1)))
    world.cancel()
    world.run(ConfirmDeleted(data_id(world.id, 2)))
    world.until_switched()
    assert (deletions[world.id].after, deletions[snapshot_id].after) == ((), (world.id,))
    world.run(c.FinishPoolMove(9, world.task_id))

    world.move("default")
    world.delete("db", force=True)
    assert deletions[data_id(world.id, 3)].after == (data_id(world.id, 4),)
    assert not world.state.transfers.open


def test_the_copy_of_a_cancelled_move_is_deleted_after_its_snapshots(world):
    snapshot_id = world.get("db@a").volume_id
    world.move()
    world.copy_snapshots()
    world.cancel()
    assert data_id(snapshot_id, 1) in world.state.deletions[data_id(world.id, 1)].after


def policy(name, *pools, backup=None):
    return Policy(name, Selector(pools), 3600, 2, Owner(), Runs(), backup=backup)


@pytest.mark.parametrize(
    ("policies", "is_refused"),
    [
        ([policy("all")], False),
        ([policy("both", "default", "fast")], False),
        ([policy("old", "default")], True),
        ([policy("old", "default"), policy("all")], True),
        ([policy("old", "default"), policy("new", "fast")], False),
        ([policy("old", "default"), replace(policy("new", "fast"), paused=True)], True),
        ([policy("old", "default", backup=Remote("file:///a")), policy("new", "fast")], True),
    ],
)
def test_a_move_takes_no_protection_away(world, policies, is_refused):
    world.state.policies.update({each.name: each for each in policies})
    result = world.move()
    assert isinstance(result, Refusal) == is_refused
    assert not is_refused or "policy 'old' would no longer protect it" in result.message


def test_a_key_of_the_old_pool_and_a_quota_refuse_the_move_and_hold_up_its_switch(world):
    state, fast = world.state, world.state.pool_of_name("fast")
    state.keys["app"] = KeyRecord("app", Role.ADMIN, (b"k",), 1, "default")
    world.attach("db", key="app")
    assert "the key 'app', which is limited" in world.move().message
    world.detach("db")
    state.pools[fast.pool_id] = replace(fast, settings=PoolSettings(quota_bytes=GIB))
    world.move()
    world.create("other", pool_name="fast")
    assert "its quota admits" in world.freeze().message
    world.cancel()
    assert "its quota admits" in world.move().message


def test_the_number_of_moves_has_an_end(world):
    world.state.put_volume(replace(world.get("db"), moves_tried=MOVES_MAX - 1))
    world.until_switched()
    world.run(c.FinishPoolMove(9, world.task_id))
    assert world.get("db").data_id < 2**63
    assert "1023 moves" in world.move("default").message


def test_a_worker_that_died_while_it_measured_a_later_snapshot_does_not_keep_it(world):
    world.state.raise_log_version(LOG_0_7)
    world.take("db@measured"), world.take("db@read")
    world.move()
    world.run(c.AdvancePoolMove(world.task_id))
    for name in ("db@a", "db@measured"):
        world.attach(name, mode=AttachMode.READ_ONLY, holder=world.task.holder)
    world.attach("db@read", mode=AttachMode.READ_ONLY)
    names = "db@a", "db@measured", "db@read"
    results = [world.run(DeleteSnapshot(world.request(), name, 0, False)) for name in names]
    assert [isinstance(each, Refusal) for each in results] == [True, False, True]
