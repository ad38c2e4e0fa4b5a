"""No server stops while Kubernetes would refuse its next Pod, and all go on afterwards."""

from dataclasses import replace

import pytest
from unit.operator.world import events
from unit.operator.world.kubernetes import SERVERS, is_ready, kind_of
from unit.operator.world.world import Setting, World

from curve_py.base import clock
from kube_operator.admission import pod_refused
from kube_operator.outage import explained


def rollout(world):
    world.kubernetes.upgrade(*SERVERS)
    yield 1


def drain(world):
    yield from events.reboot(world, min(world.kubernetes.machines))


def replacement(world):
    yield from events.surge(world, min(world.kubernetes.machines))


@pytest.mark.parametrize(
    ("plot", "setting"),
    [(rollout, Setting()), (drain, Setting()), (replacement, Setting(managed=True, network=True))],
)
def test_a_stop_waits_for_the_policy(plot, setting, monkeypatch):
    def serving():
        pods = world.kubernetes.pods()
        return {p["metadata"]["uid"] for p in pods if kind_of(p) in SERVERS and is_ready(p)}

    world = World(setting, 0)
    monkeypatch.setattr(clock, "source", world)
    world.begin()
    before = serving()
    assert not world.keeper.refused_pods()

    world.api.pod_refusal = "denied by the team's policy"
    world.run_pass()
    world.start(plot(world))
    until = world.now + 120
    world.run_until(lambda: world.now > until, "time passes")
    assert serving() == before
    assert "denied by the team's policy" in world.keeper.refused_pods()[0].message

    world.api.pod_refusal = ""
    world.settle()
    assert not serving() >= before
    assert not world.keeper.refused_pods()


def test_without_a_leader_one_finding_explains_a_missing_pod(monkeypatch):
    world = World(Setting(), 0)
    monkeypatch.setattr(clock, "source", world)
    world.begin()
    seen = world.keeper.seen
    gone = next(place for place in seen.places if place.is_metaserver)
    seen = replace(seen, leader=None, pods=[p for p in seen.pods if p.metadata.name != gone.name])

    def codes(*refused):
        findings = [pod_refused(name, "Denied.") for name in refused]
        return [each.code for each in explained(seen, findings, [], "curve")]

    assert codes() == ["server_pod_down"]
    assert codes(gone.set_name) == ["pod_refused"]
    assert codes("another") == ["pod_refused", "server_pod_down"]
