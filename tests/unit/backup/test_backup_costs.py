"""The work on one volume, or on one page of a list, does not follow the size of the repository."""

import os

import pytest
from harness.models.backup_history import FAR, History

from curve_py.backup import chains, retention
from curve_py.backup.notes import ClusterNotes
from curve_py.backup.repository import Repository
from curve_py.errors import InvalidError, UnsupportedError
from curve_py.proto.transfer_pb2 import BackupClaim


@pytest.fixture
def reads(monkeypatch, tmp_path):
    """Gets an entry for each object that is read, and for each folder that is listed."""
    seen, kind = [], type(Repository(str(tmp_path), create=True).objects)
    get, keys = kind.get, kind.keys
    monkeypatch.setattr(kind, "get", lambda *a: (seen.append("get"), get(*a))[1])
    monkeypatch.setattr(kind, "keys", lambda *a: (seen.append("list"), keys(*a))[1])
    monkeypatch.setattr(os, "fsync", lambda _: None)
    return seen


def add_volumes(path, numbers, linked=True):
    for number in numbers:
        other = History(path, born=5000 + number)
        other.volume = f"a{number:03}"
        other.snapshot().description.volume_uuid = other.volume
        if not linked:
            other.repository.mark_link = lambda *_: None
        other.back_up(other.snapshots[0])


@pytest.mark.parametrize("with_daily", [False, True])
def test_a_scheduled_run_reads_as_much_however_many_backups_stay(
    tmp_path, reads, monkeypatch, with_daily
):
    monkeypatch.setattr(retention, "THOROUGH_RUNS", 2**32)

    def cost(keep):
        history, claim = History(tmp_path / str(keep)), BackupClaim(token="a", own_tokens=["a"])
        for schedule in ["1h", "1d"] * keep * with_daily + ["1h"] * (keep + 2):
            reads.clear()
            user = Repository(history.url, remember_indexes=True)
            manifest = history.back_up(new := history.snapshot([0, FAR]), user, schedule=schedule)
            [written] = user.stored("disk", new.name.partition("@")[2])
            run = retention.Retention(user, written, manifest, lambda _: claim)
            run.apply(keep, ClusterNotes(user))
        assert len(user.backups()) == keep * (1 + with_daily)
        return reads.count("get")

    assert cost(4) == cost(9) <= 26


@pytest.mark.parametrize("linked", [True, False])
def test_the_life_of_a_volume_costs_the_same_beside_more_volumes(
    tmp_path, reads, monkeypatch, linked
):
    monkeypatch.setattr(chains, "SEARCHED_BACKUPS_MAX", 4)

    def cost(count):
        add_volumes(tmp_path / str(count), range(count), linked)
        reads.clear()
        history = History(tmp_path / str(count))
        history.snapshot([0])
        history.back_up(history.snapshot([1]))
        history.rename("new")
        assert history.back_up(history.snapshot([2])).base == "disk@s2"
        history.catalog.delete("disk@s2")
        history.check(history.snapshots[-1])
        history.catalog.page(after=history.catalog.page(limit=1).next, limit=2)
        return len(reads)

    assert cost(6) == cost(18)


def test_a_chain_without_a_pointer_is_found_after_a_rename(tmp_path, reads):
    history = History(tmp_path)
    history.repository.mark_link = lambda *_: None
    history.back_up(history.snapshot([0]))
    history.rename("new")
    question = history.repository, history.snapshot([1]).description, ["new@s1"]
    assert chains.directory_of(*question) == "disk"
    add_volumes(tmp_path, range(chains.SEARCHED_MANIFESTS_MAX), linked=False)
    assert chains.directory_of(*question) == "new"
    assert chains.directory_of(*question, was_backed_up=lambda: True) == "disk"


@pytest.mark.parametrize("volume", ["", "new"])
def test_pages_go_on_after_a_deleted_backup(tmp_path, reads, volume):
    add_volumes(tmp_path, range(2))
    history = History(tmp_path)
    for name in ("disk", "new", "new", "new"):
        history.rename(name)
        history.back_up(history.snapshot())
    wanted, found, after = history.catalog.list(volume), [], ""
    while after is not None:
        page = history.catalog.page(volume, after=after, limit=2)
        found, after = [*found, *page.backups], page.next
        history.catalog.delete(found[-1].name)
    assert found == wanted


def test_a_page_that_cannot_be_had_is_refused(tmp_path, reads):
    add_volumes(tmp_path, range(2))
    history = History(tmp_path)
    for wrong in ({"limit": 0}, {"after": "../x"}):
        with pytest.raises(InvalidError):
            history.catalog.page(**wrong)
    keys, after = history.names(), history.catalog.page(limit=1).next
    history.repository.objects.keys = lambda *_: iter(keys)  # a server that ignores the start
    with pytest.raises(UnsupportedError):
        history.repository.page("", after, 1)
