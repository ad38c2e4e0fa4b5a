"""The default installation under a Pod that writes: what users do, and what happens to them."""

import json
import re
import uuid

from harness.kubernetes.bed.cluster import NAMESPACE, RELEASE
from harness.kubernetes.bed.commands import eventually_on_bed
from harness.kubernetes.workload import (
    TARGETS,
    claim,
    cluster_status,
    curve_command,
    pod,
    pods_of,
    refusal,
    uids,
    wait_until_replaced,
)

GIB = 1 << 30
SERVERS = "metaserver,chunkserver"
IN_METASERVER = ("exec", "-n", NAMESPACE, "curve-metaserver-0", "--")


def upgrade(bed, *options):
    return bed.helm("upgrade", RELEASE, bed.chart, "-n", NAMESPACE, "--reuse-values", *options)


def events(workload, name):
    return workload.kubectl("get", "events", f"--field-selector=involvedObject.name={name}")


def await_whole(bed):
    eventually_on_bed(lambda: not cluster_status(bed)["copysets_degraded"], "all replicas")


def test_one_command_gives_a_cluster_on_three_nodes(curve):
    for component in ("metaserver", "chunkserver"):
        assert sorted(each["spec"]["nodeName"] for each in pods_of(curve, component)) == curve.nodes
    assert [pool["name"] for pool in cluster_status(curve)["pools"]] == ["default"]
    assert curve.get("secret", "curve-keyring", "-n", NAMESPACE)["data"]["keyring"]
    assert curve.kubectl(*IN_METASERVER, "id", "-G").split() == ["7100"]
    assert curve.kubectl(*IN_METASERVER, "ls", "/data").split() == ["meta"]  # The token is spent.
    await_whole(curve)


def test_claims_grow_and_move_and_the_system_is_upgraded_under_them(curve, workload):
    for name in TARGETS:
        larger = '{"spec": {"resources": {"requests": {"storage": "2Gi"}}}}'
        workload.kubectl("patch", "pvc", name, "-p", larger)
    # A mounted ext4 grows only with CAP_SYS_RESOURCE. Without it, it grows at the next mount.
    for name in ("xfs", "raw"):
        eventually_on_bed(
            lambda name=name: workload.size_bytes(name) > 1.8 * GIB, f"{name} to grow"
        )
    workload.stop()
    workload.start(curve.nodes[2])
    assert workload.size_bytes("ext4") > 1.8 * GIB

    everything = f"{SERVERS},agent,csi-node"
    before = uids(pods_of(curve, everything))
    changed = ["metaserver.resources", "chunkserver.resources"]
    changed += ["csi.agentResources", "csi.driverResources"]
    memory = f"{300_000 + int(uuid.uuid4()) % 10_000}Ki"
    upgrade(
        curve, "--wait", "--timeout=15m", *(f"--set={c}.requests.memory={memory}" for c in changed)
    )
    assert not uids(pods_of(curve, SERVERS)) & before
    log = curve.kubectl("logs", "-n", NAMESPACE, "deployment/curve-operator")
    assert log.index("The operator of the previous revision stops") < log.index("Restarted ")
    wait_until_replaced(curve, everything, before)
    workload.verify()
    print(f"longest pause of an upgrade: {workload.longest_pause():.1f} s")


def test_replacing_the_agent_costs_no_error(curve, workload):
    on_node = f"--field-selector=spec.nodeName={workload.node}"
    for components in ("agent", "csi-node", "agent,csi-node"):
        selector = f"app.kubernetes.io/component in ({components})"
        old = uids(curve.get("pods", "-n", NAMESPACE, "-l", selector, on_node)["items"])
        curve.kubectl("delete", "pods", "-n", NAMESPACE, "-l", selector, on_node)
        wait_until_replaced(curve, components, old)
        workload.verify()
    print(f"longest pause of a deleted agent: {workload.longest_pause():.1f} s")


def test_all_servers_are_deleted_at_once(curve, workload):
    selector = f"app.kubernetes.io/component in ({SERVERS})"
    curve.kubectl("delete", "pods", "-n", NAMESPACE, "-l", selector)
    workload.verify()


def test_a_node_is_cut_off_and_tainted(curve, workload):
    lost, old_pod = workload.node, workload.name
    taint = "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute"
    curve.cut_off(lost)
    try:
        unknown = "--for=condition=Ready=Unknown"
        curve.kubectl("wait", unknown, f"node/{lost}", "--timeout=5m")
        workload.read_log()
        curve.kubectl("taint", "node", lost, taint)
        workload.kubectl("wait", "--for=delete", f"pod/{old_pod}", "--timeout=10m")
        workload.start(curve.nodes[0])
    finally:
        curve.reconnect(lost)
        curve.kubectl("taint", "node", lost, f"{taint}-", check=False)
    curve.wait_for_chart()
    workload.stop()
    workload.start(lost)  # The fenced devices there do not stand in its way.


