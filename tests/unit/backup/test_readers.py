"""No deleter takes a backup from its reader, and a killed reader keeps none for ever."""

import contextlib
import os
import threading
import time

import pytest
from harness.models.backup_history import BLOCK, FAR, History, at_each_step
from harness.wait import eventually

from curve_py.backup import marks, metadata, objects, reading
from curve_py.backup.catalog import BackupCatalog
from curve_py.backup.layout import LEASE_SECONDS, MARKER, READER
from curve_py.backup.notes import ClusterNotes
from curve_py.backup.reading import DeletedError
from curve_py.backup.repository import Repository
from curve_py.backup.retention import Retention
from curve_py.cli.main import main
from curve_py.errors import ConflictError, HostDeniedError
from curve_py.proto import transfer_pb2 as pb
from curve_py.transfers.sources.backup import BackupSource

pytestmark = pytest.mark.real_time  # the file system dates the marks

OLD, YEAR = LEASE_SECONDS + 5, 365 * 86400


@pytest.fixture
def history(tmp_path):
    history = History(tmp_path / "repository")
    run_schedule(history)
    return history


def run_schedule(history):
    """It keeps one backup. Returns the names of those that stay."""
    repository, claim = history.repository, pb.BackupClaim(token="a", own_tokens=["a"])
    manifest = history.back_up(new := history.snapshot([0, FAR]), schedule="1h")
    retention = Retention(repository, repository.find(new.name), manifest, lambda _: claim)
    retention.apply(1, ClusterNotes(repository))
    return [each.snapshot for each in repository.backups()]


def read(history, how, meanwhile):
    """Runs `meanwhile` once, when a part is read."""
    pending = [meanwhile]

    def progress(*_):
        while pending:
            pending.pop()()

    if how == "verify":
        assert history.catalog.verify("disk@s1", progress=progress) == []
        return
    path = history.path.parent / "image"
    assert history.catalog.restore_to_file("disk@s1", path, progress=progress) == []
    with path.open("rb") as file:
        file.seek(FAR * BLOCK)
        assert file.read(BLOCK) == history.snapshots[0].blocks[FAR]


def leave_mark(history, reader, stored_age, stated_age):
    """The ages are in seconds, by the storage's clock and by that of the reader."""
    path = history.path / history.repository.find("disk@s1").key(READER + reader)
    path.write_text(str(round(1000 * (time.time() - stated_age))))
    os.utime(path, (time.time() - stored_age,) * 2)


@pytest.mark.parametrize("how", ["verify", "restore"])
def test_a_backup_that_is_read_is_deleted_at_a_later_run(history, how):
    def delete():
        assert run_schedule(history) == ["s1", "s2"]
        with pytest.raises(ConflictError, match=r"is being (verified|restored into a file)"):
            ClusterNotes(history.repository).delete(history.repository.backups("disk@s1"))

    read(history, how, delete)
    assert not history.files("reader-*")
    assert run_schedule(history) == ["s3"]


@pytest.mark.parametrize("how", ["verify", "restore", "salvage"])
@pytest.mark.parametrize("may_mark", [True, False])
def test_a_reader_that_loses_its_backup_says_so(history, tmp_path, monkeypatch, how, may_mark):
    put, get, once = objects._InDirectory.put, objects._InDirectory.get, threading.Lock()

    def put_no_mark(self, key, data, **options):
        if READER in key and marks.DELETE not in key:
            raise HostDeniedError("read-only")
        put(self, key, data, **options)

    def delete_and_get(self, key, *span):
        if key.endswith(".pack"):
            with once:
                if history.repository.backups():
                    history.catalog.delete("disk@s1", force=may_mark)
        return get(self, key, *span)

    if not may_mark:
        monkeypatch.setattr(objects._InDirectory, "put", put_no_mark)
        read(history, how, lambda: None)
    monkeypatch.setattr(objects._InDirectory, "get", delete_and_get)
    with pytest.raises(DeletedError, match="was deleted before it was read"):  # noqa: PT012
        if how == "verify":
            history.catalog.verify("disk@s1")
        history.catalog.restore_to_file("disk@s1", tmp_path / "lost", skip_damaged=how == "salvage")
    assert not (tmp_path / "lost").exists()
    assert history.names() == [MARKER]


