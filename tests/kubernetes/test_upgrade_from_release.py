"""`helm upgrade` from the chart and image of the previous release, under I/O."""

import json
import secrets

import pytest
from harness.kubernetes.bed.cluster import NAMESPACE, RELEASE
from harness.kubernetes.bed.commands import eventually_on_bed
from harness.kubernetes.credentials import (
    CLIENTS,
    assert_clients_have_only_keys,
    is_strict,
    keyring,
)
from harness.kubernetes.local_volumes import local_volumes
from harness.kubernetes.workload import (
    Workload,
    claim,
    curve_command,
    pods_of,
    uids,
    wait_until_replaced,
    wait_until_whole,
)
from harness.releases import PREVIOUS

EVERYTHING = "metaserver,chunkserver,agent,csi-node"


@pytest.fixture
def empty_bed(session_bed):
    session_bed.down()
    session_bed.up()
    yield session_bed
    session_bed.down()


def install_as_released(bed, values_file):
    """An open cluster with three zones. The metaservers' claims get the default class."""
    chart = bed.load_released(PREVIOUS)
    bed.kubectl("create", "namespace", NAMESPACE)
    secret = f"--from-literal=secret={secrets.token_hex(32)}"
    bed.kubectl("create", "secret", "generic", "curve-secret", secret, "-n", NAMESPACE)
    bed.apply([*local_volumes(bed, "meta", True), *local_volumes(bed, "chunk", False)])
    values = {
        "zones": [{"name": n, "nodeSelector": {"kubernetes.io/hostname": n}} for n in bed.nodes],
        "metaserver": {"walBytes": "64MiB"},
        "chunkserver": {"replicas": 1, "storageClassName": "chunk"},
        "hostDirectory": "",
        "security": {"strict": False},
    }
    values["chunkserver"] |= {"storage": "3Gi", "dataBytes": "1536MiB"}
    values_file.write_text(json.dumps(values))
    options = ("-n", NAMESPACE, "-f", values_file, *bed.needed_values)
    bed.helm("install", RELEASE, chart, *options, "--timeout=15m")
    bed.wait_for_chart()


def test_three_zones_are_upgraded_one_at_a_time_under_verified_io(empty_bed, tmp_path):
    bed, values_file = empty_bed, tmp_path / "values.json"
    install_as_released(bed, values_file)
    workload = Workload(bed, "writer")
    workload.start(bed.nodes[1])
    before = uids(pods_of(bed, EVERYTHING))
    record = bed.get("configmap", "curve-founding", "-n", NAMESPACE)["data"]
    generation = keyring(bed)["generation"]

    bed.helm("upgrade", RELEASE, bed.chart, "-n", NAMESPACE, "-f", values_file, *bed.needed_values)
    wait_until_replaced(bed, EVERYTHING, before)
    workload.verify()
    print(f"longest pause of the upgrade: {workload.longest_pause():.1f} s")

    # Each server was running before the next one was created.
    servers = pods_of(bed, "metaserver,chunkserver")
    servers.sort(key=lambda each: each["metadata"]["creationTimestamp"])
    times = []
    for each in servers:
        (container,) = each["status"]["containerStatuses"]
        assert container["restartCount"] == 0
        times += [each["metadata"]["creationTimestamp"], container["state"]["running"]["startedAt"]]
    assert times == sorted(times)
    assert bed.get("configmap", "curve-founding", "-n", NAMESPACE)["data"] == record

    bed.wait_for_chart()
    assert sorted(each["spec"]["nodeName"] for each in pods_of(bed, "share-server")) == bed.nodes
    bed.apply(claim("shared", access=["ReadWriteMany"]), workload.namespace)
    eventually_on_bed(
        lambda: "serving" in curve_command(bed, "share", "list"), "the share", seconds=300
    )

    opened = keyring(bed)
    assert (opened["generation"], is_strict(bed)) == (generation, False)
    before = uids(pods_of(bed, f"{EVERYTHING},{CLIENTS}"))
    bed.upgrade_chart("--set=security.strict=true")
    assert is_strict(bed)
    assert keyring(bed)["retired"] == opened["secrets"]
    assert uids(pods_of(bed, f"{EVERYTHING},{CLIENTS}")) == before
    assert_clients_have_only_keys(bed)
    assert "serving" in curve_command(bed, "share", "list")
    print(f"longest pause, with becoming strict: {workload.longest_pause():.1f} s")

    workload.stop()
    workload.start(bed.nodes[2])


def test_the_defaults_of_the_release_are_upgraded_under_verified_io(empty_bed):
    bed = empty_bed
    options = ("-n", NAMESPACE, *bed.needed_values)
    bed.helm("install", RELEASE, bed.load_released(PREVIOUS), "--create-namespace", *options)
    bed.wait_for_chart()
    workload = Workload(bed, "writer")
    workload.start(bed.nodes[1])
    before = uids(pods_of(bed, EVERYTHING))

    bed.helm("upgrade", RELEASE, bed.chart, *options)
    wait_until_replaced(bed, EVERYTHING, before)
    workload.verify()
    print(f"longest pause of the upgrade: {workload.longest_pause():.1f} s")

    wait_until_whole(bed)
    [operator] = pods_of(bed, "operator")
    assert "--node-failover" in json.dumps(operator["spec"])
    workload.stop()
    bed.kubectl(
        "drain", bed.nodes[1], "--ignore-daemonsets", "--delete-emptydir-data", "--timeout=5m"
    )
    workload.start(bed.nodes[2])
