"""Each verb on a volume that is still loading, and on what a running task uses.

An image's server withholds one window, so its load, and every task that reads it, stays unfinished
until the test lets it go on.
"""

import os
import shutil
import subprocess
from contextlib import suppress

import pytest
from harness.cluster import RunningCluster
from harness.image_server import ImageServer
from harness.models.volume import KIB, MIB, Model
from harness.wait import eventually
from starlette.responses import Response

from curve_py.backup.catalog import BackupCatalog
from curve_py.errors import ConflictError, NoSpaceError

SIZE, HELD = 32 * MIB, 8 * MIB
DATA_BYTES = 2 * MIB  # one window at the start, and the one that is withheld


class Site(RunningCluster):
    store_size = "256MiB"

    def load(self, name):
        self.web.intercept = self._withhold
        url = f"{self.web.url}/disk.raw"
        self.load_id = self.volumes.import_image(name, url).load_id
        self.model.content[name] = bytearray(self.image)
        eventually(lambda: self.task(self.load_id).state == "waiting")

    def _withhold(self, request):
        first, last = map(int, request.headers["range"].removeprefix("bytes=").split("-"))
        return Response(status_code=503) if first <= HELD <= last else None

    def task(self, task_id):
        return self.client.transfers().get(task_id)

    def open_tasks(self):
        return [t for t in self.client.tasks().transfers if t.state not in ("done", "cancelled")]

    def finish(self):
        self.web.intercept = lambda _: None
        eventually(self.open_tasks, "all tasks to end", holds=lambda tasks: not tasks)

    def back_up(self, snapshot, **options):
        return self.client.backups().create(snapshot, self.url, **options).task_id

    def check_backup(self, name, content):
        BackupCatalog(self.url).restore_to_file(name, path := self.files / "restored")
        is_equal = path.read_bytes() == content
        path.unlink()
        assert is_equal

    def used_bytes(self):
        return sum(each.used_bytes for each in self.client.chunkservers())


@pytest.fixture(scope="module")
def running(module_directory):
    files = module_directory("tasks")
    site = Site(files / "cluster")
    site.files, site.url = files, f"file://{files}/backups"
    site.image = (os.urandom(MIB).ljust(HELD, b"\0") + os.urandom(MIB)).ljust(SIZE, b"\0")
    (files / "disk.raw").write_bytes(site.image)
    try:
        site.start(metaservers=1, chunkservers=2)
        with site.connect() as site.client, ImageServer(files) as site.web:
            site.volumes, site.snapshots = site.client.volumes(), site.client.snapshots()
            site.client.create_pool("other", replica_count=1, copyset_count=8, accept_risk=True)
            yield site
    finally:
        site.run("down")
        shutil.rmtree(files)


@pytest.fixture
def site(running):
    running.model = Model(running.client)
    yield running
    running.finish()
    for each in running.snapshots.list():
        running.snapshots.delete(each.name, force=True)
    for each in list(running.volumes.list()):
        running.volumes.delete(each.name, force=True, skip_trash=True)
    shutil.rmtree(running.files / "backups", ignore_errors=True)


# --- Verbs on a loading volume ------------------------------------------------------------------
# Each changes the model as the cluster should. It may return a check for the time after the load.


def write_and_discard(site):
    site.model.write("v", HELD + 64 * KIB, 128 * KIB)
    with site.volumes.open("v") as volume:
        volume.discard(HELD, 64 * KIB)
    site.model.content["v"][HELD : HELD + 64 * KIB] = bytes(64 * KIB)


def resize(site):
    site.volumes.resize("v", 2 * SIZE)
    site.model.copy("v", "v", 2 * SIZE)


def roll_back(site):
    site.model.write("v", HELD, 64 * KIB)
    site.snapshots.rollback("v@s")
    site.model.copy("v@s", "v")


def flatten(site):
    site.model.clone("v@s", "c")
    site.volumes.flatten("c", wait=False)
    site.model.delete("v@s")
    return lambda: site.volumes.flatten("c")


