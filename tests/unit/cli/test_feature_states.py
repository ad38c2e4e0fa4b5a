"""What `curve status` says about features, for each phase of an upgrade."""

import pytest

from curve_py.base.features import feature_names
from curve_py.cli.chunkserver.names import Names
from curve_py.cli.feature.lines import feature_lines
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import UnavailableError
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.features import feature_states
from curve_py.rules.health.survey import Survey

NEW, OLD = pb.NodeStatus(log_version=14), pb.NodeStatus(version="0.6.0", log_version=13)
HEAD = "feature    layers (snapshots and clones): "


def store(address, supported=1, enabled=0, **fields):
    fields.setdefault("state", pb.CHUNKSERVER_STATE_UP)
    made = pb.Chunkserver(store_id=b"s" * 16, data_address=address, incarnation=1, **fields)
    if supported is not None:
        made.version = "0.2.0" if supported else ""
        made.features.supported, made.features.enabled = supported, enabled
    return made


@pytest.fixture
def lines(tmp_path):
    def of(nodes, stores, leaving=(), name="layers", **fields):
        status = pb.ClusterStatus(chunkservers=stores, **fields)
        for address in nodes:
            state = pb.MEMBER_STATE_LEAVING if address in leaving else pb.MEMBER_STATE_VOTER
            status.leader.members.add(grpc_address=address, state=state)
        features = [each for each in feature_states(Survey(status, nodes)) if each.name == name]
        names = Names(ClusterDirectory(tmp_path))
        return [line.strip() for line in feature_lines(features, names)]

    return of


def test_an_open_upgrade_names_the_metaservers_that_it_waits_for(lines):
    silent = UnavailableError("No answer.")
    nodes = {"m:1": NEW, "m:2": OLD, "m:3": silent, "m:4": silent}
    leader = {"log_version": NEW.log_version}
    assert lines(nodes, [], ["m:4"], "log", log_awaits_enable=True, leader=leader)[1:] == [
        "waits for an upgrade of metaserver m:2, which runs 0.6.0",
        "waits for metaserver m:3, which is down",
    ]


def test_the_steps_of_an_agreement(lines):
    nodes, down = {"m:1": NEW}, {"state": pb.CHUNKSERVER_STATE_DOWN}
    stores = [store("c:1", enabled=1, **down), store("c:2"), store("c:3", **down)]
    assert lines(nodes, stores, features_required=1) == [
        HEAD + "enabling",
        "waits for chunkserver c:2 to enable it",
        "waits for chunkserver c:3, which is down",
    ]
    assert lines(nodes, stores, features_required=1, features_enabled=1) == [HEAD + "on"]


def test_a_long_list_is_cut(lines):
    shown = lines({"m:1": NEW}, [store(f"c:{port}", supported=0) for port in range(1000)])
    assert (len(shown), shown[-1]) == (12, "waits for 990 more; --json lists all")


def test_a_feature_of_a_newer_program_has_a_name():
    assert feature_names(1 << 40 | 1) == ("layers", "bit 40")


def test_the_newest_log_is_listed_until_it_is_enabled(tmp_path):
    status = pb.ClusterStatus(features_enabled=15, leader={"log_version": 12})
    assert {each.state for each in feature_states(Survey(status))} == {"on"}
    status.log_awaits_enable = True
    *_, last = feature_lines(feature_states(Survey(status)), Names(ClusterDirectory(tmp_path)))
    assert last.endswith("log): off until `curve feature enable`, which rules out a downgrade")
