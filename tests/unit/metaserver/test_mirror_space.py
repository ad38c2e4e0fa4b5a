"""Which snapshots a mirror gives up, and when it must keep them."""

import pytest

from metaserver.features.mirrors.records import Mirror, MirrorRole, Round, RoundPart
from metaserver.features.mirrors.space import Relief, next_suspects, relief
from metaserver.features.snapshots.records import Schedule


def mirror_of(role, rounds, current=""):
    def cut(round_id):
        return Round(round_id, 0, parts=(RoundPart("key", 1),))

    line = {"rounds": tuple(map(cut, rounds)), "current": cut(current) if current else None}
    return Mirror("m", "", "", 1, MirrorRole(role), Schedule("m", 60, 1), "", 0, 0, **line)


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
    assert relief(mirror_of(role, rounds), fill, fill_at_cut, is_stalled=is_stalled) == wanted


@pytest.mark.parametrize(
    ("role", "current", "suspects", "is_stalled", "wanted"),
    [
        ("primary", "", "c", True, Relief(("c",))),
        ("primary", "d", "c", True, Relief(("c", "d"))),
        ("primary", "", "c", False, Relief(cuts_early=True)),
        ("primary", "d", "c", False, Relief()),  # the end of that round frees the space
        ("primary", "", "b", False, Relief()),  # its round began in the full store
        ("primary", "", "b", True, Relief()),
        ("demoting", "", "c", True, Relief()),
        ("standby", "", "c", True, Relief()),
    ],
)
def test_relief_of_a_store_that_has_filled_unseen(role, current, suspects, is_stalled, wanted):
    mirror = mirror_of(role, "c", current)
    assert relief(mirror, 0.93, 0.93, is_stalled=is_stalled, suspects=set(suspects)) == wanted


def test_a_round_in_a_full_store_is_a_suspect_only_after_the_store_has_had_room():
    known = None
    for rounds, fill, is_full, wanted in (
        ("a", 0.92, False, None),
        ("a", 0.93, True, ("a",)),
        ("b", 0.93, False, ("a",)),
        ("b", 0.93, True, ("a",)),
        ("b", 0.8, False, None),
        ("b", 0.93, True, ("b",)),
    ):
        known = next_suspects(mirror_of("primary", rounds), known, fill, is_full=is_full)
        assert known == wanted
