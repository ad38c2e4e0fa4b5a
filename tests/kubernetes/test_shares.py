"""Shares on Kubernetes, up to the mount.

The bed's nodes have the machine's kernel, which may have no NFS client and no XFS quotas. A Pod
then stays in ContainerCreating, but its node is admitted and forwards the share's port. A
user-space client in the node's network namespace takes the kernel's place. `tools/vm-test --share`
tests the mount itself.
"""

import contextlib
import os
import re
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise
from pathlib import Path

import pytest
import yaml
from harness.clients.nfs_client import DENIED, NfsClient, NfsError
from harness.kubernetes.bed.cluster import NAMESPACE, RELEASE
from harness.kubernetes.bed.commands import eventually_on_bed
from harness.kubernetes.example_namespace import EXAMPLES
from harness.kubernetes.share_access import (
    address_of,
    events,
    mount,
    served,
    share_command,
    volume_of,
    wait_for_mount,
)
from harness.kubernetes.workload import (
    claim,
    curve_command,
    pod,
    pods_of,
    uids,
    wait_until_replaced,
)

GIB = 1 << 30
SERVERS = "share-server"
RECORD_BYTES = 4096
# As most Pod networks do, it gives a Pod's packets the address of their node.
MASQUERADE = """
table ip test_masquerade {
  chain out { type nat hook postrouting priority 100; ip saddr 10.244.0.0/16 masquerade; }
}
"""


def is_refused(namespace, share):
    export = f"/{share['name']}"
    with NfsClient(namespace, share["server_address"], share["port"], export, seconds=5) as client:
        try:
            client.names()
        except (NfsError, TimeoutError):
            return True
        return False


def network_of_pod(example, name):
    wanted = eventually_on_bed(
        lambda: example.kubectl("exec", name, "--", "readlink", "/proc/1/ns/net"), name
    )
    for link in Path("/proc").glob("[0-9]*/ns/net"):
        with contextlib.suppress(OSError):
            if os.readlink(link) == wanted.strip():
                return link
    raise AssertionError(f"no process is in the network of {name}")


def share_metrics(bed, name):
    """What the leading metaserver exports about the share."""
    proxy = f"/api/v1/namespaces/{NAMESPACE}/pods/curve-metaserver-{{}}:7301/proxy/metrics"
    pages = "".join(bed.kubectl("get", "--raw", proxy.format(number)) for number in range(3))
    found = re.findall(rf'^curve_share_(\w+){{share="{name}"}} (.+)$', pages, re.MULTILINE)
    return {metric: float(value) for metric, value in found}


def server_on(bed, node):
    (server,) = (each for each in pods_of(bed, SERVERS) if each["spec"]["nodeName"] == node)
    return server


def spread_servers(bed):
    """Deletes the Pods that stand by, as the guide says, until each node has one server."""

    def is_spread():
        running = [each for each in pods_of(bed, SERVERS) if each["status"]["phase"] == "Running"]
        for name in (each["metadata"]["name"] for each in running):
            log = bed.kubectl("logs", name, "-n", NAMESPACE)
            if "standing by" in log and "serving" not in log:
                bed.kubectl("delete", "pod", name, "-n", NAMESPACE)
        up = [each for each in share_command(bed, "list")["servers"] if each["state"] == "up"]
        return len(up) == len(pods_of(bed, SERVERS)) == 3

    eventually_on_bed(is_spread, "a share server on each of three nodes", seconds=300)


def wait_until_nothing_is_left(bed):
    eventually_on_bed(
        lambda: not share_command(bed, "list")["shares"], "the shares to go", seconds=300
    )
    remains = "nft list tables | grep curve_shares; ls /var/lib/curve-share-server/shares"
    for node in bed.nodes:
        eventually_on_bed(
            lambda n=node: not bed.on_node(n, f"set +e; {remains}", check=False), node, seconds=120
        )


