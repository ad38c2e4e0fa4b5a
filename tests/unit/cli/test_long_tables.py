"""A long list computes only the form that it prints."""

import json
from collections import Counter
from types import SimpleNamespace
from unittest import mock

import pytest

from curve_py.cli.main import main
from curve_py.cli.snapshot import list_snapshots
from curve_py.client import Cluster
from curve_py.proto.snapshot_pb2 import Snapshot
from curve_py.records.snapshots import snapshot_info

COUNT = 50


@pytest.fixture
def computed(monkeypatch):
    """Counts the entries of `curve snapshot list` that were computed in each form."""
    found = [snapshot_info(Snapshot(id=number, name=f"v@{number}")) for number in range(COUNT)]
    cluster = mock.MagicMock()
    cluster.__enter__().snapshots.return_value = SimpleNamespace(list=lambda *_, **__: found)
    monkeypatch.setattr(Cluster, "connect", lambda _: cluster)
    counts = Counter()

    def count(form, name):
        function = getattr(list_snapshots, name)

        def counted(snapshot):
            counts[form] += 1
            return function(snapshot)

        monkeypatch.setattr(list_snapshots, name, counted)

    count("json", "snapshot_fields")
    count("table", "freed_text")
    return counts


def test_a_table_computes_no_json(computed, capsys):
    assert main(["snapshot", "list"]) == 0
    assert len(capsys.readouterr().out.splitlines()) == 1 + COUNT
    assert computed == {"table": COUNT}


def test_json_computes_no_table(computed, capsys):
    assert main(["snapshot", "list", "--json"]) == 0
    listed = json.loads(capsys.readouterr().out)["snapshots"]
    assert [each["snapshot_id"] for each in listed] == list(range(COUNT))
    assert computed == {"json": COUNT}
