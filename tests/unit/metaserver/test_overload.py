"""An overloaded leader blames no living server, and still finds a dead one."""

import asyncio
import contextlib
import math
import random
from collections import Counter
from itertools import pairwise
from unittest.mock import AsyncMock, Mock

import pytest
from harness.models.metaserver_cluster import SECRET
from harness.models.snapshot_leader import SnapshotLeader
from harness.virtual import network
from harness.virtual.clock import advance
from harness.wait import eventually_async

from curve_py.base import clock
from curve_py.base.backoff import Backoff
from curve_py.client.core.attachment import attach, attach_request
from curve_py.client.core.calls import run_async
from curve_py.client.core.map_watch import watch_map
from curve_py.client.policies.options import request_of
from curve_py.errors import BusyError, CurveError
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.common_pb2 import ServiceInstance, StoreReport
from curve_py.proto.event_pb2 import ListEventsRequest
from curve_py.proto.gateway_pb2 import GatewayHeartbeatRequest
from curve_py.proto.share_pb2 import ShareHeartbeatRequest
from curve_py.records.volumes import AttachMode
from curve_py.service import guard
from curve_py.service.call_queue import URGENT_METHODS, CallQueue
from curve_py.service.meta_client import AsyncMetaClient
from metaserver.api.rpc import RPCS
from metaserver.domain.health_view import StoreState
from metaserver.features.gateways.duties import Gateways
from metaserver.features.policies.changes import wanted_policy
from metaserver.features.policies.commands.policies import RunPolicy, SetPolicy
from metaserver.features.policies.duties import PolicyKeeper
from metaserver.features.policies.troubles import all_troubles
from metaserver.features.pools import rpc as pool_rpc
from metaserver.features.shares.duties import Shares
from metaserver.features.snapshots import scheduling
from metaserver.features.transfers.records import Progress, Remote, Transfer
from metaserver.features.transfers.workers import Report, Worker, Workers
from metaserver.service.attention import Lapses
from metaserver.service.instances import Name


@pytest.fixture
async def leader(group):
    made = SnapshotLeader(group)
    made.start_worker = AsyncMock()
    made.workers = Workers(made.replicator, made.health, made.start_worker)
    made.replicator.duties += [made.workers.supervise, PolicyKeeper(made.replicator).run]
    await made.start()
    yield made
    await made.close()


def delay_calls(leader, seconds):
    leader.health.attention.echo = lambda: asyncio.sleep(seconds)


# --- Verdicts -----------------------------------------------------------------------------------


@pytest.mark.parametrize("overload", ["backlog", "stalls"])
async def test_only_dead_servers_of_each_kind_are_found(leader, overload):
    shares, gateways = Shares(leader.meta, 4).heartbeats, Gateways(leader.meta, 4).heartbeats
    instances, store = leader.meta.instances, b"s" * 16

    async def hear():
        leader.health.record(store, 1, 0, StoreReport(), 1, "h")
        shares.hear_server(ShareHeartbeatRequest(node_id="n"))
        gateways.hear(GatewayHeartbeatRequest(name="n"))
        instances.judge(Name("agent", "n"), ServiceInstance(), "")
        await leader.workers.heartbeat(Worker("w", 1, 0), [], leaving=False)

    async def verdicts_within(seconds):
        found, stall_seconds = set(), 4 * (overload == "stalls")
        for _ in range(math.ceil(seconds / (stall_seconds + 0.5))):
            advance(stall_seconds)
            await asyncio.sleep(0.5)
            shares.begin_pass()
            gateways.begin_pass()
            instances.judge(Name("agent", "other"), ServiceInstance(), "")
            await leader.workers.prepare()
            verdicts = {
                "chunkserver": leader.health.state_of(store) is StoreState.DOWN,
                "share server": shares.is_server_silent("n"),
                "gateway": gateways.is_server_silent("n"),
                "worker": leader.start_worker.await_count,
                "node": instances.heard_nodes(["n"], []).get("n") is False,
            }
            found.update(filter(verdicts.get, verdicts))
        return found

    delay_calls(leader, 1.5 * (overload == "backlog"))
    for _ in range(8):
        await hear()
        assert not await verdicts_within(21)  # the heartbeats in between have expired
        assert leader.health.state_of(store) is StoreState.UNKNOWN
    assert len(await verdicts_within(1000 if overload == "stalls" else 200)) == 5


@pytest.mark.real_time
async def test_the_echo_passes_through_grpc(cluster, monkeypatch):
    monkeypatch.setattr(guard, "abort", abort := AsyncMock(wraps=guard.abort))
    await eventually_async(lambda: any("echo" in str(c.args[1]) for c in abort.await_args_list))


def test_attentive_time_is_the_sum_of_what_has_counted():
    lapses, now, total, totals = Lapses(), 0, 0, {}
    for _ in range(200):
        counted, gap = random.randrange(4), random.randrange(1, 5)
        lapses = lapses.renewed(now, counted)
        for second in range(gap):
            totals[now] = total
            now, total = now + 1, total + (second < counted)
            since = random.randrange(now)
            assert lapses.attentive_seconds(since, now) == total - totals[since]


# --- Calls --------------------------------------------------------------------------------------


