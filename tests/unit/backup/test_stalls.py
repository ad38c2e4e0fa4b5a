"""Jobs that hang give their turns to others, but only so many for one cause."""

from contextlib import ExitStack

import pytest

from curve_py.backup.parallel import Throttle
from curve_py.errors import BusyError
from curve_py.transfers.jobs import stalls
from curve_py.transfers.jobs.stalls import Turns, Watch


def test_stalled_jobs_hold_no_turn_and_bar_only_their_like(monkeypatch):
    monkeypatch.setattr(stalls, "STALL_SECONDS", -1)
    turns, throttle = Turns(1), Throttle()
    with ExitStack() as stack:
        for _ in range(stalls._STALLED_MAX):
            stack.enter_context(turns.take(watch := Watch(), ["a load"], throttle))
            stack.enter_context(watch.waiting_for("a load"))
        with pytest.raises(BusyError, match="waits for a load"):
            stack.enter_context(turns.take(Watch(), ["a load"], throttle))
        stack.enter_context(turns.take(Watch(), ["another"], throttle))
    assert not watch.stalled_on()
