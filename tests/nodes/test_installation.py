"""What an installation does with nodes and policies that do not suit it."""

import json
import sys
import time

import pytest
from harness.chart import CHART
from harness.kubernetes.bed.commands import BedError
from harness.kubernetes.small.api import NAMESPACE, is_ready
from harness.kubernetes.small.cluster import SmallBed
from harness.kubernetes.small.log_server import serving_logs

from kube_operator.places import BOOT

pytestmark = [pytest.mark.long, pytest.mark.timeout(1200)]

CHECKS = {"preflight", "node-check"}
GKE = {"cloud.google.com/gke-nodepool": "pool"}
MACHINE = "cluster.x-k8s.io/machine"
PREFIX = "csi.curve.storage/"
SYNC_OPTIONS = "argocd.argoproj.io/sync-options"
# Runs a command for which io_uring_setup fails with EPERM, as under kernel.io_uring_disabled=2.
WITHOUT_IO_URING = """
import ctypes, os, struct, sys
rules = [(0x20, 0, 0, 0), (0x15, 0, 1, 425), (6, 0, 0, 0x50001), (6, 0, 0, 0x7FFF0000)]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *each) for each in rules))
assert ctypes.CDLL(None).prctl(22, 2, struct.pack("HP", len(rules), ctypes.addressof(code))) == 0
os.execvp(sys.argv[1], sys.argv[1:])
"""
RESERVED_PRIORITIES = """
apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
  - name: ResourceQuota
    configuration:
      apiVersion: apiserver.config.k8s.io/v1
      kind: ResourceQuotaConfiguration
      limitedResources:
        - resource: pods
          matchScopes:
            - scopeName: PriorityClass
              operator: In
              values: [system-node-critical, system-cluster-critical]
"""


def refusal(helm, values):
    with pytest.raises(BedError) as refused:
        helm(values)
    print(refused.value)
    return str(refused.value)


def forbid_io_uring(bed, node):
    bed.machines[node].command_prefix = [sys.executable, "-c", WITHOUT_IO_URING]


def bars(bed, node):
    labels = bed.api.get("nodes", node)["metadata"]["labels"]
    return {key.removeprefix(PREFIX) for key in labels if key.startswith(PREFIX)}


def told(bed, code):
    findings = bed.curve("health", check=False)["findings"]
    return " ".join(each["message"] for each in findings if each["code"] == code)


def wait_for_finding(bed, code, text):
    bed.wait(lambda: text in told(bed, code), f"{code} says {text}", pause_seconds=3)


def test_helm_names_each_obstacle_and_unfit_nodes_block_no_other(tmp_path):
    (admission := tmp_path / "admission.yaml").write_text(RESERVED_PRIORITIES)
    with SmallBed(tmp_path, CHECKS, [f"--admission-control-config-file={admission}"]) as bed:
        bed.add_node(*"abc")
        bed.add_node("old", node_info={"kernelVersion": "5.15.0-91-generic"})
        with serving_logs(bed):
            install_past_obstacles(bed)
        join_unfit_node(bed)
        fail_check_of_node_in_use(bed)


def install_past_obstacles(bed):
    forbid_io_uring(bed, "c")
    bed.machines["old"].kubelet_directory = "var/lib/k0s/kubelet"
    bed.kubectl("label", "namespace", NAMESPACE, "pod-security.kubernetes.io/enforce=restricted")
    said = refusal(bed.install, {"checkNodes": True})
    assert "violates PodSecurity" in said
    bed.run(*said.partition("Run: ")[2].splitlines()[0].split())

    assert "Set the value priorityQuota to true" in refusal(bed.upgrade, {})

    said = refusal(bed.upgrade, {"priorityQuota": True})
    assert "old: Linux 5.15.0-91-generic. Linux 6.1 or later" in said
    assert "csi.kubeletDir to /var/lib/k0s/kubelet" in said
    assert "kernel.io_uring_disabled" in said
    assert "The metaservers can run on 2 nodes, and need 3" in said
    assert not bed.api.list("statefulsets")

    bed.machines["c"].command_prefix = []
    bed.upgrade({}, "--install", "--wait")
    assert [bars(bed, node) for node in "abc"] == [set()] * 3
    assert bars(bed, "old") == {"no-servers", "no-agent", "no-plugin"}
    assert not bed.servers("old") | bed.pods("agent", "old") | bed.pods("csi-node", "old")
    wait_for_finding(bed, "node_unfit", "old: Linux 5.15")


