"""From a store's report of unreadable sectors to the findings of `curve health`."""

from dataclasses import replace

import pytest
from harness.models.scheduler import GIB
from harness.models.scheduler import cluster as model_of

from chunkserver.report import store_report
from chunkserver.scrub_findings import ScrubFindings
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.unreadable import unreadable_findings
from metaserver.domain.tables import Tables
from metaserver.features.replicas.assess import assess
from metaserver.features.volumes.commands.lifecycle import CreateVolume
from metaserver.service.health import Health
from metaserver.service.unreadable import inherits_lost_sectors, unreadable_messages

UNIT = 1 << 16


class Cluster:
    """Three stores, and the striped volume `v`."""

    def __init__(self):
        model = model_of(3, copysets=8)
        model.run(CreateVolume(b"v" * 16, 1, "v", "default", GIB, UNIT, 4))
        self.state, self.health = model.state, Health()
        self.stores = list(self.state.chunkservers)
        (self.volume_id,) = self.state.volumes

    def findings(self, *ranges):
        usual = {"volume_id": self.volume_id, "chunk": 1, "size_bytes": 4096}
        report = store_report({"unreadable": {"ranges": [usual | each for each in ranges]}})
        self.health.record(self.stores[0], 1, 0, report, 1, "h")
        status = pb.ClusterStatus(unreadable=unreadable_messages(self.state, self.health))
        status.chunkservers.add(store_id=self.stores[1], data_address="b:1", server="b")
        return list(unreadable_findings(status))


def test_a_loss_is_named_by_its_offset_in_the_volume_until_it_is_healed():
    cluster = Cluster()
    (found,) = cluster.findings({"offset_bytes": UNIT + 4096, "lost": True}, {"volume_id": 999})
    assert (found.code, found.subject) == ("sectors_lost", "v")
    assert f"volume 'v': 4096 bytes at offset {5 * UNIT + 4096}." in found.message
    assert cluster.findings() == []


def test_a_wait_names_the_replica_that_may_have_the_sector():
    cluster = Cluster()
    (found,) = cluster.findings({"awaited_store_ids": cluster.stores[1:2]})
    assert found.code == "sectors_unavailable"
    assert "wait for chunkserver b:1 on b" in found.message


def test_the_scheduler_learns_which_replica_of_which_copyset_is_awaited():
    cluster = Cluster()
    first, second, *_ = cluster.state.copysets
    cluster.findings({"awaited_store_ids": cluster.stores[1:2], "copyset_id": first})
    heard = replace(
        cluster.health.heard(), leaders=dict.fromkeys((first, second), (1, cluster.stores[0]))
    )
    view = assess(Tables.of(cluster.state), heard)
    assert (view.copyset(first).kept, view.copyset(second).kept) == (
        {cluster.stores[1]},
        set(),
    )


def test_a_finding_lists_few_ranges():
    (found,) = Cluster().findings(*({"chunk": chunk, "lost": True} for chunk in range(64)))
    assert found.message.count("at offset") == 8


@pytest.mark.parametrize("lost", [False, True])
@pytest.mark.parametrize("inherited", [False, True])
def test_only_a_loss_in_the_source_stops_a_flattening(lost, inherited):
    cluster = Cluster()
    cluster.findings({"lost": lost, "inherited": inherited})
    stops = inherits_lost_sectors(cluster.state, cluster.health, cluster.volume_id)
    assert stops == (lost and inherited)


@pytest.mark.parametrize(
    ("sectors", "has_untracked", "expected"), [(2, False, 2), (0, False, 0), (0, True, 5)]
)
def test_failed_repairs_count_until_they_are_known_to_be_healed(sectors, has_untracked, expected):
    unreadable = {"sectors": sectors, "has_untracked": has_untracked}
    summary = {"counters": {"repairs_failed": 5}, "unreadable": unreadable}
    assert ScrubFindings({}).sample(summary).repairs_failed == expected
