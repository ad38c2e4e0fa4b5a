"""No server stops while Kubernetes would refuse its next Pod, and all go on afterwards."""

import pytest
from unit.operator.world import events
from unit.operator.world.kubernetes import SERVERS, is_ready, kind_of
from unit.operator.world.world import Setting, World

from curve_py.base import clock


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
