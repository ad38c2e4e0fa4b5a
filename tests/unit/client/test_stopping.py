"""The rule that decides whether servers may stop."""

from dataclasses import replace

import pytest

from curve_py.errors import ConflictError, UnavailableError
from curve_py.proto import common_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.stopping import LAG_ENTRIES_MAX, Evidence, check_stop, stragglers

STATES = dict.fromkeys(("dead", "unheard", "hung"), "DOWN") | {
    "failed": "FAILED",
    "new": "UNSPECIFIED",
}
TROUBLES = [*STATES, "stuck", "lagging", "damaged", "syncing", "learner", "apart", "empty"]


def evidence(replicas, metaservers="ok"):
    """One word for each member. The last replica leads."""
    stores, reports, peers = {}, {}, []
    for number, word in enumerate(replicas.split()):
        key = bytes([number])
        stores[key] = pb.Chunkserver(
            store_id=key,
            state=f"CHUNKSERVER_STATE_{STATES.get(word, 'UP')}",
            disk_fault={} if word == "hung" else None,
            usage={"full": word == "full"},
            maintenance_until_ms=int(word == "resting"),
        )
        role = word.upper() if word in ("syncing", "learner") else "FOLLOWER"
        report = common_pb2.ReplicaReport(
            copyset_id=1, role=f"REPLICA_ROLE_{role}", damaged=word == "damaged"
        )
        report.leader_store_id = b"" if word == "unled" else b"x"
        reports[key] = {} if word == "empty" else {1: report}
        lag, active = LAG_ENTRIES_MAX + (word == "lagging"), word not in ("dead", "apart")
        peers.append(common_pb2.PeerLag(store_id=key, lag_entries=lag, active=active))
    if word not in ("follower", "unled"):
        report.role = common_pb2.REPLICA_ROLE_LEADER
        report.peers.extend(peers[:-1])
    nodes = {str(number): node(word) for number, word in enumerate(metaservers.split())}
    stuck = {(bytes([n]), 1) for n, word in enumerate(replicas.split()) if word == "stuck"}
    return Evidence(stores, reports, [(1, list(stores))], nodes, stuck)


def node(word):
    if word == "dead":
        return UnavailableError("No answer.")
    role = {"hung": "UNSPECIFIED", "learner": "LEARNER"}.get(word, "FOLLOWER")
    index = 0 if word == "lagging" else LAG_ENTRIES_MAX + 1
    leader = b"" if word in ("apart", "hung") else b"x"
    return pb.NodeStatus(
        role=f"NODE_ROLE_{role}",
        leader_node_id=leader,
        commit_index=index,
        applied_index=index,
        disk_fault={} if word == "hung" else None,
        members=[{"grpc_address": "1", "is_behind": word == "stuck"}],
    )


def met(found, *stopping, needs="IO MAJORITY ALL"):
    def is_met(need):
        try:
            check_stop(found, pb.StopNeed.Value(f"STOP_NEED_{need}"), set(stopping))
        except ConflictError:
            return False
        return True

    return " ".join(filter(is_met, needs.split()))


@pytest.mark.parametrize("trouble", [*TROUBLES, "full", "resting"])
def test_a_replica_in_trouble_does_not_count_and_may_itself_stop(trouble):
    three = evidence(f"ok {trouble} ok")
    assert met(three, b"\0") == ""
    assert stragglers(three) == (set() if trouble == "resting" else {b"\1"})
    assert met(three, b"\1") == "IO MAJORITY ALL"
    assert met(three, needs="ALL NONE") == ("" if trouble in TROUBLES else "NONE")
    assert met(evidence(f"ok {trouble} ok ok ok"), b"\0") == "IO MAJORITY"


