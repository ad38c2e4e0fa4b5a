"""Nodes die, are drained, lose their disks and are replaced, while nobody reads a guide."""

import json
import time
import uuid

import pytest
from harness.kubernetes.bed.cluster import NAMESPACE, RELEASE
from harness.kubernetes.bed.commands import eventually_on_bed
from harness.kubernetes.local_volumes import local_volumes
from harness.kubernetes.workload import (
    Workload,
    claim,
    curve_command,
    pod,
    pods_of,
    refusal,
    stateful_set,
    wait_until_replaced,
    wait_until_whole,
)

DRAIN = ("drain", "--ignore-daemonsets", "--delete-emptydir-data")
REPLACE = ("exec", "-n", NAMESPACE, "deploy/curve-operator", "--", "curve-operator", "replace-node")
SPARE = "node4"  # cordoned until it replaces another node
SMALL = (
    "--set=chunkserver.replicas=1,metaserver.replicas=1,pool.replicas=1,pool.acceptRisk=true",
    "--set=shares.enabled=false,workers.enabled=false,csi.controllerReplicas=1",
)


@pytest.fixture(scope="module")
def small_stores(session_bed):
    """A store of the default size takes half of a node's disk, so that no second one fits."""
    session_bed.down()
    session_bed.up(nodes=4)
    session_bed.kubectl("cordon", SPARE)
    session_bed.install_chart("--set=chunkserver.dataBytes=1GiB")
    yield session_bed
    session_bed.down()


@pytest.fixture
def curve(small_stores):
    small_stores.wait_for_chart()
    return small_stores


def nodes_of(bed, component):
    return [each["spec"].get("nodeName") for each in pods_of(bed, component)]


def stores(bed):
    listed = json.loads(curve_command(bed, "chunkserver", "list", "--json"))["chunkservers"]
    return [each for each in listed if each["life"] != "removed"]


def assert_is_whole_without(bed, store_ids):
    wait_until_whole(bed)
    assert not store_ids & {each["store_id"] for each in stores(bed)}

    def metaservers():
        listed = json.loads(curve_command(bed, "metaserver", "list", "--json"))["metaservers"]
        return [(each["state"], each["is_up"]) for each in listed]

    # On a busy bed, one may miss the short time limit of the list.
    eventually_on_bed(metaservers, holds=lambda found: found == [("voter", True)] * 3, seconds=120)


def wait_until_guarded(bed):
    """A SMALL cluster has only copies, so its budget stays closed even while it is healthy."""
    bed.wait_for_chart()
    eventually_on_bed(lambda: curve_command(bed, "health").startswith("OK"), "health", seconds=600)
    eventually_on_bed(
        lambda: set(nodes_of(bed, "metaserver")) <= set(nodes_of(bed, "drain-guard")), "a guard"
    )
    assert not bed.get("pdb", "curve-servers", "-n", NAMESPACE)["status"]["disruptionsAllowed"]


def delete_namespace(bed):
    """Returns the keyring, as its owner has saved it."""
    keyring = bed.get("secret", "curve-keyring", "-n", NAMESPACE)
    bed.helm("uninstall", RELEASE, "-n", NAMESPACE)
    bed.kubectl("delete", "namespace", NAMESPACE, "--timeout=10m")
    bed.kubectl("create", "namespace", NAMESPACE)
    return keyring | {"metadata": {"name": "curve-keyring"}}


