"""How the chart lays out the members of the metaserver group, and the Pods of several zones."""

import re
import subprocess
import tomllib

import pytest
from harness.chart import pods, render, template

JOINED = {"replicas": 5, "joined": {"1": 2, "4": 1}}


def zone(name, label, **values):
    return {"name": name, "nodeSelector": {"z": label}} | values


def scripts(objects):
    return objects["ConfigMap", "curve-config"]["data"]


def metaserver_script(values=None):
    return scripts(render(values and {"metaserver": values}))["metaserver.sh"]


@pytest.fixture
def zoned():
    zones = [zone("default", "0"), zone("b", "1", replicas=4), zone("c", "2")]
    zones.append(zone("users", "3", replicas=0))
    return render({"zones": zones, "chunkserver": {"besideClients": True}})


@pytest.mark.parametrize(
    ("values", "cause"),
    [
        ({"csi": {"zone": "a"}}, "zone"),
        ({"metaserver": {"replicas": 2}}, "replicas"),
        ({"metaserver": {"joined": {"one": 1}}}, "'one'"),
        ({"zones": [{"name": "A_b"}]}, "A_b"),
        ({"zones": [{"name": "a"}, {"name": "b"}]}, "nodeSelector"),
        ({"zones": [zone("a", "0"), zone("b", "0")]}, "nodeSelector"),
        ({"zones": [zone("a", "0"), zone("a", "1")]}, "zones"),
    ],
)
def test_an_impossible_layout_is_refused(values, cause):
    done = template(values)
    assert done.returncode != 0
    assert cause in done.stderr


def test_a_metaserver_that_joined_has_another_identity_and_starts_with_join():
    founded, joined = metaserver_script(), metaserver_script(JOINED)
    before, after = (dict(re.findall(r"(\d)\) given=(\S+)", each)) for each in (founded, joined))
    assert list(after) == ["0", "1", "2", "3", "4"]
    assert [before[ordinal] == after[ordinal] for ordinal in before] == [True, False, True]
    assert re.findall(r'"\$ordinal" != (\d) \] \|\| first=--join', joined) == ["1", "4"]
    assert '"$ordinal" !=' not in founded


def test_a_rescue_neither_joins_nor_creates_volumes():
    """When most metaservers have lost their disks, there is no group to join."""
    objects = render({"metaserver": JOINED | {"rescue": True}})
    assert "first=--rescue" in scripts(objects)["metaserver.sh"]
    assert "first=--join" not in scripts(objects)["metaserver.sh"]
    assert objects["Deployment", "curve-csi-controller"]["spec"]["replicas"] == 0


def test_members_have_numeric_addresses():
    """Followers also name the leader to agents on hosts, which cannot use the cluster's DNS."""
    script = metaserver_script()
    members = script[script.index("echo '[[members]]'") : script.index("} > /run/curve/metaserver")]
    dns = 'number() { echo "10.0.0.${1%%.*}" | sed s/curve-metaserver-//; }\nidentity() { :; }\n'
    settings = tomllib.loads(subprocess.check_output(["sh", "-euc", dns + members], text=True))
    addresses = [(each["peer_address"], each["grpc_address"]) for each in settings["members"]]
    assert addresses == [(f"10.0.0.{i}:7201", f"10.0.0.{i}:7101") for i in range(3)]


def test_a_drain_of_nodes_waits_for_replicas_to_catch_up():
    probe = pods(render())["curve-chunkserver"]["containers"][0]["readinessProbe"]
    assert probe["httpGet"]["path"] == "/readyz"


@pytest.mark.parametrize(
    ("kind", "prefix"), [("StatefulSet", "curve-chunkserver"), ("DaemonSet", "curve-csi-node")]
)
def test_each_zone_has_its_own_pods(zoned, kind, prefix):
    found = {}
    for name, pod in pods(zoned).items():
        if (kind, name) in zoned and name.startswith(prefix):
            variables = {each["name"]: each.get("value") for each in pod["containers"][0]["env"]}
            found[name.removeprefix(prefix)] = variables["ZONE"]
            assert pod["nodeSelector"], name
    assert found == {"": "default", "-b": "b", "-c": "c", "-users": "users"}
    assert "$ZONE" in scripts(zoned)["chunkserver.sh"]


def test_a_node_keeps_its_agent_and_devices_when_its_labels_change(zoned):
    agent = pods(zoned)["curve-agent"]
    assert "nodeSelector" not in agent
    assert agent["affinity"] == pods(render())["curve-agent"]["affinity"]


def test_kubernetes_does_not_restart_the_servers_of_all_zones_at_once(zoned):
    sets = [each for (kind, _), each in zoned.items() if kind == "StatefulSet"]
    assert {each["spec"]["updateStrategy"]["type"] for each in sets} == {"OnDelete"}


def test_pods_have_a_priority_and_requests_but_no_needless_token(zoned):
    for name, pod in pods(zoned).items():
        if name not in (
            "curve-csi-controller",
            "curve-operator",
            "curve-metaserver",
            "curve-preflight",
        ):
            assert pod["automountServiceAccountToken"] is False, name
        if ("Job", name) not in zoned:
            assert pod["priorityClassName"], name
            assert all(each["resources"]["requests"] for each in pod["containers"]), name


def test_all_containers_that_open_the_socket_of_the_node_plugin_are_privileged(zoned):
    """SELinux lets only a privileged container connect to the socket of another."""
    for name in ("curve-csi-node", "curve-csi-node-b"):
        for container in pods(zoned)[name]["containers"]:
            assert container["securityContext"]["privileged"], (name, container["name"])


def test_a_chunkserver_beside_clients_has_two_capabilities_and_formats_only_once(zoned):
    pod = pods(zoned)["curve-chunkserver"]
    assert pod["securityContext"]["runAsUser"] == 0
    capabilities = pod["containers"][0]["securityContext"]["capabilities"]
    assert capabilities == {"drop": ["ALL"], "add": ["IPC_LOCK", "SYS_RESOURCE"]}
    assert {"name": "CURVE_FORMAT_ONCE", "value": "true"} in pod["containers"][0]["env"]


def test_a_new_limit_of_volumes_restarts_the_node_plugins_and_no_agent():
    before, after = render(), render({"csi": {"volumesMax": 3}})
    changed = {
        name
        for kind, name in before
        if kind == "DaemonSet" and before[kind, name] != after[kind, name]
    }
    assert changed == {"curve-csi-node"}
