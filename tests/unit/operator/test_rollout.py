"""A running server is stopped only after all replicas have caught up, and never with a peer."""

import pytest

from csi_driver.operator.catch_up import CatchUp, NotCaughtUpError, View
from csi_driver.operator.release import ServerPod
from csi_driver.operator.rollout import next_to_restart


class Watched:
    """A CatchUp over a view and a clock that the test sets."""

    def __init__(self, view):
        self.view, self.now = view, 0.0
        self.catch_up = CatchUp(self.look, lambda: self.now)

    def look(self):
        if self.view is None:
            raise NotCaughtUpError("down")
        return self.view

    def is_caught_up_after(self, seconds):
        self.now += seconds
        try:
            self.catch_up.check()
        except NotCaughtUpError:
            return False
        return True


def chunkserver(name, node, zone="default", outdated=True, running=True):
    return ServerPod(name, "chunkserver", zone, node, "ip", running, outdated)


def metaserver(name, outdated=True):
    return ServerPod(name, "metaserver", is_running=True, is_outdated=outdated)


def chosen(pods, copysets, leader=""):
    watched = Watched(View(leader, copysets))
    watched.is_caught_up_after(0)
    watched.now += 60
    return [pod.name for pod in next_to_restart(pods, watched.catch_up)]


def test_a_replica_must_reach_the_mark_but_need_not_reach_a_moving_leader():
    watched = Watched(View(commit_indexes={1: [100, 100, 10]}))
    assert not watched.is_caught_up_after(0)
    watched.view = View(commit_indexes={1: [500, 500, 99]})
    assert not watched.is_caught_up_after(60)
    watched.view = View(commit_indexes={1: [900, 900, 100]})
    assert watched.is_caught_up_after(1)


def test_trouble_starts_the_wait_again():
    watched = Watched(View())
    assert not watched.is_caught_up_after(0)
    watched.view = None
    assert not watched.is_caught_up_after(60)
    watched.view = View()
    assert not watched.is_caught_up_after(1)
    assert not watched.is_caught_up_after(5)  # A dead chunkserver counts as up for that long.
    assert watched.is_caught_up_after(5)


def test_an_election_delays_a_restart_but_does_not_start_the_wait_again():
    watched = Watched(View(is_unsettled=True))
    assert not watched.is_caught_up_after(0)
    assert not watched.is_caught_up_after(60)
    watched.view = View()
    assert watched.is_caught_up_after(1)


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


def test_nothing_restarts_while_replicas_are_missing():
    with pytest.raises(NotCaughtUpError, match="down"):
        next_to_restart([chunkserver("a", "n0")], Watched(None).catch_up)


@pytest.mark.parametrize("running", [False, True])
def test_a_new_version_that_does_not_come_up_stops_the_rollout(running):
    pods = [chunkserver("new", "n0", outdated=False, running=running), chunkserver("old", "n1")]
    with pytest.raises(NotCaughtUpError, match="new"):
        chosen(pods, {"old": {1}})


def test_a_broken_pod_is_replaced_although_the_cluster_is_degraded():
    pods = [chunkserver("broken", "n0", running=False), chunkserver("good", "n1")]
    assert next_to_restart(pods, Watched(None).catch_up) == pods[:1]


def test_the_rollout_ends():
    assert chosen([metaserver("m", False), chunkserver("c", "n", outdated=False)], {"c": {1}}) == []


def test_no_server_restarts_while_a_chunkserver_is_in_maintenance():
    watched = Watched(View("", {"a": {1}, "b": {1}}, in_maintenance=["b"]))
    watched.is_caught_up_after(0)
    watched.now += 60
    with pytest.raises(NotCaughtUpError, match="b is in maintenance"):
        next_to_restart([chunkserver("a", "one"), chunkserver("b", "two")], watched.catch_up)
