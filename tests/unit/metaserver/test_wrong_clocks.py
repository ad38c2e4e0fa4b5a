"""The trash and health under wrong clocks, on whole servers that check each other's signatures."""

import asyncio
import contextvars
import re

import pytest
from harness.models.metaserver_cluster import CLUSTER, SECRET, Cluster
from harness.virtual import network
from harness.virtual.clock import advance

from curve_py.base import clock
from curve_py.base.types import uuid_text
from curve_py.proto import health_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.common_pb2 import ServiceInstance
from curve_py.rules.health.messages import health_report
from curve_py.service.instance import Instance, Service
from curve_py.service.meta_client import AsyncMetaClient
from metaserver.service.clock_skews import ClockSkews
from metaserver.service.clocks import last_jump

DAY = 86400
MONTH = 30 * DAY
_HOST = contextvars.ContextVar("host", default=None)


class Hosts(Cluster):
    """Host N has metaserver N and chunkserver N, if they exist, and a wall clock of its own."""

    def __init__(self, patch, *arguments):
        super().__init__(*arguments)
        self.off_seconds, self._host_of = {}, {}
        right_ns, serve = clock.source.time_ns, network._Server.serve

        async def serve_on_its_host(server, call, body):
            _HOST.set(self._host_of[server])
            await serve(server, call, body)

        async def start_on_this_host(server, start=network._Server.start):
            self._host_of[server] = _HOST.get()
            await start(server)

        def time_ns():
            return right_ns() + self.off_seconds.get(_HOST.get(), 0) * 10**9

        patch.setattr(clock.source, "time_ns", time_ns)
        patch.setattr(network._Server, "serve", serve_on_its_host)
        patch.setattr(network._Server, "start", start_on_this_host)

    def _run(self, key, service):
        context = contextvars.copy_context()
        context.run(_HOST.set, key if isinstance(key, int) else self.stores.index(key))
        context.run(super()._run, key, service)

    async def found(self, metaservers, machines):
        await self.start_metaservers(metaservers)
        for number in range(machines):
            self.stores.append(self.make_store(bytes([number + 1]) * 16, CLUSTER))
            self.start_chunkserver(self.stores[-1])
        await asyncio.sleep(5)
        settings = {"trash_seconds": 7 * DAY}
        await self.ask(
            "CreatePool",
            copyset_count=2,
            replica_count=machines,
            settings=settings,
            accept_risk=True,
        )
        await asyncio.sleep(5)
        await self.create("v")

    def hold_metaserver_name(self, number):
        """The program does this around `serve`, which is all that runs here."""

        async def hold(stop):
            name = uuid_text(self._settings[number].node_id)
            async with AsyncMetaClient(self.addresses, SECRET) as client:
                holding = Instance(Service.METASERVER, name, "here", None).attach_to(client)
                await stop.wait()
                holding.cancel()

        _HOST.set(number)
        Cluster._run(self, f"name-{number}", hold)

    async def ask(self, method, request=None, **fields):
        """As a user on the leader's host."""
        _HOST.set(0)
        return await self.call(method, request or getattr(pb, f"{method}Request")(**fields))

    async def elect_again(self):
        """The old leadership ends before any server notices a changed clock."""
        self.group.elect(self.group.nodes[0])
        await asyncio.sleep(3)

    async def has_trash(self, after_seconds=13):
        await asyncio.sleep(after_seconds)
        return bool((await self.ask("ListTrash")).volumes)

    async def findings(self, *codes):
        report = await self.ask("GetHealth", health_pb2.GetHealthRequest())
        return [each for each in health_report(report).findings if each.code in codes]

    async def doubt(self):
        return "".join(each.message for each in await self.findings("clock_unconfirmed"))


@pytest.fixture
async def hosts(monkeypatch, group, make_store, tmp_path):
    made = Hosts(monkeypatch, group, make_store, tmp_path)
    yield made
    await made.close()


@pytest.mark.parametrize("from_its_start", [False, True])
@pytest.mark.parametrize(
    ("metaservers", "machines", "reason"),
    [(3, 3, "differs by 30d"), (1, 3, "server-1, server-2"), (1, 1, "ahead by 30d")],
)
async def test_a_clock_that_is_ahead_purges_nothing(
    hosts, metaservers, machines, reason, from_its_start
):
    await hosts.found(metaservers, machines)
    await hosts.ask("DeleteVolume", name="v")
    hosts.off_seconds[0] = MONTH
    if from_its_start:
        await hosts.elect_again()
    assert await hosts.has_trash(11.5)
    assert reason in (await hosts.ask("GetClusterStatus")).clock_doubt
    hosts.off_seconds[0] = 0
    assert await hosts.has_trash()
    assert not await hosts.doubt()


