"""Each kind of record is deleted and created again under its name, and must inherit nothing.

The other verbs reuse the names of volumes and pools by chance. These steps give the first record
all that could pass on. They use names of their own, and leave nothing behind.
"""

import contextlib

import pytest
from cluster.seams.content import BLOCK
from cluster.seams.registry import STEP_SECONDS_MAX, verb
from harness.wait import eventually

from curve_py.client import Cluster
from curve_py.errors import ConflictError, NotFoundError
from curve_py.proto import meta_pb2 as pb

NAME = "namesake"


def new_key(world, role="provisioner", **options):
    file = world.directory / world.unique_name("key")
    world.client.keys().create(NAME, role, file, **options)
    return file


def connected_with(world, key_file):
    return Cluster.connect(metaservers=world.client.client.metaservers, secret=key_file)


def new_repository(world, **options):
    url = f"file://{world.directory / world.unique_name('place')}"
    return world.client.repositories().create(NAME, url, **options)


def new_volume(world, byte, **options):
    info = world.client.volumes().create(NAME, BLOCK, **options)
    with world.client.volumes().open(NAME) as volume:
        volume.write(0, bytes([byte]) * BLOCK)
    return info


def first_byte(world, name):
    with world.opened(name) as volume:
        return volume.read(0, 512)[0]


@verb("pool delete", "pool create")
def recreate_a_pool(world):
    world.heal()
    client, times = world.client, {"every": "300d"}
    client.create_pool(NAME, copyset_count=1)
    new_repository(world, pool=NAME, key_file=world.key_file)
    client.policies().create("of-admin", pools=NAME, **times)
    with connected_with(world, new_key(world, pool=NAME)) as first:
        first.policies().create("of-team", all_volumes=True, **times)
    client.delete_pool(NAME)

    client.create_pool(NAME, copyset_count=1)
    assert not client.volumes().create(NAME, BLOCK, pool=NAME).schedules
    with connected_with(world, new_key(world, pool=NAME)) as second:
        assert not second.repositories().list()
        assert not second.policies().list()
        assert [each.policies for each in second.policies().protection()] == [()]
    assert "selects a deleted pool" in client.policies().get("of-admin").troubles[0].reason

    client.volumes().delete(NAME)
    for name in ("of-admin", "of-team"):
        client.policies().delete(name)
    client.repositories().delete(NAME)
    client.delete_pool(NAME)
    client.keys().revoke(NAME, forget=True)


@verb("volume delete", "volume create", "snapshot delete", "snapshot create")
def recreate_a_volume_and_a_snapshot(world):
    world.heal()
    client, snapshots, call = world.client, world.client.snapshots(), world.client.client.call
    first = new_volume(world, 1, labels={"team": "first"})
    snapshots.create([f"{NAME}@kept"])
    snapshots.create([f"{NAME}@s"])
    client.volumes().clone(f"{NAME}@s", "heir")
    snapshots.schedule(NAME, "300d", 1)
    client.volumes().set_qos(NAME, iops=5000)
    call("RegisterNode", pb.RegisterNodeRequest(node_id=NAME, zone="zone"))
    to_node = {"volume_id": first.volume_id, "node_id": NAME}
    call("PublishVolume", pb.PublishVolumeRequest(**to_node, mode=pb.ATTACH_MODE_EXCLUSIVE))
    client.volumes().delete(NAME, force=True, skip_trash=True)
    snapshots.delete(f"{NAME}@s")

    second = new_volume(world, 2)
    assert not any((second.labels, second.schedules, second.publications, second.qos.iops))
    assert second.uuid != first.uuid
    assert snapshots.create([f"{NAME}@s"])[0].clone_count == 0
    with pytest.raises(ConflictError, match="was deleted"):
        snapshots.rollback(f"{NAME}@kept")
    assert [first_byte(world, each) for each in ("heir", f"{NAME}@s", NAME)] == [1, 2, 2]

    for name in ("kept", "s"):
        snapshots.delete(f"{NAME}@{name}")
    for name in (NAME, "heir"):
        client.volumes().delete(name, skip_trash=True)


@verb("policy create", "policy delete", "repository create", "repository delete")
def recreate_a_key_a_policy_and_a_repository(world):
    world.heal()
    client, options = world.client, {"labels": "team=none", "every": "300d"}
    new_repository(world, key_file=world.key_file)
    with connected_with(world, new_key(world, "admin")) as first:
        first.policies().create(NAME, backup_to=NAME, keep=3, **options)
        first.keys().create("made", "viewer", world.directory / world.unique_name("key"))
    client.keys().revoke(NAME, forget=True)

    new_key(world, "admin")
    assert client.policies().get(NAME).paused
    assert next(key.made_by for key in client.keys().list() if key.name == "made") != NAME
    client.policies().delete(NAME)
    policy = client.policies().create(NAME, **options)
    assert (policy.paused, policy.backup, policy.keep == 3) == (False, None, False)
    client.repositories().delete(NAME)
    repository = new_repository(world)
    assert (repository.recipient, repository.has_private_key) == ("", False)

    client.policies().delete(NAME)
    client.repositories().delete(NAME)
    for name in (NAME, "made"):
        client.keys().revoke(name, forget=True)


@verb("mirror enable", "mirror disable")
def recreate_a_mirror(world):
    world.heal()
    mirrors, volumes = world.client.mirrors(), world.client.volumes()

    def is_gone():
        with contextlib.suppress(NotFoundError):
            return not mirrors.get(NAME)
        return True

    for byte in (1, 2):
        volume = new_volume(world, byte)
        mirrors.enable(NAME, world.url, name=NAME, every="1d", key_file=world.key_file)
        assert [each.volume_id for each in mirrors.get(NAME).volumes] == [volume.volume_id]
        mirrors.disable(NAME)
        eventually(is_gone, seconds=STEP_SECONDS_MAX)
        world.after_transfers(volumes.delete, NAME, skip_trash=True)
        for each in world.client.snapshots().list(NAME):
            world.client.snapshots().delete(each.name)
