"""What a real cluster knows of damaged backups, of its restores, and of being a copy."""

import shutil
import subprocess

import pytest
from harness.cluster import RunningCluster
from harness.models.volume import MIB, Model
from harness.wait import eventually

from csi_driver.controller.backups import remote
from csi_driver.request.handle import BackupHandle
from curve_py.backup import metadata
from curve_py.backup.catalog import BackupCatalog
from curve_py.backup.objects import _InDirectory
from curve_py.backup.repository import Repository
from curve_py.client import AsyncCluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.client.transfers import operations as transfer_operations
from curve_py.errors import ConflictError, CorruptError, HostDeniedError


class Site(RunningCluster):
    store_size = "128MiB"


@pytest.fixture
def site(module_directory):
    site = Site(module_directory("site") / "a")
    site.repository = site.directory.with_name("backups")
    site.url = f"file://{site.repository}"
    try:
        site.start(metaservers=1, chunkservers=1)
        with site.connect() as site.client:
            site.model = Model(site.client)
            site.model.create("data", 2 * MIB)
            site.model.write("data", 0, MIB)
            yield site
    finally:
        site.run("down")
        shutil.rmtree(site.directory.parent)


def back_up(site, name):
    site.model.snapshot(name)
    return site.client.transfers().wait(site.client.backups().create(name, site.url).task_id)


def damaged(site):
    return {each.subject for each in site.client.health().findings if each.code == "backup_damaged"}


def rot(site):
    for pack in site.repository.rglob("*.pack"):
        pack.write_bytes(b"")


def test_damage_reaches_health_and_the_next_backup(site, monkeypatch):
    def refuse(*_):
        raise HostDeniedError("read-only")

    back_up(site, "data@a")
    assert back_up(site, "data@b").base == "data@a"
    rot(site)
    with monkeypatch.context() as patch:
        patch.setattr(_InDirectory, "put", refuse)
        assert "recorded neither" in BackupCatalog(site.url).verify("data@a")[-1]
        assert len(BackupCatalog(site.url, site.client).verify("data@a")) == 1
    assert damaged(site) == {"data@a", "data@b"}
    assert back_up(site, "data@c").base == ""
    catalog = BackupCatalog(site.url)
    assert [each.state for each in catalog.list()] == ["damaged", "damaged", "complete"]
    assert catalog.verify("data@c") == []
    site.curve("backup", "delete", "data@a")
    assert damaged(site) == {"data@b"}
    catalog.delete("data@b")  # the cluster learns of this at its next backup
    rot(site)
    with pytest.raises(CorruptError):
        site.client.transfers().wait(site.client.backups().restore("data@c", "x", site.url).load_id)
    assert "data@c" in damaged(site)
    assert back_up(site, "data@d").base == ""
    assert damaged(site) == {"data@c"}


async def test_a_restore_is_protected_before_a_worker_starts(site, monkeypatch):
    back_up(site, "data@a")
    config = ClusterDirectory(site.directory).config_file("metaserver-1")
    config.write_text("start_worker = false\n" + config.read_text())
    site.curve("down")
    site.curve("up")
    monkeypatch.setattr(transfer_operations, "_START_SECONDS", 0)
    task_id = site.client.backups().restore("data@a", "new", site.url).load_id
    (mark,) = site.repository.rglob("reader-*@new")
    mark.unlink()  # as with read-only credentials
    assert "'new' is still being loaded" in site.run("backup", "delete", "data@a").stderr
    async with AsyncCluster.connect(site.directory) as other:
        with pytest.raises(ConflictError, match="still being loaded"):
            await remote.delete(BackupHandle(site.url, "data@a"), None, "", other.client)
    mark.touch()  # no worker is going to remove it
    site.client.volumes().delete("new")
    eventually(lambda: site.client.transfers().get(task_id).state == "cancelled", "the load ends")
    BackupCatalog(site.url, site.client).delete("data@a")
    assert BackupCatalog(site.url).list() == []


def stored(site):
    """The names of the volume's backups and of the metadata's."""
    repository = Repository(site.url)
    complete = [each for each in repository.backups() if each.is_complete]
    return {each.name for each in (*complete, *metadata.list_backups(repository))}


def schedule(site):
    site.client.snapshots().schedule("data", "10s", 1, backup_to=site.url)
    site.client.backups().schedule_metadata(site.url, "10s", 1)
    await_runs(site, 1)


def await_runs(site, count):
    with site.connect() as client:

        def done():
            return sum(t.kind == "backup" and t.state == "done" for t in client.tasks().transfers)

        before = done()
        eventually(lambda: done() >= before + count, "the schedule runs")


@pytest.mark.long
def test_retention_waits_for_a_restore_without_a_mark(site):
    site.client.volumes().resize("data", 16 * MIB)
    site.model.copy("data", "data", 16 * MIB)
    site.model.write("data", 0, 16 * MIB)
    schedule(site)
    name = BackupCatalog(site.url).list()[-1].name
    site.client.backups().restore(name, "new", site.url, rate="64KiB/s")
    next(site.repository.rglob("reader-*")).unlink()
    await_runs(site, 2)
    assert name in stored(site)
    site.client.volumes().delete("new")
    eventually(lambda: name not in stored(site), "it expires")


@pytest.mark.long
def test_a_copy_deletes_nothing_and_a_restored_cluster_keeps_its_retention(site):
    schedule(site)
    site.curve("down")
    originals, copy = stored(site), Site(site.directory.with_name("b"))
    subprocess.run(["cp", "-a", "--sparse=always", site.directory, copy.directory], check=True)
    try:
        copy.curve("up")
        await_runs(copy, 3)
        eventually(lambda: len(stored(site) - originals) == 2, "the copy expires its own")
    finally:
        copy.run("down")
    assert originals <= stored(site)
    copies = stored(site) - originals
    shutil.rmtree(ClusterDirectory(site.directory).data_dir("metaserver-1"))
    assert "copies" in site.run("metadata", "restore", "--from", site.url).stderr
    newest = max(name for name in originals if "@" not in name)
    site.curve("metadata", "restore", newest, "--from", site.url)
    eventually(lambda: not originals & stored(site), "the restored cluster takes over")
    assert copies <= stored(site)
