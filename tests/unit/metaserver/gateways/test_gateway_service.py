"""The leader's part in NVMe/TCP exports, and `curve gateway`, with real metaservers. The test plays
the gateways; tests/cluster/test_gateway.py runs real ones.
"""

import asyncio
import base64
import contextlib
import os
import zlib

import pytest
from harness.clients.nvme_host import new_key
from harness.virtual.clock import advance
from harness.wait import eventually_async

from curve_py import errors
from curve_py.client import AsyncGateways, NvmeHost
from curve_py.proto import gateway_pb2 as pb
from curve_py.proto import meta_pb2
from curve_py.proto.health_pb2 import GetHealthRequest
from metaserver.features.gateways import convert as convert_gateways
from metaserver.features.gateways.commands.gateways import Trouble
from metaserver.features.gateways.heartbeats import LOST_SECONDS, GatewayHeartbeats
from metaserver.features.gateways.records import Export, ExportHost, ExportPath

HOST = "nqn.2026-01.org.example:host"
SECRET = base64.b64encode(b"k" * 32 + zlib.crc32(b"k" * 32).to_bytes(4, "little")).decode()
KEY = f"DHHC-1:00:{SECRET}:"


def heartbeat(name, **fields):
    own = {"instance_id": name.encode() * 16, "address": f"127.0.0.1:{ord(name)}", "version": "9"}
    return pb.GatewayHeartbeatRequest(name=name, listening=True, **own | fields)


class Played:
    """A gateway without a target. `reported` holds further fields of each report."""

    def __init__(self, cluster, name):
        self.cluster, self.name = cluster, name
        self.exports, self.attached, self.reported = {}, {}, {}
        self.task = asyncio.create_task(self._run())

    async def _run(self):
        while not self.task.cancelling():
            reports = [
                pb.ExportReport(
                    volume_id=i, version=e.version, generation=self.attached.get(i), **self.reported
                )
                for i, e in self.exports.items()
            ]
            answer = await self.cluster.call(
                "GatewayHeartbeat", heartbeat(self.name, reports=reports)
            )
            for volume_id in answer.ended_volume_ids:
                del self.exports[volume_id]
            for each in answer.assignments:
                self.exports[each.volume_id] = each
                if (
                    each.active == self.name
                    and self.attached.get(each.volume_id) != each.generation
                ):
                    with contextlib.suppress(errors.FencedError):
                        await self.cluster.attach(
                            each.name, gateway=self.name, gateway_generation=each.generation
                        )
                        self.attached[each.volume_id] = each.generation


class Bed:
    def __init__(self, curve):
        self.curve, self.cluster = curve, curve.cluster
        self.gateways = AsyncGateways(self.cluster.client)

    async def start(self, name):
        played = Played(self.cluster, name)
        self.curve.tasks.append(played.task)

        async def is_up():
            return (name, "up") in [
                (g.name, g.state) for g in (await self.gateways.list()).gateways
            ]

        await eventually_async(is_up)
        return played

    async def until_export(self, condition):
        await eventually_async(lambda: self.gateways.get("v"), holds=condition)

    async def until_paths(self, *states):
        await self.until_export(lambda export: tuple(path.state for path in export.paths) == states)

    async def codes(self):
        found = [each["code"] for each in (await self.curve.json("status"))["findings"]]
        return [code for code in found if code.startswith(("gateway", "export"))]


@pytest.fixture
async def bed(shell):
    await shell.cluster.create("v")
    await shell.cluster.call("RegisterNode", meta_pb2.RegisterNodeRequest(node_id="n", zone="z"))
    return Bed(shell)


def publication():
    return meta_pb2.PublishVolumeRequest(
        volume_id=1,
        node_id="n",
        mode=meta_pb2.ATTACH_MODE_EXCLUSIVE,
        nvme_host=pb.HostAccess(nqn=HOST),
    )


