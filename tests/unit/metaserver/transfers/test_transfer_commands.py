"""Backups and loads in the state machine (R16, R17)."""

from dataclasses import replace

import pytest
from harness.commands.core import pool_command
from harness.commands.core import snapshot as saved
from harness.commands.snapshots import GIB, World
from harness.commands.transfers import REMOTE, load
from hypothesis import given
from hypothesis import strategies as st

from curve_py.rules.placement import CHUNK_BYTES, chunk_of, volume_ranges
from metaserver.domain.results import Reason
from metaserver.domain.schedules import is_due
from metaserver.domain.state_file import restore
from metaserver.features.attachments.records import AttachMode
from metaserver.features.backups.commands.backups import (
    CreateBackup,
    RunMetadataSchedule,
    ScheduleMetadata,
    overdue,
)
from metaserver.features.chunkservers.commands.lives import RemoveChunkserver
from metaserver.features.clones.commands.clones import branch_items
from metaserver.features.replicas.commands import WriteOffMembers
from metaserver.features.restore.reconciling.transfers import delay_schedules
from metaserver.features.snapshots.commands.schedules import UpdateSchedules
from metaserver.features.snapshots.commands.snapshots import DiscardHidden
from metaserver.features.snapshots.records import Schedule
from metaserver.features.transfers.commands import CancelTransfer, ReportTransfer
from metaserver.features.transfers.records import Progress
from metaserver.features.volumes.commands.lifecycle import DeleteVolume
from metaserver.features.volumes.records import Deleted


@pytest.fixture
def world():
    world = World()
    yield world
    again = restore([saved(world.state)])
    assert saved(again) == saved(world.state)
    assert vars(again.transfers) == vars(world.state.transfers)


def only(world):
    (transfer,) = world.state.transfers.open.values()
    return transfer


def report(world, transfer, ended=True, at_ms=20, **progress):
    ids = transfer.transfer_id, transfer.run
    return world.run(ReportTransfer(at_ms, *ids, Progress(**progress), ended))


def test_a_base_stays_until_the_present_run_has_loaded_it(world):
    assert load(world, size=GIB).reason is Reason.INVALID
    volume = load(world)
    assert volume.size_bytes == GIB + 4096
    assert {item.base_chunks for item in branch_items(world.state, volume)} == {65}
    world.confirm("new")
    first = only(world)
    assert load(world).reason is Reason.EXISTS
    report(world, first, error="changed", loaded_bytes=4096)
    assert load(world, version="2").reason is Reason.EXISTS
    assert load(world).volume_id == volume.volume_id
    assert only(world).progress == Progress(loaded_bytes=4096)
    report(world, first)
    world.run(DiscardHidden(first.base_id))
    world.run(DeleteVolume(world.request(), "", first.base_id, True))
    world.run(CancelTransfer(world.request(), 30, first.transfer_id))
    assert first.base_id in world.state.volumes
    report(world, only(world))
    assert first.base_id in world.state.deletions
    assert world.depth("new") == 0
    assert b"sealed-secret" not in saved(world.state)


def test_a_forced_reconfiguration_starts_a_load_from_the_beginning(world):
    load(world)
    world.confirm("new")
    report(world, before := only(world), ended=False, loaded_bytes=GIB)
    copyset = next(iter(world.state.copysets.values()))
    world.run(RemoveChunkserver(world.request(), copyset.replicas[0], True))
    world.run(WriteOffMembers(copyset_id=copyset.copyset_id, request_id=b""))
    report(world, before)
    assert only(world).progress.loaded_bytes == 0


def test_the_source_of_a_copy_cannot_be_deleted(world):
    world.run(replace(pool_command(), name="cold", request_id=world.request()))
    world.create("data")
    world.take("data@a")
    assert world.clone("data@a", "copy", pool_name="none").reason is Reason.NOT_FOUND
    world.clone("data@a", "copy", pool_name="cold")
    assert world.delete("data@a", force=True).reason is Reason.CONFLICT
    world.attach("data@a", AttachMode.READ_ONLY, holder=only(world).holder)
    report(world, only(world))
    assert isinstance(world.delete("data@a"), Deleted)


def test_a_schedule_keeps_the_snapshots_that_its_backups_need(world):
    world.create("data", schedules=(Schedule("s", 10, 1, backup=REMOTE),))

    def run(number):
        world.take(f"data@{number}", schedule="s", at_ms=10_000 * number)
        return [int(name.partition("@")[2]) for name in world.snapshot_names()]

    run(1)
    report(world, only(world), at_ms=11_000)
    assert run(2) == [1, 2]
    assert (run(3), run(4), only(world).name) == ([1, 2, 3], [1, 2, 4], "data@2")
    assert not list(overdue(world.state, 31_000))
    assert [name for name, _ in overdue(world.state, 31_001)] == ["data"]
    report(world, only(world), error="refused")
    assert (run(5), only(world).name) == ([1, 5], "data@5")
    report(world, only(world), at_ms=51_000)
    assert world.snapshot_names() == ["data@5"]
    assert not list(overdue(world.state, 52_000))


def test_an_unfinished_backup_keeps_its_key_and_follows_its_schedule(world):
    schedule = Schedule("s", 10, 1, backup=replace(REMOTE, recipient="age1" + "q" * 58))
    world.create("data", schedules=(schedule,))
    world.take("data@1", schedule="s")
    plain = CreateBackup(world.request(), 9, "data@1", 0, REMOTE)
    assert world.run(plain).reason is Reason.CONFLICT
    update = UpdateSchedules(b"", 9, "data", 0)
    world.run(replace(update, put=(replace(schedule, keep=5),)))
    assert (only(world).remote.keep, only(world).run) == (5, 2)
    world.run(replace(update, remove=("s",)))
    assert not world.state.transfers.open
    (ended,) = world.state.transfers.ended.values()
    assert (ended.remote.recipient, ended.remote.secrets) == (schedule.backup.recipient, "")


def test_no_schedule_is_due_after_a_restore_of_the_metadata(world):
    schedule = Schedule("s", 60, 1, backup=REMOTE)
    world.create("data", schedules=(schedule,))
    world.run(ScheduleMetadata(world.request(), 9, schedule))
    assert [each.kind for each in delay_schedules(world.state, 10**9)] == ["schedules_restored"]
    for each in (world.state.metadata_schedule, *world.get("data").schedules):
        assert (is_due(each, 10**9 + 59_999), is_due(each, 10**9 + 60_000)) == (False, True)


def test_the_same_metadata_schedule_changes_nothing(world):
    schedule = Schedule("metadata", 60, 1, backup=REMOTE)
    assert world.run(ScheduleMetadata(world.request(), 1000, schedule)).changed
    report(world, only(world))
    assert not world.run(ScheduleMetadata(world.request(), 2000, schedule)).changed
    assert not world.run(RunMetadataSchedule(60_999)).changed
    world.run(RunMetadataSchedule(61_000))
    assert only(world).kind == "metadata"


@given(st.integers(0, 2**40), st.integers(16, 24), st.integers(1, 9))
def test_a_miss_is_mapped_back_to_its_offset(offset, unit_bits, count):
    unit = 1 << unit_bits
    within = offset // unit // count * unit % CHUNK_BYTES + offset % unit
    assert list(volume_ranges(chunk_of(offset, unit, count), within, 1, unit, count)) == [
        (offset, 1)
    ]