def copy_to_another_pool(site):
    site.volumes.clone("v@s", "c", pool="other")
    site.model.copy("v@s", "c")


def back_up(site):
    site.back_up("v@s")

    def check():
        site.check_backup("v@s", site.image)
        assert BackupCatalog(site.url).get("v@s").data_bytes == DATA_BYTES

    return check


def diff(site):
    def covers_the_withheld_data():
        return any(at <= HELD < at + size for at, size in site.snapshots.diff("v@s"))

    assert covers_the_withheld_data()
    return covers_the_withheld_data


def rename(site):
    with pytest.raises(ConflictError, match="in use by task"):
        site.volumes.rename("v", "w")
    site.model.clone("v@s", "c")
    site.volumes.rename("c", "d")
    site.model.content["d"] = site.model.content.pop("c")


def trash_and_restore(site):
    site.client.update_pool("default", trash_time="1h")
    site.volumes.delete("v")
    site.curve("trash", "restore", "v")


def delete_under_a_clone(site):
    site.model.clone("v@s", "c")
    site.model.delete("v@s")
    site.volumes.delete("v", skip_trash=True)
    del site.model.content["v"]


def cancel(site):
    with pytest.raises(ConflictError, match="would lack data"):
        site.client.transfers().cancel(site.load_id)


def look(site):
    for words in ("volume show v", "volume list", "snapshot show v@s", "task list"):
        site.curve(*words.split())
    site.volumes.usage("v")
    site.volumes.set_qos("v", iops=5000)
    site.snapshots.schedule("v", "1h", 1)


VERBS = [
    write_and_discard,
    resize,
    roll_back,
    flatten,
    copy_to_another_pool,
    back_up,
    diff,
    rename,
    trash_and_restore,
    delete_under_a_clone,
    cancel,
    look,
]


@pytest.mark.parametrize("verb", VERBS)
def test_a_verb_on_a_loading_volume(site, verb):
    site.load("v")
    site.model.snapshot("v@s")
    check = verb(site)
    site.finish()
    if check:
        assert check() is not False
    site.model.verify()
    eventually(site.used_bytes, "thin volumes", holds=lambda used_bytes: used_bytes < SIZE / 2)


def test_the_copy_of_a_popular_image_waits_for_its_load(site):
    eventually(lambda: site.used_bytes() < MIB)
    site.web.intercept = site._withhold
    site.volumes.import_image("v", f"{site.web.url}/disk.raw", pool="other")
    site.snapshots.create("v@s")
    for number in range(33):
        site.volumes.clone("v@s", f"c{number}")
    log = site.directory / "log/metaserver-1.log"
    site.finish()
    eventually(lambda: "image copied" in log.read_text())
    eventually(lambda: site.used_bytes() >= 2 * DATA_BYTES)
    assert site.used_bytes() < SIZE / 2


# --- What a running task uses -------------------------------------------------------------------


def running_backup(site):
    task_id = site.back_up("v@s")
    eventually(lambda: site.task(task_id).size_bytes)
    return lambda: site.task(task_id).state == "cancelled" or site.check_backup("v@s", site.image)


def running_copy(site):
    site.volumes.clone("v@s", "c", pool="other")
    site.model.copy("v@s", "c")
    return lambda: site.model.verify("c")


def trash(site):
    site.client.update_pool("default", trash_time="1h")
    site.volumes.delete("v")


def delete_all(site):
    site.volumes.delete("v", force=True, skip_trash=True)
    site.snapshots.delete("v@s", force=True)


def replace_by_namesakes(site):
    delete_all(site)
    site.volumes.create("v", SIZE)
    site.snapshots.create("v@s")


CHANGES = {
    "delete the snapshot": lambda site: site.snapshots.delete("v@s"),
    "force that": lambda site: site.snapshots.delete("v@s", force=True),
    "purge the volume": lambda site: site.volumes.delete("v", skip_trash=True),
    "rename the volume": lambda site: site.volumes.rename("v", "w"),
    "roll back": lambda site: site.snapshots.rollback("v@s"),
    "trash": trash,
    "delete all": delete_all,
    "namesakes": replace_by_namesakes,
}