async def test_a_private_host_needs_gateways_that_know_such_hosts(bed):
    private = NvmeHost(HOST, private=True)
    await bed.start("a")
    await bed.cluster.call("GatewayHeartbeat", heartbeat("b", version="0.6.0"))
    with pytest.raises(errors.ConflictError, match=r"Gateway b has version 0\.6\.0"):
        await bed.gateways.export("v", hosts=[private])
    await bed.gateways.export("v", hosts=[HOST])
    with pytest.raises(errors.ConflictError, match="Upgrade all gateways"):
        await bed.gateways.update("v", allow=[private])
    await bed.cluster.call("GatewayHeartbeat", heartbeat("b", version="0.7.0"))
    assert (await bed.gateways.update("v", allow=[private])).hosts[0].private


async def test_a_name_belongs_to_one_process(cluster):
    await cluster.call("GatewayHeartbeat", heartbeat("a"))
    twin = heartbeat("a", instance_id=os.urandom(16), address="127.0.0.1:2")
    for request in (twin, heartbeat("b", address=heartbeat("a").address)):
        with pytest.raises(errors.ExistsError, match="Another process runs as gateway a"):
            await cluster.call("GatewayHeartbeat", request)
    await cluster.call("GatewayHeartbeat", heartbeat("a", stopped=True))
    await cluster.call("GatewayHeartbeat", twin)
    with pytest.raises(errors.ExistsError):
        await cluster.call("GatewayHeartbeat", heartbeat("a"))


@pytest.mark.parametrize("method", ["UnpublishVolume", "UpdateExport", "DeleteExport"])
async def test_the_removal_of_a_host_is_answered_after_the_fence(bed, method):
    await bed.start("a")
    if method == "UnpublishVolume":
        volume = await bed.cluster.call("PublishVolume", publication())
        assert (volume.is_exported, volume.publications[0].host_nqn) == (True, HOST)
    else:
        await bed.gateways.export("v", hosts=[HOST])
    await bed.gateways.wait("v")
    request = {
        "UnpublishVolume": meta_pb2.UnpublishVolumeRequest(volume_id=1, node_id="n"),
        "UpdateExport": pb.UpdateExportRequest(name="v", disallow=[HOST]),
        "DeleteExport": pb.DeleteExportRequest(name="v"),
    }[method]
    store = next(each for each in bed.cluster.stores if each.fences)
    leads, store.leads = store.leads, lambda _: False
    with pytest.raises((errors.CurveTimeoutError, errors.UnavailableError)):
        await bed.cluster.call(method, request, 0.5)
    store.leads = leads
    await bed.cluster.call(method, request)
    assert {floor > 1 or 1 in revoked for floor, _, revoked in store.fences.values()} == {True}


async def test_health_and_metrics_follow_the_gateways(bed):
    first = await bed.start("a")
    await bed.gateways.export("v", any_host=True)
    await bed.until_paths("active")
    assert await bed.codes() == ["export_cannot_move"]
    second = await bed.start("b")
    await bed.until_paths("active", "standby")
    bed.cluster.group.elect(bed.cluster.group.nodes[1])
    assert (await bed.gateways.wait("v")).failovers == 0
    assert await bed.codes() == []
    second.reported = {"connected_hosts": [HOST]}
    await bed.until_paths("standby", "active")
    assert await bed.codes() == ["export_path_unused"]
    second.reported = {"failure": "It has no memory."}
    await bed.until_paths("active", "failed")
    first.task.cancel()
    await bed.until_export(
        lambda export: export.problem == "Gateway b cannot serve it: It has no memory."
    )
    assert await bed.codes() == ["export_not_served", "gateway_down"]
    assert set((await bed.cluster.get(1, "/metrics")).text.splitlines()) >= {
        'curve_gateway_up{gateway="a"} 0.0',
        'curve_export_serving{volume="v"} 0.0',
        'curve_export_paths_up{volume="v"} 1.0',
        'curve_export_failovers_total{volume="v"} 3.0',
    }
    assert await bed.curve.run("gateway remove a") == "Gateway a is removed.\n"
    await bed.until_paths("failed")


async def test_answers_come_in_pages(bed, monkeypatch):
    monkeypatch.setattr(convert_gateways, "PAGE_BYTES", 1)
    await bed.start("a")
    await bed.cluster.create("w")
    for name in "vw":
        await bed.gateways.export(name)
    assert [export.name for export in (await bed.gateways.list()).exports] == ["v", "w"]
    answer = await bed.cluster.call("GatewayHeartbeat", heartbeat("a"))
    assert (len(answer.assignments), answer.more) == (1, True)


