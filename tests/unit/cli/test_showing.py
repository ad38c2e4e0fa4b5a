"""What the verbs `show` print for people."""

from __future__ import annotations

import pytest

from curve_py.cli.output import Output
from curve_py.cli.showing import show_record


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        (0, "quota none overcommit none trash time none trash 0 B"),
        (120, "quota 120 B overcommit 120 % trash time 2m trash 120 B"),
    ],
)
def test_an_unset_limit_is_none_and_an_empty_amount_is_zero(capsys, value, expected):
    names = ("quota_bytes", "overcommit_percent", "trash_seconds", "trash_bytes")
    show_record(Output(False), "pool", dict.fromkeys(names, value))
    assert capsys.readouterr().out.split() == expected.split()
