"""Volumes that share a name in a repository: of several clusters, in turn, or but for its case."""

import contextlib
import errno
import os
import stat
from types import SimpleNamespace

import pytest
from harness.models.backup_history import History

from curve_py.backup import chains
from curve_py.backup.catalog import BackupCatalog
from curve_py.backup.documents import Writer
from curve_py.backup.layout import COMPLETE
from curve_py.backup.objects import _InDirectory
from curve_py.base.files import sync_folder
from curve_py.base.types import uuid_text, volume_uuid
from curve_py.errors import ConflictError, ExistsError, NotFoundError
from curve_py.proto import meta_pb2, transfer_pb2
from curve_py.transfers.mirror.documents import Site as MirrorSite
from curve_py.transfers.mirror.requests import enable_request
from curve_py.transfers.mirror.store import MirrorStore


class Site:
    """What a catalog asks of a cluster, and the backups of that cluster's volumes."""

    def __init__(self, path, name, copied_at_ms=0):
        self.path, self.volumes, self.told = path, {}, []
        self.info = meta_pb2.ClusterInfo(
            cluster_id=name.encode().ljust(16), name=name, copied_at_ms=copied_at_ms
        )
        self.client = SimpleNamespace(call=self._call)

    def _call(self, method, request):
        if method == "GetVolume":
            if request.name not in self.volumes:
                raise NotFoundError("There is no such volume.")
            return meta_pb2.Volume(id=self.volumes[request.name].born, name=request.name)
        return self.info if method == "GetClusterInfo" else transfer_pb2.BackupNotes()

    def create(self, name, at_ms):
        """The time is also the volume's id."""
        self.volumes[name] = history = History(self.path, born=at_ms)
        history.volume = name
        return history

    def back_up(self, name, at_ms):
        history = self.volumes[name]
        snapshot = history.snapshot([len(history.snapshots)])
        described = snapshot.description
        described.volume_id, described.taken_at_ms = history.born, at_ms
        described.volume_uuid = volume_uuid(self.info.cluster_id, history.born)
        writer = Writer(id=uuid_text(self.info.cluster_id), name=self.info.name)
        history.back_up(snapshot, cluster=writer, copied_at_ms=self.info.copied_at_ms)
        return snapshot

    @property
    def catalog(self):
        self.told.clear()
        return BackupCatalog(str(self.path), self, tell=self.told.append)

    def newest(self, name):
        return self.catalog.newest(name).taken_at_ms


@pytest.fixture
def east(tmp_path):
    east = Site(tmp_path / "repository", "east")
    east.create("db", 10)
    east.back_up("db", 20)
    return east


@pytest.fixture
def west(east):
    """Its volume is younger than the backup of `east`. Its only backup is db@s2."""
    west = Site(east.path, "west")
    west.create("db", 30).snapshot()
    west.back_up("db", 40)
    return west


def test_each_cluster_restores_its_own_backup(east, west):
    assert (east.newest("db"), west.newest("db")) == (20, 40)
    assert "has a newer backup: db@000002-" in east.told[0]
    assert not west.told
    del east.volumes["db"]
    assert east.newest("db") == 20


@pytest.mark.parametrize("flaw", ["damaged", COMPLETE])
def test_no_other_backup_stands_in_for_a_damaged_one(east, west, flaw):
    (east.path / east.volumes["db"].repository.find("db@s1").key(flaw)).write_bytes(b"x")
    with pytest.raises(NotFoundError) as refusal:
        east.newest("db")
    assert "of cluster 'west'" in refusal.value.remedy


def test_a_new_cluster_restores_after_a_disaster_and_learns_whose_backup_it_is(
    east, west, tmp_path
):
    new = Site(east.path, "new")
    new.catalog.restore_to_file("db", tmp_path / "raw")
    older, whose = new.told
    assert "has an older backup: db@000001-" in older
    assert whose == "Backup 'db@s2' is not of this cluster, but of cluster 'west' (77657374)."
    new.create("db", 50)
    assert new.newest("db") == 40


def test_a_third_cluster_must_choose_between_two_that_ran_side_by_side(east, west):
    east.volumes["db"].snapshot()
    east.back_up("db", 35)
    with pytest.raises(ConflictError) as refusal:
        Site(east.path, "new").newest("db")
    assert all(name in refusal.value.remedy for name in ("'east'", "'west'"))


def test_a_cluster_and_its_copy_share_only_the_earlier_backups(east):
    copy = Site(east.path, "east", copied_at_ms=25)
    copy.volumes = east.volumes
    east.back_up("db", 30)
    assert copy.newest("db") == 20
    copy.back_up("db", 40)
    assert (east.newest("db"), copy.newest("db")) == (30, 40)


def test_a_name_means_the_volume_that_has_it_now(east, tmp_path):
    east.create("next", 12)
    east.back_up("next", 15)
    east.create("db", 30)
    east.catalog.restore_to_file("db", tmp_path / "raw")
    assert east.told == ["Backup 'db@s1' is of an earlier volume than the present 'db'."]
    east.volumes["db"] = east.volumes.pop("next")
    assert east.catalog.newest("db").name == "next@s1"


