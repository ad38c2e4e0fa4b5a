"""Snapshots, clones, rollbacks and schedules in the state machine (R15, R16)."""

from __future__ import annotations

from dataclasses import replace

import pytest
from harness.commands.core import create
from harness.commands.core import snapshot as saved
from harness.commands.snapshots import GIB, World
from hypothesis import given, settings
from hypothesis import strategies as st

from metaserver.domain import schedules
from metaserver.domain.reach import reached_copysets
from metaserver.domain.results import Postponed, Reason, Refusal
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.domain.state_file import restore
from metaserver.features.attachments.commands.publications import (
    PublishVolume,
    RegisterNode,
    SetVolumeContent,
)
from metaserver.features.attachments.records import Attached, AttachMode
from metaserver.features.clones.commands.clones import ConfirmBranched, branch_items
from metaserver.features.gateways.commands.exports import CreateExport, DeleteExport
from metaserver.features.gateways.commands.gateways import RegisterGateway
from metaserver.features.shares.commands.shares import (
    CreateShare,
    CreateShareDirectory,
    PublishShare,
    UnpublishShare,
)
from metaserver.features.shares.commands.takeover import AssignShare, TakeShare
from metaserver.features.snapshots.chains import CHAIN_SNAPSHOTS_MAX
from metaserver.features.snapshots.commands import image_copies
from metaserver.features.snapshots.commands.flattening import FlattenVolume
from metaserver.features.snapshots.commands.image_copies import BeginImageCopy
from metaserver.features.snapshots.commands.schedules import NoteScheduleFailure, UpdateSchedules
from metaserver.features.snapshots.commands.snapshots import (
    AbortSnapshots,
    BeginSnapshots,
    DiscardHidden,
    FinishSnapshots,
    MarkSnapshotDamaged,
    NewSnapshot,
)
from metaserver.features.snapshots.records import COPY_HOLDER, Schedule, SnapshotsTaken
from metaserver.features.volumes.commands.lifecycle import DeleteVolume, ResizeVolume
from metaserver.features.volumes.records import Deleted, VolumeContent


@pytest.fixture
def world():
    made = World()
    made.create("a")
    return made


def is_refused(result, reason, text=""):
    assert isinstance(result, Refusal), result
    return result.reason is reason and text in f"{result.message} {result.remedy}"


# --- Snapshots ----------------------------------------------------------------------------------


def test_a_group_appears_at_once_and_is_not_counted_as_volumes(world):
    world.create("b")
    world.begin("b@s", "a@s")
    assert world.get("a@s") is None
    assert world.snapshot_names() == []
    taken = [world.state.volumes[i] for i in world.finish().snapshot_ids]
    assert [each.name for each in taken] == ["b@s", "a@s"]
    assert taken[0].snapshot.group == taken[1].snapshot.group != ""
    assert taken[0].snapshot.serial != taken[1].snapshot.serial
    assert taken[1].placement_id == world.get("a").placement_id
    state = world.state
    assert [state.volumes[i].name for i in state.plain_ids] == ["a", "b"]
    assert (state.plain_volume_count, state.volume_count(1), state.volume_bytes) == (2, 2, 2 * GIB)


def test_a_failed_attempt_is_deleted_and_cannot_finish(world):
    (first_id,) = world.begin("a@s").snapshot_ids
    world.run(AbortSnapshots(world.attempt))
    assert list(world.state.deletions) == [first_id]
    finish = FinishSnapshots(b"r" * 16, world.attempt)
    assert isinstance(world.run(finish), Postponed)
    world.begin("a@s")
    taken = world.run(replace(finish, attempt=world.attempt))
    assert taken.snapshot_ids[0] > first_id
    assert world.run(finish) == taken
    assert not world.run(AbortSnapshots(world.attempt)).changed


def test_changes_wait_for_a_pending_snapshot(world):
    world.take("a@old")
    world.begin("a@s")
    attempt = world.attempt
    resize = ResizeVolume(world.request(), "a", 0, 2 * GIB)
    for result in (world.run(resize), world.roll_back("a@old"), world.begin("a@t")):
        assert isinstance(result, Postponed)
    assert isinstance(world.attach("a"), Attached)
    world.run(FinishSnapshots(world.request(), attempt))
    assert world.run(resize).size_bytes == 2 * GIB
    assert world.get("a@s").size_bytes == GIB


def test_a_group_does_not_finish_without_one_of_its_volumes(world):
    world.create("b")
    world.begin("a@s", "b@s")
    world.delete("b")
    assert isinstance(world.finish(), Postponed)
    assert world.snapshot_names() == []


