"""What a check finds on a node, and what follows from it."""

from dataclasses import replace

import pytest
from lightkube.models.core_v1 import PodSpec, Taint
from lightkube.resources.core_v1 import PersistentVolumeClaim, Pod

from curve_py.errors import ConflictError
from kube_operator import fitness, managed_nodes, node_probe
from kube_operator.fitness import Need, Plan, Verdict
from kube_operator.node_life import NodeState
from kube_operator.places import Place
from kube_operator.release import COMPONENT_LABEL

PLAN = Plan("x", {}, [Need("metaservers", "servers", 3, PodSpec([]), True)])
MICROK8S = "/var/snap/microk8s/common/var/lib/kubelet"
FIT = NodeState(kernel="6.1.0", annotations={"x/check": Verdict("f", 0, {}).encode()})
NODES = {
    "fit": FIT,
    "old": replace(FIT, kernel="5.15.0-91-generic"),
    "failed": NodeState(annotations={"x/check": Verdict("f", 0, {"servers": "No."}).encode()}),
    "unchecked": NodeState(),
    "garbled": NodeState(annotations={"x/check": "[1]"}),
    "tainted": NodeState(kernel="5.4", taints=[Taint("NoSchedule", "gpu")]),
    "windows": NodeState(labels={"kubernetes.io/os": "windows"}),
}


@pytest.mark.parametrize(
    ("actual", "link", "given", "remedy"),
    [
        ("/var/lib/kubelet", "", "/var/lib/kubelet/", ""),
        ("/var/lib/kubelet", "", "/typo", "/var/lib/kubelet."),
        ("/data/kubelet", "/data/kubelet", "/var/lib/kubelet", ""),
        ("/data/kubelet", "../../data/kubelet", "/var/lib/kubelet", ""),
        ("/data/kubelet", "kubelet", "/var/lib/kubelet", "the kubelet's --root-dir."),
        (MICROK8S, MICROK8S, "/var/lib/kubelet", f"{MICROK8S}."),
        (MICROK8S, MICROK8S, MICROK8S, ""),
    ],
)
def test_the_kubelets_directory(tmp_path, actual, link, given, remedy):
    (tmp_path / "var/lib").mkdir(parents=True)
    (tmp_path / actual[1:] / "pods/uid").mkdir(parents=True)
    if link:
        (tmp_path / "var/lib/kubelet").symlink_to(link)
    problem = node_probe.kubelet_problem(tmp_path, given, "uid")
    assert problem.rpartition("csi.kubeletDir to ")[2] == remedy


TALOS_MOUNTS = """\
20 1 7:0 / / ro,relatime - squashfs /dev/loop0 ro
21 20 8:6 / /var rw - xfs /dev/sda6 rw
22 21 8:17 / /var/mnt/failed rw - ext4 /dev/sdb1 ro
23 21 8:33 / /var/mnt/covered ro - xfs /dev/sdc1 ro
24 23 8:49 / /var/mnt/covered rw - xfs /dev/sdd1 rw
"""


@pytest.mark.parametrize(
    ("directory", "is_read_only"),
    [
        ("/mnt/curve", True),
        ("/various", True),
        ("/var/mnt/failed/curve", True),
        ("/var/mnt/curve", False),
        ("/var/mnt/covered", False),
        ("/srv", False),
        ("/srv/curve", False),
    ],
)
def test_a_read_only_host_directory(tmp_path, directory, is_read_only):
    assert node_probe.directory_problem(tmp_path, directory) == ""
    (tmp_path / "proc/1").mkdir(parents=True)
    (tmp_path / "proc/1/mountinfo").write_text(TALOS_MOUNTS)
    (tmp_path / "srv").symlink_to("var/srv")
    assert ("hostDirectory" in node_probe.directory_problem(tmp_path, directory)) == is_read_only


def test_the_machine_of_the_tests_can_run_servers():
    assert node_probe.io_problem() == ""


