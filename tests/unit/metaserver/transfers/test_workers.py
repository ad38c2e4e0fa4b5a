"""When the leader takes a worker for dead."""

import asyncio
from unittest.mock import AsyncMock

from harness.models.duties import Leader
from harness.virtual.clock import advance

from metaserver.features.transfers.workers import Worker, Workers


async def test_a_stall_of_the_leader_is_no_silence_of_a_worker(group):
    leader, start_worker = Leader(group), AsyncMock()
    workers = Workers(leader.replicator, leader.health, start_worker)
    leader.replicator.duties.append(workers.supervise)
    await leader.start()
    try:
        await workers.heartbeat(Worker("w", 1, 0), [], leaving=False)
        advance(60)
        for seconds, starts in ((1, 0), (20, 1)):
            await asyncio.sleep(seconds)
            await workers.prepare()
            assert start_worker.await_count == starts
    finally:
        await leader.close()
