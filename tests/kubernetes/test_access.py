"""A default installation is strict: Pods log in, and values change its security under I/O."""

import json

import pytest
from harness.kubernetes.bed.cluster import NAMESPACE
from harness.kubernetes.bed.commands import eventually_on_bed, run
from harness.kubernetes.credentials import assert_clients_have_only_keys, in_pod, is_strict, keyring
from harness.kubernetes.workload import (
    Workload,
    claim,
    curve_command,
    pods_of,
    refusal,
    uids,
    wait_until_replaced,
)

AUDIENCE = f"--audience=curve.storage/{NAMESPACE}/curve"
CONNECT = """
import sys, tomllib
from curve_py.client import Cluster
settings = tomllib.load(open("/etc/curve/config/agent.toml", "rb"))
from curve_py.access.credential import Credential
client = Cluster(settings["metaservers"], Credential.load(settings["secret_file"])).client
"""
LOG_IN = f"""{CONNECT}
from curve_py.errors import CurveError
from curve_py.proto.login_pb2 import LogInRequest
for token in sys.stdin.read().split():
    try:
        print(client.call("LogIn", LogInRequest(token=token, public_key=bytes(range(32)))).name)
    except CurveError as error:
        print(error.message)
"""
ATTACH = f"""{CONNECT}
from curve_py.proto import meta_pb2 as pb
request = pb.AttachVolumeRequest(
    name=sys.argv[1], node_id=sys.argv[2], holder="test", mode=pb.ATTACH_MODE_READ_ONLY, steal=False
)
client.call("AttachVolume", request)
"""


@pytest.fixture(scope="module")
def workload(session_bed):
    if not session_bed.is_up or len(session_bed.nodes) < 3:
        session_bed.down()
        session_bed.up()
    session_bed.ensure_chart()
    workload = Workload(session_bed, "access")
    workload.start(session_bed.nodes[0])
    yield workload
    workload.delete()


def agent_on(bed, node):
    return next(each for each in pods_of(bed, "agent") if each["spec"]["nodeName"] == node)


def key_names(bed):
    return {key["name"] for key in json.loads(curve_command(bed, "key", "list", "--json"))["keys"]}


def test_claims_and_shares_work_with_no_secret_on_the_nodes(workload, curve):
    assert is_strict(curve)
    assert_clients_have_only_keys(curve)
    curve.apply(claim("shared", access=["ReadWriteMany"]), workload.namespace)
    eventually_on_bed(
        lambda: "serving" in curve_command(curve, "share", "list"), "the share", seconds=300
    )


def test_a_node_is_refused_the_volume_of_another(workload, curve):
    volume = curve.get("pvc", "raw", "-n", workload.namespace)["spec"]["volumeName"]
    other = curve.nodes[1]
    for node in (other, workload.node):
        said = refusal(in_pod, curve, agent_on(curve, other), "python", "-c", ATTACH, volume, node)
        assert "ForbiddenError" in said
    workload.verify()


def test_only_a_token_of_a_pod_with_a_role_and_for_curve_logs_in(curve):
    def token(account, *options):
        return curve.kubectl("create", "token", "-n", NAMESPACE, account, *options)

    agent = agent_on(curve, curve.nodes[2])
    bound = ("--bound-object-kind=Pod", f"--bound-object-name={agent['metadata']['name']}")
    answers = {
        token("curve-node", AUDIENCE, *bound): f"kubernetes:node/{curve.nodes[2]}",
        token("curve-node", *bound): "does not accept the token",
        token("curve-node", AUDIENCE): "not bound to a Pod",
        token("default", AUDIENCE): "has no role",
        "nonsense": "does not accept the token",
        "x" * 20_000: "16384 bytes",
    }
    said = in_pod(curve, agent, "python", "-c", LOG_IN, stdin=" ".join(answers))
    for expected, line in zip(answers.values(), said.splitlines(), strict=True):
        assert expected in line


def test_replaced_pods_leave_no_keys_behind(workload, curve):
    agent, (worker,) = agent_on(curve, workload.node), pods_of(curve, "worker")
    key = in_pod(curve, agent, "cat", "/run/curve/secret")
    before, old = key_names(curve), uids(pods_of(curve, "agent,worker"))
    curve.kubectl("rollout", "restart", "-n", NAMESPACE, "ds/curve-agent", "deploy/curve-worker")
    wait_until_replaced(curve, "agent,worker", old)
    assert in_pod(curve, agent_on(curve, workload.node), "cat", "/run/curve/secret") == key
    (unused,) = (name for name in before if worker["metadata"]["name"] in name)
    eventually_on_bed(
        lambda: unused not in key_names(curve),
        "the old worker's key to go",
        seconds=300,
        pause_seconds=5,
    )
    assert len(key_names(curve) - before) == 1
    workload.verify()


def test_revoking_a_nodes_key_bars_all_its_pods_until_it_is_forgotten(workload, curve):
    pod = next(
        p for p in pods_of(curve, "csi-controller") if p["spec"]["nodeName"] != workload.node
    )
    name, of_node = pod["metadata"]["name"], f"kubernetes:node/{pod['spec']['nodeName']}"
    (of_pod,) = (each for each in key_names(curve) if name in each)
    curve_command(curve, "key", "revoke", of_node)
    log = ("logs", name, "-c", "driver", "-n", NAMESPACE, "--tail=20")
    eventually_on_bed(
        lambda: "none of its Pods" in curve.kubectl(*log),
        "the refusal",
        seconds=300,
        pause_seconds=3,
    )
    assert of_pod not in key_names(curve)
    curve_command(curve, "key", "revoke", of_node, "--forget")
    eventually_on_bed(
        lambda: {of_node, of_pod} <= key_names(curve), "new logins", seconds=300, pause_seconds=5
    )
    workload.verify()


def test_values_rotate_the_secret_and_the_ca_and_turn_on_data_tls(workload, curve, tmp_path):
    certificate, key = tmp_path / "ca.crt", tmp_path / "ca.key"
    run(
        "openssl", "req", "-x509", "-nodes", "-subj", "/CN=own", "-keyout", key, "-out", certificate
    )
    files = ("--cert", certificate, "--key", key)
    curve.kubectl("create", "secret", "tls", "own-ca", "-n", NAMESPACE, *files)
    before = keyring(curve)
    values = {"caSecret": "own-ca", "secretRotation": 1, "dataTls": True}
    curve.upgrade_chart("--set-json", f"security={json.dumps(values)}")
    after = keyring(curve)
    assert (after["steps"], after["data_tls"], after["retired"]) == ([], 3, before["secrets"])
    assert [each["certificate"] for each in after["authorities"]] == [certificate.read_text()]
    workload.verify()
    print(f"longest pause: {workload.longest_pause():.1f} s")
    workload.stop()
    workload.start(curve.nodes[1])


def test_a_lost_keyring_is_not_created_again(curve):
    saved = curve.get("secret", "curve-keyring", "-n", NAMESPACE)
    curve.kubectl("delete", "secret", "curve-keyring", "-n", NAMESPACE)
    log = ("logs", "deployment/curve-operator", "-n", NAMESPACE, "--tail=1")
    eventually_on_bed(lambda: "curve-keyring is missing" in curve.kubectl(*log), "the complaint")
    saved["metadata"] = {key: saved["metadata"][key] for key in ("name", "labels")}
    curve.kubectl("create", "-n", NAMESPACE, "-f-", stdin=json.dumps(saved))
    eventually_on_bed(lambda: "current release" in curve.kubectl(*log), "the operator to go on")
