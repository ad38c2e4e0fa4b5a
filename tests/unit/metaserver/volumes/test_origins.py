"""The record of a volume's source: what keeps it, what lacks it, and which keys may read it."""

from dataclasses import replace

import pytest
from harness.commands.core import create, pool_command
from harness.commands.snapshots import GIB, World

from curve_py.access.key import Role
from curve_py.records.volumes import OriginInfo, volume_info
from metaserver.api.convert import volume_message
from metaserver.domain.log_version import LOG_0_6, LOG_0_7
from metaserver.domain.results import Reason
from metaserver.domain.state_file import Capture, restore
from metaserver.features.access.records import KeyRecord
from metaserver.features.clones.commands.loads import LoadVolume
from metaserver.features.repositories.commands import PutRepository
from metaserver.features.transfers.records import Content, Remote
from metaserver.features.volumes.commands.renaming import RenameVolume
from metaserver.service.acting_key import acting_key

IMAGE = Content("qcow2", '{"size_bytes":1,"format":"vmdk","sha256":"%s"}' % ("a" * 64), GIB)


def world_at(version):
    world = World()
    world.state.raise_log_version(version)
    world.run(replace(pool_command(world.request()), name="team"))
    world.create("db")
    world.take("db@one")
    return world


@pytest.fixture
def world():
    return world_at(LOG_0_7)


def load(world, name, remote, content=IMAGE, pool="default"):
    volume = replace(create(name, 0, 0), request_id=b"", pool_name=pool)
    return world.run(LoadVolume(world.request(), volume, remote, content))


def seen(world, name, role=None, pool=""):
    token = acting_key.set(role and KeyRecord("key", role, (b"k",), 1, pool))
    try:
        return volume_info(volume_message(world.state, world.get(name))).origin
    finally:
        acting_key.reset(token)


def test_a_clone_keeps_its_origin_and_passes_it_to_nothing(world):
    snapshot_id = world.get("db@one").volume_id
    world.clone("db@one", "copy")
    world.flatten("copy")
    world.run(RenameVolume(world.request(), "copy", 0, "flat"))
    world.run(RenameVolume(world.request(), "db", 0, "main"))
    world.state = restore(Capture(world.state).slices())
    assert seen(world, "flat") == OriginInfo("clone", "main@one", snapshot_id)
    world.delete("main@one")
    assert seen(world, "flat") == OriginInfo("clone", "db@one", snapshot_id)
    flat = world.get("flat")
    assert flat.moved_to(world.get("main")).origin == flat.origin
    world.take("flat@s")
    world.clone("flat@s", "second")
    assert (seen(world, "flat@s"), seen(world, "second").source) == (None, "flat@s")


def test_an_import_records_no_credential(world):
    load(world, "image", Remote("https://ann:secret@host/a@b.vmdk?signature=secret", "sealed"))
    origin = seen(world, "image")
    assert (origin.source, origin.format) == ("https://host/a@b.vmdk", "vmdk")
    assert origin.sha256 == "a" * 64
    assert [each.name for each in world.state.volumes.values() if each.origin] == ["image"]


def test_a_key_learns_no_source_outside_its_pool(world):
    world.clone("db@one", "far", pool_name="team")
    for name, pool in (("shared", ""), ("own", "team")):
        world.run(PutRepository(world.request(), 9, name, True, f"s3://{name}", pool=pool))
        load(world, name, Remote(name, repository=name), Content("backup", "db@1", GIB), "team")
    assert seen(world, "far", Role.ADMIN, "team") == OriginInfo("clone")
    assert seen(world, "shared", Role.ADMIN, "team") == OriginInfo("restore")
    assert seen(world, "own", Role.NODE) == OriginInfo("restore")
    assert seen(world, "own", Role.VIEWER, "team") == OriginInfo(
        "restore", "s3://own", repository="own", version="db@1"
    )
    assert seen(world, "far", Role.VIEWER).source == "db@one"


def test_a_running_load_takes_new_credentials_and_keeps_its_rate(world):
    first = Remote("s3://bucket/a", "old", bytes_per_second=2**20)
    volume = load(world, "image", first)
    assert load(world, "image", first).reason is Reason.EXISTS
    renewed = Remote(first.url, "new")
    assert load(world, "image", renewed, pool="team").reason is Reason.EXISTS
    assert load(world, "image", renewed, replace(IMAGE, version="{}")).reason is Reason.EXISTS
    assert load(world, "image", renewed) == volume
    assert world.state.load_of(volume.volume_id).remote == replace(first, secrets="new")


def test_the_log_of_the_previous_release_gives_its_old_results():
    world = world_at(LOG_0_6)
    world.clone("db@one", "copy")
    world.clone("db@one", "far", pool_name="team")
    load(world, "image", Remote("s3://bucket/a", "old"))
    assert load(world, "image", Remote("s3://bucket/a", "new")).reason is Reason.EXISTS
    assert not any(each.origin for each in world.state.volumes.values())