def test_the_pods_of_a_dead_node_return_although_the_operator_was_there(curve):
    [lost] = nodes_of(curve, "operator")
    workload = Workload(curve, f"writer-{uuid.uuid4().hex[:8]}")
    workload.start_stateful(lost)
    workload.verify()
    assert workload.node == lost
    stays = pod("stays", "sleep 3600", lost, ["stays"])
    stays["metadata"]["annotations"] = {"curve.storage/node-failover": "false"}
    foreign = pod("foreign", "sleep 3600", lost, ["foreign"])
    foreign["spec"]["volumes"].append({"name": "host", "hostPath": {"path": "/srv"}})
    for each in (stays, foreign):
        name = each["metadata"]["name"]
        curve.apply([claim(name, "64Mi"), stateful_set(each, lost)], workload.namespace)
        workload.kubectl("rollout", "status", f"statefulset/{name}", "--timeout=5m")

    curve.cut_off(lost)
    try:
        curve.kubectl("wait", "--for=condition=Ready=Unknown", f"node/{lost}", "--timeout=5m")
        began = time.monotonic()
        workload.read_log()
        workload.follow("writer-0")
        eventually_on_bed(workload.read_log, "a record", pause_seconds=0.2)
        print(f"writing again {time.monotonic() - began:.1f} s after NotReady")
        workload.verify()
        for name in ("stays-0", "foreign-0"):
            left = curve.get("pod", name, "-n", workload.namespace)
            assert "deletionTimestamp" not in left["metadata"]
        events = workload.kubectl("get", "events", "--field-selector=source=curve-operator")
        assert "NodeFailover" in events
        assert "Curve cannot fence all its volumes" in events
    finally:
        curve.reconnect(lost)
    wait_until_whole(curve)
    workload.verify()
    workload.kubectl("exec", "stays-0", "--", "sh", "-ec", "echo 1 >/stays/file; sync /stays/file")
    workload.delete()


def test_a_missing_disk_is_not_formatted_and_holds_other_drains_up(curve, workload):
    bare, other = curve.nodes[0], curve.nodes[2]
    wait_until_whole(curve)
    before = {each["store_id"] for each in stores(curve)}
    [victim, *_] = (p for p in pods_of(curve, "chunkserver") if p["spec"]["nodeName"] == bare)
    name = victim["metadata"]["name"]
    assert "curve.storage/may-format" not in victim["metadata"]["annotations"]
    curve.on_node(bare, "mkdir -p /srv/root-disk; mount --bind /srv/root-disk /var/lib/curve")
    try:
        curve.kubectl("delete", "pod", name, "-n", NAMESPACE)
        logs = ("logs", name, "-n", NAMESPACE, "--previous")
        eventually_on_bed(lambda: "is mounted" in curve.kubectl(*logs), "the refusal")
        assert curve.on_node(bare, "find /srv/root-disk -type f") == ""
        assert "disruption budget" in refusal(curve.kubectl, *DRAIN, other, "--timeout=20s")
        workload.verify()
    finally:
        curve.kubectl("uncordon", other)
        curve.on_node(bare, "umount --lazy /var/lib/curve")
    wait_until_whole(curve)
    assert {each["store_id"] for each in stores(curve)} == before


def test_a_node_with_a_new_disk_starts_empty_in_place(curve, workload):
    node = curve.nodes[0]
    wait_until_whole(curve)
    before = {each["store_id"] for each in stores(curve) if each["server"] == node}
    assert "is up" in refusal(curve.kubectl, *REPLACE, node, "--in-place")
    curve.on_node(node, f"rm -r /var/lib/curve/{NAMESPACE}/*")
    servers = "app.kubernetes.io/component in (metaserver,chunkserver)"
    on_node = f"--field-selector=spec.nodeName={node}"
    curve.kubectl("delete", "pods", "-n", NAMESPACE, "-l", servers, on_node, "--wait=false")
    eventually_on_bed(
        lambda: not any(s["state"] == "up" and s["server"] == node for s in stores(curve))
    )
    eventually_on_bed(lambda: curve.kubectl(*REPLACE, node, "--in-place"), "the replacement")
    assert "empty claims" not in curve.kubectl(*REPLACE, node, "--in-place", check=False)
    assert_is_whole_without(curve, before)
    assert sorted(each["server"] for each in stores(curve)) == curve.nodes[:3]
    workload.verify()


