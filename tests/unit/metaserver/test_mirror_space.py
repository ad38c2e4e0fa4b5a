"""Which snapshots a mirror gives up, and when it must keep them."""

import pytest

from metaserver.features.mirrors.records import Mirror, MirrorRole, Round, RoundPart
from metaserver.features.mirrors.space import Relief, relief
from metaserver.features.snapshots.records import Schedule


@pytest.mark.parametrize(
    ("role", "rounds", "fill_at_cut", "fill", "is_stalled", "wanted"),
    [
        ("primary", "abc", 0.1, 0.4, True, Relief()),
        ("primary", "abc", 0.6, 0.6, False, Relief(("b",))),
        ("primary", "abc", 0.8, 0.8, False, Relief(("a", "b"))),
        ("primary", "c", 0.5, 0.8, False, Relief(cuts_early=True)),
        ("primary", "c", 0.5, 0.8, True, Relief()),
        ("primary", "c", 0.5, 0.95, True, Relief(("c",))),
        ("primary", "c", 0.94, 0.95, True, Relief()),
        ("primary", "c", 1.0, 1.0, False, Relief()),
        ("demoting", "c", 0.5, 1.0, True, Relief()),
        ("standby", "c", 0.5, 1.0, True, Relief()),
    ],
)
def test_relief(role, rounds, fill_at_cut, fill, is_stalled, wanted):
    line = tuple(Round(each, 0, parts=(RoundPart("key", 1),)) for each in rounds)
    mirror = Mirror("m", "", "", 1, MirrorRole(role), Schedule("m", 60, 1), "", 0, 0, rounds=line)
    assert relief(mirror, fill, fill_at_cut, is_stalled=is_stalled) == wanted
