"""Pods leave a dead or deleted node, and no other. With `-s`, the tests print how long it took."""

import contextlib
import time

import pytest
from harness.kubernetes.small.api import is_ready
from harness.kubernetes.small.cluster import SmallBed

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

UNREACHABLE = {"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute"}
# The bed's attacher calls no driver, so only the operator can end this publication.
PUBLISH = """
import os, pathlib, sys
from curve_py.access.credential import Credential
from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import MetaClient

_, name, node = sys.argv
credential = Credential.load(pathlib.Path(os.environ["CURVE_SECRET_FILE"]))
with MetaClient(os.environ["CURVE_METASERVERS"].split(","), credential) as client:
    volume = client.call("GetVolume", pb.GetVolumeRequest(name=name))
    client.call("RegisterNode", pb.RegisterNodeRequest(node_id=node, zone="default"))
    mode = pb.ATTACH_MODE_EXCLUSIVE
    request = pb.PublishVolumeRequest(volume_id=volume.id, node_id=node, mode=mode)
    client.call("PublishVolume", request)
"""


@pytest.fixture(scope="module")
def bed(tmp_path_factory):
    """The servers are on node a. Each test adds the node that fails."""
    with SmallBed(tmp_path_factory.mktemp("failover")) as bed:
        bed.add_node("a")
        one = {"replicas": 1}
        bed.install({"metaserver": one, "chunkserver": one, "pool": one | {"acceptRisk": True}})
        bed.wait_until_ready()
        bed.add_node("b")
        yield bed


def start(bed, name, node, **pod_spec):
    pod = bed.workload(name, node, **pod_spec)
    bed.run("python", "-c", PUBLISH, name, node)
    return pod


def is_fenced(bed, pod):
    volume = bed.curve("volume", "show", pod["metadata"]["labels"]["app"])["volume"]
    return not volume["publications"]


def assert_is_unharmed(bed, pod):
    now = bed.api.get("pods", pod["metadata"]["name"], "default")["metadata"]
    assert (now["uid"], now.get("deletionTimestamp")) == (pod["metadata"]["uid"], None)
    assert not is_fenced(bed, pod)


def wait_for_event(bed, name, reason, text=""):
    def exists():
        return any(
            (each["involvedObject"]["name"], each["reason"]) == (name, reason)
            and text in each["message"]
            for each in bed.api.list("events", "default")
        )

    bed.wait(exists, f"{name} has the Event {reason} {text}")


@contextlib.contextmanager
def failing_over(bed, pod):
    name, node = pod["metadata"]["name"], pod["spec"]["nodeName"]
    began = time.monotonic()
    yield
    bed.wait(
        lambda: bed.pods().get(name),
        f"{name} runs on another node",
        holds=lambda found: found and is_ready(found) and found["spec"]["nodeName"] != node,
        seconds=300,  # Kubernetes by itself takes more than 360
    )
    bed.note(f"{name} has left {node} after {time.monotonic() - began:.0f} s")
    assert is_fenced(bed, pod)
    wait_for_event(bed, node, "VolumesFenced")


@contextlib.contextmanager
def node_with_agent(bed, name):
    bed.runtime.real.add("agent")
    bed.add_node(name)
    bed.wait(lambda: any(map(is_ready, bed.pods("agent", name).values())), "the agent runs")
    bed.runtime.real.remove("agent")
    yield name
    bed.delete_node(name, keep_machine=name not in bed.machines)


def test_pods_stay_while_the_agent_runs_and_as_long_as_they_tolerate(bed):
    with node_with_agent(bed, "silent") as node:
        plain = start(bed, "plain", node)
        patient, brief = (
            start(bed, name, node, tolerations=[UNREACHABLE | {"tolerationSeconds": seconds}])
            for name, seconds in (("patient", 3600), ("brief", 40))
        )
        bed.cut(node)
        wait_for_event(bed, node, "FailoverWaits", "still run")
        assert_is_unharmed(bed, plain)

        with failing_over(bed, brief), failing_over(bed, plain):
            bed.power_off(node)
        wait_for_event(bed, "plain-0", "NodeFailover")
        wait_for_event(bed, "patient-0", "FailoverWaits", "tolerationSeconds")
        assert_is_unharmed(bed, patient)


def test_the_pod_of_a_deleted_node_gets_its_volume_elsewhere(bed):
    with node_with_agent(bed, "spot") as node, failing_over(bed, start(bed, "db", node)):
        bed.delete_node(node)
    assert node not in bed.attached_to("db")


def test_a_new_operator_finds_the_deleted_node_of_its_predecessor(bed):
    with node_with_agent(bed, "shared") as node:
        pod = start(bed, "neighbour", node)
        for other in "ab":
            bed.cordon(other)
        bed.api.delete("pods", *bed.pods("operator"))
        bed.wait(
            lambda: [each["spec"].get("nodeName") for each in bed.pods("operator").values()],
            "the only operator is on that node",
            holds=lambda nodes: nodes == [node],
        )
        for other in "ab":
            bed.uncordon(other)
        with failing_over(bed, pod):
            bed.delete_node(node)
    [successor] = bed.pods("operator")
    bed.wait(lambda: f"fenced dead node {node}" in bed.log(successor), "the successor has acted")


def test_an_outage_of_the_api_harms_no_pod_even_where_no_agent_is_heard(bed):
    bed.add_node("first")
    pod = start(bed, "healthy", "first")
    bed.cut("first")
    time.sleep(6)  # kubelets report at different moments, so this node turns Unknown alone
    bed.cut("a", "b")
    wait_for_event(bed, "first", "FailoverWaits", "half of the nodes")
    bed.wait(lambda: not any(map(is_ready, bed.api.list("nodes"))), "all nodes are Unknown")
    bed.reconnect("a", "b")
    time.sleep(12)  # and it is the last to return
    bed.reconnect("first")
    bed.wait_until_ready()
    assert_is_unharmed(bed, pod)
