"""A program that has crashed gets its volume back, and a second copy of a running one does not."""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys

import pytest

from curve_py.client import AsyncCluster
from curve_py.errors import ConflictError

# Without its watch, the program looks to the metaservers like one that is stopped or cut off.
PROGRAM = """
import sys
from curve_py.client import Cluster
volume = Cluster.connect(sys.argv[1]).volumes().open("restarted")
volume._watcher.close()
print("open", flush=True)
input()
"""


@contextlib.contextmanager
def running(cluster):
    command = [sys.executable, "-c", PROGRAM, cluster.directory]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with subprocess.Popen(command, text=True, **pipes) as process:
        try:
            yield process.stdout
        finally:
            process.kill()


def test_a_script_replaces_its_dead_process_and_no_silent_one(cluster):
    cluster.curve("volume", "create", "restarted", "16MiB")
    with running(cluster) as first, contextlib.ExitStack() as stack:
        assert first.readline() == "open\n"
        assert "ConflictError" in stack.enter_context(running(cluster)).read()
    with running(cluster) as again:
        assert again.readline() == "open\n"
    cluster.curve("volume", "delete", "restarted", "--force")


async def test_a_process_takes_nothing_from_itself_but_what_it_has_left(cluster, monkeypatch):
    cluster.curve("volume", "create", "twice", "16MiB")
    with cluster.connect() as client:
        first = client.volumes().open("twice")
        async with AsyncCluster(client.metaservers, client.credential) as other:
            with pytest.raises(ConflictError, match=f"pid {os.getpid()}"):
                await other.volumes().open("twice")
            first.write(0, b"1" * 4096)
            monkeypatch.setattr(first, "_detach", lambda: None)  # as when no metaserver answers
            first.close()
            async with await other.volumes().open("twice") as second:
                assert await second.read(0, 4096) == b"1" * 4096
        client.volumes().delete("twice")
