"""A pool's settings as people write them."""

from __future__ import annotations

import pytest

from curve_py.errors import InvalidError
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.pool_settings import pool_settings


@pytest.mark.parametrize("given", [1.15, "1.15", " 1.15X", "115%", "115 %"])
def test_overcommitment_is_a_factor_or_a_percentage(given):
    assert pool_settings(overcommit=given) == pb.PoolSettings(overcommit_percent=115)


@pytest.mark.parametrize("none", ["none", "None", "", "0", 0])
def test_a_setting_that_is_removed_is_present_and_zero(none):
    fields = pool_settings(none, none, none, none).ListFields()
    assert [value for _, value in fields] == ["", 0, 0, 0]


@pytest.mark.parametrize(
    ("name", "values"),
    [
        ("disk_class", ["a b", "-a", "x" * 33, "é"]),
        ("quota", ["100", -1, "much", "99EiB"]),
        ("overcommit", [0.001, -1, float("nan"), float("inf"), "1,5", 10001, True]),
        ("trash_time", ["7", -1, "soon"]),
    ],
)
def test_bad_values_are_refused(name, values):
    for value in values:
        with pytest.raises(InvalidError):
            pool_settings(**{name: value})