def join_unfit_node(bed):
    """The scheduler chooses the new node while the operator is away."""
    bed.kubectl("scale", "deployment/curve-operator", "--replicas=0")
    bed.wait(lambda: not bed.pods("operator"), "the operator stops")
    bed.runtime.real |= {"agent"}
    bed.add_node("late")
    bed.power_off("late")
    forbid_io_uring(bed, "late")
    bed.power_on("late")
    bed.kubectl("scale", "statefulset/curve-chunkserver", "--replicas=4")
    claim = ("persistentvolumeclaims", "data-curve-chunkserver-3")
    bed.wait(lambda: 'selected-node": "late' in json.dumps(bed.api.seen(*claim)), "the choice")
    bed.kubectl("scale", "deployment/curve-operator", "--replicas=1")
    bed.wait_until_ready()
    bed.kubectl("rollout", "status", "daemonset/curve-agent", "--timeout=120s")
    assert bars(bed, "late") == {"no-servers", "no-agent"}
    assert not bed.servers("late")
    wait_for_finding(bed, "node_unfit", "late: A seccomp filter denies")
    bed.kubectl("label", "node", "late", "old", "curve.storage/ignore-unfit=true")
    bed.wait(lambda: not told(bed, "node_unfit"), "the finding ends", pause_seconds=3)


def fail_check_of_node_in_use(bed):
    def working():
        pods = bed.servers("a") | bed.pods("agent", "a") | bed.pods("csi-node", "a")
        return {pod["metadata"]["uid"] for pod in pods.values() if is_ready(pod)}

    before = working()
    forbid_io_uring(bed, "a")
    bed.machines["a"].kubelet_directory = "elsewhere"
    bed.kubectl("annotate", "node", "a", f"{PREFIX}check-")
    wait_for_finding(bed, "node_unfit", "a: The kubelet's directory")
    assert (bars(bed, "a"), working()) == (set(), before)


def test_a_check_that_never_finishes_gives_the_node_no_server_until_checks_are_off(bed):
    bed.runtime.real = {"operator"}
    bed.add_node("a")
    bed.install({"checkNodes": True}, "--no-hooks")
    assert bed.wait(lambda: bars(bed, "a"), "the verdict", seconds=400) == {"no-servers"}
    assert "set the value checkNodes to false" in bed.log("curve-operator")
    assert not bed.api.list("persistentvolumes")
    bed.upgrade({"checkNodes": False}, "--no-hooks")
    bed.wait(lambda: len(bed.servers("a")) == 6, "the servers have their node")
    assert not bars(bed, "a")
    bed.wait(lambda: not bed.pods("node-check"), "the check goes with its operator")


def test_local_disks_of_managed_nodes_need_consent_and_can_be_left(bed):
    bed.add_node(*"abc", labels=GKE)
    disks = {"metadata": {"name": "premium-rwo"}, "provisioner": "pd.csi.storage.gke.io"}
    bed.api.create("storageclasses", disks)
    bed.provisioned_drivers.add(disks["provisioner"])
    assert "chunkserver.storageClassName=premium-rwo" in refusal(bed.install, {})

    small = f"--values={bed.directory}/small-values.json"
    bed.runtime.real |= CHECKS
    hook = ("--set=checkNodes=true", "--show-only=templates/preflight.yaml")
    for flags, refuser in ((hook, "curve-preflight"), (["--no-hooks"], "curve-operator")):
        rendered = bed.run("helm", "template", "curve", CHART, small, *flags)
        bed.kubectl("apply", "--validate=false", "-f", "-", stdin=rendered)
        bed.wait(lambda name=refuser: "set to premium-rwo" in bed.log(name), f"{refuser} refuses")
    assert not bed.api.get("configmaps", "curve-founding")

    ours = ("secret,pv,pvc", "-l", "app.kubernetes.io/instance=curve")
    bed.install({"acceptLocalDisks": True}, "--take-ownership", "--wait")
    assert not told(bed, "data_on_managed_nodes")
    kept = json.loads(bed.kubectl("get", *ours, "-o=json"))["items"]
    assert len(kept) == 14
    assert all("Prune=false" in each["metadata"]["annotations"][SYNC_OPTIONS] for each in kept)

    bed.upgrade({"acceptLocalDisks": False}, "--no-hooks")
    wait_for_finding(bed, "data_on_managed_nodes", "a, b, c, which GKE replaces")

    # The steps of the guide.
    bed.kubectl(
        "delete", "statefulset", "curve-metaserver", "curve-chunkserver", "--cascade=orphan"
    )
    network = {"storageClassName": "premium-rwo"}
    bed.upgrade({"metaserver": network, "chunkserver": network}, "--wait")
    bed.add_node("spare", labels=GKE)
    for node in "abc":
        bed.taint(node, "curve.storage/doomed:NoSchedule")
        bed.drain(node)
        bed.wait(lambda: is_whole(bed), f"the servers of {node} have moved", pause_seconds=3)
        bed.taint(node, "curve.storage/doomed-")
        bed.uncordon(node)
    claims = bed.api.list("persistentvolumeclaims")
    assert [each["spec"]["storageClassName"] for each in claims] == ["premium-rwo"] * 6
    assert not told(bed, "data_on_managed_nodes")