def test_a_raw_claim_is_read_only_for_a_pod_that_asks_for_it(curve, workload):
    script = "dd if=/dev/raw bs=4096 count=1 && ! dd if=/dev/zero of=/dev/raw count=1 conv=fsync"
    reader = pod("reader", script, workload.node, devices=["raw"], read_only=True)
    curve.apply(reader, workload.namespace)
    done = "--for=jsonpath={.status.phase}=Succeeded"
    workload.kubectl("wait", done, "pod/reader", "--timeout=3m")
    workload.verify()


def test_claims_that_could_never_work_are_refused_with_the_reason(curve, workload):
    curve.apply(claim("pair", access=["ReadWriteOnce", "ReadOnlyMany"]), workload.namespace)
    eventually_on_bed(
        lambda: "ReadOnlyMany" in events(workload, "pair"), "the refusal", seconds=120
    )

    name = "data-curve-chunkserver-7"
    curve.apply(claim(name), NAMESPACE)
    describe = ("describe", "pvc", name, "-n", NAMESPACE)
    eventually_on_bed(lambda: "own servers" in curve.kubectl(*describe), "the refusal", seconds=120)
    curve.kubectl("delete", "pvc", name, "-n", NAMESPACE)


def test_a_larger_claim_is_refused_before_anything_changes(curve):
    history = curve.helm("history", RELEASE, "-n", NAMESPACE)
    said = refusal(upgrade, curve, "--set=chunkserver.storage=200Gi")
    assert "raise chunkserver.replicas" in said
    assert curve.helm("history", RELEASE, "-n", NAMESPACE) == history


def volume_names(bed):
    listed = eventually_on_bed(
        lambda: curve_command(bed, "volume", "list", "--json"), "the metaservers"
    )
    return set(re.findall(r"pvc-[-0-9a-f]+", listed))


def lose_disks(bed, *names):
    """R1: the metaservers come back empty, and do not start."""
    for name in names:
        bed.kubectl("delete", "pvc", f"data-{name}", "-n", NAMESPACE, "--wait=false")
    bed.kubectl("delete", "pod", *names, "-n", NAMESPACE)
    for name in names:
        log = ("logs", name, "-n", NAMESPACE)
        eventually_on_bed(lambda log=log: "has lost its store" in bed.kubectl(*log), name)


def test_a_majority_that_lost_its_disks_forms_no_second_cluster(curve, workload):
    names = volume_names(curve)
    assert names
    empty = ["curve-metaserver-0", "curve-metaserver-1"]
    lose_disks(curve, *empty)
    workload.verify()

    upgrade(curve, "--set=metaserver.rescue=true")
    curve.kubectl("delete", "pod", *empty, "-n", NAMESPACE)
    assert volume_names(curve) == names
    upgrade(curve, "--set=metaserver.rescue=false")
    workload.verify()


def test_a_metaserver_with_a_new_disk_joins(curve):
    lose_disks(curve, "curve-metaserver-1")
    values = json.loads(curve.helm("get", "values", RELEASE, "-n", NAMESPACE, "--all", "-o=json"))
    upgrade(curve, f"--set=metaserver.joined.1={values['metaserver']['joined'].get('1', 0) + 1}")
    for ordinal in (0, 2, 1):
        name = f"curve-metaserver-{ordinal}"
        curve.kubectl("delete", "pod", name, "-n", NAMESPACE)
        ready = ("wait", "--for=condition=Ready", f"pod/{name}", "-n", NAMESPACE)
        eventually_on_bed(lambda ready=ready: curve.kubectl(*ready), name)
    await_whole(curve)


def test_an_uninstall_leaves_nothing_running_and_keeps_the_data(curve, workload, tmp_path):
    workload.stop()
    eventually_on_bed(
        lambda: not curve.get("volumeattachments")["items"], "the volumes to be detached"
    )
    values = tmp_path / "values.yaml"
    values.write_text(curve.helm("get", "values", RELEASE, "-n", NAMESPACE, "-o=yaml"))
    curve.helm("uninstall", RELEASE, "-n", NAMESPACE)
    eventually_on_bed(
        lambda: not curve.get("pods,jobs", "-n", NAMESPACE)["items"], "the Pods to go", seconds=300
    )
    curve.install_chart("-f", values)
    curve.wait_for_chart()
    workload.start(curve.nodes[0])