@pytest.mark.parametrize(
    ("replicas", "needs"),
    [
        ("ok ok ok", "IO MAJORITY ALL"),
        ("ok ok follower", ""),
        ("unled unled unled", "ALL"),
        ("unled unled follower", ""),  # its leadership is moving
        ("unled dead unled", ""),
        ("unled damaged unled", ""),
        ("ok", "MAJORITY ALL"),
        ("ok ok", "MAJORITY ALL"),
        ("ok full", "MAJORITY ALL"),
        ("ok dead", ""),
        ("full full full", "MAJORITY ALL"),
        ("full dead ok", ""),
        ("hung hung hung", "IO MAJORITY ALL"),
        ("failed failed failed", "IO MAJORITY ALL"),
        ("lagging lagging ok ok ok", "IO MAJORITY ALL"),
        ("lagging lagging ok", ""),
        ("dead lagging ok", "IO MAJORITY ALL"),
        ("unheard dead ok", ""),  # only the metaservers miss it
    ],
)
def test_the_first_replica_stops(replicas, needs):
    assert met(evidence(replicas), b"\0") == needs


@pytest.mark.parametrize("trouble", ["dead", "hung", "stuck", "learner", "lagging", "apart"])
def test_a_metaserver_in_trouble_does_not_count_and_may_itself_stop(trouble):
    found = evidence("ok ok ok", f"ok {trouble} ok")
    assert (met(found, "0"), met(found, "1")) == ("", "IO MAJORITY ALL")
    assert met(found, b"\0") == "IO MAJORITY"


def test_a_single_metaserver_restarts_unless_a_chunkserver_is_in_maintenance():
    assert met(evidence("ok dead ok"), "0") == "MAJORITY ALL"
    assert met(evidence("ok resting ok"), "0") == "MAJORITY"


def test_an_earlier_look_excuses_a_moving_leadership_but_no_server_that_is_away():
    def look(first, second):
        check_stop(evidence(second), pb.STOP_NEED_IO, {b"\0"}, earlier=evidence(first))

    look("ok ok ok", "ok ok follower")
    look("ok ok follower", "ok ok ok")
    with pytest.raises(ConflictError, match="has no leader"):
        look("ok ok follower", "ok ok follower")
    for trouble in ("dead", "hung", "full", "resting"):
        with pytest.raises(ConflictError):
            look("ok ok ok", f"ok {trouble} ok")


def pair(replicas, metaservers="ok ok ok", can_break=True):
    return replace(evidence(replicas, metaservers), pairs={1: can_break})


@pytest.mark.parametrize(
    ("found", "needs"),
    [
        (pair("ok ok"), "IO MAJORITY ALL"),
        (pair("ok ok", can_break=False), ""),
        (pair("ok resting"), ""),
        (pair("ok damaged"), ""),
        (pair("ok dead"), ""),
        (pair("ok full"), "MAJORITY ALL"),
        (pair("ok ok", "ok dead ok"), "IO MAJORITY"),
        (pair("ok ok", "ok dead dead"), ""),
    ],
)
def test_one_of_two_stops_only_while_the_other_can_go_on_alone(found, needs):
    assert met(found, b"\0") == needs


def test_both_of_two_do_not_stop_for_a_maintenance():
    assert met(pair("ok ok"), b"\0", b"\1", needs="IO") == ""


def test_the_metaserver_of_its_host_does_not_count_for_one_of_two():
    found = pair("ok ok", "ok dead ok")
    assert met(found, b"\0", "0") == ""
    found = replace(found, nodes={f"10.0.0.{n}:1": each for n, each in found.nodes.items()})
    found.stores[b"\0"].data_address = "10.0.0.0:2"
    assert met(found, b"\0") == "MAJORITY"  # only a maintenance may stop the whole host
    found.stores[b"\0"].data_address = "10.0.0.1:2"
    assert met(found, b"\0") == "IO MAJORITY"


@pytest.mark.parametrize("demoted", ["dead", "learner", "full", "ok"])
def test_the_survivor_never_stops_and_the_demoted_replica_may(demoted):
    found = replace(evidence(f"{demoted} ok"), survivors={1: b"\1"})
    assert met(found, b"\1") == met(found, needs="ALL NONE") == ""
    assert met(found, b"\0") == "IO MAJORITY ALL"
    assert stragglers(found) == {b"\0"}


def test_the_survivor_does_not_stop_after_the_other_was_given_up():
    with pytest.raises(ConflictError, match="the only current copy"):
        check_stop(replace(evidence("ok"), survivors={1: b"\0"}), pb.STOP_NEED_ALL, {b"\0"})
