"""When a chunkserver reports that its scrub has missed the interval."""

import pytest
from harness.virtual.clock import EPOCH_SECONDS, advance_to

from chunkserver.scrub_deadline import ScrubDeadline

pytestmark = pytest.mark.virtual_time

WEEK = 7 * 24 * 3600
BEGAN = EPOCH_SECONDS


def delay(now, *, running=True, finished=0, up_since=0, **options):
    """The times are seconds after the beginning of the last pass."""
    advance_to(up_since)
    deadline = ScrubDeadline(options)
    advance_to(now)
    times = {"started_at_ms": 1000 * BEGAN, "finished_at_ms": 1000 * (BEGAN + finished)}
    return deadline.delay({"scrub": times | {"running": running}})


@pytest.mark.parametrize("running", [True, False])
def test_a_pass_is_overdue_after_the_interval_and_a_grace(running):
    assert delay(WEEK + 599, running=running) is None
    late = delay(WEEK + 600, running=running)
    assert (late.overdue_seconds, late.interval_seconds, late.running) == (600, WEEK, running)
    assert delay(4300, running=running, scrub_interval_s=3600).overdue_seconds == 700


def test_the_store_has_time_to_begin_after_a_start_and_after_a_late_pass():
    assert delay(2 * WEEK + 60, running=False, up_since=2 * WEEK) is None
    assert delay(2 * WEEK + 60, running=False, finished=2 * WEEK) is None


def test_a_store_without_a_schedule_or_with_a_pass_in_the_future_is_not_overdue():
    assert delay(2 * WEEK, scrub_bytes_per_second=0) is None
    assert delay(2 * WEEK, scrub_interval_s=0) is None
    assert delay(-WEEK, up_since=-2 * WEEK) is None
