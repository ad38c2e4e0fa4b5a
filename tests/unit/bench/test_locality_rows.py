"""The locality benchmark treats both of its sides alike."""

import pytest

from curve_py.bench.suites import IoPath
from curve_py.errors import InvalidError

from bench.features.locality.rows import measure
from bench.features.locality.runs import Runs
from bench.features.locality.traffic import WEIGHTS, client_zones

RUNS = Runs(3, 1, IoPath.NBD)


@pytest.mark.parametrize("leaders", [[0] * 30, [0, 1, 2] * 10, [2, 2, 1] * 10])
def test_a_third_of_the_load_begins_beside_its_leader(leaders):
    places = zip(WEIGHTS, leaders, client_zones(leaders), strict=True)
    near = sum(weight for weight, leader, client in places if leader == client)
    assert near / sum(WEIGHTS) == pytest.approx(1 / 3, abs=0.01)


def test_the_sides_take_turns_to_go_first():
    turns = iter(range(1, 7))
    samples = RUNS.alternate(lambda is_on: next(turns) * (1 if is_on else -1))
    assert samples == ([1, 4, 5], [-2, -3, -6])


def test_an_unknown_row_is_refused_before_any_other_runs():
    with pytest.raises(InvalidError, match=r"no row 'bytes'.*write, read, traffic"):
        measure(None, ["write", "bytes"], RUNS, 0.001)
