"""Whether a move catches up with its volume's writer, and when it slows that writer down."""

from __future__ import annotations

import pytest

from metaserver.features.pool_moves.pacing import Pacing, Round

MIB = 1 << 20
COPY_RATE = 100 * MIB


def catch_up(write_rate, overhead_seconds=0.1):
    """Returns the limit of each round, and the bytes that are left for the pause."""
    pacing, now, size_bytes, limits = Pacing(), 0.0, 10_000 * MIB, []
    while now >= pacing.rests_until:
        limits.append(pacing.bandwidth)
        busy_seconds = size_bytes / COPY_RATE
        seconds = overhead_seconds + busy_seconds
        now += seconds
        written_bytes = int(seconds * min(write_rate, pacing.bandwidth or write_rate))
        pacing.note(Round(size_bytes, seconds, busy_seconds, now))
        size_bytes = min(written_bytes, 10_000 * MIB)
        if pacing.is_short(now):
            return limits, size_bytes
    return [*limits, pacing.bandwidth], None


@pytest.mark.parametrize("write_rate", [0, MIB, COPY_RATE // 2])
def test_a_writer_with_which_the_rounds_shrink_is_never_slowed_down(write_rate):
    limits, left_bytes = catch_up(write_rate)
    assert not any(limits)
    assert left_bytes <= COPY_RATE // 2


@pytest.mark.parametrize("write_rate", [COPY_RATE * 9 // 10, COPY_RATE, 50 * COPY_RATE])
def test_a_faster_writer_gets_a_quarter_of_the_rate_of_the_copy(write_rate):
    limits, left_bytes = catch_up(write_rate)
    assert set(limits) == {0, COPY_RATE // 4}
    assert left_bytes <= COPY_RATE // 2


def test_a_slow_cluster_gets_a_pause_only_for_few_changes_and_keeps_most_of_its_writes():
    limits, left_bytes = catch_up(COPY_RATE, overhead_seconds=1)
    assert left_bytes <= COPY_RATE // 2
    assert set(limits) == {0, COPY_RATE // 4}


@pytest.mark.parametrize(
    ("seconds", "has_clients", "is_short"), [(1.5, True, True), (3, True, False), (3, False, True)]
)
def test_small_rounds_count_as_short_only_if_a_pause_would_be(seconds, has_clients, is_short):
    pacing = Pacing(has_clients=has_clients)
    for number in (1, 2):
        pacing.note(Round(4096, seconds, 0.01, number * seconds))
    assert pacing.is_short(2 * seconds) == is_short


def test_a_writer_is_left_alone_if_no_limit_helps():
    limits, left_bytes = catch_up(COPY_RATE, overhead_seconds=20)
    assert (left_bytes, limits[-1]) == (None, 0)


def test_a_short_round_counts_only_for_a_moment():
    pacing = Pacing()
    pacing.note(Round(0, 0.1, 0.0, ended_at=10.0))
    assert pacing.is_short(10.1)
    assert not pacing.is_short(11.0)