def test_bad_requests_are_refused_without_a_trace(world):
    world.take("a@s", group="g")
    before = saved(world.state)
    assert is_refused(world.begin("a@s"), Reason.EXISTS, "curve snapshot delete a@s")
    assert is_refused(world.begin("a@t", group="g"), Reason.EXISTS, "group")
    assert is_refused(world.begin("a@t", "a@u"), Reason.INVALID, "twice")
    assert is_refused(world.begin("a@t", "none@t"), Reason.NOT_FOUND)
    assert is_refused(world.begin("a@.1"), Reason.INVALID)
    assert is_refused(world.begin(), Reason.INVALID, "1 to 100")
    assert saved(world.state) == before


def test_a_snapshot_can_only_be_read(world):
    (snapshot_id,) = world.take("a@s").snapshot_ids
    world.run(RegisterNode(world.request(), 9, "n", "z"))
    for result in (
        world.attach("a@s"),
        world.attach("a@s", AttachMode.SHARED),
        world.run(PublishVolume(b"", 9, snapshot_id, "n", AttachMode.EXCLUSIVE, True)),
        world.run(ResizeVolume(b"", "a@s", 0, 2 * GIB)),
        world.run(DeleteVolume(b"", "", snapshot_id, True)),
        world.run(SetVolumeContent(b"", snapshot_id, VolumeContent.XFS)),
        world.run(FlattenVolume(b"", "a@s", 0)),
        world.run(BeginSnapshots(99, 9, (NewSnapshot("a@s", 0, "t"),))),
    ):
        assert is_refused(result, Reason.INVALID, "is a snapshot")
    world.run(RegisterGateway("g", "127.0.0.1:1", b"i" * 16, b""))
    world.run(CreateExport(b"", snapshot_id, (), True, False, (), ("g",)))
    assert world.state.exports[snapshot_id].read_only
    assert is_refused(world.delete("a@s"), Reason.CONFLICT, "unexport")
    world.run(DeleteExport(b"", snapshot_id))
    assert isinstance(world.attach("a@s", AttachMode.READ_ONLY), Attached)
    assert is_refused(world.delete("a@s"), Reason.CONFLICT, "attached")
    assert world.delete("a@s", force=True) == Deleted(snapshot_id)


def test_a_snapshot_outlives_its_volume(world):
    world.take("a@s")
    world.delete("a")
    world.create("a")
    assert is_refused(world.roll_back("a@s"), Reason.CONFLICT, "curve volume clone a@s")
    assert world.clone("a@s", "c").placement_id == world.get("a@s").placement_id


def test_a_damaged_snapshot_can_only_be_deleted(world):
    (snapshot_id,) = world.take("a@s").snapshot_ids
    epoch = world.attach("a@s", AttachMode.READ_ONLY).attachment.epoch
    world.run(MarkSnapshotDamaged(snapshot_id))
    assert not world.get("a@s").fence.admits(epoch)
    reader = world.attach("a@s", AttachMode.READ_ONLY)
    for result in (reader, world.clone("a@s", "c"), world.roll_back("a@s")):
        assert is_refused(result, Reason.CONFLICT, "damaged")
    assert isinstance(world.delete("a@s"), Deleted)


def test_a_chain_is_limited_and_counts_what_clones_share(world):
    for number in range(CHAIN_SNAPSHOTS_MAX):
        assert isinstance(world.take(f"a@{number}"), SnapshotsTaken)
    world.clone(f"a@{CHAIN_SNAPSHOTS_MAX - 1}", "last")
    world.clone("a@7", "early")
    assert is_refused(world.take("a@more"), Reason.FULL, "255")
    assert is_refused(world.take("last@more"), Reason.FULL, "curve volume flatten last")
    world.delete("a@7")
    assert is_refused(world.take("a@more"), Reason.FULL)
    world.delete("early")
    assert isinstance(world.take("last@more"), SnapshotsTaken)
    world.flatten("last")
    assert (world.depth("last"), world.depth("a")) == (1, CHAIN_SNAPSHOTS_MAX - 1)


# --- Clones and rollbacks -----------------------------------------------------------------------


