"""Renaming, the trash, the limits of pools and their deletion in the state machine (R12, R16)."""

from dataclasses import replace

import pytest
from harness.commands.core import STORES, create, pool_command
from harness.commands.core import snapshot as saved
from harness.commands.snapshots import GIB, World
from harness.commands.transfers import REMOTE, load
from hypothesis import given, settings
from hypothesis import strategies as st

from curve_py.errors import NotFoundError
from metaserver.domain import quotas
from metaserver.domain.results import Postponed, Reason
from metaserver.domain.state_file import restore
from metaserver.features.attachments.records import AttachMode
from metaserver.features.backups.commands.backups import CreateBackup
from metaserver.features.chunkservers.commands.lives import DrainChunkserver, SetDiskClass
from metaserver.features.pools.commands import DeletePool, UpdatePool
from metaserver.features.pools.records import PoolSettings
from metaserver.features.shares.commands.shares import CreateShare
from metaserver.features.snapshots.records import Schedule
from metaserver.features.trash.commands import ExpireVolume, PurgeVolume, RestoreVolume
from metaserver.features.volumes.commands.lifecycle import DeleteVolume, ResizeVolume
from metaserver.features.volumes.commands.renaming import RenameVolume


class Operator(World):
    def set(self, pool="default", **changes):
        return self.run(UpdatePool(b"", pool, PoolSettings(**changes), tuple(changes)))

    def rename(self, name, new_name):
        return self.run(RenameVolume(self.request(), name, 0, new_name))

    def trash(self, name, at_ms=1000):
        return self.run(DeleteVolume(self.request(), name, 0, True, at_ms))

    def restore(self, name, new_name="", volume_id=0):
        return self.run(RestoreVolume(self.request(), name, volume_id, new_name, 5000))

    def purge(self, name):
        return self.run(PurgeVolume(self.request(), name, 0))

    def share(self, name, address=""):
        volume = replace(create(name, 0, GIB), request_id=b"")
        return self.run(CreateShare(self.request(), volume, address, ("10.0.0.0/8",), False))

    def add_pool(self, name):
        return self.run(replace(pool_command(), request_id=self.request(), name=name))

    def delete_pool(self):
        return self.run(DeletePool(self.request(), 9, "default"))

    def check(self):
        """A replica that starts from a snapshot derives the same indexes."""
        state, again = self.state, restore([saved(self.state)])
        assert saved(again) == saved(state)
        assert vars(again.snapshots) == vars(state.snapshots)
        for name in ("trash", "provisioned_bytes", "deleted_pools", "_volume_id_of_name"):
            assert getattr(again, name) == getattr(state, name)
        assert (again.volumes, again.plain_ids) == (state.volumes, state.plain_ids)


@pytest.fixture
def world():
    world = Operator()
    world.set(trash_seconds=60)
    world.create("a", schedules=(Schedule("hourly", 3600, 1),))
    yield world
    world.check()


def test_snapshots_and_clones_follow_a_rename(world):
    world.take("a@x")
    world.clone("a@x", "clone")
    assert world.rename("a", "b").volume_id == 1
    assert (world.get("a"), world.snapshot_names()) == (None, ["b@x"])
    assert world.get("clone").source_name == "b@x"
    assert world.get("b").schedules


def test_a_rename_takes_no_name_that_is_in_use(world):
    world.create("b")
    world.take("a@x", "b@x")
    assert world.rename("a", "b").reason is Reason.EXISTS
    world.delete("b")
    assert "snapshot 'b@x'" in world.rename("a", "b").message
    assert world.rename("a", "b@y").reason is Reason.INVALID
    world.begin("a@pending")
    assert isinstance(world.rename("a", "c"), Postponed)


@pytest.mark.parametrize(
    "use",
    [
        lambda w: w.attach("a"),
        lambda w: w.attach("a@x", AttachMode.READ_ONLY),
        lambda w: w.run(CreateBackup(b"", 9, "a@x", 0, REMOTE)),
        lambda w: w.take("a@y", labels=(("csi.backup", "s3://bucket"),)),
        lambda w: w.state.put_volume(replace(w.get("a"), labels=(("csi.name", "a"),))),
    ],
)
def test_a_rename_is_refused_while_a_user_depends_on_the_name(world, use):
    world.take("a@x")
    use(world)
    refusal = world.rename("a", "b")
    assert refusal.reason is Reason.CONFLICT
    assert refusal.remedy


def test_the_trash_hides_and_fences_a_volume_and_keeps_its_data(world):
    state, epoch = world.state, world.attach("a").attachment.epoch
    world.take("a@x")
    world.begin("a@pending")
    assert world.trash("a").trash_expires_at_ms == 61_000
    assert world.get("a") is state.find_volume("", 1) is None
    assert (state.deletions, state.volume_bytes, state.snapshots.scheduled) == ({}, 0, set())
    assert isinstance(world.finish(), Postponed)
    assert "restore --id 1" in world.roll_back("a@x").remedy
    assert not world.restore("a").fence.admits(epoch)
    assert state.snapshots.scheduled == {1}
    assert world.get("a").schedules[0].next_at_ms == 3_605_000


