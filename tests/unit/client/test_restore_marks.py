"""A restore protects its backup from deletion until a worker has the load."""

import asyncio

import pytest
from harness.models.backup_history import History
from harness.models.metaserver_cluster import SECRET, Cluster
from harness.models.native import FakeStore

from curve_py import client
from curve_py.backup.repository import Repository
from curve_py.errors import ConflictError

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