def test_a_clone_is_attached_and_its_snapshot_deleted_only_after_the_branch(world):
    (snapshot_id,) = world.take("a@s").snapshot_ids
    assert is_refused(world.clone("a@s", "c", size_bytes=4096), Reason.INVALID, "at least")
    assert is_refused(world.clone("a@s", "a"), Reason.EXISTS)
    clone = world.clone("a@s", "c", confirm=False, size_bytes=200 * GIB)
    (reached,) = reached_copysets(world.state, world.get("a"))
    assert [i[:3] for i in branch_items(world.state, clone)] == [
        (reached.copyset_id, clone.volume_id, snapshot_id)
    ]
    assert isinstance(world.attach("c"), Postponed)
    assert isinstance(world.delete("a@s", force=True), Postponed)
    assert isinstance(world.attach("a@s", AttachMode.READ_ONLY), Attached)
    world.confirm("c")
    assert isinstance(world.attach("c"), Attached)
    assert len(world.state.snapshots.find(By.SOURCE, snapshot_id)) == 1
    world.flatten("c")
    assert (
        world.get("c").source_name,
        len(world.state.snapshots.find(By.SOURCE, snapshot_id)),
    ) == ("", 0)


def test_a_clone_without_a_part_of_its_snapshot_is_deleted(world):
    world.take("a@s")
    world.clone("a@s", "c", confirm=False)
    world.confirm("c", lost=True)
    assert world.get("c") is None
    assert world.get("a@s").snapshot.damaged


def test_a_rollback_empties_the_copysets_that_the_snapshot_does_not_reach(world):
    (snapshot_id,) = world.take("a@s").snapshot_ids
    world.run(ResizeVolume(b"", "a", 0, 200 * GIB))
    world.take("a@newer")
    world.attach("a")
    assert is_refused(world.roll_back("a@s"), Reason.CONFLICT, "attached")
    world.detach("a")
    volume = world.roll_back("a@s")
    assert volume.size_bytes == 200 * GIB
    assert volume.branch.serial > world.get("a@newer").snapshot.serial
    items = branch_items(world.state, volume)
    assert len(items) == len(reached_copysets(world.state, volume)) > 1
    assert sorted(i.snapshot_id for i in items) == [0] * (len(items) - 1) + [snapshot_id]
    assert isinstance(world.attach("a"), Postponed)
    world.confirm("a")
    assert isinstance(world.attach("a"), Attached)
    assert world.snapshot_names() == ["a@s", "a@newer"]


def test_content_is_inherited_and_restored(world):
    volume_id = world.create("n", content=VolumeContent.NEW).volume_id
    world.take("n@blank")
    world.begin("n@during")
    world.run(SetVolumeContent(b"", volume_id, VolumeContent.EXT4))
    world.finish()
    world.take("n@after")
    contents = [world.clone(f"n@{name}", name).content for name in ("blank", "during", "after")]
    assert contents == [VolumeContent.NEW, VolumeContent.UNKNOWN, VolumeContent.EXT4]
    assert world.roll_back("n@blank").content is VolumeContent.NEW


def test_clones_of_an_unchanged_volume_share_one_hidden_snapshot(world):
    assert isinstance(world.clone("a", "c0"), Postponed)
    (base_id,) = world.take("a@", hidden=True).snapshot_ids
    for number in range(CHAIN_SNAPSHOTS_MAX + 1):
        assert world.clone("a", f"c{number}").branch.snapshot_id == base_id
    assert (world.depth("a"), world.snapshot_names(), world.get("c0").source_name) == (1, [], "a")
    world.attach("a")
    assert isinstance(world.clone("a", "later"), Postponed)
    (base_id,) = world.take("a@", hidden=True).snapshot_ids
    assert isinstance(world.clone("a", "later"), Postponed)  # the volume is in use
    assert world.clone("a", "later", base_id=base_id).branch.snapshot_id == base_id


def test_the_clone_of_a_share_is_a_share_and_a_rollback_restarts_its_server(world):
    volume = replace(create("share", 0), request_id=b"")
    share_id = world.run(CreateShare(b"", volume, "10.0.0.9", ("10.0.0.0/8",), True)).volume_id
    world.take("share@empty")
    world.run(CreateShareDirectory(b"", share_id, "d", GIB, False, False, ()))
    world.run(RegisterNode(b"", 9, "n", "z"))
    world.run(PublishShare(b"", share_id, 1, "n", False, False))
    world.run(AssignShare(share_id, 0, "n", "10.0.0.1"))
    world.run(TakeShare(b"", 9, share_id, "n"))
    epoch = world.attach("share", node_id="n", published=True).attachment.epoch
    world.take("share@s")
    before = world.state.shares[share_id]
    clone = world.state.shares[world.clone("share@s", "c").volume_id]
    assert clone.directories == before.directories
    assert (clone.clients, clone.floating_address, clone.allowed_networks) == ((), "", ())
    assert (clone.server, clone.next_directory_id) == ("", 2)
    assert clone.port not in (0, before.port)

    assert is_refused(world.roll_back("share@s"), Reason.CONFLICT, "Stop the Pods")
    world.run(UnpublishShare(b"", share_id, 1, "n"))
    assert is_refused(world.roll_back("share@empty"), Reason.CONFLICT, "curve volume clone")
    assert not world.roll_back("share@s").fence.admits(epoch)
    assert world.state.shares[share_id].generation > before.generation


