"""Reads the credentials of the bed's installation, and checks who has which."""

import base64
import json

from harness.kubernetes.bed.cluster import NAMESPACE
from harness.kubernetes.workload import curve_command, pods_of

CLIENTS = "agent,csi-node,csi-controller,share-server,gateway,worker"


def keyring(bed):
    data = bed.get("secret", "curve-keyring", "-n", NAMESPACE)["data"]
    return json.loads(base64.b64decode(data["keyring"]))


def is_strict(bed):
    return json.loads(curve_command(bed, "security", "status", "--json"))["strict"]


def in_pod(bed, pod, *words, stdin=""):
    name = pod["metadata"]["name"]
    return bed.kubectl("exec", "-i", "-n", NAMESPACE, name, "--", *words, stdin=stdin)


def assert_clients_have_only_keys(bed):
    held = keyring(bed)
    assert list(bed.get("secret", "curve-clients", "-n", NAMESPACE)["data"]) == ["ca.crt"]
    for pod in pods_of(bed, CLIENTS):
        volumes = f"/var/lib/kubelet/pods/{pod['metadata']['uid']}/volumes"
        files = bed.on_node(pod["spec"]["nodeName"], f"grep -rI '' {volumes}")
        assert "curve-key-1" in files, pod["metadata"]["name"]
        for secret in (*held["secrets"], *held["retired"], "PRIVATE KEY"):
            assert secret not in files, pod["metadata"]["name"]
