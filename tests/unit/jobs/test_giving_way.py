"""When the copy of a moving volume rests."""

from __future__ import annotations

import itertools
from types import SimpleNamespace

import pytest

from curve_py.programs.worker import giving_way
from curve_py.programs.worker.giving_way import Pace, Resting


def answers(*costs):
    resting = Resting()
    return [resting.allows(at, cost, is_round=True) for at, cost in enumerate(costs, 1)]


def test_rounds_rest_until_one_has_not_halved():
    assert answers(100, 50, 20) == [True, True, True]
    assert answers(100, 51, 1) == [True, False, False]


def test_a_resumed_round_keeps_its_answer_and_snapshots_always_rest():
    resting = Resting()
    assert resting.allows(1, 100, is_round=True)
    assert resting.allows(1, 90, is_round=True)
    assert resting.allows(2, 1000, is_round=False)
    assert resting.allows(3, 50, is_round=True)


@pytest.mark.parametrize(("load", "factor"), [(0, 0), (0.01, 0), (0.125, 7), (0.25, 14), (32, 14)])
def test_the_rests_grow_with_the_load(monkeypatch, load, factor):
    now = 0.0
    monkeypatch.setattr(giving_way, "time", SimpleNamespace(monotonic=lambda: now))
    pace, pieces, copied = Pace(load), itertools.repeat(0.01, 10_000), 0
    while burst := pace.burst(pieces):
        for seconds in burst:
            now, copied = now + seconds, copied + 1
        now += pace.end_burst()
    assert copied == 10_000
    assert pace.busy_seconds == pytest.approx(100)
    assert now == pytest.approx(100 * (1 + factor), rel=0.01)
