"""Named repositories in the state machine."""

from dataclasses import replace

import pytest
from harness.commands.core import snapshot as saved
from harness.commands.snapshots import World

from curve_py.access.key import Role
from curve_py.errors import ConflictError
from metaserver.domain.log_version import LOG_0_4, version_of
from metaserver.domain.repositories import backup_key
from metaserver.domain.results import Reason
from metaserver.domain.state_file import restore
from metaserver.features.access.commands import CreateKey, RevokeKey
from metaserver.features.access.records import KeyRecord
from metaserver.features.backups.commands.backups import CreateBackup
from metaserver.features.pools.commands import UpdatePool
from metaserver.features.pools.records import PoolSettings
from metaserver.features.repositories.commands import DeleteRepository, PutRepository
from metaserver.features.repositories.records import PrivateKey
from metaserver.features.snapshots.commands.schedules import UpdateSchedules, completed
from metaserver.features.snapshots.records import Schedule
from metaserver.features.transfers.commands import ReportTransfer
from metaserver.features.transfers.records import Progress, Remote
from metaserver.features.volumes.commands.lifecycle import DeleteVolume

RECIPIENT = "age1" + 58 * "q"
PUT = PutRepository(b"", 50, "vault", url="s3://bucket/a", secrets="sealed")
NAMED = Remote("vault", repository="vault")
DAILY = Schedule("1d", 86400, 2, backup=NAMED)
SCHEDULE = UpdateSchedules(b"", 10, "data", 0, (DAILY,))


@pytest.fixture
def world():
    world = World()
    world.run(replace(PUT, create=True, sets_key=True, recipient=RECIPIENT))
    world.create("data")
    yield world
    assert saved(restore([saved(world.state)])) == saved(world.state)


def test_a_change_restarts_only_the_unpaused_tasks_of_the_name(world):
    world.run(CreateKey(b"", key := KeyRecord("ada", Role.ADMIN, (bytes(32),), 1)))
    ids = []
    for number, remote in enumerate(
        [NAMED, NAMED, replace(NAMED, owner=key.as_owner), Remote(PUT.url)]
    ):
        world.take(name := f"data@{number}")
        ids.append(world.run(CreateBackup(b"", 10, name, 0, remote)).transfer_id)
    world.run(ReportTransfer(20, ids[1], 1, Progress(error="denied"), ended=True))
    world.run(RevokeKey(b"", 30, "ada"))
    assert not world.run(PUT).changed
    world.run(replace(PUT, secrets="new"))
    runs = [(each.run, each.is_active) for each in world.state.transfers.open.values()]
    assert runs == [(2, True), (2, True), (1, False), (1, True)]


def test_a_new_address_has_neither_the_old_credentials_nor_the_last_backup(world):
    def backed_up_at_ms():
        return world.state.find_volume("data", 0).schedules[0].backed_up_at_ms

    world.run(SCHEDULE)
    world.take("data@a", schedule="1d")
    world.run(ReportTransfer(20, *world.state.transfers.open, 1, Progress(), ended=True))
    world.run(replace(PUT, secrets="new"))
    assert backed_up_at_ms() == 20
    world.run(PutRepository(b"", 60, "vault", url="s3://other"))
    assert (backed_up_at_ms(), world.state.repositories["vault"].secrets) == (0, "")


def test_an_order_that_loses_the_race_with_a_deletion_is_refused(world):
    world.run(DeleteRepository(b"", "vault"))
    assert world.run(SCHEDULE).reason is Reason.NOT_FOUND
    assert version_of(SCHEDULE) == LOG_0_4


def test_a_schedule_in_the_trash_keeps_its_repository(world):
    world.run(SCHEDULE)
    world.run(UpdatePool(b"", "default", PoolSettings(trash_seconds=60), ("trash_seconds",)))
    world.run(DeleteVolume(b"", "data", 0, False, trash_at_ms=20))
    assert "in the trash" in world.run(DeleteRepository(b"", "vault")).message


def test_a_schedule_that_leaves_the_name_stays_encrypted(world):
    plain = replace(DAILY, backup=Remote("s3://other"))
    with pytest.raises(ConflictError, match="encrypted so far"):
        completed(world.state, DAILY, plain, no_encryption=False)
    assert completed(world.state, DAILY, DAILY, no_encryption=False).backup.recipient == ""
    with pytest.raises(ConflictError, match="encrypts all"):
        completed(world.state, None, DAILY, no_encryption=True)


def test_the_key_of_a_name_applies_to_its_place_and_to_no_other(world):
    world.run(replace(PUT, name="alias", create=True))
    for remote in (
        Remote(PUT.url),
        Remote(f"{PUT.url}?region=r"),
        Remote("alias", repository="alias"),
    ):
        assert backup_key(world.state, remote) == RECIPIENT
    for url in ("s3://bucket", f"{PUT.url}b", f"{PUT.url}?endpoint=http://other", "s3:"):
        assert backup_key(world.state, Remote(url)) == ""
    assert backup_key(world.state, Remote(PUT.url, recipient="own")) == "own"


def test_a_public_key_removes_only_its_own_private_half(world):
    keys = PrivateKey(RECIPIENT, "one"), PrivateKey("earlier", "two")
    world.run(replace(PUT, sets_key=True, recipient=RECIPIENT, private_keys=keys))
    world.run(replace(PUT, sets_key=True, recipient=RECIPIENT))
    assert world.state.repositories["vault"].private_keys == keys[1:]
