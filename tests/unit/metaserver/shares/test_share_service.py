"""The metaservers' side of serving shares. The test plays the share servers and the agents."""

import asyncio
import math
from types import SimpleNamespace

import pytest
from harness.virtual.clock import advance
from harness.wait import eventually_async

from curve_py.access.key import Role
from curve_py.base import clock
from curve_py.errors import ConflictError, FencedError, InvalidError
from curve_py.proto import meta_pb2
from curve_py.proto import share_pb2 as pb
from curve_py.proto.health_pb2 import GetHealthRequest
from metaserver.features.access.records import KeyRecord
from metaserver.features.shares import heartbeats as share_heartbeats
from metaserver.features.shares.heartbeats import ShareHeartbeats
from metaserver.features.shares.records import Share
from metaserver.features.shares.stranded import REPORTED_SECONDS, StrandedMounts


class Node:
    """Polls as a share server and as an agent, until told to stop."""

    def __init__(self, cluster, number):
        self.cluster, self.name, self.address = cluster, f"n{number}", f"10.0.0.{number}"
        self.assignments, self.routes, self.reports = {}, [], {}
        self.leaving = False
        self.applies = self.acknowledges = True
        self.tasks = {"server": asyncio.create_task(self._serve())}

    async def _serve(self):
        while True:
            for volume_id, report in self.reports.items():
                if self.applies and volume_id in self.assignments:
                    report.applied_version = self.assignments[volume_id].version
            request = pb.ShareHeartbeatRequest(
                node_id=self.name,
                address=self.address,
                leaving=self.leaving,
                reports=self.reports.values(),
                known_versions={i: each.version for i, each in self.assignments.items()},
            )
            answer = await self.cluster.call("ShareHeartbeat", request)
            self.assignments = {
                each.volume_id: self.assignments[each.volume_id] if each.unchanged else each
                for each in answer.assignments
            }
            self.reports = {i: each for i, each in self.reports.items() if i in self.assignments}

    async def _follow(self):
        while True:
            request = pb.FollowSharesRequest(
                node_id=self.name, address=self.address, applied=self.routes
            )
            routes = list((await self.cluster.call("FollowShares", request)).routes)
            if self.acknowledges:
                self.routes = routes
            await asyncio.sleep(0.01)

    async def mount(self, share):
        await self.cluster.call(
            "RegisterNode", meta_pb2.RegisterNodeRequest(node_id=self.name, zone="z")
        )
        await self.cluster.call(
            "PublishShare", pb.PublishShareRequest(volume_id=share.volume_id, node_id=self.name)
        )
        self.tasks["agent"] = asyncio.create_task(self._follow())
        await eventually_async(lambda: self.routes and self.routes[0].admitted)
        await eventually_async(
            lambda: self.routes[0].server_address
        )  # follows with the next log entry

    async def take(self, share):
        await eventually_async(lambda: share.volume_id in self.assignments)
        request = pb.TakeShareRequest(volume_id=share.volume_id, node_id=self.name)
        taken = await self.cluster.call("TakeShare", request)
        self.reports[share.volume_id] = pb.ShareReport(
            volume_id=share.volume_id, generation=taken.generation, serving=True
        )
        return taken

    def stop(self, *parts):
        for part in parts or list(self.tasks):
            self.tasks[part].cancel()


async def create(cluster, name="s", **fields):
    request = pb.CreateShareRequest(name=name, size_bytes=1 << 30, **fields)
    return await cluster.call("CreateShare", request)


async def show(cluster, share):
    return await cluster.call("GetShare", pb.GetShareRequest(volume_id=share.volume_id))


@pytest.fixture
async def served(cluster):
    """A share that the first of three nodes serves, and that the first and the last mount."""
    await cluster.ready()
    share = await create(cluster)
    assert "No share server is running" in share.problem
    nodes = [Node(cluster, 1)]
    await nodes[0].take(share)
    nodes += [Node(cluster, 2), Node(cluster, 3)]
    nodes[2].stop("server")
    await asyncio.gather(nodes[0].mount(share), nodes[2].mount(share))
    yield share, *nodes
    for node in nodes:
        node.stop()
        await asyncio.gather(*node.tasks.values(), return_exceptions=True)


async def test_a_dead_node_loses_its_share_and_its_recovery_record(cluster, served):
    share, first, second, client = served
    assert first.assignments[share.volume_id].read_write == [first.address, client.address]
    first.stop()
    await eventually_async(lambda: share.volume_id in second.assignments)
    assert (await second.take(share)).dead_addresses == [first.address]
    await eventually_async(lambda: client.routes[0].server_address == second.address)
    shown = await show(cluster, share)
    assert (shown.server, shown.takeovers, shown.problem) == (second.name, 1, "")
    with pytest.raises(FencedError):
        await first.take(share)


