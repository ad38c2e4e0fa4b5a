"""Backups, schedules, policies, keys and mirrors."""

import os

import pytest
from cluster.seams.claims.report import report
from cluster.seams.claims.volumes import adopt
from cluster.seams.registry import STEP_SECONDS_MAX, claim
from cluster.seams.verbs import mirrors, schedules
from cluster.seams.verbs.loads import change_source_and_retry
from harness.models.volume import MIB
from harness.wait import eventually

from curve_py.backup import metadata
from curve_py.backup.keys import read_key
from curve_py.backup.repository import Repository
from curve_py.client import Cluster
from curve_py.errors import ConflictError


def own_repository(world):
    """No schedule works in it, so nothing delays a deletion."""
    (path := world.directory / world.unique_name("claimed")).mkdir()
    return Repository(f"file://{path}", create=True)


@claim(
    *(f"backup {each}" for each in ("keygen", "create", "verify", "restore", "delete")),
    *(f"repository {each}" for each in ("create", "update", "delete")),
)
def report_a_backup(world):
    repository, key_file = own_repository(world), world.directory / "claimed.key"
    public_key = report(world, "backup keygen", key_file)["public_key"]
    assert public_key == read_key(key_file).recipient
    assert "not encrypted" in report(world, "repository create", "claimed", repository.url).text
    said = report(world, "repository update", "claimed", "--key-file", key_file)
    assert said["repository"]["recipient"] == public_key

    snapshot = world.snapshot(world.create_volume())
    assert "is complete" in report(world, "backup create", snapshot.name, "--to", "claimed").text
    assert [(each.name, each.is_complete) for each in repository.backups()] == [
        (snapshot.name, True)
    ]
    assert report(world, "backup verify", snapshot.name, "--from", "claimed")["intact"]
    pool = snapshot.volume.pool
    options = ["--from", "claimed", "--pool", pool.name, "--wait"]
    said = report(world, "backup restore", snapshot.name, world.free_name(), *options)
    adopt(world, said, pool, snapshot.size, snapshot.content)
    report(world, "backup delete", snapshot.name, "--from", "claimed")
    assert not [*repository.backups(), *repository.objects.keys("data/")]
    report(world, "repository delete", "claimed")
    assert all(each.name != "claimed" for each in world.client.repositories().list())


@claim("task cancel", "task retry")
def report_tasks(world):
    def retry(task_id):
        assert report(world, "task retry", task_id)["task"]["state"] != "failed"

    client, url = world.client, own_repository(world).url
    client.volumes().create("slow", 16 * MIB, pool=world.pools[0].name)
    with world.opened("slow", "exclusive") as handle:
        handle.write(0, os.urandom(16 * MIB))
    client.snapshots().create(["slow@s"])
    said = report(world, "backup create", "slow@s", "--to", url, "--rate", "64KiB", "--no-wait")
    assert "is complete" not in said.text
    report(world, "task cancel", task_id := said["task"]["task_id"])
    assert client.transfers().get(task_id).state == "cancelled"
    world.after_transfers(client.snapshots().delete, "slow@s")
    client.volumes().delete("slow", skip_trash=True)
    change_source_and_retry(world, retry)


@claim("metadata backup", "metadata schedule", "metadata unschedule")
def report_metadata(world):
    repository, backups = own_repository(world), world.client.backups()
    options = ["--to", repository.url, "--key-file", world.key_file]
    said = report(world, "metadata backup", *options)
    assert [said["backup"]["name"]] == [each.name for each in metadata.list_backups(repository)]
    said = report(world, "metadata schedule", *options, "--every", "1d")
    assert said["schedule"]["url"] == backups.metadata_schedule().url == repository.url
    assert report(world, "metadata unschedule")["schedule"] is backups.metadata_schedule() is None


