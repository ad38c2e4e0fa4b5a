"""A share stops only if all of its tasks do."""

from __future__ import annotations

import asyncio
import contextlib

import pytest

from csi_driver.share_server.parts import first_of


async def test_a_nested_task_that_swallows_cancellations_still_ends():
    ended = []

    async def stubborn():
        try:
            for _ in range(3):
                with contextlib.suppress(asyncio.CancelledError):
                    await asyncio.Future()
            await asyncio.Future()
        finally:
            ended.append(True)

    async def fail():
        await asyncio.sleep(0.01)
        raise OSError("the fault")

    with pytest.raises(OSError, match="the fault"):
        await asyncio.wait_for(first_of(first_of(stubborn()), fail()), 30)
    assert ended == [True]
