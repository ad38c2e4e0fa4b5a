"""Two operators never act at once, and a dead one holds its successor up only briefly."""

import contextlib
import random

import pytest
from lightkube import ApiError
from unit.operator.world.api import Api, Objects, refusal

from curve_py.base import clock
from curve_py.errors import ConflictError
from kube_operator.lease import LEASE_SECONDS, OperatorLease
from kube_operator.release import Release


class Time:
    now = 1000.0

    def monotonic(self):
        return self.now

    def time_ns(self):
        return self.now * 1e9

    def sleep(self, seconds):
        self.now += seconds


@pytest.fixture
def operator(monkeypatch):
    monkeypatch.setattr(clock, "source", Time())
    objects = Objects()
    objects.add("ConfigMap", {"metadata": {"name": "servers"}})
    return lambda pod, before=lambda: None: OperatorLease(
        Release(Api(objects, before), "storage", "curve", "", 0), "servers", pod
    )


def acts(lease):
    with contextlib.suppress(ConflictError):
        lease.check()
        return True
    return False


def test_a_rival_waits_while_the_holder_renews_and_follows_a_dead_one(operator):
    holder, rival = operator("a"), operator("b")
    for _ in range(3 * LEASE_SECONDS):
        clock.sleep(1)
        assert (holder.renew(), rival.renew(), acts(holder), acts(rival)) == (True, False) * 2
    with pytest.raises(ConflictError, match="held by a"):
        rival.check()
    clock.sleep(LEASE_SECONDS)
    assert (acts(holder), rival.renew(), acts(rival)) == (False, True, True)
    losses = []
    holder.keep(lambda: losses.append("a"))
    assert losses == ["a"]


def test_neither_a_restart_nor_an_orderly_successor_waits(operator):
    operator("a").renew()
    restarted, successor = operator("a"), operator("b")
    assert (restarted.renew(), successor.renew()) == (True, False)
    successor.release()
    assert not operator("c").renew()
    restarted.release()
    assert operator("c").renew()


@pytest.mark.parametrize("seed", range(20))
def test_slow_and_failing_calls_never_let_two_act(operator, seed):
    chance, leases, holders, calling = random.Random(seed), [], set(), []

    def others_go_on():
        for _ in range(chance.choice([0, 0, 0, 0, 1, 3, 40])):
            clock.sleep(0.5)
            acting = [number for number, each in enumerate(leases) if acts(each)]
            assert len(acting) <= 1
            holders.update(acting)
            renew_one()
        if chance.random() < 0.1:
            raise refusal(503, "away")

    def renew_one():
        if (lease := chance.choice(leases)) not in calling:
            calling.append(lease)
            with contextlib.suppress(ApiError):
                lease.renew()
            calling.remove(lease)

    leases += [operator(pod, others_go_on) for pod in "abc"]
    for _ in range(20):
        renew_one()
    assert len(holders) > 1