def test_grace_outlasts_the_backoff_of_clients_that_no_agent_resets(monkeypatch):
    now = [1000.0]
    monkeypatch.setattr(clock, "monotonic", lambda: now[0])
    heartbeats = ShareHeartbeats(4)
    by_hand = SimpleNamespace(volume_id=1, allowed_networks=("10.0.0.0/24",))
    serving = pb.ShareHeartbeatRequest(reports=[pb.ShareReport(volume_id=1, serving=True)])

    def after(seconds, share=by_hand, leaderless_seconds=0):
        now[0] += seconds
        return heartbeats.begin_backoff(share, leaderless_seconds)

    assert after(4, leaderless_seconds=1) == 5  # this leader has never seen it served
    assert after(0, leaderless_seconds=math.inf) == 120
    now[0] += 600
    heartbeats.hear_server(serving)
    assert after(60) == 60
    heartbeats.hear_server(serving)
    assert after(5) == 55  # a second takeover, while the clients are still silent
    assert after(900) == 120
    assert after(0, SimpleNamespace(volume_id=2, allowed_networks=())) == 0


async def test_a_node_whose_agent_lives_keeps_its_recovery_record(served):
    share, first, second, _ = served
    first.stop("server")
    assert (await second.take(share)).dead_addresses == []


async def test_the_fence_waits_until_the_clients_have_turned_away(cluster, served):
    share, first, second, client = served
    client.acknowledges, first.leaving = False, True
    await eventually_async(lambda: share.volume_id in second.assignments and not first.reports)
    taking = asyncio.create_task(second.take(share))
    await eventually_async(lambda: not first.routes[0].server_address)
    for _ in range(3):
        assert (await show(cluster, share)).state == pb.SHARE_STATE_ASSIGNED
    client.acknowledges = True
    await taking
    assert not client.routes[0].server_address


async def test_an_unpublish_is_answered_once_the_server_has_applied_it(cluster, served):
    share, first, _, client = served
    first.applies = False
    request = pb.UnpublishShareRequest(volume_id=share.volume_id, node_id=client.name)
    unpublishing = asyncio.create_task(cluster.call("UnpublishShare", request))
    await eventually_async(lambda: first.assignments[share.volume_id].read_write == [first.address])
    await eventually_async(lambda: not client.routes)
    assert not unpublishing.done()
    first.applies = True
    await unpublishing


async def test_a_new_leader_leaves_the_routes_alone(cluster, served):
    share, _, _, client = served
    before = client.routes[0]
    cluster.group.elect(cluster.group.nodes[1])
    while not (shown := await show(cluster, share)).report.serving:
        assert shown.problem == ""
    await eventually_async(lambda: client.routes == [before])


async def test_addresses_are_checked_and_normalized(cluster):
    await cluster.ready()
    share = await create(
        cluster, floating_address="10.0.0.9/24", allowed_networks=[" 10.1.2.3/16", "FD00::1"]
    )
    assert share.floating_address == "10.0.0.9"
    assert share.allowed_networks == ["10.1.0.0/16", "fd00::1/128"]
    for bad in ("host", "*", "10.0.0.0/33", 'fe80::1%";}', ""):
        with pytest.raises(InvalidError, match="not an IP address or a network"):
            await create(cluster, "bad", allowed_networks=[bad])
    for bad in ("fd00::1", "0.0.0.0", "224.0.0.1", "255.255.255.255"):
        with pytest.raises(InvalidError, match="cannot be a floating address"):
            await create(cluster, "bad", floating_address=bad)


def test_silence_counts_only_while_the_leader_listens():
    heartbeats = ShareHeartbeats(4)
    heartbeats.hear_server(pb.ShareHeartbeatRequest(node_id="n1"))
    heartbeats.begin_pass()
    advance(30)
    assert not heartbeats.is_server_silent("n1")
    assert heartbeats.available_servers() == []
    for _ in range(4):
        heartbeats.begin_pass()
        assert not heartbeats.is_server_silent("n1")
        advance(1)
    assert heartbeats.is_server_silent("n1")


async def test_servers_are_counted_without_gaps_while_there_is_no_share(cluster):
    await asyncio.sleep(5)
    for _ in range(6):
        assert "\ncurve_share_servers_up 0.0" in (await cluster.get(0, "/metrics")).text
        await asyncio.sleep(2)


async def test_a_verdict_ends_the_held_poll_of_a_share_server(cluster, monkeypatch):
    await cluster.ready()
    await Node(cluster, 1).take(await create(cluster))
    await asyncio.sleep(2)
    monkeypatch.setattr("metaserver.features.shares.duties._SERVER_POLL_SECONDS", 60)
    await asyncio.sleep(1)
    report = await cluster.call("GetHealth", GetHealthRequest())
    assert "share_not_served" not in [each.code for each in report.findings]


async def test_the_first_verdict_after_the_server_has_died_names_its_share(cluster):
    await cluster.ready()
    node = Node(cluster, 1)
    await node.take(await create(cluster))
    await asyncio.sleep(2)
    node.stop()
    await asyncio.sleep(0.01)
    report = await cluster.call("GetHealth", GetHealthRequest())
    assert "share_not_served" in [each.code for each in report.findings]