def test_another_clusters_backup_is_deleted_only_by_its_id(east, west):
    with pytest.raises(ConflictError, match="not of this cluster") as refusal:
        east.catalog.delete("db@s2")
    east.catalog.delete(refusal.value.remedy.split()[-1])
    west.catalog.delete("db@s1")  # its own volume has no backups that could be meant
    assert "cluster 'east'" in west.told[0]
    assert east.catalog.list() == []


def test_a_taken_name_is_no_reason_to_delete_another_volumes_backup(east):
    east.create("db", 30)
    with pytest.raises(ExistsError) as refusal:
        east.back_up("db", 40)
    assert "Delete" not in refusal.value.remedy


@pytest.fixture
def nas(tmp_path, monkeypatch):
    """A cluster whose repository finds each file in any spelling, as exFAT and SMB do."""
    about = _InDirectory._about

    @contextlib.contextmanager
    def in_any_case(self, key):
        with about(self, ""):
            path = self._root
            for part in filter(None, key.split("/")):
                entries = path.iterdir() if path.is_dir() else ()
                path = next((e for e in entries if e.name.lower() == part.lower()), path / part)
            yield path

    monkeypatch.setattr(_InDirectory, "_about", in_any_case)
    site = Site(tmp_path / "repository", "east")
    site.create("db", 10)
    site.create("DB", 11)
    return site


@pytest.mark.parametrize("is_from_0_6", [False, True])
def test_volumes_whose_names_differ_in_case_stay_apart(nas, monkeypatch, is_from_0_6):
    lower = nas.back_up("db", 20)
    plain = BackupCatalog(str(nas.path))
    for look_up, name in ((plain.newest, "DB"), (plain.delete, "DB@s1")):
        with pytest.raises(NotFoundError):
            look_up(name)
    with monkeypatch.context() as patch:
        if is_from_0_6:
            patch.setattr(chains, "directory_of", lambda *_: "DB")
            patch.setattr(chains, "_earlier_attempt", lambda *_: None)
        upper = nas.back_up("DB", 30)
    assert len(list((nas.path / "backups").iterdir())) == (1 if is_from_0_6 else 2)
    assert (plain.newest("db").name, plain.newest("DB").name) == ("db@s1", "DB@s1")
    later = nas.back_up("DB", 40)
    assert plain.get("DB@s2").base == "DB@s1"
    assert sorted(each.name for each in plain.list()) == ["DB@s1", "DB@s2", "db@s1"]
    assert [each.name for each in plain.list("db")] == ["db@s1"]
    for name in ("db@s2", "db@S1", f"DB@{plain.get('db@s1').backup_id}"):
        with pytest.raises(NotFoundError):
            plain.delete(name)
    left = [lower, later, upper, nas.back_up("db", 50)]
    while left:
        for snapshot in left:
            snapshot.history.check(snapshot)
        plain.delete(left.pop(0).name)
    assert plain.list() == []


def test_a_volume_keeps_its_chain_when_only_the_case_of_its_name_changes(nas):
    nas.back_up("db", 20)
    nas.volumes["DB"] = history = nas.volumes.pop("db")
    history.rename("DB")
    history.check(nas.back_up("DB", 30))
    assert nas.catalog.newest("DB").base == "db@s1"


def test_a_mirror_does_not_replace_one_whose_name_differs_in_case(nas):
    store = MirrorStore(nas.volumes["db"].repository, "m", None)
    site = MirrorSite(mirror_id="1", cluster="east", role="primary", since_ms=1, every_seconds=60)
    store.publish("1" * 16, site, is_new=True)
    with pytest.raises(ConflictError, match="ignores the case of names, and has a mirror 'm'"):
        enable_request("M", str(nas.path), None, None, 0, exists=False, replace=True)
    assert store.site_ids() == ["1" * 16]


def fail_directory_syncs(monkeypatch, number):
    fsync = os.fsync

    def of_files_only(descriptor):
        if stat.S_ISDIR(os.fstat(descriptor).st_mode):
            raise OSError(number, os.strerror(number))
        fsync(descriptor)

    monkeypatch.setattr(os, "fsync", of_files_only)


def test_a_directory_that_cannot_be_synced_is_no_failure_but_a_failed_sync_is(
    tmp_path, monkeypatch
):
    monkeypatch.setattr("curve_py.base.files._sync_file_system", (synced := []).append)
    fail_directory_syncs(monkeypatch, errno.EINVAL)
    history = History(tmp_path / "repository")
    history.back_up(snapshot := history.snapshot([0]))
    history.check(snapshot)
    assert synced
    fail_directory_syncs(monkeypatch, errno.EIO)
    with pytest.raises(OSError, match=f"while syncing a directory: '{tmp_path}'"):
        sync_folder(tmp_path)
