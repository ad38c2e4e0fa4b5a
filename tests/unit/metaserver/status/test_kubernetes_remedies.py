"""Remedies name the real Pods, leave other hosts alone, and repeat the operator's plans."""

import ast
import re

import pytest
from harness.paths import ROOT

from curve_py.base.chart import ENV_RELEASE
from curve_py.base.types import uuid_text
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import NotFoundError, UnavailableError
from curve_py.proto import gateway_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.records.gateways import GatewayList, gateway_info
from curve_py.rules.health.diagnosis import diagnose
from curve_py.rules.health.metaservers import not_served
from curve_py.rules.health.platforms import site_of_nodes
from curve_py.rules.health.survey import Survey

STORE, OTHER, MEMBER = (bytes([number]) * 16 for number in (1, 2, 3))
SILENT = UnavailableError("No answer.")
POD = {"name": "ada-chunkserver-1", "node": "n1", "server_ids": [uuid_text(STORE)]}


def remedy(code, *, store=(), other=(), plans=(), release="ns/ada", devices=(), **more):
    down = {"store_id": STORE, "state": "CHUNKSERVER_STATE_DOWN", "server": "n1"}
    up = {"store_id": OTHER, "state": "CHUNKSERVER_STATE_UP"}
    status = pb.ClusterStatus(
        leader={"helm_release": release, "members": [{"node_id": MEMBER, "grpc_address": "m:1"}]},
        chunkservers=[down | dict(store), up | dict(other)],
        operator_report={"plans": dict(plans)},
        device_troubles=devices,
    )
    [found] = (
        e for e in diagnose(Survey(status, {"m:1": SILENT}, **more)).findings if e.code == code
    )
    return found.remedy


def test_a_pod_is_named_by_the_operator_or_by_its_last_heartbeat():
    for known in ({"plans": {"pods": [POD]}}, {"store": {"hostname": "ada-chunkserver-1"}}):
        text = remedy("chunkserver_down", **known)
        assert text.startswith("Get the Pod to run (`kubectl -n ns describe pod ada-chunkserver-1`")
        assert "`kubectl -n ns logs ada-chunkserver-1`" in text
        assert "exec deployment/ada-operator -- curve-operator replace-node n1`" in text
    pod = {"name": "ada-metaserver-2", "node": "n2", "server_ids": [uuid_text(MEMBER)]}
    text = remedy("metaserver_down", plans={"pods": [pod]})
    assert "delete pod ada-metaserver-2`" in text
    assert "replace-node n2`" in text


def test_a_pod_that_has_a_new_store_is_not_restarted_for_its_old_one():
    same = {"hostname": "ada-chunkserver-1"}
    assert "delete pod POD` (find the POD" in remedy("chunkserver_down", store=same, other=same)


def test_hosts_beside_the_chart_keep_their_words_and_the_reverse():
    assert "kubectl" not in remedy("chunkserver_down", store={"hostname": "metal"})
    for name, start in (("metal", "Start it."), ("ada-gateway-0", "Get the Pod to run")):
        listed = GatewayList((gateway_info(gateway_pb2.Gateway(name=name, state="down")),))
        assert remedy("gateway_down", gateways=listed).startswith(start)
    lost = {"kind": "KIND_LOST", "node_id": "n", "volume_name": "v"}
    assert "`curve volume detach v` on n" in remedy("device_lost", devices=[lost])
    in_pod = [lost | {"on_kubernetes": True}]
    assert remedy("device_lost", devices=in_pod, release="") == (
        "Delete the Pods that use it, unless the operator does (see `kubectl get events -A "
        "--field-selector source=curve-operator`)."
    )


@pytest.mark.parametrize(
    ("loop", "pod"),
    [
        ({"service": "agent", "on_kubernetes": True}, "POD"),
        ({"service": "agent"}, None),
        ({"service": "worker", "hostname": "ada-worker-x"}, "ada-worker-x"),
        ({"service": "worker", "hostname": "metal"}, None),
    ],
)
def test_a_crash_loop_names_a_pod_only_if_there_is_one(loop, pod):
    status = pb.ClusterStatus(leader={"helm_release": "ns/ada"}, crash_loops=[{"name": "n"} | loop])
    [text] = (e.remedy for e in diagnose(Survey(status)).findings if e.code == "crash_loop")
    found = re.search(r"`kubectl -n ns logs --previous (\S+)`", text)
    assert (found and found[1]) == pod