def test_deployment_shared_volume_is_served_to_the_nodes_of_its_pods(example):
    bed = example.bed
    first, second, *others = bed.nodes
    assert sorted(each["spec"]["nodeName"] for each in pods_of(bed, SERVERS)) == bed.nodes
    example.kubectl("cordon", *others)
    try:
        example.apply("deployment-shared-volume.yaml")
        example.kubectl("scale", "deployment/workers", "--replicas=4")
        eventually_on_bed(lambda: len(example.names("pods")) == 4, "four Pods")
        nodes = {wait_for_mount(example, name) for name in example.names("pods")}
    finally:
        example.kubectl("uncordon", *others)
    assert nodes == {first, second}
    share = served(bed, volume_of(example, "workspace"))
    admitted = {each["node_id"]: each["address"] for each in share["clients"]}
    assert admitted == {node: address_of(bed, node) for node in nodes}
    assert "curve-share-server" not in bed.on_node(share["server"], "cat /proc/mounts")

    content = os.urandom(3 << 20)
    with mount(bed, first, share) as writer, mount(bed, second, share) as reader:
        writer.write_file("file", content)
        assert reader.read_file("file") == content

    larger = '{"spec": {"resources": {"requests": {"storage": "20Gi"}}}}'
    example.kubectl("patch", "pvc", "workspace", "-p", larger)
    grown = "--for=jsonpath={.status.capacity.storage}=20Gi"
    example.kubectl("wait", grown, "pvc/workspace", "--timeout=5m")
    with mount(bed, second, share) as reader:  # The lease of an idle client may have expired.
        assert reader.total_bytes() > 19 * GIB
        assert reader.read_file("file") == content
    metrics = eventually_on_bed(
        lambda: share_metrics(bed, share["name"]), "the share's metrics", seconds=120
    )
    assert metrics["clients"] == 2
    assert len(content) < metrics["used_bytes"] < metrics["capacity_bytes"]

    assert is_refused(bed.network_namespace(others[0]), share)
    for node in sorted(nodes):
        bed.apply(pod(f"bystander-{node}", "sleep 3600", node), example.name)
        network = network_of_pod(example, f"bystander-{node}")
        bed.on_node(node, "nft -f -", stdin=MASQUERADE)
        try:
            assert is_refused(network, share)
        finally:
            bed.on_node(node, "nft delete table ip test_masquerade")
        assert not is_refused(bed.network_namespace(node), share)

    example.kubectl("delete", "deployment/workers")
    eventually_on_bed(
        lambda: not served(bed, share["name"])["clients"], "the nodes to leave", seconds=300
    )
    assert is_refused(bed.network_namespace(first), share)
    example.kubectl("delete", "pvc/workspace")
    wait_until_nothing_is_left(bed)


@pytest.fixture
def homes(example):
    """The example of directories without quotas, and variants of its class, which are returned."""
    text = (EXAMPLES / "statefulset-share-directories.yaml").read_text()
    original, *workload = yaml.safe_load_all(text)

    def variant(name, **parameters):
        changed = {"metadata": {"name": name}, "parameters": original["parameters"] | parameters}
        return original | changed

    classes = [
        variant("curve-homes", enforceSize="false"),
        variant("curve-homes-kept", enforceSize="false", onDelete="keep"),
        variant("curve-homes-enforced"),
    ]
    example.bed.apply([*classes, *workload], example.name)
    yield
    example.kubectl("delete", "statefulsets,pods,pvc", "--all")
    example.kubectl("delete", "storageclass", *(each["metadata"]["name"] for each in classes))
    eventually_on_bed(
        lambda: not served(example.bed, "homes")["directories"],
        "the directories to go",
        seconds=300,
    )
    curve_command(example.bed, "share", "delete", "homes")