async def test_the_verbs(bed, tmp_path, caplog):
    caplog.set_level("INFO")
    run, played = bed.curve.run, [await bed.start(name) for name in "ab"]
    for _ in range(2):
        assert await run("gateway export v") == (
            "Volume 'v' is exported on a, b.\n"
            "No host may connect yet. Admit one with: curve gateway allow v NQN\n"
        )
    (tmp_path / "key").write_text(KEY)
    nqn = (await bed.gateways.get("v")).nqn
    options = f"-n {nqn} --reconnect-delay=1 --ctrl-loss-tmo=-1 --dhchap-secret=HOST_KEY"
    assert await run(f"gateway allow v {HOST} --host-key {tmp_path}/key --read-only") == (
        "Volume 'v' is exported on a, b.\n"
        "Connect each host to every gateway:\n"
        f"  nvme connect -t tcp -a 127.0.0.1 -s 97 {options}\n"
        f"  nvme connect -t tcp -a 127.0.0.1 -s 98 {options}\n"
    )
    assert [each.exports[1].hosts[0].key for each in played] == [KEY, KEY]
    assert await bed.curve.rows("gateway list") == [
        ["a", "127.0.0.1:97", "up", "1", "1", "9"],
        ["b", "127.0.0.1:98", "up", "1", "0", "9"],
        ["v", "1 GiB", "serving", "a (active), b (standby)", "1", "0"],
    ]
    assert ["host", f"{HOST}, read-only, host key"] in await bed.curve.rows("gateway show v")
    listed = await bed.cluster.call("ListExports", pb.ListExportsRequest())
    assert SECRET not in str(listed) + caplog.text
    assert "gateways   2, 2 up; 1 of 1 exports served\n" in await run("status")
    assert (await bed.curve.json("gateway move v --gateway b"))["export"]["active"] == "b"
    assert await run(f"gateway disallow v {HOST}") == f"{HOST} has lost its access to 'v'.\n"
    assert await run("gateway unexport v") == "Volume 'v' is no longer exported on gateways.\n"
    await eventually_async(lambda: not any(each.exports for each in played))


async def test_a_repeated_allow_keeps_what_it_omits(bed):
    async def entry():
        (host,) = (await bed.gateways.get("v")).hosts
        return host.has_key, host.has_controller_key, host.read_only

    await bed.start("a")
    await bed.gateways.export("v", hosts=[HOST])
    own = new_key()
    hosts = NvmeHost(HOST, KEY, own), NvmeHost(HOST, read_only=True), HOST
    await asyncio.gather(*(bed.gateways.update("v", allow=[each]) for each in hosts))
    await bed.curve.run(f"gateway allow v {HOST}")
    await bed.gateways.update("v", allow=[NvmeHost(HOST, new_key())])
    for words, change in (
        ("NVMe forbids", {"allow": [NvmeHost(HOST, own)]}),
        ("different rights", {"allow": hosts}),
        ("both allowed and disallowed", {"allow": [HOST], "disallow": [HOST]}),
    ):
        with pytest.raises(errors.InvalidError, match=words):
            await bed.gateways.update("v", **change)
    assert await entry() == (True, True, True)
    await bed.curve.run(f"gateway allow v {HOST} --replace")
    assert await entry() == (False, False, False)


async def test_refusals_name_the_cause(bed):
    (await bed.start("a")).reported = {"connected_hosts": [HOST]}
    assert (await bed.curve.json("gateway export v --allow-any-host"))["changed"]
    assert not (await bed.curve.json("gateway export v --if-needed"))["changed"]
    for line, words in {
        "gateway export v --read-only --if-needed": "being read-only: no, not yes",
        "gateway export w": "There is no volume 'w'.",
        "gateway export v --read-only": "exported already, with other options",
        "gateway move v --gateway z": "There is no gateway 'z'.",
        "gateway move v --gateway ,": "The name of a gateway is empty.",
        "gateway allow v": "No host is named.",
        "gateway allow v host1": "nvme show-hostnqn",
        f"gateway disallow v {KEY}": "A key is not an NQN",
        f"gateway disallow v {HOST}": "admits any host",
        f"gateway disallow v {HOST} --any-host": "is not a host of the export",
        "gateway unexport v": f"is in use by {HOST}",
        "gateway remove a": "Stop it first",
        "volume delete v": "curve gateway unexport v",
    }.items():
        assert words in await bed.curve.run(line, 1)
    for host in (NvmeHost(HOST, KEY[:-9]), NvmeHost(HOST, "", KEY), NvmeHost(HOST, KEY, KEY)):
        with pytest.raises(errors.InvalidError, match="gen-dhchap-key"):
            await bed.gateways.update("v", allow=[host])
    assert await bed.gateways.unexport("v", force=True)


