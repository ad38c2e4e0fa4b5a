"""Upgrades, rollouts, drains and people take turns to stop the servers of a real cluster."""

from __future__ import annotations

import signal
from functools import partial

import pytest
from harness.cluster import RunningCluster
from harness.wait import TEST_SECONDS, eventually

from curve_py.client.chunkservers import stops
from curve_py.client.core.calls import run
from curve_py.errors import ConflictError, CurveTimeoutError
from curve_py.host import upgrading
from curve_py.parsing.addresses import split_address
from curve_py.proto import host_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.records.chunkservers import store_id_bytes
from kube_operator.servers.leader import DRAIN, ROLLOUT, Metaservers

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


def test_the_operator_has_one_turn_for_its_rollout_and_its_drains(site):
    operator = Metaservers(site.client, [site.server(f"metaserver-{n}") for n in (1, 2, 3)])
    seen = eventually(operator.look, holds=lambda leader: leader.is_informed)
    assert [seen.member(ordinal).grpc_address for ordinal in range(3)] == operator.addresses
    assert not operator.has_only_copy(seen, "another node")

    def take(holder, *names, leaving=()):
        operator.take_turn(holder, set(map(site.server, names)), set(map(site.server, leaving)))
        return True

    eventually(partial(take, ROLLOUT, ONE), retry_on=ConflictError)
    assert site.resting() == [ONE]
    with pytest.raises(ConflictError, match="is being stopped"):
        take(DRAIN, TWO, leaving=[ONE])
    eventually(partial(take, DRAIN, TWO, "metaserver-2"), retry_on=ConflictError)
    assert site.resting() == []
    with pytest.raises(ConflictError, match=DRAIN):
        site.ask("a person", THREE)
    eventually(partial(take, ROLLOUT, THREE), retry_on=ConflictError)
    eventually(partial(take, DRAIN), retry_on=ConflictError)  # any one server may stop
    assert site.resting() == []
    eventually(lambda: operator.check_caught_up() is None, retry_on=ConflictError)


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
