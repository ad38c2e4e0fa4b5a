"""A record inherits nothing from a deleted one that had its name."""

from dataclasses import replace

import pytest
from harness.commands.core import pool_command
from harness.commands.core import snapshot as saved
from harness.commands.snapshots import World

from curve_py.access.key import Role
from curve_py.backup.links import chain_of_volume
from curve_py.proto import meta_pb2
from curve_py.proto.transfer_pb2 import DamagedBackup, UpdateBackupNotesRequest
from metaserver.domain.key_scope import has_lost_volume
from metaserver.domain.log_version import LOG_0_6, LOG_0_7
from metaserver.domain.pool_names import check_name_is_free
from metaserver.domain.results import RefusedError
from metaserver.domain.state_file import restore
from metaserver.features.access.commands import CreateKey, RevokeKey
from metaserver.features.access.records import KeyRecord
from metaserver.features.backups.commands.owners import AdoptBackups, orphans
from metaserver.features.mirrors.records import Mirror, MirrorRole
from metaserver.features.policies.commands.policies import SetPolicy
from metaserver.features.policies.records import Policy, Runs, Selector
from metaserver.features.pools.commands import DeletePool, UpdatePool
from metaserver.features.pools.records import PoolSettings
from metaserver.features.repositories.commands import PutRepository
from metaserver.features.snapshots.commands.schedules import UpdateSchedules
from metaserver.features.snapshots.records import Schedule
from metaserver.features.transfers.records import Owner, Remote
from metaserver.features.volumes.commands.lifecycle import CreateVolume, DeleteVolume

GONE = "team (deleted)"


def add_pool(world, name="team"):
    return world.run(replace(pool_command(), request_id=world.request(), name=name))


def add_repository(world):
    world.run(PutRepository(b"", 1, "vault", True, "s3://bucket", pool="team"))
    return lambda: world.state.repositories["vault"].pool


def add_policy_of_admin(world):
    world.run(SetPolicy(b"", Policy("p", Selector(("default", "team")), 60, 1, Owner(), Runs())))
    return lambda: world.state.policies["p"].selector.pools[1]


def add_policy_of_team(world):
    world.run(SetPolicy(b"", Policy("p", Selector(), 60, 1, Owner(), Runs(), "team")))
    return lambda: world.state.policies["p"].key_pool


def add_standby(world):
    every = Schedule("m", 60, 1)
    world.state.mirrors["m"] = Mirror("m", "id", "b", 1, MirrorRole.STANDBY, every, "team", 1, 1)
    return lambda: world.state.mirrors["m"].pool_name


USERS = [add_repository, add_policy_of_admin, add_policy_of_team, add_standby]


def world_at(version):
    world = World()
    world.state.raise_log_version(version)
    add_pool(world)
    return world


@pytest.mark.parametrize("add", USERS)
def test_a_later_pool_gets_no_record_of_a_deleted_one(add):
    world = world_at(LOG_0_7)
    pool_of_record = add(world)
    add_pool(world)  # It is refused.
    add_pool(world, "other")
    assert pool_of_record() == "team"
    world.run(DeletePool(b"", 9, "team"))
    check_name_is_free(world.state, "team")
    add_pool(world)
    assert pool_of_record() == GONE
    assert "is no pool name" in add_pool(world, GONE).message
    assert saved(restore([saved(world.state)])) == saved(world.state)


@pytest.mark.parametrize("add", USERS)
def test_before_the_upgrade_is_complete_the_leader_refuses_and_the_log_replays_as_it_did(add):
    world = world_at(LOG_0_6)
    pool_of_record = add(world)
    world.run(DeletePool(b"", 9, "team"))
    check_name_is_free(world.state, "other")
    with pytest.raises(RefusedError, match="belongs to a deleted pool 'team'"):
        check_name_is_free(world.state, "team")
    add_pool(world)
    assert pool_of_record() == "team"


def test_a_revoked_key_of_a_deleted_pool_bars_no_node_from_the_later_one():
    world = world_at(LOG_0_7)
    world.run(CreateKey(b"", KeyRecord("n", Role.NODE, (bytes(32),), 1, "team", "node")))
    world.run(DeletePool(b"", 9, "team"))
    world.run(RevokeKey(b"", 9, "n"))
    add_pool(world)
    volume = world.run(CreateVolume(b"", 9, "v", "team", 4096, 1 << 24, 1))
    assert not has_lost_volume(world.state, "node", volume)


def test_adopting_a_volume_leaves_the_backups_of_an_earlier_one_paused():
    world, key = world_at(LOG_0_7), KeyRecord("ada", Role.ADMIN, (bytes(32),), 1)
    daily = Schedule("1d", 86400, 2, backup=Remote("s3://bucket", owner=key.as_owner))
    world.run(CreateKey(b"", key))
    world.run(UpdatePool(b"", "default", PoolSettings(trash_seconds=60), ("trash_seconds",)))
    earlier = world.create("data")
    world.run(UpdateSchedules(b"", 10, "data", 0, (daily,)))
    world.run(DeleteVolume(b"", "data", 0, False, trash_at_ms=20))
    world.create("data")
    world.run(UpdateSchedules(b"", 10, "data", 0, (daily,)))
    world.run(RevokeKey(b"", 30, "ada"))
    world.run(AdoptBackups(b"", Owner(), "data"))
    assert [order.volume_id for order, _ in orphans(world.state, [])] == [earlier.volume_id]


async def test_a_damaged_backup_counts_only_against_its_own_volume(cluster):
    await cluster.ready()
    request = meta_pb2.CreateVolumeRequest(name="db", size_bytes=1 << 20)
    volume = await cluster.call("CreateVolume", request)
    for uuid, count in (("of an earlier volume", 0), (volume.uuid, 1)):
        damaged = DamagedBackup(backup="db@1", name="db@s", chain=chain_of_volume(uuid))
        update = UpdateBackupNotesRequest(url="file:///b", damaged=[damaged])
        assert len((await cluster.call("UpdateBackupNotes", update)).damaged) == count
