"""The cluster's part in keeping a backup for its readers."""

import asyncio
import contextlib

import pytest
from harness.models.backup_history import History
from harness.models.metaserver_cluster import SECRET, Cluster
from harness.models.native import FakeStore

from curve_py import client
from curve_py.backup import marks as leases
from curve_py.backup.catalog import BackupCatalog
from curve_py.backup.notes import ClusterNotes
from curve_py.backup.reading import DeletedError, reading
from curve_py.backup.repository import Repository
from curve_py.errors import ConflictError, HostDeniedError

pytestmark = pytest.mark.virtual_time


class LoadingStore(FakeStore):
    def change_layers(self, step, items, *_):
        return self._answer("LayersDone", [copyset for copyset, *_ in items], [])


@pytest.fixture
async def without_workers(group, tmp_path):
    cluster = Cluster(group, LoadingStore, tmp_path)
    await cluster.start_metaservers(1, start_worker=False)
    await cluster.ready()
    with client.Cluster(cluster.addresses, SECRET) as connected:
        yield connected
    await cluster.close()


async def test_a_load_that_ends_while_it_is_marked_leaves_no_mark(
    without_workers, tmp_path, monkeypatch
):
    history = History(tmp_path / "repository")
    history.back_up(snapshot := history.snapshot([0]))
    mark_reader, marks = Repository.mark_reader, []

    def mark_too_late(*arguments):
        load_id = without_workers.volumes().get("restored").load_id
        without_workers.volumes().delete("restored", skip_trash=True)
        with pytest.raises(ConflictError, match="was cancelled"):
            without_workers.transfers().wait(load_id)
        mark_reader(*arguments)
        marks.extend(history.repository.find(snapshot.name).readers)

    monkeypatch.setattr(Repository, "mark_reader", mark_too_late)
    monkeypatch.setattr("curve_py.client.transfers.operations._START_SECONDS", 0)
    await asyncio.to_thread(
        without_workers.backups().restore, snapshot.name, "restored", history.url
    )
    assert [mark.partition("@")[2] for mark in marks] == ["restored"]
    assert history.repository.find(snapshot.name).readers == []


async def test_the_cluster_keeps_the_backup_of_a_reader_that_can_write_no_mark(
    without_workers, tmp_path, monkeypatch
):
    history = History(tmp_path / "repository")
    for block in range(2):
        history.back_up(history.snapshot([block]))
    repository = history.repository
    first, second = repository.backups()
    notes = ClusterNotes(repository, without_workers.client.call)

    def refuse(*_):
        raise HostDeniedError("read-only")

    def read_beside_deleters():
        with contextlib.ExitStack() as stack:
            with monkeypatch.context() as patch:
                patch.setattr(leases, "write_lease", refuse)
                stack.enter_context(reading(repository, notes, first, leases.VERIFY))
            assert not history.files("reader-*")
            assert notes.delete_unread([first], thorough=True) == [first]
            with pytest.raises(ConflictError, match="is being verified"):
                notes.delete([first])
        BackupCatalog(history.url, without_workers).delete(first.name)
        with pytest.raises(DeletedError), reading(repository, notes, first, leases.VERIFY):
            pass

    await asyncio.to_thread(read_beside_deleters)
    monkeypatch.setattr("metaserver.features.backups.notes.LEASE_SECONDS", 4)
    killed = leases.new_lease(leases.RESTORE)
    await asyncio.to_thread(notes.note_reader, second, killed)
    await asyncio.sleep(3)
    assert await asyncio.to_thread(notes.delete_unread, [second], thorough=True) == [second]
    await asyncio.sleep(2)
    assert await asyncio.to_thread(notes.delete_unread, [second], thorough=True) == []
    with pytest.raises(ConflictError, match="is being deleted"):
        await asyncio.to_thread(notes.note_reader, second, killed)
