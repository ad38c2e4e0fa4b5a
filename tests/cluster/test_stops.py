"""Upgrades, rollouts, drains and people take turns to stop the servers of a real cluster."""

from __future__ import annotations

import signal
from functools import partial

import pytest
from harness.cluster import RunningCluster
from harness.wait import TEST_SECONDS, eventually
from lightkube.resources.core_v1 import Pod

from csi_driver.operator import catch_up, drains, rollout
from csi_driver.operator.places import Place
from csi_driver.operator.release import Release, ServerPod
from curve_py.client.chunkservers import stops
from curve_py.client.core.calls import run
from curve_py.errors import ConflictError, CurveTimeoutError
from curve_py.host import upgrading
from curve_py.proto import host_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.records.chunkservers import store_id_bytes
from curve_py.volume_map import split_address

ONE, TWO, THREE = STORES = [f"chunkserver-{number}" for number in (1, 2, 3)]


class Site(RunningCluster):
    def store(self, name):
        return self.chunkserver(self.client, name)

    def server(self, name):
        addresses = {each.name: each.grpc_address for each in self.description.metaservers}
        return addresses.get(name) or store_id_bytes(self.store(name).store_id)

    def ask(self, holder, *names, need=pb.STOP_NEED_ALL, **options):
        stopping = set(map(self.server, names))
        run(self.client.client, stops.request_stop(need, stopping, holder=holder, **options))

    def take(self, holder, *names, **options):
        self.ask(holder, *names, patience_seconds=TEST_SECONDS, **options)

    def end(self, holder):
        run(self.client.client, stops.end_turn(holder))

    def maintain(self, name):
        return self.client.begin_maintenance([self.store(name).store_id], wait=False)

    def resting(self):
        return [name for name in STORES if self.store(name).maintenance_until_ms]


class Services:
    """Stands in for systemd: one host with all stores and the first metaserver."""

    def __init__(self, site, *outdated):
        self._site, self._names = site, outdated
        self.restarts = {}  # by service: the stores that were in maintenance at that moment
        self.interrupts = ""

    def report(self, restart=""):
        if restart:
            self.restarts[restart] = self._site.resting()
            self._site.crash("metaserver-1" if restart == "metaserver" else restart)
            self._site.start()
            if restart == self.interrupts:
                raise InterruptedError
        found = [
            {"name": n, "outdated": n not in self.restarts, "ready": True} for n in self._names
        ]
        return host_pb2.HostReport(services=found)


class Kubernetes:
    """Stands in for the API. The servers with one number are on the node of that name."""

    def __init__(self, names):
        self.budget, self.labels = 0, {name: {} for name in names}

    def get(self, kind, *_, **__):
        return kind.from_dict({"spec": {"maxUnavailable": self.budget}})

    def patch(self, kind, name, patch, **_):
        if kind is Pod:
            self.labels[name] = {k: v for k, v in patch["metadata"]["labels"].items() if v}
        else:
            self.budget = patch["spec"]["maxUnavailable"]

    def places(self, stopped):
        container = {"name": "", "image": "", "imageID": "", "ready": True, "restartCount": 0}
        for name, labels in self.labels.items():
            status = {
                "containerStatuses": [container | {"started": name not in stopped}],
                "conditions": [{"type": "Ready", "status": "True"}],
            }
            pod = Pod.from_dict({"metadata": {"labels": labels}, "status": status})
            yield Place(name, name not in STORES, name[-1], None, pod)


@pytest.fixture(scope="module")
def site(module_directory):
    running = Site(module_directory("stops"), "64MiB", copysets=4)
    try:
        running.start()
        with running.connect() as running.client:
            eventually(lambda: "guards" in running.client.status().features_enabled)
            yield running
    finally:
        running.remove()


@pytest.fixture
def upgrade(site, monkeypatch):
    def ports(number):
        return {"data_listen": split_address(site.store(STORES[number - 1]).data_address)[1]}

    ip, port = split_address(site.server("metaserver-1"))
    monkeypatch.setattr(upgrading, "chunkserver_ports", ports)
    monkeypatch.setattr(upgrading, "METASERVER_PORTS", {"grpc_listen": port})
    monkeypatch.setattr(upgrading, "_GATHER_SECONDS", 0)
    return lambda services, seconds=TEST_SECONDS: upgrading.Upgrade(
        site.client, services, site.store(ONE).server, ip, seconds, print
    ).run()