@pytest.mark.usefixtures("homes")
def test_statefulset_share_directories_are_deleted_or_kept(example):
    bed = example.bed
    bed.apply(claim("kept", "50Mi", "curve-homes-kept"), example.name)
    bed.apply(claim("enforced", "50Mi", "curve-homes-enforced"), example.name)
    directories = [volume_of(example, f"home-notebook-{number}") for number in range(3)]
    stays, deleted, kept = directories[0], directories[2], volume_of(example, "kept")
    node, *_ = (wait_for_mount(example, f"notebook-{number}") for number in range(3))
    share = served(bed, "homes")
    if not share["usage"]["enforces_sizes"]:
        eventually_on_bed(
            lambda: "enforceSize" in events(example, "enforced"), "the refusal", seconds=120
        )

    with mount(bed, node, share) as client:
        for name in (stays, deleted, kept):
            client.write_file(f"{name}/file", name.encode())

    larger = '{"spec": {"resources": {"requests": {"storage": "200Mi"}}}}'
    example.kubectl("patch", "pvc", "home-notebook-0", "-p", larger)
    grown = "--for=jsonpath={.status.capacity.storage}=200Mi"
    example.kubectl("wait", grown, "pvc/home-notebook-0", "--timeout=5m")

    example.kubectl("scale", "statefulset/notebook", "--replicas=2")
    example.kubectl("delete", "pvc", "home-notebook-2", "kept")
    example.kubectl("wait", "--for=delete", f"pv/{deleted}", f"pv/{kept}", "--timeout=5m")
    with mount(bed, node, share) as client:
        eventually_on_bed(
            lambda: deleted not in client.names(), "the files to be deleted", seconds=120
        )
        for name in (stays, kept):
            assert client.read_file(f"{name}/file") == name.encode()
    sizes = {each["name"]: each["size_bytes"] for each in served(bed, "homes")["directories"]}
    assert sizes[stays] == 200 << 20
    assert not {deleted, kept} & sizes.keys()


def record(number):
    return f"{number:{RECORD_BYTES - 1}}\n".encode()


class Writer:
    """Writes numbered records to a locked file of a new share. Its node is not the server."""

    def __init__(self, example):
        self.bed = bed = example.bed
        bed.apply(claim("data", access=["ReadWriteMany"]), example.name)
        self.share = served(bed, volume_of(example, "data"))
        self.node = next(node for node in bed.nodes if node != self.share["server"])
        bed.apply(pod("user", "sleep 3600", self.node, ["data"]), example.name)
        wait_for_mount(example, "user")
        self.client = mount(bed, self.node, self.share, seconds=300)
        self.times = []  # of the acknowledged records
        self._file = self.client.open("records", create=True)
        self.client.lock(self._file)

    @contextlib.contextmanager
    def writing(self):
        """Only the writes renew the client's lease, so `verify` must follow at once."""
        stop = threading.Event()

        def write():
            while not stop.wait(0.2):
                number = len(self.times)
                self.client.write(self._file, number * RECORD_BYTES, record(number))
                self.times.append(time.monotonic())

        with ThreadPoolExecutor(1) as thread:
            self._writing = thread.submit(write)
            try:
                self.wait_for_records()
                yield
                self.wait_for_records()
            finally:
                stop.set()
        self._writing.result()

    def wait_for_records(self):
        count = len(self.times) + 3
        eventually_on_bed(
            lambda: len(self.times) > count or self._writing.done(),
            "records",
            seconds=300,
            pause_seconds=0.5,
        )

    def wait_for_new_server(self):
        eventually_on_bed(
            lambda: len(self.client.identities) > 1, "a new session", seconds=300, pause_seconds=0.5
        )
        self.wait_for_records()

    def verify(self):
        """Every acknowledged record is there, and the file is still locked."""
        with mount(self.bed, self.node, self.share) as other:
            assert other.read_file("records") == b"".join(map(record, range(len(self.times))))
            with pytest.raises(NfsError) as refusal:
                other.lock(other.open("records"))
            assert refusal.value.status == DENIED
        pause = max(after - before for before, after in pairwise(self.times))
        print(f"longest pause: {pause:.1f} s, moves: {self.now()['takeovers']}")

    def now(self):
        return served(self.bed, self.share["name"])


@pytest.fixture
def writer(example):
    spread_servers(example.bed)
    made = Writer(example)
    with made.client:
        yield made