@claim("snapshot schedule", "snapshot unschedule", "key create", "key revoke", "backup adopt")
def report_schedules_and_keys(world):
    volume, snapshots = world.create_volume(), world.client.snapshots()
    [said] = report(world, "snapshot schedule", volume.name, "--every", "300d", "--keep", 2)[
        "schedules"
    ]
    assert [(s.name, s.keep) for s in snapshots.schedules(volume.name)] == [(said["name"], 2)]
    assert report(world, "snapshot unschedule", volume.name)["removed"] == [said["name"]]
    assert not snapshots.schedules(volume.name)

    file = world.directory / "claimed-admin"
    report(world, "key create", "claimed", "--role", "admin", "--output", file)
    with Cluster.connect(world.servers.directory, secret=file) as owner:
        volume = schedules.schedule(world, owner)
    assert "paused" in report(world, "key revoke", "claimed").text
    assert schedules.own_schedules(world, volume)[0].backup.paused
    orders = report(world, "backup adopt", volume.name)["adopted"]["orders"]
    assert {each["volume"] for each in orders} == {volume.name}
    assert not schedules.own_schedules(world, volume)[0].backup.paused


@claim(*(f"policy {each}" for each in ("create", "update", "run", "pause", "resume", "delete")))
def report_a_policy(world):
    def taken():
        return [each.name for each in world.unlisted_snapshots() if each.volume_id == volume.id]

    volume = world.create_volume()
    report(
        world, "policy create", "claimed", "--label", "claimed=no", "--every", "300d", "--keep", 1
    )
    assert "selects no volume" in report(world, "policy run", "claimed").text
    world.client.volumes().label(volume.name, {"claimed": "yes"})
    report(world, "policy update", "claimed", "--label", "claimed=yes")
    assert report(world, "policy pause", "claimed")["policy"]["paused"]
    assert not report(world, "policy resume", "claimed")["policy"]["paused"]
    assert "runs now" in report(world, "policy run", "claimed").text
    names = eventually(taken, seconds=STEP_SECONDS_MAX)
    assert "snapshots and backups stay" in report(world, "policy delete", "claimed").text
    assert set(taken()) >= set(names)


@claim(
    *(f"mirror {each}" for each in ("enable", "follow", "sync", "drill")),
    *(f"mirror {each}" for each in ("demote", "promote", "resync", "disable")),
)
def report_a_mirror(world):
    def role(side):
        return side.get("claimed").role

    mirrors.disable(world)
    state, volume = world.part(mirrors.Mirroring), world.create_volume()
    site, here, there = state.site, world.client.mirrors(), state.site.mirrors
    key, state.name = ["--key-file", world.key_file], "claimed"
    options = ["--to", world.url, "--name", "claimed", "--every", "1d", *key]
    assert (
        f"copies {volume.name} every" in report(world, "mirror enable", volume.name, *options).text
    )
    said = report(world, "mirror follow", "claimed", "--from", world.url, *key, site=site)
    assert f"is the {role(there)} of" in said.text
    mirrors.send_round(world)
    world.scribble(volume)
    report(world, "mirror sync", "claimed")
    report(world, "mirror sync", "claimed", site=site)
    [clone] = report(world, "mirror drill", "claimed", site=site)["names"]
    mirrors.read_there(world, clone).assert_is(volume.content, clone)

    said = report(world, "mirror promote", "claimed", "--force", site=site)
    assert said["mirror"]["role"] == role(there) == "primary"
    with pytest.raises(ConflictError, match="primaries"):
        there.sync("claimed")
    said = report(world, "mirror resync", "claimed", site=site)
    assert ("is the standby" in said.text) == (said["mirror"]["role"] == "standby")
    kept = f"{volume.name}@{said['mirror']['kept_as']}"
    mirrors.read_there(world, kept).assert_is(volume.content, kept)
    mirrors.send_round(world)
    assert report(world, "mirror demote", "claimed")["mirror"]["role"] == role(here) == "standby"
    there.promote("claimed")
    mirrors.switch_back(world)
    for side in (None, site):
        report(world, "mirror disable", "claimed", site=side)
    assert not [*here.list(), *there.list()]
    state.name = ""
    site.empty()