async def test_a_jump_of_all_clocks_counts_after_a_day(hosts):
    await hosts.found(3, 3)
    await hosts.ask("DeleteVolume", name="v")
    hosts.off_seconds = dict.fromkeys(range(3), MONTH)
    assert await hosts.has_trash()
    assert hosts.addresses[0] in await hosts.doubt()
    advance(DAY - 600)
    assert await hosts.has_trash()
    advance(600)
    assert not await hosts.has_trash()
    assert not await hosts.doubt()


@pytest.mark.parametrize("machines", [1, 3])
async def test_a_cluster_that_was_off_for_a_month_purges(hosts, machines):
    await hosts.found(machines, machines)
    await hosts.ask("DeleteVolume", name="v")
    hosts.off_seconds = dict.fromkeys(range(3), MONTH)
    await hosts.elect_again()
    if machines == 1:  # it has no witness, and a second start is none either
        advance(DAY // 2)
        await hosts.elect_again()
        assert await hosts.has_trash()
        advance(DAY // 2)
    assert not await hosts.has_trash()


async def test_a_whole_retention_on_the_monotonic_clock_needs_no_witness(hosts):
    await hosts.found(1, 3)
    await hosts.ask("DeleteVolume", name="v")
    for store in hosts.stores[1:]:
        await hosts.stop(store)
    await asyncio.sleep(2)
    advance(7 * DAY - 600)
    assert await hosts.has_trash()
    advance(600)
    assert not await hosts.has_trash()


@pytest.mark.parametrize("from_its_start", [False, True])
@pytest.mark.parametrize(("metaservers", "machines"), [(3, 3), (1, 3), (1, 1)])
@pytest.mark.long
async def test_a_clock_that_is_behind_shortens_no_retention(
    hosts, metaservers, machines, from_its_start
):
    await hosts.found(metaservers, machines)
    if from_its_start and metaservers > 1:  # only the witnesses know the time then
        advance(10 * DAY)
    right_ms, hosts.off_seconds[0] = clock.now_ms(), -MONTH
    if from_its_start:
        await hosts.elect_again()
    deleted = await hosts.ask("DeleteVolume", name="v")
    assert abs(deleted.trash_expires_at_ms - right_ms - 7000 * DAY) < 60_000
    hosts.off_seconds[0] = 0
    assert await hosts.has_trash()


@pytest.mark.parametrize(
    ("logged_hours", "jump_hours"),
    [
        ([], (0, 0)),
        ([990, 980], (0, 0)),
        ([900], (100, 0)),
        ([995, 900], (95, 5)),
        ([990, 970, 500], (0, 0)),
        ([1001], (-1, 0)),
    ],
)
def test_only_the_last_days_jumps_count(logged_hours, jump_hours):
    found = last_jump(1000 * 3_600_000, (each * 3_600_000 for each in logged_hours))
    assert found == tuple(each * 3_600_000 for each in jump_hours)


@pytest.mark.parametrize(("seconds", "offset"), [(-110, "110 s behind"), (40, "40 s ahead of")])
async def test_health_names_a_clock_before_it_is_refused(hosts, seconds, offset):
    await hosts.found(3, 3)
    hosts.hold_metaserver_name(2)
    hosts.off_seconds |= {1: 12, 2: seconds}
    await asyncio.sleep(25)
    messages = "".join(each.message for each in await hosts.findings("clock_skew"))
    assert re.search(rf"of server-2 \(chunkserver \S+\) is {offset} that of the leading", messages)
    assert re.search(rf"\(metaserver \S+\) is {offset} that", messages)
    assert "server-1" not in messages
    hosts.off_seconds[2] = 0
    await asyncio.sleep(12)
    assert not await hosts.findings("clock_skew")


async def test_health_names_the_leader_if_most_clocks_differ_from_its_own(hosts):
    await hosts.found(3, 3)
    hosts.off_seconds[0] = 60
    await asyncio.sleep(25)
    [found] = await hosts.findings("clock_skew")
    assert re.search(r"leading metaserver \S+ is 60 s ahead of those of .*server-2", found.message)


async def test_the_clock_is_the_first_remedy_for_the_servers_that_it_shuts_out(hosts):
    await hosts.found(3, 3)
    hosts.hold_metaserver_name(2)
    hosts.off_seconds[2] = 300
    await asyncio.sleep(25)
    chunkserver, metaserver = sorted(
        await hosts.findings("chunkserver_cut_off", "metaserver_down"), key=lambda each: each.code
    )
    assert chunkserver.remedy.startswith("Set the clock of server-2")
    assert metaserver.remedy.startswith("Set the clock of ")
    assert "is ahead of the caller's" in metaserver.message


async def test_delayed_calls_are_no_skew_and_a_silent_service_is_forgotten():
    skews, agent = ClockSkews(), ServiceInstance(service="agent", name="n")
    for ahead_ms in (-90_000, -60_000, -40_000):
        skews.note(agent, ahead_ms)
    await asyncio.sleep(3)
    assert not skews.current()
    skews.note(agent, -40_000)
    assert [each.ahead_ms for each in skews.current()] == [-40_000]
    await asyncio.sleep(31)
    assert not skews.current()