def test_a_deleted_server_hands_its_share_over(curve, writer):
    server = server_on(curve, writer.share["server"])
    with writer.writing():
        curve.kubectl("delete", "pod", server["metadata"]["name"], "-n", NAMESPACE)
        writer.wait_for_new_server()
    writer.verify()
    assert writer.now()["server"] != writer.share["server"]


def test_a_drained_node_hands_its_share_over(curve, writer):
    node = writer.share["server"]
    drain = ("--ignore-daemonsets", "--delete-emptydir-data", "--timeout=10m")
    with writer.writing():
        try:
            curve.kubectl("drain", node, *drain)
            writer.wait_for_new_server()
            # The evicted Pod's successor stands by on one of the other nodes.
            curve.kubectl("rollout", "status", "deployment/curve-share-server", "-n", NAMESPACE)
            assert node not in [each["spec"]["nodeName"] for each in pods_of(curve, SERVERS)]
        finally:
            curve.kubectl("uncordon", node)
        curve.wait_for_chart()
    writer.verify()
    assert writer.now()["server"] != node


def test_a_share_outlives_a_killed_server(curve, writer):
    node = writer.share["server"]
    statuses = server_on(curve, node)["status"]["containerStatuses"]
    (status,) = (each for each in statuses if each["name"] == "share-server")
    container = status["containerID"].partition("//")[2]
    with writer.writing():
        curve.on_node(node, f"ctr -n k8s.io task kill -s KILL {container}")
        writer.wait_for_new_server()
    writer.verify()


def test_the_share_of_a_node_that_is_cut_off_is_taken_over(curve, writer):
    node = writer.share["server"]
    with writer.writing():
        curve.cut_off(node)
        try:
            writer.wait_for_new_server()
        finally:
            curve.reconnect(node)
        spread_servers(curve)  # The fenced server is a spare again.
    writer.verify()
    assert writer.now()["server"] != node


def test_an_upgrade_replaces_share_servers_and_agents_under_a_share(curve, writer):
    components = f"{SERVERS},agent,csi-node"
    before = uids(pods_of(curve, components))
    memory = f"{300_000 + int(uuid.uuid4()) % 10_000}Ki"
    changed = ("shares.resources", "csi.agentResources", "csi.driverResources")
    values = [f"--set={each}.requests.memory={memory}" for each in changed]
    with writer.writing():
        curve.helm("upgrade", RELEASE, curve.chart, "-n", NAMESPACE, "--reuse-values", *values)
        wait_until_replaced(curve, components, before)
    writer.verify()
    assert sorted(each["spec"]["nodeName"] for each in pods_of(curve, SERVERS)) == curve.nodes


def test_a_share_is_back_after_an_uninstall(example, tmp_path):
    bed = example.bed
    bed.apply(claim("data", access=["ReadWriteMany"]), example.name)
    share = served(bed, volume_of(example, "data"))

    @contextlib.contextmanager
    def mounted(node):
        bed.apply(pod("user", "sleep 3600", node, ["data"]), example.name)
        with mount(bed, wait_for_mount(example, "user"), share) as client:
            yield client
            client.unmount()
        example.kubectl("delete", "pod", "user")
        eventually_on_bed(
            lambda: not bed.get("volumeattachments")["items"], "the share to be detached"
        )

    with mounted(bed.nodes[0]) as client:
        client.write_file("file", b"content")
    values = tmp_path / "values.yaml"
    values.write_text(bed.helm("get", "values", RELEASE, "-n", NAMESPACE, "-o=yaml"))
    bed.helm("uninstall", RELEASE, "-n", NAMESPACE)
    eventually_on_bed(
        lambda: not bed.get("pods,jobs", "-n", NAMESPACE)["items"], "the Pods to go", seconds=300
    )
    bed.install_chart("-f", values)
    bed.wait_for_chart()
    with mounted(bed.nodes[1]) as client:
        assert client.read_file("file") == b"content"