def test_a_snapshot_that_was_pending_in_the_trash_takes_no_used_name(world):
    world.begin("a@x")
    attempt = world.attempt
    world.trash("a")
    world.create("a")
    world.take("a@x")
    world.delete("a")
    world.restore("a")
    world.attempt = attempt
    assert isinstance(world.finish(), Postponed)


def test_a_name_can_be_in_use_and_in_the_trash_twice(world):
    world.take("a@x")
    for _ in range(2):
        world.trash("a")
        newest = world.create("a")
    assert "ids are 1, 3." in world.restore("a").message
    assert world.restore("", volume_id=1).reason is Reason.EXISTS
    assert world.restore("", "old", volume_id=1).name == "old"
    assert world.purge("a").volume_id == 3
    assert world.purge("a").reason is Reason.NOT_FOUND
    assert (world.get("a"), world.snapshot_names()) == (newest, ["old@x"])


def test_a_late_expiry_spares_a_volume_that_was_restored(world):
    late = ExpireVolume(1, world.trash("a").trash_expires_at_ms)
    world.restore("a")
    assert not world.run(late).changed
    world.trash("a", at_ms=1001)
    assert not world.run(late).changed
    world.run(replace(late, at_ms=61_001))
    assert list(world.state.deletions) == [1]


def test_a_share_returns_from_the_trash_with_its_settings(world):
    share_id = world.share("s", "10.0.0.9").volume_id
    world.trash("s")
    world.share("other", "10.0.0.9")
    assert "floating address" in world.restore("s").message
    world.delete("other")
    world.restore("s")
    before = world.state.shares[share_id]
    assert before.allowed_networks == ("10.0.0.0/8",)
    world.rename("s", "t")
    assert world.state.shares[share_id].generation > before.generation > 0


@pytest.mark.parametrize(
    "take",
    [
        lambda w: w.create("b"),
        lambda w: w.share("b"),
        lambda w: w.clone("a@x", "b"),
        lambda w: w.clone("far@x", "b", pool_name="default"),
        lambda w: w.restore("gone"),
        lambda w: w.run(ResizeVolume(b"", "a", 0, 2 * GIB)),
        load,
    ],
)
def test_the_quota_holds_for_every_way_to_provision(world, take):
    world.add_pool("other")
    world.create("far", pool_name="other")
    world.create("gone")
    world.trash("gone")
    world.take("a@x", "far@x")
    world.set(quota_bytes=2 * GIB - 1)
    assert take(world).reason is Reason.FULL
    world.set(quota_bytes=0)
    assert take(world).is_plain


def test_overcommitment_is_measured_against_the_disks_of_the_class(world):
    assert world.set(disk_class="ssd").reason is Reason.NO_PLACEMENT
    world.run(SetDiskClass(tuple(STORES), "ssd"))
    pool = world.set(disk_class="ssd", overcommit_percent=200)
    left = 2 * world.state.chunkservers[STORES[0]].capacity_bytes - GIB
    assert quotas.provisionable_bytes(world.state, pool) == left
    assert "overcommitment" in world.create("b", left + 4096).message
    assert world.create("b", left).is_plain
    assert "of class 'ssd'" in world.run(DrainChunkserver(b"", STORES[0], True)).message


def test_only_an_empty_pool_is_deleted_and_its_id_is_not_reused(world):
    state = world.state
    load(world)
    world.delete("new")  # its base stays until the leader ends the load
    world.take("a@x")
    assert "has volumes, such" in world.delete_pool().message
    world.trash("a")
    assert "in its trash" in world.delete_pool().message
    world.purge("a")
    assert "has snapshots" in world.delete_pool().message
    world.delete("a@x")
    assert world.delete_pool().pool_id == 1
    assert not any((state.volumes, state.copysets, state.deletions, state.transfers.open))
    with pytest.raises(NotFoundError, match="was deleted"):
        state.copysets[1 << 32]
    assert world.add_pool("default").pool_id == 2


STEPS = [
    lambda w, a, b: w.create(a),
    lambda w, a, b: w.share(a),
    lambda w, a, b: w.take(f"{a}@x"),
    lambda w, a, b: w.clone(f"{a}@x", b),
    lambda w, a, b: w.trash(a),
    lambda w, a, b: w.purge(a),
    lambda w, a, b: w.delete(f"{a}@x"),
    Operator.rename,
    Operator.restore,
]
NAMES = st.sampled_from("abc")


@settings(max_examples=40, deadline=None)
@given(st.lists(st.tuples(st.sampled_from(STEPS), NAMES, NAMES), min_size=30, max_size=60))
def test_names_stay_unique_and_the_quota_holds(steps):
    world = Operator()
    world.set(trash_seconds=60, quota_bytes=2 * GIB)
    for step, a, b in steps:
        step(world, a, b)
        records = world.state.volumes.values()
        assert all(world.get(each.name) is each for each in records if not each.trashed)
        assert sum(each.size_bytes for each in records if each.is_plain) <= 2 * GIB
    world.check()
