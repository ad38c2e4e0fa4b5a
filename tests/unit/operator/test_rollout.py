"""The order of a rollout. tests/cluster/test_stops.py tests its turns."""

import pytest

from csi_driver.operator.catch_up import View
from csi_driver.operator.release import ServerPod
from csi_driver.operator.rollout import choose, next_to_restart
from curve_py.errors import ConflictError


def chunkserver(name, node, zone="default", outdated=True, running=True):
    return ServerPod(name, "chunkserver", zone, node, "ip", running, outdated)


def metaserver(name, outdated=True):
    return ServerPod(name, "metaserver", is_running=True, is_outdated=outdated)


def chosen(pods, copysets, leader="", straggling=()):
    view = View(leader, up=set(copysets))
    return [pod.name for pod in choose(pods, view, copysets, straggling)]


def test_metaservers_go_first_one_at_a_time_and_their_leader_last():
    pods = [metaserver("m0"), metaserver("m1"), metaserver("m2"), chunkserver("c0", "n0")]
    assert chosen(pods, {"c0": {1}}, leader="m0") == ["m1"]


def test_the_disks_of_one_node_restart_together():
    pods = [chunkserver("a", "n0"), chunkserver("b", "n1"), chunkserver("c", "n0")]
    assert chosen(pods, {"a": {1}, "b": {3}, "c": {2}}) == ["a", "c"]


def test_one_zone_restarts_at_a_time():
    pods = [chunkserver(zone + node, zone + node, zone) for zone in "ab" for node in "01"]
    assert chosen(pods, {"a0": {1}, "a1": {2}, "b0": {3}, "b1": {4}}) == ["a0", "a1"]


def test_two_replicas_in_one_failure_domain_do_not_stop_together():
    pods = [chunkserver("a", "n0"), chunkserver("b", "n0")]
    assert chosen(pods, {"a": {1, 2}, "b": {2, 3}}) == ["a"]


def test_a_straggler_goes_first():
    pods = [chunkserver("a", "n0"), chunkserver("b", "n1")]
    assert chosen(pods, {"a": {1}, "b": {1}}, straggling="b") == ["b"]


def test_a_new_version_that_does_not_come_up_stops_the_rollout():
    old = chunkserver("old", "n1")
    with pytest.raises(ConflictError, match="new is not running"):
        next_to_restart([chunkserver("new", "n0", outdated=False, running=False), old], None)
    with pytest.raises(ConflictError, match="new is not up"):
        chosen([chunkserver("new", "n0", outdated=False), old], {"old": {1}})


def test_a_broken_pod_is_replaced_although_the_cluster_is_degraded():
    pods = [chunkserver("broken", "n0", running=False), chunkserver("good", "n1")]
    assert next_to_restart(pods, None) == pods[:1]


def test_the_rollout_ends():
    assert chosen([metaserver("m", False), chunkserver("c", "n", outdated=False)], {"c": {1}}) == []
