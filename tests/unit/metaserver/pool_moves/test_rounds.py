"""The leader's rounds end a move beside a writer and a schedule, and the task says what they cost.

The worker and the writer are models: each only takes its time for a number of bytes.
"""

from __future__ import annotations

import asyncio
import contextlib

import pytest
from harness.models.snapshot_leader import SnapshotLeader

from curve_py.base import clock
from curve_py.cli.task.transfers import transfer_row, transfer_sentence
from curve_py.errors import CurveError
from curve_py.programs.worker.giving_way import Resting
from curve_py.proto import transfer_pb2 as pb
from curve_py.records.transfers import transfer_info
from metaserver.domain.layer_ports import LayerStep
from metaserver.domain.log_version import LOG_0_6, LOG_0_7
from metaserver.domain.pool_moves import snapshots_of
from metaserver.features.pool_moves.commands import MoveVolume
from metaserver.features.pool_moves.duties import PoolMoves
from metaserver.features.pool_moves.rpc import PoolMoveCalls
from metaserver.features.snapshots.commands.snapshots import DeleteSnapshot
from metaserver.features.snapshots.layer_orders import LayerOrders
from metaserver.features.transfers.convert import transfer_message
from metaserver.features.transfers.workers import Workers

MIB = 1 << 20
SIZE, DATA, COPY_RATE = 1024 * MIB, 300 * MIB, 100 * MIB  # the writer stays within DATA
REST_FACTOR = 5
TICK_SECONDS = 0.1


class Site(SnapshotLeader):
    def __init__(self, group):
        super().__init__(group)
        orders = LayerOrders(self.replicator, self.layers, self.health)
        moves = PoolMoves(self.meta, orders, self.taker, lambda _: asyncio.sleep(0, 1.0))
        self.replicator.duties.append(moves.run)
        self.calls = PoolMoveCalls(self.meta, None, moves, None)
        self.meta.map_watches.has_confirmed = lambda *_: True
        self.written, self.written_at = DATA, {0: 0}  # bytes in all, also by snapshot
        self.shown, self.freezes, self.lag_seconds = {}, 0, 0

    @property
    def task(self):
        return self.state.transfers.get(self.task_id)

    async def write(self, rate):
        was_paused, workers = False, Workers(self.replicator, self.health, None)
        while True:
            await asyncio.sleep(TICK_SECONDS)
            limit, is_paused = self.task.move.write_bandwidth, self.state.is_paused(self.id)
            self.freezes += is_paused and not was_paused
            was_paused = is_paused
            self.shown[limit] = transfer_info(transfer_message(self.state, workers, self.task))
            for each in self.state.volumes:
                self.written_at.setdefault(each, self.written)
            if not is_paused:
                self.written += int(TICK_SECONDS * min(rate, limit or rate))

    async def schedule(self, seconds, keep):
        for number in range(200):
            await asyncio.sleep(seconds)
            await self.take(f"db@s{number}")
            for old in snapshots_of(self.state, self.id)[:-keep]:
                with contextlib.suppress(CurveError):  # the move needs it
                    await self.meta.change(DeleteSnapshot(self.request(), old.name, 0, False))

    async def work(self):
        request, resting = pb.StepMoveRequest(transfer_id=self.task_id), Resting()
        while self.task.is_active:
            work = await self.calls.StepMove(request, None)
            if work.target_name:
                target = await self.attach(self.task.move.target_id)
                request.attachment_id = target.attachment_id
            elif work.snapshot_id:
                await self.copy(request, work, resting)

    async def copy(self, request, work, resting):
        await asyncio.sleep(TICK_SECONDS + self.lag_seconds)
        size = min(self.written_at[work.snapshot_id] - self.written_at[work.base_id], DATA)
        may_rest = resting.allows(work.snapshot_id, size, is_round=work.is_round)
        report = pb.StepMoveRequest(snapshot_id=work.snapshot_id)
        report.MergeFrom(request)
        steps = size // (COPY_RATE // 4) + 1
        for step in range(1, steps + 1):
            is_resting = may_rest and work.load and step > 1
            await asyncio.sleep(size / steps / COPY_RATE * (REST_FACTOR if is_resting else 1))
            report.offset_bytes, report.copied_bytes = SIZE * step // steps, size // steps
            report.busy_ms = 1000 * size * step // steps // COPY_RATE
            work = await self.calls.StepMove(report, None)

    async def move(self, write_rate, *others, seconds=200):
        """Returns whether the move has ended."""
        await self.meta.change(MoveVolume(self.request(), clock.now_ms(), "db", 0, "b"))
        self.task_id = self.state.transfers.moves[self.id].transfer_id
        tasks = [asyncio.create_task(each) for each in (self.write(write_rate), *others)]
        worker = asyncio.create_task(self.work())
        await asyncio.wait([worker], timeout=seconds)
        for each in (*tasks, worker):
            each.cancel()
        for result in await asyncio.gather(*tasks, worker, return_exceptions=True):
            assert result is None or isinstance(result, asyncio.CancelledError | CurveError)
        return self.task.state == "done"


@pytest.fixture
async def site(group):
    made = Site(group)
    await made.start()
    for name in "ab":
        await made.pool(name)
    made.state.log_version = LOG_0_7
    made.id = await made.volume("db", "a")
    await made.attach(made.id)
    yield made
    await made.close()


@pytest.mark.parametrize(
    ("write_rate", "keep", "version"),
    [(COPY_RATE // 5, 2, LOG_0_7), (3 * COPY_RATE, 2, LOG_0_6), (3 * COPY_RATE, 4, LOG_0_7)],
)
async def test_a_move_ends_beside_a_schedule(site, write_rate, keep, version):
    site.state.log_version = version
    assert await site.move(write_rate, site.schedule(2, keep))
    assert site.freezes == 1
    assert site.task.move.copied_bytes < (4 + 3 * keep) * DATA
    assert any(0 < limit < write_rate for limit in site.shown) == (write_rate > COPY_RATE)


async def test_the_task_says_that_and_why_it_slows_a_saturating_writer(site):
    assert await site.move(3 * COPY_RATE)
    assert site.task.move.copied_bytes < 4 * DATA
    assert not site.shown.pop(0).throttling
    [limited] = site.shown.values()
    for text in (limited.throttling, transfer_row(limited)[3], transfer_sentence(limited)):
        assert "Writes to 'db' are limited to 25" in text
        assert "because the copy does not catch up" in text


async def test_snapshots_from_before_the_move_slow_no_writer(site):
    for number in range(3):
        await site.take(f"db@old{number}")
        site.written_at[site.state.find_volume(f"db@old{number}", 0).volume_id] = number * MIB
    assert await site.move(MIB)
    assert not any(site.shown)


async def test_small_rounds_that_take_long_freeze_nothing(site):
    site.lag_seconds = 2.5
    assert not await site.move(4096, seconds=45)
    assert (site.freezes, any(site.shown)) == (0, False)


async def test_no_copy_begins_before_every_copyset_has_the_empty_snapshot(site):
    await site.take("db@a")
    site.written_at[site.state.find_volume("db@a", 0).volume_id] = MIB
    site.layers.failures = [LayerStep.CUT] * 1000
    assert not await site.move(MIB, seconds=10)
    assert site.task.snapshot_id
    assert not site.task.move.offset_bytes

    site.layers.failures = []
    assert await site.move(MIB)
