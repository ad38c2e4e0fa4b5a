"""What the chart renders for the checks of nodes, and for the platforms' peculiarities."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
import yaml
from harness.chart import CHART, pods, render, template
from lightkube.models.core_v1 import PodSpec

from kube_operator.fitness import Plan
from kube_operator.managed_nodes import NETWORK_PROVISIONERS
from kube_operator.node_life import MANAGED_LABEL, MANAGERS, OWN_MACHINE, NodeState, admits
from kube_operator.node_probe import UNFIT

GATEWAYS = {"gateways": {"enabled": True, "allowedNetworks": ["10.0.0.0/24"]}}


def plan_of(objects, pod="curve-operator"):
    flags = dict(each.partition("=")[::2] for each in pods(objects)[pod]["containers"][0]["args"])
    return Plan.parse(flags["--node-checks"])


def test_the_chart_and_the_operator_know_the_same_providers():
    text = (CHART / "templates/_managed.tpl").read_text()
    lists = dict(re.findall(r'define "curve\.(\w+)" -}}([^{]*)', text))
    assert yaml.safe_load(lists["managers"]) == MANAGERS
    assert tuple(yaml.safe_load(lists["networkProvisioners"])) == NETWORK_PROVISIONERS
    assert f'"{MANAGED_LABEL}"' in text
    assert '"{}" | hasPrefix "{}"'.format(*OWN_MACHINE) in text


@pytest.mark.parametrize(
    ("role", "kept_away"),
    [
        ("servers", "metaserver chunkserver worker gateway"),
        ("agent", "agent share-server"),
        ("plugin", "csi-node"),
    ],
)
def test_a_label_keeps_away_only_the_pods_of_its_role(role, kept_away):
    objects = render(GATEWAYS)
    node = NodeState(labels={plan_of(objects).label(role): "true"})
    specs = {name: PodSpec.from_dict(pod) for name, pod in pods(objects).items()}
    refused = {name for name, spec in specs.items() if not admits(node, spec)}
    assert refused == {f"curve-{name}" for name in kept_away.split()}


@pytest.mark.parametrize(("labels", "is_checked"), [({"data": "yes"}, True), ({}, False)])
def test_the_host_directory_is_checked_only_where_servers_may_use_it(tmp_path, labels, is_checked):
    servers = {"nodeSelector": {"data": "yes"}}
    values = {"hostDirectory": "/mnt/curve", "metaserver": servers, "chunkserver": servers}
    check = plan_of(render(values)).containers(NodeState(labels=labels))[0]
    (tmp_path / "proc/1").mkdir(parents=True)
    (tmp_path / "proc/1/mountinfo").write_text("20 1 7:0 / / ro - squashfs /dev/loop0 ro\n")
    report = tmp_path / "report"
    here = [f"--host-root={tmp_path}", f"--report-file={report}"]
    program = Path(sys.executable).with_name(check["command"][0])
    given = [*check["command"][1:], *check["args"]]
    kept = [each for each in given if not each.startswith(("--host-root=", "--report-file="))]
    ended = subprocess.run([program, *kept, *here], check=False)
    assert ended.returncode == (UNFIT if is_checked else 0)
    assert ("/mnt/curve is on a read-only" in report.read_text()) == is_checked


def test_the_operator_need_not_repeat_the_checks_of_the_job():
    assert plan_of(render()) == plan_of(render(), "curve-preflight")


def test_without_checks_no_label_has_an_effect():
    rendered = template({"checkNodes": False}).stdout
    assert "kind: DaemonSet" in rendered
    assert not re.search("preflight|--node-checks|storage/no-", rendered)


def test_a_node_is_checked_only_for_the_pods_that_select_it():
    values = {name: {"nodeSelector": {"meta": "y"}} for name in ("metaserver", "workers")}
    values["chunkserver"] = {"replicas": 0, "autoNodeSelector": {"disks": "y"}}
    plan = plan_of(render(values | {"csi": {"nodeSelector": {"apps": "y"}}}))
    roles = [plan.roles(NodeState(labels={key: "y"})) for key in ("meta", "disks", "apps", "other")]
    assert roles == [{"servers"}, {"servers"}, {"agent", "plugin"}, set()]


@pytest.mark.parametrize(("value", "user"), [("auto", 0), (False, 7100)])
def test_the_files_and_the_check_follow_the_chunkservers_user(value, user):
    values = {"besideClients": value, "storageClassName": "local", "volumeMode": "Block"}
    objects = render({"chunkserver": values})
    pod = pods(objects)["curve-chunkserver"]
    [owner], [server] = pod["initContainers"], pod["containers"]
    check = plan_of(objects).pod["containers"][0]["securityContext"]
    assert pod["securityContext"]["runAsUser"] == check["runAsUser"] == user
    assert check["capabilities"] == server["securityContext"]["capabilities"]
    assert f"chown -R {user}:7100" in owner["command"][-1]
    assert owner["volumeMounts"] == server["volumeMounts"][:1]


@pytest.mark.parametrize("name", ["curve-chunkserver", "curve-gateway"])
def test_the_defaults_prevent_the_memory_deadlock(name):
    [container] = pods(render(GATEWAYS))[name]["containers"]
    assert container["securityContext"]["capabilities"]["add"] == ["IPC_LOCK", "SYS_RESOURCE"]


def test_gke_gets_a_quota_for_every_priority_class():
    key, objects = ("ResourceQuota", "curve-priority"), render(apis=["networking.gke.io/v1"])
    [scope] = objects[key]["spec"]["scopeSelector"]["matchExpressions"]
    assert {*scope["values"], None} == {p.get("priorityClassName") for p in pods(objects).values()}
    assert key not in render()


@pytest.mark.parametrize(
    ("values", "ports"),
    [
        ({}, set()),  # A policy would close all other ports.
        ({"gateways": {"enabled": True}}, {"4420"}),
        ({"gateways": {"enabled": True, "allowedNetworks": ["10.0.0.0/8"]}}, {"4420"}),
        ({"networkPolicy": {"enabled": True, "clientNetworks": ["10.0.0.0/8"]}}, {"7101", "7401"}),
    ],
)
def test_cilium_admits_nodes_where_a_policy_names_their_networks(values, ports):
    objects = render(values, apis=["cilium.io/v2/CiliumNetworkPolicy"])
    rules = [each["spec"]["ingress"][0] for (kind, _), each in objects.items() if "Cilium" in kind]
    assert {rule["toPorts"][0]["ports"][0]["port"] for rule in rules} == ports


@pytest.mark.parametrize(
    ("kernel", "kind", "modules"),
    [
        ("6.8.0-45-generic", "auto", ["nbd max_part=0"]),
        ("6.12.1", "auto", []),
        ("6.19.3", "auto", []),
        ("7.0.0-14-generic", "auto", ["ublk_drv"]),
        ("7.10.1+deb13-amd64", "auto", ["ublk_drv"]),
        ("7.0.0-14-generic", "fuse", []),
    ],
)
def test_the_agent_tries_to_load_only_the_module_that_it_would_choose(kernel, kind, modules):
    objects = render({"csi": {"agentDeviceType": kind}})
    *shell, script = pods(objects)["curve-agent"]["containers"][0]["command"]
    host = f'rm() {{ :; }}; uname() {{ echo {kernel}; }}; nsenter() {{ echo "$@"; false; }}\n'
    command = [*shell, host + script.replace("exec curve-agent", "echo")]
    said = subprocess.check_output(command, env={"PATH": os.defpath}, text=True)
    assert re.findall(r"modprobe (.*)", said) == modules
    assert f"--device-type {kind}" in said


def flag_values(pod, flag):
    """As the program gets them. Kubernetes turns $$ into $."""
    given = (each.partition("=") for each in pod["containers"][0]["args"])
    return [json.loads(value.replace("$$", "$")) for name, _, value in given if name == flag]


def test_the_check_gets_the_real_pod_of_every_workload():
    installed = pods(render(GATEWAYS))
    tried = flag_values(installed.pop("curve-preflight"), "--workload")
    specs = [each["spec"]["template"]["spec"] for each in tried]
    assert len(specs) == len(installed)
    assert all(each in specs for each in installed.values())


def test_every_container_gets_its_resources_from_the_values():
    limits = {"limits": {"memory": "7Gi"}}
    values = {
        group: {key: limits for key in defaults if key.lower().endswith("resources")}
        for group, defaults in yaml.safe_load((CHART / "values.yaml").read_text()).items()
        if isinstance(defaults, dict)
    }
    values["gateways"] |= GATEWAYS["gateways"]
    objects = render(values)
    specs = [*pods(objects).values(), plan_of(objects).pod]
    containers = [c for each in specs for c in each["containers"] + each.get("initContainers", [])]
    resources = [each["resources"] for each in containers]
    resources += flag_values(pods(objects)["curve-operator"], "--guard-resources")
    assert [each["limits"] for each in resources] == [limits["limits"]] * (len(containers) + 1)
