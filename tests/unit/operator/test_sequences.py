"""Seeded sequences of drains, rollouts, deaths and kills of the operator, in virtual time.

The operator never stops a second failure domain, and every sequence settles. To choose seeds:
OPERATOR_SEEDS="$(seq 100 200)" pytest tests/unit/operator/test_sequences.py
"""

import itertools
import os
import random

import pytest
from unit.operator.world import events
from unit.operator.world.world import World

from csi_driver.operator.servers import planner
from csi_driver.operator.servers.executor import Executor
from csi_driver.operator.servers.leader import Metaservers
from csi_driver.operator.servers.snapshot import Snapshot
from csi_driver.operator.servers.stores import Stores
from curve_py import clock

SEEDS = [int(each) for each in os.environ.get("OPERATOR_SEEDS", "").split()] or range(20)


def play(seed, monkeypatch):
    world = World(events.random_setting(random.Random(seed)), seed)
    print(world.setting)
    monkeypatch.setattr(clock, "source", world)
    world.begin()
    events.happen(world)
    world.settle()


@pytest.mark.parametrize("seed", SEEDS)
def test_a_sequence_settles_with_one_failure_domain_at_a_time(seed, monkeypatch):
    play(seed, monkeypatch)


def nothing(*_, **__):
    return None


def not_knowing_who_stops(self, holder, stopping, _):
    TAKE_TURN(self, holder, stopping, set())


TAKE_TURN = Metaservers.take_turn
MUTANTS = {
    "no wait for evictions": (planner, "EVICTION_SECONDS", 0, "a drain follows"),
    "no second look": (Executor, "_check_unchanged", nothing, "a second failure|a drain follows"),
    "no turn": (Metaservers, "take_turn", nothing, "a second failure domain"),
    "no word of leaving servers": (
        Metaservers,
        "take_turn",
        not_knowing_who_stops,
        "a second fail",
    ),
    "no guards": (Snapshot, "at_stake", [], "the only copy"),
    "no taking back": (Stores, "keep", nothing, "in vain"),
}


@pytest.mark.long
@pytest.mark.parametrize("name", MUTANTS)
def test_the_sequences_catch_a_deliberate_bug(name, monkeypatch):
    *patch, complaint = MUTANTS[name]
    monkeypatch.setattr(*patch)
    with pytest.raises(AssertionError, match=complaint):
        list(map(play, range(300), itertools.repeat(monkeypatch)))