def test_changed_values_take_effect(curve, workload):
    smallest = min(each["capacity_bytes"] for each in stores(curve))
    larger = max(each["capacity_bytes"] for each in stores(curve)) + (768 << 20)
    curve.upgrade_chart(
        "--set=chunkserver.replicas=4",
        f"--set=chunkserver.dataBytes={larger}B",
        '--set-json=pools=[{"name": "scratch", "replicas": 1, "acceptRisk": true, "copysets": 4}]',
    )
    assert min(each["capacity_bytes"] for each in stores(curve)) > smallest
    curve.upgrade_chart('--set-json=pools=[{"name": "scratch", "copysets": 8, "quota": "1Ti"}]')
    pools = json.loads(curve_command(curve, "pool", "list", "--json"))["pools"]
    [pool] = (each for each in pools if each["name"] == "scratch")
    assert (pool["replica_count"], pool["quota_bytes"]) == (3, 1 << 40)
    workload.verify()


def test_a_snapshot_has_what_was_still_in_the_page_cache(curve, example):
    eventually_on_bed(lambda: example.get("sa", "default"), "a service account", seconds=120)
    curve.apply([claim("data"), pod("user", "sleep 3600", mounts=["data"])], example.name)
    example.kubectl("wait", "--for=condition=Ready", "pod/user", "--timeout=10m")
    copy = claim("copy")
    copy["spec"]["dataSource"] = {"kind": "PersistentVolumeClaim", "name": "data"}
    example.kubectl("exec", "user", "--", "sh", "-c", "echo cached >/data/file")
    curve.apply([copy, pod("reader", "sleep 3600", mounts=["copy"])], example.name)
    example.kubectl("wait", "--for=condition=Ready", "pod/reader", "--timeout=10m")
    assert example.kubectl("exec", "reader", "--", "cat", "/copy/file") == "cached\n"
    assert curve.get("storageclass", "curve")["parameters"]["trimInterval"] == "24h"


def test_two_drains_at_once_take_turns_and_a_node_is_replaced(curve, workload):
    wait_until_whole(curve)
    nodes = [each for each in curve.nodes if each not in (workload.node, SPARE)]
    first = max(nodes, key=nodes_of(curve, "chunkserver").count)
    [second] = set(nodes) - {first}
    assert "in service" in refusal(curve.kubectl, *REPLACE, first)
    before = {each["store_id"] for each in stores(curve) if each["server"] == first}
    try:
        curve.kubectl("cordon", second)
        curve.kubectl(*DRAIN, first, "--timeout=5m")
        assert "disruption budget" in refusal(curve.kubectl, *DRAIN, second, "--timeout=20s")
        workload.verify()
        curve.kubectl("uncordon", second)
        assert "No node is free" in refusal(curve.kubectl, *REPLACE, first)
        curve.kubectl("uncordon", SPARE)
        eventually_on_bed(lambda: curve.kubectl(*REPLACE, first), "the replacement")
        curve.kubectl(*REPLACE, first)
        assert_is_whole_without(curve, before)
    finally:
        curve.kubectl("uncordon", *nodes)
    assert SPARE in {each["server"] for each in stores(curve)}
    workload.verify()


def test_plain_manifests_find_the_stores_after_the_namespace_was_deleted(curve, workload, tmp_path):
    workload.stop()
    eventually_on_bed(lambda: not curve.get("volumeattachments")["items"], "the detach")
    (values := tmp_path / "values.yaml").write_text(
        curve.helm("get", "values", RELEASE, "-n", NAMESPACE, "-o=yaml")
    )
    keyring = delete_namespace(curve)

    render = ("template", RELEASE, curve.chart, "-n", NAMESPACE, "-f", values)
    (tmp_path / "all.yaml").write_text(curve.helm(*render))
    (tmp_path / "kustomization.yaml").write_text("resources: [all.yaml]\n")
    curve.kubectl("apply", "-k", tmp_path)
    logs = ("logs", "deploy/curve-operator", "-n", NAMESPACE)
    eventually_on_bed(lambda: "earlier installation" in curve.kubectl(*logs), "the refusal")
    curve.apply(keyring, NAMESPACE)
    curve.kubectl("apply", "-f", tmp_path / "all.yaml")
    assert_is_whole_without(curve, set())
    workload.start(curve.nodes[0])

    # Helm takes the objects over, so that later tests find a release.
    curve.kubectl("delete", "jobs", "--all", "-n", NAMESPACE)
    curve.install_chart("-f", values, "--take-ownership")