@pytest.mark.parametrize(
    ("kinds", "is_short", "complaints"),
    [
        ("fit fit fit old old failed", False, 2),
        ("fit fit old", True, 1),
        ("fit fit unchecked garbled", True, 0),
        ("fit fit tainted windows", False, 0),  # An autoscaler may add the third.
    ],
)
def test_only_a_shortage_that_unfit_nodes_cause_is_refused(kinds, is_short, complaints):
    nodes = {str(number): NODES[kind] for number, kind in enumerate(kinds.split())}
    assert bool(fitness.shortages(PLAN, nodes)) == is_short
    assert len(fitness.complaints(PLAN, nodes)) == complaints


def test_a_reboot_is_a_reason_to_check_again_and_a_cordon_is_not():
    states = FIT, replace(FIT, is_cordoned=True), replace(FIT, boot_id="2")
    first, cordoned, rebooted = (PLAN.fingerprint("a", each) for each in states)
    assert first == cordoned != rebooted


def check_pod(code, reason, message=""):
    state = {"exitCode": code, "reason": reason, "message": message}
    status = {"name": "servers", "image": "", "imageID": "", "ready": False, "restartCount": 0}
    status["state"] = {"waiting" if code is None else "terminated": state}
    spec = {"containers": [{"name": "servers"}, {"name": "injected-sidecar"}]}
    return Pod.from_dict({"spec": spec, "status": {"containerStatuses": [status]}})


@pytest.mark.parametrize(
    ("state", "found"),
    [
        ((0, "Completed"), "{}"),
        ((node_probe.UNFIT, "Error", "No io_uring."), "No io_uring."),
        ((128, "StartError", "unable to apply caps: operation not permitted"), "besideClients"),
        ((None, "CreateContainerError", "cannot load seccomp profile"), "localhostProfile"),
    ],
)
def test_the_verdict_of_a_pod(state, found):
    assert found in str(fitness.problems_found_by(check_pod(*state)))


@pytest.mark.parametrize("state", [(137, "OOMKilled"), (None, "ErrImagePull"), (128, "StartError")])
def test_an_accident_of_the_pod_is_no_verdict(state):
    assert fitness.problems_found_by(check_pod(*state)) is None
    assert fitness.obstacle_of(check_pod(*state)) == state[1]


def place(volume="v", **notes):
    notes = {f"curve.storage/{key.replace('_', '-')}": value for key, value in notes.items()}
    claim = {"metadata": {"annotations": notes}, "spec": {"volumeName": volume}}
    claim["metadata"]["labels"] = {COMPONENT_LABEL: "metaserver"}
    pod = Pod.from_dict({"spec": {"containers": [], "nodeName": "a"}})
    return Place("server", PersistentVolumeClaim.from_dict(claim), pod)


def test_a_stopped_server_keeps_the_node_that_it_needs():
    assert place(disk="local").home == place().home == "a"
    assert place(disk="network", started_on="b").home == "b"
    assert place(disk="network").home == place(volume="").home == ""


@pytest.mark.parametrize("is_metaserver", [True, False])
def test_only_a_metaserver_counts_as_started_before_its_startup_probe_passes(is_metaserver):
    container = {"name": "", "image": "", "imageID": "", "ready": False, "restartCount": 0}
    container |= {"started": False, "state": {"running": {}}}
    pod = Pod.from_dict({"metadata": {}, "status": {"containerStatuses": [container]}})
    labels = {COMPONENT_LABEL: "metaserver" if is_metaserver else "chunkserver"}
    waiting = Place(
        "server", PersistentVolumeClaim.from_dict({"metadata": {"labels": labels}}), pod
    )
    assert waiting.has_started == is_metaserver
    assert waiting.is_new


@pytest.mark.parametrize(
    ("manager", "disk", "count"), [("GKE", "local", 1), ("GKE", "network", 0), ("", "local", 0)]
)
def test_only_local_data_on_a_managed_node_is_a_finding(manager, disk, count):
    nodes = {"a": NodeState(manager=manager), "compute": NodeState(manager="Karpenter")}
    assert len(managed_nodes.findings(nodes, [place(disk=disk)])) == count


def test_no_cluster_forms_on_a_managed_node_before_its_disk_is_known():
    nodes = {"a": NodeState(manager="GKE")}
    managed_nodes.refuse_places(None, nodes, [place(disk="network")])
    with pytest.raises(ConflictError):
        managed_nodes.refuse_places(None, nodes, [place()])