def test_troubles_count_only_while_they_last_and_the_leader_listens():
    heartbeats = GatewayHeartbeats(4)
    exports = {1: Export(1, paths=(ExportPath("a", 0), ExportPath("b", 1)), active="a")}

    def after(seconds, **hosts):
        for _ in range(seconds):
            advance(1)
            heartbeats.begin_pass()
        for name, connected in hosts.items():
            reports = [pb.ExportReport(volume_id=1, connected_hosts=connected)]
            heartbeats.hear(heartbeat(name, reports=reports))
        return heartbeats.troubles(exports).get(1)

    for on_active in ([], [], [HOST], [], []):
        assert after(3, a=on_active, b=[HOST]) is None
    assert after(1, a=[], b=[HOST]) is Trouble.UNREACHED
    assert after(4, b=[]) is Trouble.SILENT
    advance(2)  # a stall
    assert after(3) is None
    heartbeats.hear(heartbeat("a", number=2, leaving=True))
    heartbeats.hear(heartbeat("a", number=1))
    assert after(0) is Trouble.LEAVING


async def test_the_first_verdict_after_a_gateway_has_died_names_it(bed):
    (await bed.start("a")).task.cancel()
    await asyncio.sleep(0.01)
    report = await bed.cluster.call("GetHealth", GetHealthRequest())
    assert "gateway_down" in [each.code for each in report.findings]


async def test_health_names_a_host_without_a_path_to_the_active_gateway(bed):
    first = await bed.start("a")
    await bed.gateways.export("v", any_host=True)
    await bed.until_paths("active")
    second = await bed.start("b")
    first.reported, second.reported = {"connected_hosts": ["x"]}, {"connected_hosts": ["x", HOST]}
    await bed.until_export(lambda export: export.ready and export.paths[-1].connected_hosts)
    assert "I/O is waiting now" in await bed.curve.run("health", 1)
    second.task.cancel()
    await bed.until_export(lambda export: export.lost_hosts == (HOST,))
    second = await bed.start("b")
    first.reported = {}  # x disconnects on purpose
    await bed.until_export(lambda export: export.ready and not export.paths[0].connected_hosts)
    assert await bed.codes() == ["export_host_lost"]
    first.reported = second.reported = {"connected_hosts": [HOST]}
    await bed.until_export(lambda export: all(path.connected_hosts for path in export.paths))
    assert await bed.codes() == []


@pytest.mark.parametrize("fault", [{"stopped": True}, {"instance_id": b"2" * 16}])
@pytest.mark.parametrize("end", ["time", "disallowed", "unexported"])
def test_a_host_is_missed_only_if_it_went_with_its_gateway(fault, end):
    heartbeats = GatewayHeartbeats(4)
    export = Export(1, (ExportHost("x"), ExportHost("y")), paths=(ExportPath("a", 0),))
    exports = {1: export}

    def lost(*connected, **fields):
        reports = [pb.ExportReport(volume_id=1, connected_hosts=connected)]
        heartbeats.hear(heartbeat("a", reports=reports, **fields))
        heartbeats.watch_hosts(exports)
        return heartbeats.lost_hosts(export)

    assert lost("x", "y") == lost("x") == []
    assert lost(**fault) == lost() == ["x"]
    if end == "time":
        advance(LOST_SECONDS + 1)
    else:
        exports = {1: Export(1, paths=export.paths)} if end == "disallowed" else {}
    assert lost() == []


async def test_a_verdict_ends_the_held_poll_of_a_gateway(bed, monkeypatch):
    await bed.start("a")
    monkeypatch.setattr("metaserver.features.gateways.duties._POLL_SECONDS", 60)
    await asyncio.sleep(1)
    assert await bed.codes() == []
