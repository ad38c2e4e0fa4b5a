"""The backups of revoked keys in the state machine, and what a repeated schedule keeps."""

from dataclasses import replace

import pytest
from harness.commands.core import snapshot as saved
from harness.commands.snapshots import World

from curve_py.access.key import Role
from curve_py.errors import ConflictError
from metaserver.domain.results import Reason
from metaserver.domain.state_file import restore
from metaserver.features.access.commands import CreateKey, RevokeKey
from metaserver.features.access.records import KeyRecord
from metaserver.features.backups.commands.backups import (
    CreateBackup,
    RunMetadataSchedule,
    ScheduleMetadata,
)
from metaserver.features.backups.commands.owners import AdoptBackups, orphans
from metaserver.features.pools.commands import UpdatePool
from metaserver.features.pools.records import PoolSettings
from metaserver.features.snapshots.commands.schedules import UpdateSchedules, completed
from metaserver.features.snapshots.records import Schedule
from metaserver.features.transfers.commands import RetryTransfer
from metaserver.features.transfers.records import Owner, Remote
from metaserver.features.volumes.commands.lifecycle import DeleteVolume

KEY = KeyRecord("ada", Role.ADMIN, (bytes(32),), 1)
REMOTE = Remote("s3://bucket", "sealed", recipient="age1" + 58 * "q", keep=30, owner=KEY.as_owner)
DAILY = Schedule("1d", 86400, 2, backup=REMOTE)
REVOKE = RevokeKey(b"", 100, "ada")


@pytest.fixture
def world():
    """The key has two schedules and three active backups."""
    world = World()
    world.run(CreateKey(b"", KEY))
    world.create("data")
    world.run(UpdateSchedules(b"", 10, "data", 0, (DAILY,)))
    world.take("data@scheduled", schedule="1d")
    world.take("data@manual")
    world.run(CreateBackup(b"", 10, "data@manual", 0, REMOTE))
    world.run(ScheduleMetadata(b"", 10, DAILY))
    assert len(active(world)) == 3
    yield world
    assert saved(restore([saved(world.state)])) == saved(world.state)


def active(world):
    return [each for each in world.state.transfers.open.values() if each.is_active]


def orphaned(world):
    return [(o.volume_name, key) for o, key in orphans(world.state, world.state.keys.values())]


@pytest.mark.parametrize("forget", [False, True])
def test_only_an_adoption_resumes_the_backups_of_a_revoked_key(world, forget):
    before = active(world)
    world.run(replace(REVOKE, forget=forget))
    world.run(replace(REVOKE, heir=Owner()))
    world.run(CreateKey(b"", replace(KEY, created_at_ms=200)))
    world.take("data@later", schedule="1d")
    world.run(RunMetadataSchedule(10**9))
    world.run(UpdateSchedules(b"", 10, "data", 0, (replace(DAILY, keep=3),)))
    assert world.run(RetryTransfer(b"", before[0].transfer_id, "")).reason is Reason.CONFLICT
    assert not active(world)
    assert world.state.find_volume("data@later", 0)

    assert world.run(AdoptBackups(b"", Owner(), "other")).reason is Reason.NOT_FOUND
    world.run(AdoptBackups(b"", Owner(), "data"))
    assert set(orphaned(world)) == {("", "ada")}
    world.run(AdoptBackups(b"", Owner(), key="ada"))
    assert [each.transfer_id for each in active(world)] == [each.transfer_id for each in before]
    assert {each.remote for each in active(world)} == {replace(REMOTE, owner=Owner())}
    assert not orphaned(world)


def test_an_heir_continues_the_backups_and_gets_those_in_the_trash(world):
    world.run(UpdatePool(b"", "default", PoolSettings(trash_seconds=60), ("trash_seconds",)))
    world.run(DeleteVolume(b"", "data", 0, False, trash_at_ms=20))
    assert world.state.trash
    world.run(replace(REVOKE, forget=True, heir=Owner()))
    assert [each.run for each in active(world)] == [1, 1, 1]
    assert not orphaned(world)


def test_a_schedule_without_an_owner_is_reported_if_a_revoked_key_could_have_set_it(world):
    world.run(CreateKey(b"", replace(KEY, name="viewer", role=Role.VIEWER)))
    world.run(RevokeKey(b"", 300, "viewer"))
    unowned = replace(DAILY, backup=replace(REMOTE, owner=None))
    for name, at_ms in (("before", 10), ("after", 200)):
        world.create(name)
        world.run(UpdateSchedules(b"", at_ms, name, 0, (unowned,)))
    assert not orphaned(world)
    world.run(REVOKE)
    assert {name for name, _ in orphaned(world)} == {"", "data", "before"}
    world.run(AdoptBackups(b"", Owner(), unowned=True))
    assert {name for name, _ in orphaned(world)} == {"", "data"}


def test_a_repeated_schedule_keeps_what_it_does_not_name(world):
    def repeat(backup, no_encryption=False):
        wanted = replace(DAILY, keep=3, backup=backup)
        return completed(world.state, DAILY, wanted, no_encryption=no_encryption).backup

    other = Remote("s3://other", owner=Owner())
    assert repeat(None) == REMOTE
    assert repeat(other, no_encryption=True) == replace(other, keep=30)
    assert repeat(named := replace(other, recipient="age2", keep=1)) == named
    with pytest.raises(ConflictError, match="encrypted so far"):
        repeat(other)