def test_an_upgrade_respects_a_maintenance_and_resumes_after_an_interruption(site, upgrade):
    eventually(partial(site.maintain, THREE), retry_on=ConflictError)
    for services in (Services(site, "metaserver"), Services(site, ONE)):
        with pytest.raises(CurveTimeoutError, match="is in maintenance"):
            upgrade(services, seconds=0)
        assert (services.restarts, site.resting()) == ({}, [THREE])
    site.client.end_maintenance([site.store(THREE).store_id])

    services = Services(site, ONE)
    services.interrupts = ONE
    with pytest.raises(InterruptedError):
        upgrade(services)
    assert not upgrade(services).left
    assert (services.restarts, site.resting()) == ({ONE: [ONE]}, [])


@pytest.mark.long
def test_an_upgrade_begins_with_the_store_that_holds_the_others_up(site, upgrade):
    services = Services(site, ONE, TWO)
    site.signal(TWO, signal.SIGSTOP)
    upgrade(services)
    assert list(services.restarts) == [TWO, ONE]


def test_a_person_takes_a_maintenance_over_and_keeps_it(site):
    site.take("first", ONE, hand_over=True)
    assert (site.resting(), site.store(ONE).leader_count) == ([ONE], 0)
    [taken] = site.maintain(ONE)
    site.end("first")
    site.take("second", ONE, hand_over=True)
    site.end("second")
    assert site.store(ONE).maintenance_until_ms == taken.maintenance_until_ms
    site.client.end_maintenance([taken.store_id])


def test_a_rollout_and_a_drain_exclude_each_other(site, monkeypatch):
    client = site.client.client
    view = eventually(lambda: catch_up.look(client), retry_on=ConflictError)
    named = {site.server(name): name for name in site.names}  # here all have one host name
    assert view.pods.keys() == named.keys()
    view.pods, view.up = named, set(STORES)
    monkeypatch.setattr(rollout, "look", lambda _: view)
    outdated = partial(ServerPod, component="chunkserver", is_running=True, is_outdated=True)
    pods = [outdated(name, node=name[-1]) for name in STORES]
    roll = partial(rollout.next_to_restart, pods, client)
    monkeypatch.setattr(drains, "look", lambda _: view)
    api = Kubernetes(site.names)
    keeper = drains.Drains(Release(api, "", "", "", 0), "budget")

    def drain(*stopped):
        """Node 2 is cordoned. Returns the budget, and the running Pods that are exempt."""
        keeper.update(client, api.places(stopped), {"2"})
        exempt = {name for name, labels in api.labels.items() if labels}
        return api.budget, exempt - {*stopped}

    eventually(drain, holds=lambda found: found == (1, set()))
    assert drain("metaserver-3") == (0, set())  # that Pod is being deleted, and still answers
    eventually(lambda: drain("metaserver-2") == (0, {TWO}))
    with pytest.raises(ConflictError, match=catch_up.DRAIN):
        roll()
    eventually(drain, holds=lambda found: found == (1, set()))
    [chosen] = eventually(roll, retry_on=ConflictError)
    way = rollout.RightOfWay()
    way.give([chosen], {"another node"}, client)
    way.wait()
    assert drain() == (0, set())

    for step in (partial(way.give, [chosen], {chosen.node}, client), way.wait):
        with pytest.raises(ConflictError, match="A drain may evict"):
            step()
    eventually(drain, holds=lambda found: found == (1, set()))
    eventually(roll, retry_on=ConflictError)
    way.give([chosen], {chosen.node}, client)  # no drain has come
    assert drain() == (0, set())
    site.end(catch_up.ROLLOUT)


def test_a_turn_outlasts_its_leader_and_bars_all_others(site):
    leader = site.metaserver_leader()
    site.take("first", leader, ONE)
    site.stop(leader)
    site.start()
    site.end("second")
    with pytest.raises(ConflictError, match="turn of first"):
        site.ask("second", "metaserver-2")
    with pytest.raises(ConflictError, match="is being stopped"):
        site.maintain(TWO)
    site.end("first")


def test_a_server_that_died_a_moment_ago_does_not_count(site):
    site.start()
    site.take("", ONE)
    site.crash(TWO)
    with pytest.raises(ConflictError, match=f"{site.store(TWO).data_address} .* is down"):
        site.ask("", ONE, need=pb.STOP_NEED_MAJORITY)