def test_a_boot_without_the_disk_replaces_servers_only_in_a_cloud(bed):
    def claims():
        return {each["metadata"]["uid"] for each in bed.api.list("persistentvolumeclaims")}

    def name_machines(beginning):
        for node in "abc":
            bed.kubectl("annotate", "--overwrite", "node", node, f"{MACHINE}={beginning}{node}")

    bed.add_node(*"abc")
    name_machines("pool-")
    assert "curve.storage/managed=false" in refusal(bed.install, {})
    name_machines("custom-")
    bed.install({"operator": {"replaceAfterSeconds": 5}}, "--wait")
    name_machines("pool-")
    bed.wait(lambda: str(bed.api.list("persistentvolumeclaims")).count(f"'{BOOT}'") == 6, "notes")
    before = claims()
    bed.power_off("a")
    wait_for_finding(bed, "chunkserver_down", "is down")  # a real boot takes longer than that
    (data := bed.machines["a"].disk / "var/lib/curve").rename(data.with_name("not-mounted"))
    bed.power_on("a")
    bed.wait(lambda: all("'exitCode': 66" in str(p) for p in bed.servers("a").values()), "exits")
    time.sleep(20)
    assert claims() == before
    bed.wait(lambda: "replace-node a --in-place" in str(bed.curve("health", check=False)), "cause")
    bed.api.patch("nodes", "a", {"spec": {"providerID": "aws:///zone/i-1"}})
    bed.wait(lambda: len(claims() - before) == 2 and is_whole(bed), "new servers", pause_seconds=3)


def is_whole(bed):
    if len(bed.api.list("persistentvolumeclaims")) != 6:  # an heir would have a seventh
        return False
    if list(map(is_ready, bed.servers().values())) != [True] * 6:
        return False
    codes = {each["code"] for each in bed.curve("health", check=False)["findings"]}
    bed.note(codes)
    return codes <= {"data_on_managed_nodes"}


def test_metaservers_spread_over_zones_but_do_not_depend_on_them(bed):
    def zones_in_use():
        nodes = [pod["spec"].get("nodeName") for pod in bed.pods("metaserver").values()]
        return len(nodes) == 3 and all(nodes) and sorted(node[0] for node in nodes)

    def chunkservers_user():
        pod = bed.api.get("statefulsets", "curve-chunkserver-a")["spec"]["template"]["spec"]
        return pod["securityContext"]["runAsUser"]

    bed.runtime.real.clear()
    for zone in "abc":
        bed.add_node(f"{zone}1", f"{zone}2", labels={"rack": zone} | GKE)
    bed.add_node("x")
    for node in bed.machines:
        size = (
            {"cpu": "64", "memory": "256Gi"} if node[0] in "ax" else {"cpu": "1", "memory": "3Gi"}
        )
        bed.api.patch(
            "nodes", f"{node}/status", {"status": {"capacity": size, "allocatable": size}}
        )
    network = {"storageClassName": "network"}
    values = {"metaserver": network, "chunkserver": network | {"besideClients": False}}
    values["zones"] = [{"name": z, "nodeSelector": {"rack": z}, "replicas": 1} for z in "abc"]
    bed.install(values, "--no-hooks")
    assert bed.wait(zones_in_use, "the metaservers have nodes") == ["a", "b", "c"]

    for node in ("c1", "c2", "x"):
        bed.cordon(node)
    [lost] = bed.pods("metaserver", "c1") | bed.pods("metaserver", "c2")
    bed.api.delete("pods", lost)
    bed.wait(lambda: set(zones_in_use() or ()) == {"a", "b"}, "it starts in another zone")

    for value, user in ((False, 7100), ("auto", 0)):
        said = bed.upgrade({"chunkserver": {"besideClients": value}}, "--no-hooks")
        assert (chunkservers_user(), "can deadlock" in said) == (user, bool(user))


def test_orphaned_automatic_chunkservers_are_not_restarted_unasked(bed):
    name = "curve-chunkserver-auto-1"
    values = {"chunkserver": {"autoNodeSelector": {"disk": "ssd"}}}
    bed.wait(lambda: bed.kubectl("run", name, "--image=none"), "an orphan")
    with pytest.raises(BedError, match="would restart its chunkservers together"):
        bed.install(values, "--dry-run=server")
    bed.kubectl("delete", "pod", name)
    assert "name: curve-chunkserver-auto" in bed.install(values, "--dry-run=server")
