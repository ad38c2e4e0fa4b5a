"""The virtual loop fails where it would otherwise hang, or depend on real time."""

import asyncio
import time

import pytest
from harness.virtual.simulation import run

from curve_py.base import clock


def test_threads_and_tasks_sleep_side_by_side_on_one_clock():
    async def story():
        began = clock.monotonic(), clock.now()
        await asyncio.gather(asyncio.sleep(3000), asyncio.to_thread(clock.sleep, 5000))
        return clock.monotonic() - began[0], clock.now() - began[1]

    assert run(story()) == pytest.approx((5000, 5000))
    assert clock.source is time


def test_a_deadlock_is_reported():
    with pytest.raises(AssertionError, match="deadlock"):
        run(asyncio.Event().wait())


def test_a_child_process_is_refused():
    with pytest.raises(AssertionError, match="real_time"):
        run(asyncio.create_subprocess_exec("true"))
