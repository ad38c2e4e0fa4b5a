"""A user of the chart follows the remedy of a finding as it is printed, and the finding ends."""

import json
import re

import pytest
from harness.kubernetes.bed.cluster import NAMESPACE
from harness.kubernetes.bed.commands import eventually_on_bed, run
from harness.kubernetes.workload import claim, pod, pods_of, stateful_set, wait_until_whole
from harness.paths import ROOT

IDLE = "trap exit TERM; while :; do sleep 1; done"


class User:
    """Has kubectl and the alias of the installation guide, and nothing else."""

    def __init__(self, bed):
        self.bed = bed
        guide = (ROOT / "docs/guides/kubernetes.md").read_text()
        self._alias = re.search("alias curve='(.*)'", guide)[1]

    def type(self, line, **options):
        printed = run(*self.bed.command("sh", "-c", re.sub("^curve", self._alias, line)), **options)
        print(f"$ {line}\n{printed[:400]}")
        return printed

    def findings(self):
        printed = run(*self.bed.command(*self._alias.split(), "health", "--json"), check=False)
        return json.loads(printed or "{}").get("findings", [{"code": "no answer"}])

    def sees(self, code):
        """Returns the finding's remedy, and the commands in it."""
        found = eventually_on_bed(
            self.findings, code, holds=lambda now: code in (f["code"] for f in now), seconds=420
        )
        first = next(each for each in found if each["code"] == code)
        print(f"{code}: {first['message']}\n{first['remedy']}")
        return first["remedy"], re.findall("`((?:kubectl|curve) .*?)`", first["remedy"])

    def sees_ok(self):
        eventually_on_bed(self.findings, "OK", holds=[].__eq__, seconds=600, pause_seconds=3)


@pytest.fixture(scope="module")
def curve(session_bed):
    """Three nodes, and room for a fourth."""
    session_bed.down()
    session_bed.up(nodes=4)
    session_bed.delete_node("node4")
    session_bed.ensure_chart()
    yield session_bed
    session_bed.down()


@pytest.fixture
def user(curve):
    made = User(curve)
    made.sees_ok()
    yield made
    made.sees_ok()


def test_an_operator_that_does_not_start(curve, user):
    operator = ("-n", NAMESPACE, "deployment/curve-operator")
    nowhere = {"spec": {"template": {"spec": {"nodeSelector": {"no": "node"}}}}}
    curve.kubectl("scale", *operator, "--replicas=0")
    eventually_on_bed(lambda: not pods_of(curve, "operator"), "the operator to stop")
    curve.kubectl("patch", *operator, "-p", json.dumps(nowhere))
    try:
        curve.kubectl("scale", *operator, "--replicas=1")
        _, commands = user.sees("health_unknown")
        assert "didn't match Pod's node affinity/selector" in "".join(map(user.type, commands))
    finally:
        curve.kubectl("rollout", "undo", *operator)


def test_a_pool_near_its_limit(curve, user):
    user.type("curve volume create filler 19GiB")
    try:
        user.type("curve pool update default --quota 20GiB")
        _, [update] = user.sees("pool_near_limit")
        user.type(f"{update} --quota none")
        user.sees_ok()
    finally:
        user.type("curve volume delete filler --yes")


def test_a_dead_mount_of_a_pod_that_opted_out(curve, user, example):
    node = curve.nodes[0]
    eventually_on_bed(lambda: example.get("sa", "default"), "a service account", seconds=120)
    stays = pod("stays", IDLE, node, ["files"])
    stays["metadata"]["annotations"] = {"curve.storage/replace-pod": "false"}
    curve.apply([claim("files", "320Mi"), stateful_set(stays, node)], example.name)
    example.kubectl("rollout", "status", "statefulset/stays", "--timeout=10m")
    uid = example.get("pod", "stays-0")["metadata"]["uid"]
    [plugin] = (each for each in pods_of(curve, "csi-node") if each["spec"]["nodeName"] == node)
    script = f"xfs_io -x -c 'shutdown -f' /var/lib/kubelet/pods/{uid}/volumes/*csi/*/mount"
    driver = "-n", NAMESPACE, plugin["metadata"]["name"], "-c", "driver"
    curve.kubectl("exec", *driver, "--", "sh", "-ec", script)

    _, [events, *_] = user.sees("mount_broken")
    [deletion] = eventually_on_bed(
        lambda: re.findall("`(kubectl -n \\S+ delete pod .*?)`", user.type(events)), "the Event"
    )
    user.type(deletion)
    user.sees_ok()
    write = ("exec", "stays-0", "--", "sh", "-ec", "date >/files/file; sync /files/file; echo ok")
    eventually_on_bed(lambda: example.kubectl(*write), "a write", seconds=300)


def test_a_chunkserver_whose_disk_is_missing(curve, user):
    node = curve.nodes[0]
    [victim] = (each for each in pods_of(curve, "chunkserver") if each["spec"]["nodeName"] == node)
    curve.on_node(node, "mkdir -p /srv/empty; mount --bind /srv/empty /var/lib/curve")
    try:
        curve.kubectl("delete", "pod", victim["metadata"]["name"], "-n", NAMESPACE)
        _, [describe, *_] = user.sees("chunkserver_down")
        eventually_on_bed(lambda: "is mounted" in user.type(describe), "the cause", seconds=120)
    finally:
        curve.on_node(node, "umount --lazy /var/lib/curve")


def test_a_node_that_is_lost_for_good(curve, user):
    [operator] = pods_of(curve, "operator")
    lost = next(each for each in reversed(curve.nodes) if each != operator["spec"]["nodeName"])
    curve.cut_off(lost)
    curve.kubectl("wait", "--for=condition=Ready=Unknown", f"node/{lost}", "--timeout=5m")
    remedy, [describe, *_, replace] = user.sees("host_down")
    assert "Kubelet stopped posting node status" in user.type(describe)
    assert "add a node" in remedy
    curve.add_node("node4")
    eventually_on_bed(lambda: user.type(replace), "the new node to be checked", pause_seconds=5)
    curve.delete_node(lost)
    wait_until_whole(curve)