@pytest.mark.parametrize("change", CHANGES)
def test_a_change_is_refused_or_the_tasks_end_right(site, change):
    site.load("image")
    site.model.clone("image", "v")
    site.model.snapshot("v@s")
    checks = [task(site) for task in (running_backup, running_copy)]
    with suppress(ConflictError):
        CHANGES[change](site)
    site.finish()
    for check in checks:
        check()


def test_a_rename_keeps_the_backup_chain(site):
    site.model.create("v", SIZE)
    site.model.write("v", 0, 4 * MIB)
    site.model.snapshot("v@a")
    site.client.transfers().wait(site.back_up("v@a"))
    site.model.write("v", 0, 64 * KIB)
    site.volumes.rename("v", "w")
    site.snapshots.create("w@b")
    done = site.client.transfers().wait(site.back_up("w@b"))
    assert (done.base, done.done_bytes) == ("v@a", 64 * KIB)
    site.client.backups().restore("w@b", "new", site.url, rate="64KiB/s")
    site.model.copy("v", "new")
    site.curve("backup", "delete", "v@a", "--from", site.url)
    with pytest.raises(ConflictError, match="still being loaded"):
        BackupCatalog(site.url, site.client).delete("w@b")
    site.model.verify("new")
    site.volumes.delete("new", skip_trash=True)  # its load would outlast the test


# --- One task beside others ---------------------------------------------------------------------


def test_stalled_backups_say_so_and_hold_up_no_other(site):
    site.load("image")
    stalled = []
    for name in ("a", "b"):
        site.model.clone("image", name)
        site.model.snapshot(f"{name}@s")
        stalled.append(site.back_up(f"{name}@s"))
    site.model.create("db")
    site.model.snapshot("db@s")
    site.client.transfers().wait(site.back_up("db@s"))
    cause = f"the load of task {site.load_id}"
    eventually(lambda: all(cause in site.task(each).error for each in stalled))


def test_a_load_that_cannot_fit_leaves_room_for_other_volumes(site):
    site.model.create("db")
    site.volumes.create("large", 1024 * MIB, pool="other")
    piece = os.urandom(64 * KIB) * 128  # it compresses well
    with site.volumes.open("large") as volume:
        for offset in range(0, 200 * MIB, len(piece)):
            volume.write(offset, piece)
    site.snapshots.create("large@s")
    site.client.transfers().wait(site.back_up("large@s"))
    eventually(lambda: site.used_bytes() >= 200 * MIB)
    site.client.create_pool("twice", replica_count=2, copyset_count=8, accept_risk=True)
    with pytest.raises(NoSpaceError, match="do not fit"):
        site.client.backups().restore("large@s", "new", site.url, pool="twice")
    with pytest.raises(NoSpaceError, match="do not fit"):
        site.volumes.clone("large@s", "new", pool="twice")
    site.model.write("db", 0, MIB)


@pytest.mark.skipif(os.geteuid() != 0, reason="it mounts a file system")
def test_a_schedule_frees_a_repository_that_its_backup_has_filled(site):
    (small := site.files / "small").mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=12m", "none", small], check=True)
    try:
        site.model.create("v", SIZE)
        site.model.write("v", 0, 20 * MIB)
        site.snapshots.schedule("v", "10s", 1, backup_to=small.as_uri())
        [failed] = eventually(lambda: [t for t in site.open_tasks() if t.state == "failed"])
        assert "disk space" in failed.error
        assert shutil.disk_usage(small).used < MIB
        with site.volumes.open("v") as volume:
            volume.discard(8 * MIB, SIZE - 8 * MIB)
        eventually(lambda: "complete" in {b.state for b in BackupCatalog(small.as_uri()).list()})
        site.snapshots.unschedule("v", "10s")
        site.finish()
    finally:
        subprocess.run(["umount", "--lazy", small], check=True)
