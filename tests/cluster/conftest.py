"""A real cluster of separate processes for these tests; always stopped at the end."""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.cluster import RunningCluster, processes_of


@pytest.fixture(scope="session")
def cluster() -> Iterator[RunningCluster]:
    """Three metaservers and three chunkservers; every test leaves them running."""
    directory = Path(tempfile.mkdtemp(prefix="curve-test-"))
    running = RunningCluster(directory)
    try:
        running.up()
        yield running
    finally:
        running.run("down")
        for pid in processes_of(directory):  # none, unless `down` failed
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        shutil.rmtree(directory, ignore_errors=True)
