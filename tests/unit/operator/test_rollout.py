"""The order of a rollout. test_sequences.py mixes rollouts with other events."""

from dataclasses import replace

import pytest
from unit.operator.scenes import NOW, place, scene

from curve_py.client.members.operations import ListedMetaserver
from curve_py.proto import meta_pb2 as pb
from curve_py.records.chunkservers import chunkserver_info
from kube_operator.node_life import NodeState
from kube_operator.places import MAY_STOP, STORE
from kube_operator.servers.drains import EVICTION_SECONDS
from kube_operator.servers.planner import make_plan
from kube_operator.servers.snapshot import Leader

UP = chunkserver_info(pb.Chunkserver(state=pb.CHUNKSERVER_STATE_UP))


def server(name, node, zone="", outdated=True, runs=True, disk="local", **labels):
    labels |= {"controller-revision-hash": "old" if outdated else "new", "curve.storage/zone": zone}
    notes = {STORE: name, "curve.storage/disk": disk}
    return place(node, name, notes, runs=runs, pod_labels=labels)


def snapshot(places, copysets, cordoned="", leads=0, **fields):
    """The chunkservers in `copysets` are up."""
    stores = [replace(UP, store_id=name, hostname=name) for name in copysets]
    members = [ListedMetaserver(n, n, "", "voter", n == str(leads), True) for n in "012"]
    nodes = {each.node: NodeState(is_cordoned=each.node in cordoned) for each in places}
    leader = Leader(stores, members, [*"012"], [3])
    return replace(scene(places, **nodes), leader=leader, copysets=copysets, **fields)


def plan(*arguments, **options):
    return make_plan(snapshot(*arguments, **options), {}, NOW)


def chosen(*arguments, **options):
    return [each.name for stop in plan(*arguments, **options).stops for each in stop.freed]


def test_metaservers_go_first_one_at_a_time_and_their_leader_last():
    places = [*(server(f"m-{n}", n) for n in "012"), server("c-0", "0")]
    assert chosen(places, {"c-0": {1}}, leads=0) == ["m-1"]


def test_the_disks_of_one_node_restart_together():
    places = [server("c-0", "a"), server("c-1", "b"), server("c-2", "a")]
    assert chosen(places, {"c-0": {1}, "c-1": {3}, "c-2": {2}}) == ["c-0", "c-2"]


def test_one_zone_restarts_at_a_time():
    places = [server(f"{zone}-{n}", zone + n, zone) for zone in "ab" for n in "01"]
    assert chosen(places, {"a-0": {1}, "a-1": {2}, "b-0": {3}, "b-1": {4}}) == ["a-0", "a-1"]


def test_two_replicas_in_one_failure_domain_do_not_stop_together():
    places = [server("c-0", "a"), server("c-1", "a")]
    assert chosen(places, {"c-0": {1, 2}, "c-1": {2, 3}}) == ["c-0"]


def test_a_straggler_goes_first():
    places = [server("c-0", "a"), server("c-1", "b")]
    assert chosen(places, {"c-0": {1}, "c-1": {1}}, stragglers={"c-1"}) == ["c-1"]


@pytest.mark.parametrize(
    ("runs", "cause"), [(False, "c-0 is not running"), (True, "c-0 is not up")]
)
def test_a_new_version_that_does_not_come_up_stops_the_rollout(runs, cause):
    made = plan([server("c-0", "a", outdated=False, runs=runs), server("c-1", "b")], {"c-1": {1}})
    assert cause in made.rollout
    assert not made.stops


def test_a_broken_pod_is_replaced_without_a_turn_or_a_leader():
    places = [server("c-0", "a", runs=False), server("c-1", "b")]
    [stop] = make_plan(replace(snapshot(places, {}), leader=None), {}, NOW).stops
    assert (stop.freed, stop.serving) == (places[:1], ())


def test_no_server_stops_that_could_not_return_to_its_disk():
    made = plan([server("c-0", "a"), server("c-1", "b")], {"c-0": {1}, "c-1": {1}}, cordoned="b")
    assert "b is cordoned" in made.rollout
    assert (made.stops, made.may_open) == ([], True)


def test_a_drain_gets_its_time_before_a_server_on_a_cordoned_node_restarts():
    def after(seconds, **labels):
        places = [server("c-0", "a", disk="network", **labels), server("m-0", "a", outdated=False)]
        seen = snapshot(places, {"c-0": {1}}, cordoned="a")
        made = make_plan(seen, make_plan(seen, {}, NOW).since, NOW + seconds)
        return len(made.stops), [each.name for each in made.offers[0].places], made.may_open

    assert after(1000) == after(1, **{MAY_STOP: "true"}) == (0, ["c-0", "m-0"], False)
    assert after(EVICTION_SECONDS, **{MAY_STOP: "true"})[0] == 1


def test_the_rollout_ends():
    made = plan(
        [server("m-0", "a", outdated=False), server("c-0", "a", outdated=False)], {"c-0": {1}}
    )
    assert (made.stops, made.rollout) == ([], "")