@pytest.fixture
async def by_hand(cluster):
    """A share without a floating address on the first of two servers, and a list of both."""
    await cluster.ready()
    share = await create(cluster, allowed_networks=["10.0.0.0/24"])
    nodes = [Node(cluster, 1)]
    await nodes[0].take(share)
    nodes.append(Node(cluster, 2))
    await asyncio.sleep(2)
    yield share, nodes
    for node in nodes:
        node.stop()
        await asyncio.gather(*node.tasks.values(), return_exceptions=True)


async def share_findings(cluster):
    report = await cluster.call("GetHealth", GetHealthRequest())
    return {each.code: each.message for each in report.findings if each.code.startswith("share_")}


@pytest.mark.parametrize("fault", ["stop", "crash", "failure"])
async def test_a_share_whose_mounts_cannot_follow_waits_for_its_server(cluster, by_hand, fault):
    share, nodes = by_hand
    first, second = nodes
    if fault == "stop":
        first.leaving = True
        await eventually_async(lambda: not first.assignments)  # its hand-over does not wait
    if fault == "failure":
        first.reports[share.volume_id].failure = "No."
    else:
        first.stop()
    await asyncio.sleep(10)
    cluster.group.elect(cluster.group.nodes[1])
    await asyncio.sleep(10)
    assert "waits up to 10 more min for n1" in (await share_findings(cluster))["share_not_served"]
    assert not second.assignments
    first.stop()
    nodes.append(Node(cluster, 1))
    await nodes[-1].take(share)
    await asyncio.sleep(2)
    assert ((await show(cluster, share)).takeovers, await share_findings(cluster)) == (0, {})


@pytest.mark.parametrize("cause", ["time", "address", "agent"])
async def test_the_mounts_that_a_move_leaves_behind_are_named(cluster, by_hand, cause, monkeypatch):
    share, (first, second) = by_hand
    if cause == "time":
        monkeypatch.setattr(share_heartbeats, "HOME_WAIT_SECONDS", 20)
    if cause == "agent":
        await second.mount(share)
    first.stop()
    if cause == "address":
        await asyncio.sleep(6)
        update = pb.UpdateShareRequest(volume_id=share.volume_id, floating_address="10.0.0.50")
        await cluster.call("UpdateShare", update)
    await second.take(share)
    agents = [second.address] * (cause == "agent")

    async def after(*by_hand):
        second.reports[share.volume_id].mounted_from[:] = [*agents, *by_hand]
        await asyncio.sleep(2)
        assert (await show(cluster, share)).client_count == len(agents) + len(by_hand)
        return (await share_findings(cluster)).get("share_mounts_stranded", "")

    assert "mounts on 10.0.0.9 use" in await after("10.0.0.9")  # the inherited record
    assert "mounts on 10.0.0.9 use" in await after()
    assert await after("10.0.0.9") == await after() == ""


async def test_an_operator_takes_a_share_only_from_a_node_that_has_unmounted_it(cluster, by_hand):
    share, (server, node) = by_hand
    await node.mount(share)
    request = {"volume_id": share.volume_id, "node_id": node.name, "unless_in_use": True}
    server.reports[share.volume_id].mounted_from[:] = [node.address, "10.0.0.9"]
    await asyncio.sleep(2)
    with pytest.raises(ConflictError, match=rf"mounted by {node.address}\."):
        await cluster.call("UnpublishShare", pb.UnpublishShareRequest(**request))
    server.reports[share.volume_id].mounted_from[:] = ["10.0.0.9"]
    await cluster.call("UnpublishShare", pb.UnpublishShareRequest(**request))
    assert not (await show(cluster, share)).clients


@pytest.mark.parametrize("is_forgotten", [False, True])
def test_no_share_waits_for_a_server_that_has_lost_its_key(is_forgotten):
    heartbeats, name = ShareHeartbeats(4), "share-server:n1"
    share = Share(1, 1, allowed_networks=("10.0.0.0/24",), taken_by="n1")
    for keys in ({}, {name: KeyRecord(name, Role.SHARE_SERVER, (b"k",), 1)}):
        heartbeats.watch_mounts(share, keys)
        assert heartbeats.wait_seconds(share) > 0
    revoked = {name: KeyRecord(name, Role.SHARE_SERVER, (), 1)}
    heartbeats.watch_mounts(share, {} if is_forgotten else revoked)
    assert heartbeats.wait_seconds(share) == 0


def test_a_machine_that_never_mounts_again_is_forgotten():
    stranded = StrandedMounts("n1")
    stranded.hear({"gone", "quick"})
    advance(REPORTED_SECONDS / 2)
    stranded.hear({"quick", "new"})
    assert stranded.addresses == {"gone"}
    advance(REPORTED_SECONDS)
    stranded.hear(set())
    assert not stranded.addresses


async def test_a_share_that_was_never_served_leaves_a_failing_server(cluster, by_hand):
    _, (first, second) = by_hand
    share = await create(cluster, "new", allowed_networks=["10.0.0.0/24"])
    await second.take(share)
    second.reports[share.volume_id] = pb.ShareReport(volume_id=share.volume_id, failure="No.")
    await eventually_async(lambda: share.volume_id in first.assignments)