async def test_a_flood_of_costly_calls_hides_no_heartbeat_and_no_death(cluster, monkeypatch):
    await cluster.ready()
    monkeypatch.setattr(pool_rpc, "pool_message", lambda *_, **__: advance(0.48) or pb.Pool())
    answers = []

    async def ask_for_ever():
        async with AsyncMetaClient(cluster.addresses, SECRET) as client:
            while True:
                with contextlib.suppress(CurveError):
                    answers.append(await client.call("ListPools", pb.ListPoolsRequest()))

    agents = [asyncio.create_task(ask_for_ever()) for _ in range(20)]
    await cluster.stop(cluster.stores[0])
    await asyncio.sleep(60)
    ended_ms = clock.now_ms()
    for task in agents:
        task.cancel()
    await asyncio.wait(agents)
    assert len(answers) > 40
    (down,) = (await cluster.call("ListEvents", ListEventsRequest(search="server.down"))).events
    assert down.at_ms < ended_ms


async def test_an_expired_call_is_not_begun(cluster, monkeypatch):
    await cluster.ready()
    request = pb.RegisterNodeRequest(node_id="n", zone="z")
    with monkeypatch.context() as patch:
        patch.setattr(network._Call, "time_remaining", lambda _: 0.0)
        with pytest.raises(CurveError, match="expired before"):
            await cluster.client.ask(cluster.addresses[0], "RegisterNode", request)
    with pytest.raises(CurveError, match="no node"):
        await cluster.publish((await cluster.create("v")).id, "n")


async def test_heartbeats_pass_the_queue_and_commands_pass_watches():
    assert {name for name in RPCS if "Heartbeat" in name} < URGENT_METHODS < RPCS.keys()
    queue, started = CallQueue(), []

    async def call(method, seconds=None):
        await queue.wait(f"/service/{method}", seconds, is_stream=method == "Watch")
        started.append(method)

    calls = [*map(call, [*["Watch"] * 500, *["Get"] * 50, "Heartbeat"]), call("Hasty", 0.01)]
    *served, hasty = await asyncio.gather(*calls, return_exceptions=True)
    assert isinstance(hasty, BusyError)
    assert not any(served)
    assert started.index("Heartbeat") == 1
    assert set(started[103:]) == {"Watch"}


async def test_the_watches_of_a_node_search_for_the_leader_together(cluster):
    await cluster.ready()
    await cluster.create("v")
    request = attach_request("v", AttachMode.EXCLUSIVE, "test", steal=True)
    attached, lost = await run_async(cluster.client, attach(request)), []
    async with AsyncMetaClient(cluster.addresses, SECRET) as node:
        watches = asyncio.gather(*(watch_map(node, attached, len, lost.append) for _ in range(20)))
        await asyncio.sleep(1)
        network.current.trace.clear()
        cluster.group.elect(None)
        await asyncio.sleep(3)
        cluster.group.elect(cluster.group.nodes[2])
        await cluster.attach("v")
        await watches
    assert len(lost) == 20
    assert sum("WatchVolumeMap" in method for _, _, method, _ in network.current.trace) == 2 * 20


def test_pauses_differ_and_grow_to_their_limit():
    backoff = Backoff(1, 8)
    pauses = [backoff.next_seconds() for _ in range(20)]
    assert all(one < other for one, other in pairwise(pauses[:4]))
    assert len({each for each in pauses if 4 <= each <= 8}) == 17
    backoff.reset()
    assert backoff.next_seconds() <= 1


# --- Policies -----------------------------------------------------------------------------------


async def fire_policy(leader, volume_count, to=None):
    await leader.pool("p")
    for number in range(volume_count):
        await leader.volume(f"v{number}", "p")
    request = request_of("all", {"all_volumes": True, "every": "30d"}, None)
    await leader.meta.change(SetPolicy(leader.request(), wanted_policy(leader.state, request, to)))
    await asyncio.sleep(2)
    await leader.meta.change(RunPolicy(leader.request(), clock.now_ms(), "all"))


@pytest.mark.parametrize(("delay_seconds", "fails"), [(0, True), (1.5, False)])
async def test_a_run_fails_only_after_attentive_time(leader, delay_seconds, fails):
    delay_calls(leader, delay_seconds)
    leader.layers.freed_bytes = lambda *_: asyncio.Event().wait()
    await fire_policy(leader, 1)
    await asyncio.sleep(25)
    assert bool(leader.state.snapshots.failing) == fails
    await eventually_async(lambda: leader.state.snapshots.failing, seconds=200)
    del leader.layers.freed_bytes
    await eventually_async(lambda: leader.state.snapshots.listed_ids, seconds=100)


@pytest.mark.parametrize("count", [100, pytest.param(1000, marks=pytest.mark.long)])
async def test_queued_backups_cost_the_same_each_and_are_no_trouble(leader, monkeypatch, count):
    visits, is_active = Counter(), Transfer.is_active.fget
    counting = property(lambda task: visits.update([task.transfer_id]) or is_active(task))
    monkeypatch.setattr(Transfer, "is_active", counting)
    monkeypatch.setattr(scheduling, "must_run", Mock(wraps=scheduling.must_run))
    await fire_policy(leader, count, Remote("s3://bucket", "sealed"))
    await eventually_async(lambda: len(leader.state.transfers.open) == count)
    queued, started, reports = list(leader.state.transfers.open), [], {"a": [], "b": []}
    await leader.lead_anew()
    while leader.state.transfers.open:
        for name, own in reports.items():
            orders = await leader.workers.heartbeat(Worker(name, 2, 0), own, leaving=False)
            own[:] = [Report(each.transfer_id, each.run, Progress(), True) for each in orders.start]
            started += [each.transfer_id for each in own]
        await asyncio.sleep(1)
        if len(started) == 92:  # the rest has waited for long, and now the workers restart
            for name, own in reports.items():
                await leader.workers.heartbeat(Worker(name, 2, 0), own, leaving=True)
                own.clear()
            assert not await all_troubles(leader.state, leader.workers)
    assert started == queued
    assert visits.total() < 15 * count
    assert scheduling.must_run.call_count < 20 * count
