"""What a watched file makes of the counters of a store's I/O."""

import errno
from collections import Counter

import pytest

from curve_py.linux import copy_on_write
from curve_py.proto.common_pb2 import DiskFault
from curve_py.service.disk_watch import WatchedFile

CONTENT = b"x" * 65536


@pytest.fixture
def path(tmp_path):
    (tmp_path / "wal").write_bytes(CONTENT)
    return tmp_path / "wal"


@pytest.fixture
def activity():
    return Counter(is_open=1)


@pytest.fixture
def file(path, activity):
    watched = WatchedFile(path, lambda *_: activity)
    yield watched
    watched.close()


def test_a_long_queue_that_moves_is_no_silence(file, activity):
    activity["writes_begun"] = 1000
    for look in range(100):
        activity["writes_ended"] = look // 10
        assert file.look() < 11


@pytest.mark.parametrize(("stuck", "moving"), [("reads", "writes"), ("writes", "reads")])
def test_other_operations_do_not_excuse_those_that_hang(file, activity, stuck, moving):
    activity[f"{stuck}_begun"] = 1
    for look in range(1, 20):
        activity.update([f"{moving}_begun", f"{moving}_ended"])
        assert file.look() == look


def test_a_failed_read_is_a_fault_only_if_it_has_stopped_the_store(file, activity):
    assert file.fault(has_store_failed=True) is None
    activity["read_errno"] = errno.EIO
    assert file.fault(has_store_failed=False) is None
    assert file.fault(has_store_failed=True).error == "Input/output error (EIO)"


def test_a_file_that_the_store_has_not_opened_is_never_written(path):
    file = WatchedFile(path, lambda *_: Counter())
    for _ in range(20):
        file.look()
    file.close()
    assert file.fault(has_store_failed=False).kind == DiskFault.KIND_MISSING
    assert path.read_bytes() == CONTENT


def test_a_file_whose_folder_is_gone_is_missing_and_never_written(tmp_path, activity):
    (folder := tmp_path / "store").mkdir()
    (folder / "wal").write_bytes(CONTENT)
    file = WatchedFile(folder / "wal", lambda *_: activity)
    moved = folder.rename(tmp_path / "moved")
    for _ in range(20):
        file.look()
    file.close()
    assert file.fault(has_store_failed=False).kind == DiskFault.KIND_MISSING
    assert (moved / "wal").read_bytes() == CONTENT


@pytest.mark.parametrize(("kind", "warns"), [(0x2FC12FC1, True), (0x9123683E, False), (0, False)])
def test_zfs_gets_a_warning_and_btrfs_none(monkeypatch, tmp_path, kind, warns):
    monkeypatch.setattr(copy_on_write, "_file_system", lambda _: kind)
    assert ("is on ZFS" in copy_on_write.copy_on_write_warning(tmp_path)) == warns