def test_a_node_that_matches_the_selector_gets_a_store(session_bed):
    bed = session_bed
    bed.down()
    bed.up(nodes=2)
    auto = "--set=chunkserver.autoNodeSelector.disks=local"
    bed.install_chart(*SMALL, auto, "--set=chunkserver.dataBytes=512MiB")
    wait_until_guarded(bed)
    assert len(stores(bed)) == 1
    bed.kubectl("label", "nodes", "--all", "disks=local")
    eventually_on_bed(
        lambda: sorted(each["server"] for each in stores(bed)) == bed.nodes, "a store"
    )
    bed.upgrade_chart("--set=chunkserver.dataBytes=768MiB")
    assert sorted(nodes_of(bed, "chunkserver")) == bed.nodes
    # With --reuse-values, Helm cannot remove a value.
    said = refusal(bed.helm, "upgrade", RELEASE, bed.chart, "-n", NAMESPACE, *SMALL)
    assert "would stop the chunkservers" in said

    before = {each["store_id"] for each in stores(bed)}
    bed.apply(delete_namespace(bed), NAMESPACE)
    bed.install_chart(*SMALL, auto, "--set=chunkserver.dataBytes=768MiB")
    wait_until_guarded(bed)
    eventually_on_bed(lambda: [each["state"] for each in stores(bed)] == ["up"] * 2, "both stores")
    assert {each["store_id"] for each in stores(bed)} == before
    bed.down()


def test_a_larger_claim_is_asked_for_and_its_store_restarts(session_bed):
    """The bed has no disks that grow, so the test answers in place of their CSI driver."""
    bed, name = session_bed, "data-curve-chunkserver-0"
    bed.down()
    bed.up(nodes=1)
    disks, *volumes = local_volumes(bed, "disks", is_default=False)
    bed.apply([disks | {"allowVolumeExpansion": True}, *volumes])
    sizes = "--set=chunkserver.storage=4Gi,chunkserver.dataBytes=512MiB"
    bed.install_chart(*SMALL, sizes, "--set=chunkserver.storageClassName=disks")
    wait_until_guarded(bed)
    upgrade = ("upgrade", RELEASE, bed.chart, "-n", NAMESPACE, "--reuse-values")
    bed.helm(*upgrade, "--set=chunkserver.storage=8Gi")

    def request():
        return bed.get("pvc", name, "-n", NAMESPACE)["spec"]["resources"]["requests"]["storage"]

    def marked_pod():
        [found] = (each["metadata"] for each in pods_of(bed, "chunkserver"))
        return "curve.storage/claim" in found["annotations"] and found["uid"]

    eventually_on_bed(lambda: request() == "8Gi", "the request")
    logs = ("logs", "deploy/curve-operator", "-n", NAMESPACE, "--tail=1")
    eventually_on_bed(lambda: "is growing" in bed.kubectl(*logs), "the operator to wait")
    before = marked_pod()
    assert before
    grown = json.dumps({"status": {"capacity": {"storage": "8Gi"}}})
    bed.kubectl("patch", "pvc", name, "-n", NAMESPACE, "--subresource=status", "-p", grown)
    wait_until_replaced(bed, "chunkserver", {before})
    wait_until_guarded(bed)
    [restarted] = pods_of(bed, "chunkserver")
    assert restarted["metadata"]["uid"] != before
    assert "cannot shrink" in refusal(bed.helm, *upgrade, "--set=chunkserver.storage=6Gi")
    bed.down()