# --- Schedules ----------------------------------------------------------------------------------


def put(world, *wanted, remove=()):
    return world.run(UpdateSchedules(b"", 1000, "a", 0, wanted, remove))


def test_a_schedule_keeps_its_newest_and_its_attached_snapshots(world):
    put(world, Schedule("often", 10, 2), Schedule("seldom", 60, 1))
    world.take("a@hand")
    world.take("a@other", schedule="seldom")
    world.take("a@1", schedule="often")
    world.attach("a@1", AttachMode.READ_ONLY)
    for number in (2, 3, 4):
        world.take(f"a@{number}", schedule="often")
    assert world.snapshot_names() == ["a@hand", "a@other", "a@1", "a@3", "a@4"]
    world.detach("a@1")
    world.run(MarkSnapshotDamaged(world.get("a@4").volume_id))
    world.take("a@5", schedule="often")
    assert world.snapshot_names() == ["a@hand", "a@other", "a@3", "a@4", "a@5"]


def test_a_schedule_keeps_its_phase_and_makes_up_no_run(world):
    (schedule,) = put(world, Schedule("s", 10, 5)).schedules
    assert [schedules.is_due(schedule, at) for at in (10_999, 11_000)] == [False, True]
    assert schedules.is_due(replace(schedule, next_at_ms=10**9), 11_000)  # a clock was wrong
    world.run(NoteScheduleFailure(1, "s", "why"))
    assert world.state.snapshots.failing == {1}
    world.take("a@late", schedule="s", at_ms=95_500)
    assert world.get("a").schedules == (Schedule("s", 10, 5, 101_000),)
    assert put(world, Schedule("s", 10, 7)).schedules == (Schedule("s", 10, 7, 101_000),)
    assert put(world, remove=("s",)).schedules == ()
    assert world.snapshot_names() == ["a@late"]


@pytest.mark.parametrize(
    "wanted",
    [
        [Schedule("s", 9, 1)],
        [Schedule("s", 400 * 86400, 1)],
        [Schedule("s", 10, 0)],
        [Schedule("s/", 10, 1)],
        [Schedule("s" * 65, 10, 1)],
        [Schedule("s", 10, 1), Schedule("s", 20, 1)],
        [Schedule("s", 10, 200), Schedule("t", 20, 51)],
        [Schedule(f"s{number}", 10, 1) for number in range(9)],
    ],
)
def test_a_schedule_beyond_the_limits_is_refused(world, wanted):
    assert is_refused(put(world, *wanted), Reason.INVALID)
    assert is_refused(world.create("b", schedules=tuple(wanted)), Reason.INVALID)


# --- Image copies -------------------------------------------------------------------------------


def test_a_reader_keeps_a_snapshot_from_deletion_but_the_copier_does_not(world):
    for name, holder in (("a@read", "reader"), ("a@copied", COPY_HOLDER)):
        world.take(name)
        assert isinstance(world.attach(name, AttachMode.READ_ONLY, holder=holder), Attached)
    assert is_refused(world.delete("a@read"), Reason.CONFLICT, "attached by reader")
    assert isinstance(world.delete("a@copied"), Deleted)


def test_clones_go_to_the_least_used_finished_copy(world):
    world.take("a@s")
    image, state = world.get("a@s"), world.state
    for number in range(image_copies.CLONES_PER_PLACEMENT - 1):
        assert not image_copies.is_crowded(state, image)
        world.clone("a@s", f"c{number}")
    assert image_copies.is_crowded(state, image)
    assert image_copies.copies_max(state, image) == 0  # three stores have nothing to gain
    copy = world.run(BeginImageCopy(9, image.volume_id, 777))
    world.attach("a@s", AttachMode.READ_ONLY, holder=COPY_HOLDER)
    assert world.clone("a@s", "meanwhile").placement_id == image.placement_id
    (copy_id,) = world.take(f"{copy.name}@", hidden=True).snapshot_ids
    assert copy.volume_id in state.deletions
    assert not world.get("a@s").attachments
    assert not image_copies.is_crowded(state, image)
    assert image_copies.is_needed(state, state.volumes[copy_id])

    later = world.clone("a@s", "later")
    assert (later.placement_id, later.branch.snapshot_id) == (777, copy_id)
    assert (later.source_name, world.snapshot_names()) == ("a@s", ["a@s"])
    for number in range(20):
        world.delete(f"c{number}")
    assert image_copies.is_needed(state, state.volumes[copy_id])
    world.delete("later")
    assert not image_copies.is_needed(state, state.volumes[copy_id])
    world.clone("a@s", "last")
    world.delete("a@s")
    assert not image_copies.is_needed(state, state.volumes[copy_id])


