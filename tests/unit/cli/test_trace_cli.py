"""What `curve volume trace` says about an incomplete measurement."""

import asyncio

import pytest

from curve_py.cli.main import main
from curve_py.client import Volumes
from curve_py.client.volumes.tracing import STAGES, StageTimes, VolumeTrace

pytestmark = pytest.mark.virtual_time


@pytest.mark.parametrize("whole", [7, 10])
async def test_writes_without_the_clients_part_are_counted(shell, monkeypatch, capsys, whole):
    found = VolumeTrace(10, whole, {}, {stage: StageTimes() for stage in STAGES}, ())
    monkeypatch.setattr(Volumes, "trace", lambda *_: found)  # the stand-in stores do no I/O
    assert await asyncio.to_thread(main, ["volume", "trace", "a"]) == 0
    printed = "".join(capsys.readouterr())
    assert "10 writes to a" in printed
    assert (f"Of {10 - whole} writes the client's part is not known" in printed) == (whole < 10)
