"""Which servers a drain may stop, and which nodes can take a server."""

from dataclasses import replace

import pytest
from lightkube.models.core_v1 import PodSpec, Taint, Toleration
from lightkube.resources.core_v1 import Node
from unit.operator.scenes import NOW, place, scene

from kube_operator.auto_stores import AutoSet, free_nodes
from kube_operator.node_life import NodeState, admits, state_of
from kube_operator.servers.planner import make_plan
from kube_operator.servers.snapshot import Leader


@pytest.mark.parametrize(
    ("stopped", "cordoned", "spare", "exempt"),
    [
        ("b1", "ab", "ab", "b1 b2"),  # the drain that has begun
        ("b1", "ab", "", "b1"),
        ("c1", "a", "", ""),
        ("c1 c2", "ac", "ac", "a1 a2 c1 c2"),  # after a rebuild
        ("", "ab", "ab", "a1 a2"),
        ("", "ab", "b", "b1 b2"),
        ("a2", "a", None, "a1 a2"),  # it had the only metaserver
        ("a2 b2", "a", None, "a2"),
        ("b2", "b", None, "b2"),  # the leader was lost for another reason
    ],
)
def test_a_drain_stops_one_node_that_can_be_spared(stopped, cordoned, spare, exempt):
    """Each node a, b and c has the servers 1 and 2. The leader can do without those in `spare`."""
    names = [node + number for node in "abc" for number in "12"]
    places = [place(name[0], name, runs=name not in stopped) for name in names]
    places[1].is_metaserver = spare is None
    seen = scene(places, **{node: NodeState(is_cordoned=node in cordoned) for node in "abc"})
    leader = None if spare is None else Leader([], [], [], [3])
    plan = make_plan(
        replace(seen, leader=leader, metaserver_count=1, replace_after_seconds=None), {}, NOW
    )
    granted = next((each.places for each in plan.offers if each.subject in spare), ())
    assert plan.evictable | {each.name for each in granted} == set(exempt.split())


@pytest.mark.parametrize(("per_node", "expected"), [(1, "d"), (2, "dd"), (3, "abcddd")])
def test_a_node_gets_the_stores_that_it_lacks(per_node, expected):
    nodes = {name: NodeState() for name in "abcd"}
    nodes["gpu"] = NodeState(taints=[Taint("NoSchedule", "gpu")])
    places = [place(node, node + number) for node in "abc" for number in "12"]
    assert free_nodes(AutoSet("auto", {}, per_node), PodSpec([]), nodes, places) == list(expected)


@pytest.mark.parametrize(
    ("asks", "fits"),
    [
        ({}, False),
        ({"tolerations": [{"operator": "Exists"}]}, True),
        ({"tolerations": [{"key": "role", "value": "disks"}]}, True),
        ({"tolerations": [{"key": "role", "value": "other"}]}, False),
        ({"tolerations": [{"operator": "Exists", "effect": "NoExecute"}]}, False),
        ({"tolerations": [{"operator": "Exists"}], "nodeSelector": {"zone": "b"}}, False),
    ],
)
def test_only_a_node_that_admits_the_pod_counts_as_free(asks, fits):
    node = {
        "metadata": {"labels": {"zone": "a"}},
        "spec": {"taints": [{"key": "role", "value": "disks", "effect": "NoSchedule"}]},
        "status": {"conditions": [{"type": "Ready", "status": "True"}]},
    }
    assert (
        admits(state_of(Node.from_dict(node)), PodSpec.from_dict({"containers": [], **asks}))
        == fits
    )


def test_a_node_under_pressure_gets_no_new_server_although_servers_tolerate_that():
    pod = PodSpec([], tolerations=[Toleration(operator="Exists")])
    assert admits(NodeState(taints=[Taint("NoSchedule", "gpu")]), pod)
    assert not admits(
        NodeState(taints=[Taint("NoSchedule", "node.kubernetes.io/pid-pressure")]), pod
    )
