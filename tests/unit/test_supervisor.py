"""No background loop ends silently: the supervisor works, and the product starts none beside it."""

from __future__ import annotations

import asyncio
import contextlib
import re
import threading
from collections import Counter
from pathlib import Path

import pytest

from curve_py.base import supervisor
from curve_py.errors import UnavailableError

ROOT = Path(__file__).parents[2]
PACKAGES = ("chunkserver", "csi_driver", "kube_operator", "curve_py", "metaserver", "node_agent")
# A TaskGroup raises the failures of its tasks, so its `create_task` does not count.
BARE = re.compile(r"(asyncio|loop|loop\(\))\.(create_task|ensure_future)\(|\bThread\(")
# The tasks and threads that need no supervisor, counted by file.
AWAITED = {  # their result or failure reaches a caller, is logged, or stops the process
    "chunkserver/main.py": 1,
    "csi_driver/mounter/process.py": 1,
    "csi_driver/server.py": 1,
    "csi_driver/share_server/helper/ganesha.py": 1,
    "csi_driver/share_server/share.py": 1,
    "curve_py/cli/store/dump_wal.py": 1,
    "curve_py/client/clones/local_load.py": 1,
    "curve_py/client/core/async_volume.py": 1,
    "curve_py/client/core/map_watch.py": 1,
    "curve_py/programs/exporter/exporter.py": 1,
    "curve_py/backup/reading.py": 1,
    "curve_py/transfers/jobs/job.py": 1,
    "curve_py/service/disk_watch.py": 1,
    "curve_py/transfers/sources/qemu.py": 1,
    "curve_py/programs/worker/child.py": 1,
    "metaserver/features/access/revoking.py": 1,
    "metaserver/features/clones/flattening.py": 1,
    "metaserver/features/pools/duties.py": 1,
    "metaserver/features/snapshots/copying.py": 1,
    "metaserver/features/space/rpc.py": 1,
    "metaserver/service/passes.py": 1,
    "node_agent/devices.py": 2,
    "node_agent/removal.py": 1,
}
BRIEF = {  # one step, one connection, or a wait for one event
    "kube_operator/declarations.py": 2,
    "kube_operator/founder.py": 1,
    "curve_py/parsing/addresses.py": 1,
    "curve_py/cli/completion.py": 1,
    "curve_py/client/core/async_connection.py": 1,
    "curve_py/programs/exporter/stand_in.py": 1,
    "curve_py/linux/programs.py": 1,
    "curve_py/service/acceptor.py": 1,
    "curve_py/service/channel.py": 1,
    "curve_py/service/native_events.py": 1,
    "curve_py/service/relay.py": 1,
    "curve_py/service/reopening.py": 1,
    "curve_py/programs/worker/main.py": 1,
    "metaserver/adapters/chunkserver_gateway.py": 1,
    "metaserver/adapters/free_space.py": 1,
}


def test_the_product_starts_no_loop_beside_the_supervisor():
    found = Counter(
        str(path.relative_to(ROOT))
        for package in PACKAGES
        for path in (ROOT / package).rglob("*.py")
        if "bench" not in path.parts and path.name != "supervisor.py"
        for _ in BARE.finditer(path.read_text())
    )
    bare = found - Counter(AWAITED) - Counter(BRIEF)
    assert not bare, (
        "use `keep`, `keep_in_thread`, `start` or `first_of` of curve_py.base.supervisor"
    )


@pytest.fixture(autouse=True)
def short_pauses(monkeypatch):
    monkeypatch.setattr(supervisor, "_RESTART_SECONDS", 0.001)


async def test_a_loop_is_restarted_until_it_returns(caplog):
    errors = [KeyError("a bug"), UnavailableError("No leader.")]

    async def loop(left):
        if left:
            raise left.pop(0)

    await supervisor.keep(loop, errors)
    assert not errors
    assert [record.levelname for record in caplog.records] == ["ERROR", "WARNING"]
    assert caplog.records[0].exc_info[0] is KeyError
    assert all(record.loop.endswith(".loop") for record in caplog.records)


async def test_a_loop_that_fails_while_it_is_cancelled_is_not_restarted():
    runs = []

    async def loop():
        runs.append(True)
        try:
            await asyncio.Future()
        finally:
            raise OSError("the clean-up failed")

    task = supervisor.keep(loop)
    await asyncio.sleep(0)
    task.cancel()
    await asyncio.wait([task], timeout=30)
    assert task.done()
    assert runs == [True]


def test_a_thread_is_restarted(caplog):
    errors, returned = [KeyError("a bug")], threading.Event()

    def loop():
        if errors:
            raise errors.pop()
        returned.set()

    supervisor.keep_in_thread("test", loop)
    assert returned.wait(30)
    assert caplog.messages == ["a loop failed and is started again"]


async def test_work_that_fails_is_logged_and_cancelled_work_is_not(caplog):
    async def fail():
        raise KeyError("a bug")

    failing, waiting = supervisor.start(fail()), supervisor.start(asyncio.sleep(60))
    await asyncio.wait([failing])
    await supervisor.cancel([waiting])
    assert caplog.messages == ["background work failed"]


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
        await asyncio.wait_for(supervisor.first_of(supervisor.first_of(stubborn()), fail()), 30)
    assert ended == [True]
