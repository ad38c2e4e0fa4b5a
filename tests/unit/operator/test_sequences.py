"""Seeded sequences of drains, rollouts, deaths and kills of the operator, in virtual time.

The operator never stops a second failure domain, and every sequence settles. To choose seeds:
OPERATOR_SEEDS="$(seq 100 200)" pytest tests/unit/operator/test_sequences.py
"""

import os
import random

import pytest
from unit.operator.world import events
from unit.operator.world.world import Setting, World

from curve_py.base import clock
from kube_operator.servers import drains, stores
from kube_operator.servers.executor import Executor
from kube_operator.servers.leader import Metaservers
from kube_operator.servers.progress import Move
from kube_operator.servers.snapshot import Snapshot

SEEDS = [int(each) for each in os.environ.get("OPERATOR_SEEDS", "").split()] or [
    *range(20),
    97,
    106,
    131,
    674,
    873,
]
# Races that few random sequences reach.
RACES = {
    events.drain_during_a_turn: Setting(network=True),
    events.two_drains: Setting(nodes=4),
    events.death_in_mid_drain: Setting(),
}


def play(plot, seeds, monkeypatch):
    for seed in seeds:
        world = World(RACES.get(plot) or events.random_setting(random.Random(seed)), seed)
        print(seed, world.setting)
        monkeypatch.setattr(clock, "source", world)
        world.begin()
        world.start(plot(world))
        world.settle()


@pytest.mark.parametrize(
    "seed", [pytest.param(n, marks=pytest.mark.long) if 5 <= n < 20 else n for n in SEEDS]
)
def test_a_sequence_settles_with_one_failure_domain_at_a_time(seed, monkeypatch):
    play(events.anything, [seed], monkeypatch)


@pytest.mark.parametrize("race", RACES)
def test_so_does_a_race(race, monkeypatch):
    play(race, SEEDS[:5], monkeypatch)


def nothing(*_):
    return None


def without_the_leaving(self, holder, stopping, _, take_turn=Metaservers.take_turn):
    take_turn(self, holder, stopping, set())


@pytest.mark.long
@pytest.mark.parametrize(
    ("bug", "plot", "complaint"),
    [
        ((drains, "EVICTION_SECONDS", 0), events.drain_during_a_turn, "a drain follows"),
        ((Metaservers, "take_turn", nothing), events.anything, "a second failure domain"),
        ((Snapshot, "at_stake", []), events.anything, "the only copy"),
        ((stores, "take_back", lambda *_: Move()), events.anything, "in vain"),
        ((Executor, "_check_unchanged", nothing), events.drain_during_a_turn, "a drain follows"),
        ((Metaservers, "take_turn", without_the_leaving), events.two_drains, "a second failure"),
        ((drains, "bring_back", lambda *_: []), events.death_in_mid_drain, "in vain"),
    ],
)
def test_the_sequences_catch_a_deliberate_bug(bug, plot, complaint, monkeypatch):
    monkeypatch.setattr(*bug)
    with pytest.raises(AssertionError, match=complaint):
        play(plot, range(100), monkeypatch)
