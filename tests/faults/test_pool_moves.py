"""Each party of a move between pools fails at each of its steps, under a verified load (R27).

The worker runs in the test's process, so that the test can stop it between two of its calls. Each
pool has a store of its own.
"""

from __future__ import annotations

import asyncio
import contextlib
import signal
import threading

import pytest
from harness.loads.moving import Writing
from harness.loads.verifying_client import STRIDE_BYTES
from harness.metadata_copies import CopyingCluster
from harness.models.volume import KIB, MIB, Model
from harness.wait import eventually, eventually_async

from curve_py.client import AsyncCluster
from curve_py.errors import ConflictError, CurveError, FencedError, NoSpaceError
from curve_py.programs.worker.moves import MoveJob
from curve_py.programs.worker.worker import Worker

OLD, NEW, METASERVER = "chunkserver-1", "chunkserver-2", "metaserver-1"
STEPS = ("copying", "frozen", "switched")


class Stage:
    """A cluster with the volumes `db`, `db@before` and `left`, and a worker that can be held."""

    def __init__(self, site, client, stack):
        self.site, self.client, self._stack = site, client, stack
        self.volumes, self.model = client.volumes(), Model(client)
        self._step, self._arrived, self.go_on = "", threading.Event(), threading.Event()
        stack.callback(self.go_on.set)
        self.model.create("db", 32 * MIB)
        # The writer's slots must begin empty, so only the gaps between them have older data.
        self.model.write("db", STRIDE_BYTES // 2, 64 * KIB)
        self.model.snapshot("db@before")
        self.model.clone("db@before", "left")
        self.model.scribble("left")

    def start_worker(self):
        """Returns the function that stops it."""
        connection, stop = self._stack.enter_context(self.site.connect()), threading.Event()
        thread = threading.Thread(target=Worker(connection).run, args=(stop,))
        thread.start()
        self._stack.callback(thread.join)
        self._stack.callback(stop.set)
        self._stack.callback(self.go_on.set)
        return stop.set

    def gate(self, copy, job, source, target, work):
        """Stands in for `MoveJob._copy`, and holds the first job that comes to the step."""
        if self._arrived.is_set() or work.is_last != (self._step != "copying"):
            return copy(job, source, target, work)
        if self._step != "switched":
            self._arrived.set()
            self.go_on.wait()
            return copy(job, source, target, work)
        step = job._step

        def stop_old_pool(**report):
            job._step = step
            self.site.signal(OLD, signal.SIGSTOP)
            self._arrived.set()
            return step(**report)

        job._step = stop_old_pool
        return copy(job, source, target, work)

    def move_until(self, step):
        self._step = step
        self.stop_worker = self.start_worker()
        self.task_id = self.volumes.move("db", "fast", wait=False).move_id
        eventually(self._arrived.is_set, f"the step '{step}'")
        while step == "switched" and not self._switches():
            # A slow machine has missed the leader's deadline for this attempt.
            self.site.signal(OLD, signal.SIGCONT)
            self._arrived.clear()
            eventually(self._arrived.is_set, "another attempt")

    def _switches(self):
        def settled():
            volume = self.volumes.get("db")
            return volume.pool == "fast" or not all(a.active for a in volume.attachments)

        eventually(settled, "the switch")
        return self.volumes.get("db").pool == "fast"

    def release(self):
        self.go_on.set()
        if self.site.runs(OLD):
            self.site.signal(OLD, signal.SIGCONT)

    def wait_moved(self):
        eventually(
            lambda: self.client.transfers().get(self.task_id),
            holds=lambda task: task.state == "done",
            retry_on=CurveError,
        )

    def assert_whole(self, pool, writes):
        assert self.volumes.get("db").pool == self.client.snapshots().get("db@before").pool == pool
        with self.volumes.open("db", steal=True) as volume:
            # A write that was refused an answer may have been applied.
            assert Writing.verified_in(volume) in (writes, writes + 1)
            gap = slice(STRIDE_BYTES // 2, STRIDE_BYTES // 2 + 64 * KIB)
            assert volume.read(gap.start, 64 * KIB) == self.model.content["db"][gap]
        self.model.verify("db@before", "left")

    def assert_nothing_leaks(self):
        for snapshot in list(self.client.snapshots().list()):
            self.client.snapshots().delete(snapshot.name, force=True)
        for name in ("db", "left"):
            self.volumes.delete(name, force=True, skip_trash=True)
        eventually(
            lambda: [each.used_bytes for each in self.client.chunkservers()],
            holds=lambda used: not any(used),
        )


@pytest.fixture
def stage(tmp_path, monkeypatch):
    site = CopyingCluster(tmp_path / "cluster")
    with contextlib.ExitStack() as stack:
        stack.callback(site.remove)
        site.describe(1, 2)
        site.configure(METASERVER, start_worker=False)
        for name, disk_class in ((OLD, "old"), (NEW, "new")):
            site.configure(name, disk_class=disk_class)
        site.start()
        client = stack.enter_context(site.connect())
        client.delete_pool("default")
        for name, disk_class in (("default", "old"), ("fast", "new")):
            client.create_pool(
                name, replica_count=1, copyset_count=4, disk_class=disk_class, accept_risk=True
            )
        # A restore without a backup would ask about what is left of the first default pool.
        eventually(lambda: [each.replica_count for each in client.chunkservers()] == [4, 4])
        made, copy = Stage(site, client, stack), MoveJob._copy
        stack.callback(made.release)
        monkeypatch.setattr(MoveJob, "_copy", lambda *arguments: made.gate(copy, *arguments))
        yield made


def cases(kinds, short):
    """Each of the others is a costly variant of the short ones."""
    return [
        pytest.param(step, kind, marks=() if (step, kind) in short else pytest.mark.long)
        for step in STEPS
        for kind in kinds
    ]


@pytest.mark.parametrize(
    ("step", "victim"), cases((METASERVER, OLD, NEW, "worker"), [("frozen", "worker")])
)
def test_the_move_ends_and_no_write_is_lost_if_a_party_dies(stage, step, victim):
    with stage.volumes.open("db") as volume, Writing(volume) as writing:
        stage.move_until(step)
        if victim == "worker":  # it hangs, and returns when another one has finished the move
            stage.stop_worker()
            if step != "switched":
                writing.goes_on()  # in the old pool, without any worker
                stage.start_worker()
                stage.wait_moved()
        else:
            stage.site.crash(victim)
            stage.release()
            stage.site.start()
        stage.release()
        stage.wait_moved()
        writing.goes_on()
        writes = writing.stop()
    stage.assert_whole("fast", writes)
    stage.assert_nothing_leaks()


@pytest.mark.parametrize(("step", "_"), cases(["cancel"], []))
def test_a_cancelled_move_leaves_the_volume_in_use_where_it_was(stage, step, _):
    with stage.volumes.open("db") as volume, Writing(volume) as writing:
        stage.move_until(step)
        if step == "switched":
            with pytest.raises(ConflictError, match="in its new pool already"):
                stage.client.transfers().cancel(stage.task_id)
        else:
            stage.client.transfers().cancel(stage.task_id)
        stage.release()
        writing.goes_on()
        writes = writing.stop()
    stage.assert_whole("fast" if step == "switched" else "default", writes)
    stage.assert_nothing_leaks()


async def close_blocking(stage, is_held):
    volume = await asyncio.to_thread(stage.volumes.open, "db")
    await asyncio.to_thread(stage.move_until, "frozen")
    write = asyncio.create_task(asyncio.to_thread(volume.write, 0, b"w" * 4 * KIB))
    await eventually_async(lambda: is_held(volume, write))
    await asyncio.gather(write, asyncio.to_thread(volume.close))


async def close_async(stage, is_held):
    async with AsyncCluster.connect(stage.site.directory) as client:
        volume = await client.volumes().open("db")
        await asyncio.to_thread(stage.move_until, "frozen")
        write = asyncio.create_task(volume.write(0, b"w" * 4 * KIB))
        await eventually_async(lambda: is_held(volume, write))
        await asyncio.gather(write, volume.close())


@pytest.mark.parametrize(
    "close", [close_blocking, pytest.param(close_async, marks=pytest.mark.long)]
)
def test_a_frozen_volume_can_be_closed_while_a_write_waits(stage, close):
    asyncio.run(close(stage, lambda volume, write: volume.stats()["retries"] or write.done()))
    with stage.volumes.open("db") as volume:
        assert volume.read(0, 4 * KIB) == b"w" * 4 * KIB


def fill(stage, pool):
    stage.volumes.create("filler", 256 * MIB, pool=pool)
    with stage.volumes.open("filler") as filler, contextlib.suppress(NoSpaceError):
        for offset in range(0, filler.size, MIB):
            filler.write(offset, b"f" * MIB)
    eventually(lambda: next(p for p in stage.client.pools() if p.name == pool).free_bytes < 4 * MIB)


@pytest.mark.long
@pytest.mark.parametrize("step", ["copying", "frozen"])
def test_a_target_that_fills_ends_the_move_and_does_not_hold_up_the_volume(stage, step):
    with stage.volumes.open("db") as volume, Writing(volume) as writing:
        stage.move_until(step)
        fill(stage, "fast")
        stage.release()
        eventually(
            lambda: stage.client.transfers().get(stage.task_id),
            holds=lambda task: task.state == "cancelled" and "'db'" in task.error,
            seconds=120,
        )
        writing.goes_on()
        assert stage.volumes.get("db").pool == "default"
        stage.volumes.delete("filler")
        again = eventually(
            lambda: stage.volumes.move("db", "fast", wait=False), retry_on=NoSpaceError
        )
        stage.task_id = again.move_id
        stage.wait_moved()
        writing.goes_on()
        writes = writing.stop()
    stage.assert_whole("fast", writes)
    stage.assert_nothing_leaks()


SOURCES = ("backup before", "backup during", "copy")


@pytest.mark.parametrize(
    ("step", "source"),
    [
        *cases(SOURCES, []),
        ("done", "backup before"),
        *(pytest.param("done", each, marks=pytest.mark.long) for each in SOURCES[1:]),
    ],
)
def test_a_restore_of_the_metadata_finds_the_volume(stage, step, source, tmp_path):
    site, url = stage.site, f"file://{tmp_path}/backups"
    (tmp_path / "backups").mkdir()
    if source == "backup before":
        site.curve("metadata", "backup", "--to", url)
    elif source == "copy":
        site.await_copy(stage.client)
    with stage.volumes.open("db") as volume, Writing(volume) as writing:
        writing.goes_on()
        stage.move_until("copying" if step == "done" else step)
        if source == "backup during":
            site.curve("metadata", "backup", "--to", url)
        if step == "done":
            stage.release()
            stage.wait_moved()
            writing.goes_on()
        site.lose_metaservers()
        stage.stop_worker()
        stage.release()
        options = () if source == "copy" else ("--from", url)
        report = site.curve("metadata", "restore", *options)["differences"]
        with pytest.raises(FencedError):
            eventually(writing.goes_on)
        writes = writing.writes

    kinds = {each["kind"] for each in report}
    assert not kinds & {"deleted", "volume_recovered", "snapshot_damaged", "move_uncertain"}
    pool = stage.volumes.get("db").pool
    # The old pool may or may not have taken the deletion that was on its way.
    assert pool == {"done": "fast", "switched": pool}.get(step, "default")
    assert not stage.volumes.get("db").move_id
    stage.assert_whole(pool, writes)
    stage.start_worker()
    other = "default" if pool == "fast" else "fast"
    stage.volumes.move("db", other)
    stage.assert_whole(other, writes)
    stage.assert_nothing_leaks()
