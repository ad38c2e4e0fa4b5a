"""The harness's wait: what it returns, what it retries, and what it reports."""

import asyncio
import os

import pytest
from harness.cluster import RunningCluster
from harness.wait import WaitTimeoutError, eventually, eventually_async


def test_the_first_accepted_value_is_returned():
    assert eventually(iter([0, "", 7, 8]).__next__) == 7
    assert eventually(iter([2, 1, 0]).__next__, holds=lambda count: count == 0) == 0


def test_only_the_named_errors_are_retried():
    with pytest.raises(WaitTimeoutError, match="last value: ZeroDivisionError: division by zero"):
        eventually(lambda: 1 / 0, seconds=0, retry_on=ZeroDivisionError)
    with pytest.raises(ZeroDivisionError):
        eventually(lambda: 1 / 0, retry_on=OSError)


def test_a_timeout_reports_the_last_value_and_the_logs_of_running_clusters(tmp_path):
    clusters = [RunningCluster(tmp_path / name) for name in ("running", "stopped")]
    for each in clusters:
        each.local.directory.make()
        each.local.directory.log_file("metaserver-1").write_text(f"is {each.directory.name}\n")
    clusters[0].local.processes.record("metaserver-1", os.getpid())
    with pytest.raises(WaitTimeoutError) as raised:
        eventually(lambda: [3], "two", holds=lambda x: x == [2], seconds=0, explain=lambda: "why")
    lines = str(raised.value).splitlines()
    assert lines[:3] == ["gave up after 0 s: two", "last value: [3]", "why"]
    assert "is running" in lines
    assert "is stopped" not in lines


async def test_the_twin_takes_plain_and_awaitable_values():
    assert await eventually_async(iter([0, 7]).__next__) == 7
    assert await eventually_async(lambda: asyncio.sleep(0, 8)) == 8


async def test_the_twin_ends_a_call_that_hangs():
    with pytest.raises(WaitTimeoutError, match="the first call did not return"):
        await eventually_async(asyncio.Event().wait, seconds=0.01)


async def test_the_twin_passes_on_the_timeout_of_a_call():
    with pytest.raises(TimeoutError):
        await eventually_async(lambda: asyncio.wait_for(asyncio.Event().wait(), 0))
