"""What the leader tells the Kubernetes operator about nodes, and how it shows its findings."""

import asyncio
import contextlib
from dataclasses import replace

import pytest

from curve_py.access.credential import Credential
from curve_py.base.chart import ENV_RELEASE
from curve_py.errors import InvalidError
from curve_py.proto import health_pb2 as pb
from curve_py.proto.meta_pb2 import GetClusterStatusRequest
from curve_py.rules.health.operator import REPORTED_PER_CODE_MAX
from curve_py.service.instance import Instance, Service
from curve_py.service.meta_client import AsyncMetaClient
from metaserver.features.status.operator_rpc import PLANS_SECONDS, REPORT_BYTES_MAX, REPORT_SECONDS


async def is_heard(cluster, node, service=""):
    request = pb.GetHeardNodesRequest(nodes=[node], service=service)
    answer = await cluster.call("GetHeardNodes", request)
    return True if answer.heard else False if answer.silent else None


async def verdicts(cluster, node, seconds):
    found = set()
    for _ in range(seconds):
        await asyncio.sleep(1)
        found.add(await is_heard(cluster, node))
    return found


@contextlib.asynccontextmanager
async def running(cluster, node, service=Service.AGENT):
    async with AsyncMetaClient(cluster.addresses, cluster.client.credential) as client:
        holding = Instance(service, node, "here", None).attach_to(client)
        yield
        holding.cancel()


@pytest.mark.parametrize("service", [Service.AGENT, Service.CSI_NODE])
async def test_a_node_is_silent_after_a_stop_but_not_during_a_restart(cluster, service):
    await cluster.start_chunkservers(1)
    for _ in range(2):
        async with running(cluster, "a", service):
            assert await verdicts(cluster, "a", 10) == {True}
        assert await verdicts(cluster, "a", 15) == {True}
    await asyncio.sleep(6)
    assert await is_heard(cluster, "a") is False
    assert await is_heard(cluster, "server-0") is True

    cluster.group.elect(cluster.group.nodes[1])
    assert await verdicts(cluster, "a", 15) == {None}
    await asyncio.sleep(10)
    assert await is_heard(cluster, "a") is False


async def test_other_services_do_not_speak_for_a_silent_node_plugin(cluster):
    await cluster.start_chunkservers(1)
    async with running(cluster, "server-0"):
        await asyncio.sleep(30)
        assert await is_heard(cluster, "server-0", "agent") is True
        assert await is_heard(cluster, "server-0", "csi-node") is False
        async with running(cluster, "server-0", Service.CSI_NODE):
            for _ in range(10):
                await asyncio.sleep(7)
                assert await is_heard(cluster, "server-0", "csi-node") is True


async def test_silence_does_not_count_while_the_leader_hears_no_node(cluster):
    async with running(cluster, "a"), running(cluster, "b"):
        await asyncio.sleep(30)
    assert await verdicts(cluster, "a", 40) == {True, None}
    async with running(cluster, "b"):
        assert await verdicts(cluster, "a", 15) == {None}
        await asyncio.sleep(10)
        assert await is_heard(cluster, "a") is False


async def report(cluster, *codes, message=""):
    findings = [{"code": code, "subject": "a", "message": message} for code in codes]
    await cluster.call("ReportFindings", pb.ReportFindingsRequest(findings=findings))


async def health(cluster):
    """The stores' stand-ins always report corruption."""
    answer = await cluster.call("GetHealth", pb.GetHealthRequest())
    return [each.code for each in answer.findings if each.code != "corruption_found"]


async def test_a_report_replaces_the_last_one_and_is_bounded(cluster):
    await cluster.ready()
    await report(cluster, *["node_unfit"] * 1000, "of_a_later_version")
    assert await health(cluster) == ["health_unknown", *["node_unfit"] * REPORTED_PER_CODE_MAX]
    await asyncio.sleep(20)
    metrics = (await cluster.get(0, "/metrics")).text
    assert 'curve_health_finding{code="node_unfit",severity="WARN",subject="a"}' in metrics
    with pytest.raises(InvalidError):
        await report(cluster, "node_unfit", message="x" * REPORT_BYTES_MAX)
    await report(cluster)
    assert await health(cluster) == []


async def test_health_misses_an_operator_but_not_for_a_move_or_an_election(cluster, monkeypatch):
    await cluster.ready()
    assert await health(cluster) == []
    managed = replace(cluster.client.credential.keyring(), managed=True)
    monkeypatch.setattr(Credential, "keyring", lambda _: managed)
    await report(cluster, "node_unfit")
    await asyncio.sleep(REPORT_SECONDS - 10)
    assert await health(cluster) == ["node_unfit"]
    await asyncio.sleep(10)
    assert await health(cluster) == ["health_unknown", "node_unfit"]

    cluster.group.elect(cluster.group.nodes[1])
    asking = asyncio.create_task(health(cluster))
    await asyncio.sleep(5)
    await report(cluster)
    assert await asking == []

    cluster.group.elect(cluster.group.nodes[0])
    assert await health(cluster) == ["health_unknown"]


async def test_remedies_repeat_a_plan_only_while_the_operator_reports(cluster, monkeypatch):
    monkeypatch.setenv(ENV_RELEASE, "ns/ada")
    await cluster.ready()
    status = await cluster.call("GetClusterStatus", GetClusterStatusRequest())
    assert status.leader.helm_release == "ns/ada"

    async def plans():
        status = await cluster.call("GetClusterStatus", GetClusterStatusRequest())
        return status.operator_report.plans

    pod = {"name": "ada-chunkserver-0", "node": "n", "server_ids": ["id"]}
    told = pb.OperatorPlans(pods=[pod | {"replacement": "replaces it"}], rollout="restarts them")
    await cluster.call("ReportFindings", pb.ReportFindingsRequest(plans=told))
    assert await plans() == told
    await asyncio.sleep(PLANS_SECONDS + 1)
    assert await plans() == pb.OperatorPlans(pods=[pod])
