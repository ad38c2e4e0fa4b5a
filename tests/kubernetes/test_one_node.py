"""Trying Curve out on one node, here also in the IP families that the other tests do not have."""

import pytest
from harness.kubernetes.bed.cluster import NAMESPACE, RELEASE
from harness.kubernetes.bed.commands import eventually_on_bed
from harness.kubernetes.example_namespace import Namespace
from harness.kubernetes.share_access import mount, served, volume_of, wait_for_mount
from harness.kubernetes.workload import Workload, curve_command, refusal

COMPONENT = "app.kubernetes.io/component"
APART = ("--set=allowSharedNodes=false", "--set=metaserver.replicas=1")


@pytest.fixture
def one_node(session_bed, request):
    session_bed.down()
    session_bed.up(nodes=1, ip_family=request.param)
    yield session_bed
    session_bed.down()


@pytest.mark.parametrize("one_node", ["ipv6"], indirect=True)
def test_the_same_command_works_and_warns(one_node):
    assert "WARNING: Replicas may share a node" in one_node.install_chart("--wait", "--timeout=15m")
    Workload(one_node, "writer").start(one_node.nodes[0])
    assert "share a server" in curve_command(one_node, "status")

    namespace = Namespace(one_node)
    one_node.kubectl("create", "namespace", namespace.name)
    namespace.apply("deployment-shared-volume.yaml")
    node = wait_for_mount(namespace, eventually_on_bed(lambda: namespace.names("pods"), "a Pod")[0])
    with mount(one_node, node, served(one_node, volume_of(namespace, "workspace"))) as client:
        client.write_file("file", b"content")
        assert client.read_file("file") == b"content"


@pytest.mark.parametrize("one_node", ["dual-ipv6-first"], indirect=True)
def test_a_failed_installation_can_be_removed_or_corrected(one_node):
    bed = one_node
    for checks, hook in (("true", "preflight"), ("false", "pool")):
        values = f"--set=image.tag=missing,checkNodes={checks}"
        refusal(bed.install_chart, values, "--timeout=10s", *APART)
        bed.helm("uninstall", RELEASE, "-n", NAMESPACE)
        others = ("pods", "-n", NAMESPACE, f"-l{COMPONENT}!={hook}")
        eventually_on_bed(lambda o=others: not bed.get(*o)["items"], "the Pods to go", seconds=300)
        [left] = bed.get("jobs", "-n", NAMESPACE)["items"]  # Helm never deletes a hook's Job
        assert left["spec"]["activeDeadlineSeconds"]
        bed.kubectl("delete", "jobs", "--all", "-n", NAMESPACE)

    # Three chunkservers on one node are not three servers, so the pool is refused.
    refusal(bed.install_chart, "--timeout=60s", *APART)  # the check of the node comes first
    log = ("logs", f"-l{COMPONENT}=pool", "-n", NAMESPACE)
    eventually_on_bed(lambda: "different servers" in bed.kubectl(*log), "the refusal", seconds=300)

    corrected = ("--reuse-values", "--set=allowSharedNodes=true")
    bed.helm("upgrade", RELEASE, bed.chart, "-n", NAMESPACE, *corrected)
    Workload(bed, "writer").start(bed.nodes[0])