def test_a_plan_comes_first_and_only_a_lost_server_needs_no_start():
    leaving = POD | {"replacement": "is replacing this server. Its heir starts."}
    plan = "Wait for the operator, which is replacing this server. Its heir starts. "
    text = remedy("chunkserver_down", plans={"pods": [leaving]})
    assert text.startswith(f"{plan}If that does not help, get the Pod to run")
    text = remedy("chunkserver_down", plans={"pods": [leaving | {"is_lost": True}]})
    assert text.startswith(f"{plan}If its disk is lost for good")
    unplanned = remedy("chunkserver_down", plans={"pods": [POD | {"is_lost": True}]})
    assert unplanned.startswith("Get the Pod to run")


def test_each_plan_appears_only_in_the_findings_that_it_ends():
    pod = POD | {"restart": "restarts", "growth": "grows"}
    plans = {"pods": [pod], "rollout": "rolls", "failovers": {"n": "fences"}}
    full = {"state": "CHUNKSERVER_STATE_UP", "usage": {"full": True}}
    silent = {"kind": "KIND_SILENT", "node_id": "n", "on_kubernetes": True}
    for code, evidence, plan in (
        ("chunkserver_down", {}, "restarts"),
        ("store_full", {"store": full}, "grows"),
        ("device_not_served", {"devices": [silent]}, "fences"),
        ("device_not_served", {"devices": [silent | {"node_id": "other"}]}, None),
        ("chunkserver_failed", {"store": {"state": "CHUNKSERVER_STATE_FAILED"}}, None),
    ):
        found = re.match(
            r"Wait for the operator, which (\w+)", remedy(code, plans=plans, **evidence)
        )
        assert (found and found[1]) == plan, code


@pytest.mark.parametrize(
    ("nodes", "release", "pods"),
    [
        ({f"ada-metaserver-{n}.ns.svc:1": SILENT for n in "01"}, "", "ada-metaserver-0 ada-meta"),
        ({"a:1": SILENT, "b:1": pb.NodeStatus(helm_release="ns/ada")}, "", "POD"),
        ({"127.0.0.1:7101": SILENT}, "ns/ada", "POD"),
    ],
)
def test_a_client_finds_the_chart_without_a_leader(nodes, release, pods):
    found = site_of_nodes(nodes, release).worded(not_served(SILENT, nodes))
    assert found.remedy.count(f"`kubectl -n ns describe pod {pods}") == 2
    assert "curve up" not in found.remedy


def test_an_error_in_a_pod_names_no_host_command(tmp_path, monkeypatch):
    with pytest.raises(NotFoundError, match="curve up"):
        ClusterDirectory(tmp_path).load()
    monkeypatch.setenv(ENV_RELEASE, "ns/ada")
    with pytest.raises(NotFoundError, match=r"\. Run the command in the Pod of a metaserver"):
        ClusterDirectory(tmp_path).load()


def test_what_pods_run_names_a_host_command_only_by_place():
    verbs = "join|init|disk|host (remove|move)|upgrade|leave"
    command = re.compile(rf"\bcurve ({verbs})(?![\w-])|systemctl|journalctl")

    def unplaced(node):
        if isinstance(node, ast.Call) and ast.unparse(node.func) == "by_place":
            yield from unplaced(node.args[1])
        elif isinstance(node, ast.Constant) and command.search(str(node.value)):
            yield node.value
        elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
            yield from (found for each in ast.iter_child_nodes(node) for found in unplaced(each))

    for package in ("metaserver", "chunkserver", "csi_driver", "kube_operator", "curve_py/client"):
        for path in (ROOT / package).rglob("*.py"):
            if command.search(source := path.read_text()):
                assert not list(unplaced(ast.parse(source))), path
    assert not command.search((ROOT / "deploy/helm/curve/files/alerts.yaml").read_text())


def test_a_broken_mount_names_the_repair():
    broken = {"kind": "KIND_MOUNT_BROKEN", "volume_name": "v", "on_kubernetes": True}
    assert "is damaged, run `curve volume repair v`" in remedy("mount_broken", devices=[broken])


def test_the_operators_commands_name_their_namespace_and_can_drain():
    faulty = re.compile(
        r"kubectl (get pod|describe pod|logs|exec|create secret|delete p(od|vc))"
        r"|kubectl drain \S+ (?!--ignore-daemonsets --delete-emptydir-data)"
    )
    for path in (ROOT / "kube_operator").rglob("*.py"):
        assert not faulty.findall(ast.unparse(ast.parse(path.read_text()))), path
