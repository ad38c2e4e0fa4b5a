"""Which Pods leave a silent node. tests/nodes/test_failover.py has a real control plane."""

import pytest
from lightkube.resources.coordination_v1 import Lease
from lightkube.resources.core_v1 import Pod

from kube_operator.failover_rules import (
    OPT_OUT,
    Tenant,
    movable,
    node_obstacle,
    pod_obstacle,
    renewed_at,
)
from kube_operator.node_life import NodeState

FOR_EVER = {"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute"}
EVICTED = {"deletionTimestamp": "2027-01-01T00:00:00Z"}


def seconds(count):
    return FOR_EVER | {"tolerationSeconds": count}


@pytest.mark.parametrize(
    ("unknown", "ready", "is_heard", "renewals", "cause"),
    [
        ("a", "bc", False, {"a": 0, "b": 41, "c": 49}, ""),
        ("a", "bc", False, {}, ""),
        ("a", "bc", True, {}, "still run"),  # only its kubelet has stopped
        ("a", "bc", None, {}, "cannot tell"),
        ("", "abc", False, {}, "is serving"),  # only its agent has stopped
        ("a", "bc", False, {"a": 0, "b": 4, "c": 9}, "half"),  # the first to turn Unknown
        ("a", "bcd", False, {"a": 0, "b": 9, "c": 45, "d": 45}, "half"),
        ("a", "bcde", False, {"a": 0, "b": 9, "c": 45, "d": 45, "e": 45, "old": 0}, ""),
        ("ab", "cd", False, {}, "half"),
        ("", "b", False, {"a": 0, "b": 0}, ""),  # its Node is deleted
        ("", "bc", True, {}, "still run"),
        ("", "bc", None, {}, "cannot tell"),
        ("bc", "d", False, {}, "half"),
    ],
)
def test_pods_leave_only_a_dead_node_of_a_working_cluster(
    unknown, ready, is_heard, renewals, cause
):
    nodes = dict.fromkeys(unknown, NodeState("Unknown")) | dict.fromkeys(ready, NodeState())
    found = node_obstacle("a", nodes, is_heard, renewals, set(), 50)
    assert (cause in found) if cause else not found


def test_the_last_node_to_return_from_an_outage_is_not_dead():
    nodes = {"a": NodeState("Unknown"), "b": NodeState(), "c": NodeState()}
    renewals = {"a": 0, "b": 80, "c": 85}
    assert "half" in node_obstacle("a", nodes, False, renewals, {"a", "b", "c"}, 85)
    assert not node_obstacle("a", nodes, False, renewals, {"a", "deleted"}, 85)


def test_a_lease_is_dated_by_the_api_server_if_possible():
    lease = {"spec": {"renewTime": "1970-01-01T01:00:00.000000Z"}}
    writes = [{"time": "1970-01-01T00:00:07Z"}, {"time": "1970-01-01T00:00:02Z"}]
    assert renewed_at(Lease.from_dict(lease)) == 3600
    assert renewed_at(Lease.from_dict(lease | {"metadata": {"managedFields": writes}})) == 7


@pytest.mark.parametrize(
    ("owner", "metadata", "tolerations", "cause"),
    [
        ("StatefulSet", {}, [seconds(300)], ""),
        ("StatefulSet", {}, [seconds(0)], ""),
        ("StatefulSet", {}, [seconds(30)], "tolerationSeconds"),
        ("StatefulSet", {}, [seconds(300), seconds(3600)], "tolerationSeconds"),
        ("StatefulSet", {}, [seconds(300) | {"key": None}], "tolerationSeconds"),
        ("StatefulSet", EVICTED, [seconds(3600)], ""),
        ("StatefulSet", {}, [FOR_EVER | {"key": "gpu"}, FOR_EVER | {"effect": "NoSchedule"}], ""),
        ("ReplicaSet", {}, [{"operator": "Exists"}], "for ever"),
        ("ReplicaSet", EVICTED, [FOR_EVER], "for ever"),
        ("ReplicaSet", {"labels": {OPT_OUT: "false"}}, [], OPT_OUT),
        ("ReplicaSet", EVICTED | {"annotations": {OPT_OUT: "False"}}, [], OPT_OUT),
        ("DaemonSet", {}, [], "no controller"),
        ("", {}, [], "no controller"),
    ],
)
def test_only_a_pod_that_will_return_and_wants_to_is_released(owner, metadata, tolerations, cause):
    reference = {"apiVersion": "", "kind": owner, "name": "", "uid": "", "controller": True}
    metadata = metadata | {"ownerReferences": [reference] if owner else []}
    spec = {"containers": [], "tolerations": tolerations}
    found = pod_obstacle(Pod.from_dict({"metadata": metadata, "spec": spec}))
    assert (cause in found) if cause else not found


def test_a_pod_stays_with_those_that_share_its_volumes():
    others = [Tenant(Pod(), frozenset(volumes), "") for volumes in ("ab", "b", "c")]
    assert movable([Tenant(Pod(), frozenset("a"), "it has opted out"), *others]) == others[-1:]
