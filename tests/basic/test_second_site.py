"""Mirrors and backups through a directory, between two small clusters."""

import pytest
from harness.mirror_sites import MIB, Site, stored, sync

from curve_py.proto.meta_pb2 import CreateVolumeRequest


@pytest.fixture(scope="module")
def sites(module_directory):
    with Site(module_directory("a")) as a, Site(module_directory("b")) as b:
        yield a, b


@pytest.fixture
def url(tmp_path):
    return f"file://{tmp_path}/repository"


def test_a_drill_a_planned_switch_and_back_by_commands(sites, url):
    a, b = sites
    a.volumes.create("data", "8MiB", sector_size=512)
    wal = {"name": "wal", "size_bytes": 4 * MIB + 4096, "labels": {"encryption": "luks2"}}
    a.client.client.call("CreateVolume", CreateVolumeRequest(**wal, encrypted=True))
    a.write("data", size=8 * MIB)
    a.write("wal", 4 * MIB - 4096, 8192)
    said = a.run("mirror", "enable", "data", "wal", "--name", "db", "--to", url, json=False)
    assert "curve mirror follow db" in said.stdout, said
    assert [m["role"] for m in b.curve("mirror", "follow", "--all", "--from", url)["mirrors"]] == [
        "standby"
    ]
    assert not b.curve("mirror", "follow", "db", "--from", url)["changed"]
    again = ("mirror", "follow", "--all", "--from", url, "--rate", "1GiB/s", "--if-needed")
    assert [b.curve(*again)["changed"] for _ in range(2)] == [True, False]
    sync("db", a, b)
    assert b.volumes.get("data").sector_bytes == 512
    assert b.curve("mirror", "drill", "db")["names"] == ["data-drill", "wal-drill"]
    assert b.read("wal-drill") == a.read("wal")
    labels = [b.volumes.get(name).labels for name in ("wal", "wal-drill", "data-drill")]
    assert [each.get("encryption") for each in labels] == ["luks2", "luks2", None]
    b.write("data-drill")

    with a.volumes.open("data") as volume:
        volume.write(512, b"last" * 128)
        volume.discard(MIB, 2 * MIB)
        assert "attached by" in a.run("mirror", "demote", "db").stderr
    assert "still the primary" in b.run("mirror", "promote", "db").stderr
    content = {name: a.read(name) for name in ("data", "wal")}
    assert a.curve("mirror", "demote", "db")["mirror"]["role"] == "standby"
    assert "has not handed" in a.run("mirror", "promote", "db").stderr
    assert b.curve("mirror", "promote", "db")["mirror"]["role"] == "primary"
    assert {name: b.read(name) for name in content} == content

    before = stored(url, "*.pack")
    b.write("data", 4 * MIB, 4096)
    b.volumes.resize("wal", "20MiB")
    b.write("wal", 19 * MIB, 4096)
    content = {name: b.read(name) for name in content}
    b.mirrors.demote("db")
    a.mirrors.promote("db")
    assert {name: a.read(name) for name in content} == content
    assert sum(size for path, size in stored(url, "*.pack").items() if path not in before) < MIB / 4

    sync("db", a, b)
    assert "standby's data" in b.run("mirror", "show", "db", json=False).stdout
    assert " ok " in b.run("mirror", "list", json=False).stdout
    assert not a.client.tasks().transfers
    assert not [e for e in b.client.events().events if "mirror) pass" in e.detail]
    a.curve("mirror", "disable", "db")
    b.curve("mirror", "disable", "db")
    assert not stored(url)
    assert b.read("data") == content["data"]
    assert not [*a.snapshots.list(), *b.snapshots.list()]


def test_an_incremental_backup_restores_on_the_other_cluster(sites, url):
    a, b = sites
    a.volumes.create("saved", 4 * MIB)
    for name, offset, base in (("saved@1", 0, ""), ("saved@2", 2 * MIB, "saved@1")):
        a.write("saved", offset)
        a.snapshots.create(name)
        assert a.curve("backup", "create", name, "--to", url)["task"]["base"] == base
    a.curve("backup", "delete", "saved@1", "--from", url)
    [listed] = b.curve("backup", "list", "--from", url)["backups"]
    assert (listed["name"], listed["state"]) == ("saved@2", "complete")
    assert b.curve("backup", "verify", "--from", url)["intact"]
    b.curve("backup", "restore", "saved@2", "restored", "--from", url, "--wait")
    assert b.read("restored") == a.read("saved")


def test_a_backup_of_the_metadata_replaces_lost_metaservers(sites, url):
    site = sites[0]
    site.volumes.create("kept", MIB)
    site.curve("metadata", "backup", "--to", url)
    site.write("kept")
    content = site.read("kept")
    site.lose_metaservers()
    site.curve("metadata", "restore", "--from", url)
    assert site.read("kept") == content