@pytest.mark.parametrize(
    ("stored_age", "stated_age", "is_kept"),
    [
        (LEASE_SECONDS - 30, LEASE_SECONDS - 30, True),
        (OLD, OLD, False),
        (0, YEAR, True),  # the reader's clock is behind, or the deleter's is ahead
        (0, -YEAR, True),
        (OLD, -YEAR, False),
        (YEAR, 0, True),  # the storage's clock has jumped
    ],
)
def test_a_lease_expires_whatever_one_clock_says(history, stored_age, stated_age, is_kept):
    leave_mark(history, marks.new_lease(marks.VERIFY), stored_age, stated_age)
    assert ("s1" in run_schedule(history)) == is_kept


def test_the_mark_of_a_load_does_not_expire(history):
    leave_mark(history, "1@waiting", YEAR, YEAR)
    assert run_schedule(history) == ["s1", "s2"]
    with pytest.raises(ConflictError, match="'waiting' is still being loaded"):
        history.repository.delete(history.repository.backups("disk@s1"))


def test_a_reader_that_stands_still_renews_its_lease(history, monkeypatch):
    monkeypatch.setattr(reading, "RENEW_SECONDS", 0)
    monkeypatch.setattr(reading, "_NOTE_SECONDS", 0.05)

    def grow_old():
        [path] = history.files("reader-*")
        leave_mark(history, path.name.removeprefix(READER), OLD, OLD)
        eventually(lambda: path.stat().st_mtime >= time.time() - LEASE_SECONDS)
        assert run_schedule(history) == ["s1", "s2"]

    read(history, "verify", grow_old)


def test_a_killed_deleter_holds_up_no_later_reader_or_deleter(history, monkeypatch):
    leave_mark(history, marks.new_lease(marks.DELETE), reading.DECISION_SECONDS + 5, 0)
    monkeypatch.setattr(reading.time, "sleep", pytest.fail)
    read(history, "verify", lambda: None)
    assert run_schedule(history) == ["s2"]


@pytest.mark.parametrize("is_load", [False, True])
def test_a_reader_that_begins_at_any_step_of_a_deletion_is_refused_or_kept(
    tmp_path, monkeypatch, is_load
):
    outcomes, sleep, settled = [], time.sleep, threading.Event()
    monkeypatch.setattr(reading.time, "sleep", lambda _: (settled.set(), sleep(0.01)))

    def begin(history, backup, stack):
        try:
            if is_load:
                source = pb.LoadSource(url=history.url, version=backup.name)
                BackupSource(source, pb.Transfer(name="new"), None)
            else:
                notes = ClusterNotes(history.repository)
                stack.enter_context(reading.reading(history.repository, notes, backup, "verify"))
            outcomes.append("admitted")
        except ConflictError:
            outcomes.append("refused")
        finally:
            settled.set()

    for step, history, first, _ in at_each_step(tmp_path):
        backup = history.repository.find(first.name)
        with contextlib.ExitStack() as stack:
            reader = threading.Thread(target=begin, args=(history, backup, stack))
            settled.clear()
            deleter = history.hooked(step, lambda r=reader: (r.start(), settled.wait(30)))
            with contextlib.suppress(ConflictError):
                deleter.delete([backup])
            reader.join()
            if outcomes[step] == "admitted":
                history.check(first)
            else:
                assert history.names() == [MARKER]
        if outcomes.count("refused") == 3:
            break
    assert outcomes[0] == "admitted"


def test_a_verification_of_all_backups_skips_one_that_expires(history, monkeypatch, capsys):
    history.back_up(history.snapshot([1]))
    verify = BackupCatalog.verify

    def delete_and_verify(self, name, **options):
        history.repository.delete(history.repository.backups("disk@s1"))
        return verify(self, name, **options)

    monkeypatch.setattr(BackupCatalog, "verify", delete_and_verify)
    assert main(["backup", "verify", "--from", history.url]) == 0
    said = capsys.readouterr()
    assert "'disk@s1' was deleted meanwhile" in said.err
    assert "'disk@s2' is intact" in said.out


def test_a_restore_of_the_metadata_takes_the_successor_of_an_expired_backup(history, monkeypatch):
    old, new = (f"metadata/{'0' * 36}-1/2026010{n}T000000.000Z.jsonl.zst" for n in (1, 2))
    history.repository.objects.put(old, b"")
    read_object = Repository.read

    def expire_and_read(self, key, *rest):
        if key == old:
            self.objects.put(new, b"")
            self.objects.delete(old)
        return read_object(self, key, *rest)

    monkeypatch.setattr(Repository, "read", expire_and_read)
    assert metadata.fetch(history.url)[0].object_key == new
