"""A requested verdict asks the stores for heartbeats, and takes nothing else as a sign of life."""

import asyncio
from types import SimpleNamespace

import pytest

from chunkserver.admin_servicer import AdminServicer
from chunkserver.heartbeat import Heartbeats
from curve_py.base import clock
from curve_py.errors import UnsupportedError
from curve_py.proto.common_pb2 import StoreReport
from curve_py.proto.health_pb2 import GetHealthRequest
from metaserver.features.status.roll_call import RollCall
from metaserver.service.health import Health


async def codes(cluster):
    report = await cluster.call("GetHealth", GetHealthRequest())
    return [each.code for each in report.findings]


@pytest.fixture
async def settled(cluster):
    await cluster.ready()
    await asyncio.sleep(10)
    return cluster


async def test_a_verdict_needs_no_regular_heartbeat(settled, monkeypatch):
    beat = Heartbeats.beat

    async def only_if_asked(self):
        if self._is_asked:
            await beat(self)

    monkeypatch.setattr(Heartbeats, "beat", only_if_asked)
    for _ in range(3):
        assert "chunkserver_down" not in await codes(settled)


async def test_stores_that_cannot_be_asked_are_awaited(settled, monkeypatch):
    def refuse(*_):
        raise UnsupportedError("It is too old.")

    before = await codes(settled)
    monkeypatch.setattr(AdminServicer, "_check", refuse)
    assert await codes(settled) == before
    await settled.stop(settled.stores[0])
    assert "chunkserver_down" in await codes(settled)


async def test_an_answer_without_a_heartbeat_is_no_sign_of_life(settled, monkeypatch):
    monkeypatch.setattr(Heartbeats, "_report", lambda *_: asyncio.sleep(0, True))
    await asyncio.sleep(0.1)
    assert await codes(settled)


async def test_questions_do_not_shift_the_regular_heartbeats(settled, monkeypatch):
    beat, regular = Heartbeats.beat, {}

    async def noted(self):
        if not self._is_asked:
            regular.setdefault(self, []).append(self._may_leave_out)
        await beat(self)

    monkeypatch.setattr(Heartbeats, "beat", noted)
    for _ in range(20):
        await codes(settled)
        await asyncio.sleep(0.3)
    assert len(regular) == 3
    for may_leave_out in regular.values():
        assert len(may_leave_out) >= 5
        assert may_leave_out[1:] == [not each for each in may_leave_out[:-1]]


async def test_many_requests_share_few_rounds_in_a_large_cluster(cluster):
    health, asked = Health(), []
    stores = {bytes(n): SimpleNamespace(store_id=bytes(n)) for n in range(1000)}

    def hear(store_id):
        health.record(store_id, 1, 1, StoreReport(), 1, "host")

    async def ask_store(store):
        asked.append(store.store_id)
        hear(store.store_id)

    replicator = SimpleNamespace(state=SimpleNamespace(chunkservers=stores))
    roll_call = RollCall(replicator, health, ask_store, ())
    duty = asyncio.create_task(roll_call.run())
    for store_id in stores:
        hear(store_id)
    for _ in range(40):
        await asyncio.sleep(0.1)
        roll_call.ask(clock.monotonic())
    duty.cancel()
    assert sorted(asked) == sorted(stores)