# --- Determinism (R16) --------------------------------------------------------------------------

_VOLUMES = st.sampled_from("abc")
_SNAPSHOTS = st.builds("{}@{}".format, _VOLUMES, st.sampled_from("12"))
_STEPS = st.one_of(
    st.tuples(st.sampled_from(["create", "delete", "attach", "flatten", "confirm"]), _VOLUMES),
    st.tuples(st.sampled_from(["take", "take", "begin", "delete", "roll_back"]), _SNAPSHOTS),
    st.tuples(st.just("take"), _SNAPSHOTS, _SNAPSHOTS),
    st.tuples(st.just("clone"), _SNAPSHOTS | _VOLUMES, _VOLUMES, st.booleans()),
    st.tuples(st.sampled_from(["hide", "copy", "schedule"]), _VOLUMES),
    st.tuples(st.just("settle")),
)


def step(world, kind, *arguments):
    volume = world.get(arguments[0]) if arguments else None
    if kind == "settle":
        index = world.state.snapshots
        commands = [AbortSnapshots(attempt) for attempt in sorted(index.attempts())]
        commands += [
            ConfirmBranched(i, world.state.volumes[i].branch.serial)
            for i in sorted(index.branching)
        ]
        return [world.run(c) for c in (*commands, *map(DiscardHidden, sorted(index.hidden)))]
    if kind == "hide":
        return world.take(f"{arguments[0]}@", hidden=True)
    if kind == "schedule":
        world.run(UpdateSchedules(b"", 9, arguments[0], 0, (Schedule("s", 10, 1),)))
        return world.take(f"{arguments[0]}@s{world.state.counters.version}", schedule="s")
    if kind == "copy":
        image = world.get(f"{arguments[0]}@1")
        copy = image and world.run(BeginImageCopy(9, image.volume_id, 777))
        return copy and world.take(f"{copy.name}@", hidden=True)
    if (kind in ("flatten", "confirm") and not volume) or (kind == "confirm" and not volume.branch):
        return None
    return getattr(world, kind)(*arguments)


@given(st.lists(_STEPS, min_size=10, max_size=40), st.integers(0, 40), st.randoms())
@settings(max_examples=120, deadline=None)
def test_the_same_steps_give_the_same_bytes_and_leave_nothing(steps, cut, random):
    """One replica runs through, one restarts from a saved state. Then everything is deleted."""
    whole, restarted = World(), World()
    for number, each in enumerate([("create", "a"), ("take", "a@1"), *steps]):
        if number == cut:
            restarted.state = restore([saved(restarted.state)])
        assert step(whole, *each) == step(restarted, *each)
        state = whole.state
        for layer in state.lineage.layers.values():
            assert layer.deleted == (layer.layer_id not in state.volumes)
            assert not layer.deleted or state.lineage.child_count(layer.layer_id) > 1
    assert saved(whole.state) == saved(restarted.state)
    rebuilt = restore([saved(whole.state)])
    assert vars(rebuilt.snapshots) == vars(whole.state.snapshots)
    assert vars(rebuilt.lineage) == vars(whole.state.lineage)

    step(whole, "settle")
    step(whole, "settle")
    names = [volume.name for volume in whole.state.volumes.values()]
    random.shuffle(names)
    for name in names:
        assert isinstance(whole.delete(name, force=True), Deleted)
    empty = MetaState()
    assert vars(whole.state.snapshots) == vars(empty.snapshots)
    assert vars(whole.state.lineage) == vars(empty.lineage)
    assert (whole.state.volumes, whole.state.volume_bytes) == ({}, 0)


def test_a_state_without_snapshots_has_nothing_that_older_programs_lack(world):
    world.attach("a")
    for word in (b"Layer", b'"snapshot"', b"hidden", b"branch", b"source", b"schedules"):
        assert word not in saved(world.state)
