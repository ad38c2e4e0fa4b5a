"""The chart's gateways serve deploy/examples/nvme-tcp.yaml, also after they have been replaced.

The bed's kernel need not have an NVMe initiator. That of nvme_host.py takes its part, in the node
plugin's container, which has the node's network.
"""

import json

import pytest
from harness.kubernetes.bed.cache import CHECKOUT
from harness.kubernetes.bed.cluster import NAMESPACE, RELEASE
from harness.kubernetes.bed.commands import eventually_on_bed
from harness.kubernetes.share_access import events, volume_of
from harness.kubernetes.workload import curve_command, pods_of, uids

GATEWAYS = ("statefulset/curve-gateway", "-n", NAMESPACE)


@pytest.fixture
def gateways(curve):
    upgrade = ("upgrade", RELEASE, curve.chart, "-n", NAMESPACE, "--reuse-values", "--timeout=15m")
    curve.helm(*upgrade, "--set=gateways.enabled=true,gateways.allowedNetworks={0.0.0.0/0}")
    curve.wait_for_chart()
    yield
    curve.kubectl("delete", "storageclass", "curve-nvme", "--ignore-not-found")
    curve.helm(*upgrade, "--set=gateways.enabled=false")
    for name in ("curve-gateway-0", "curve-gateway-1"):
        eventually_on_bed(
            lambda n=name: curve_command(curve, "gateway", "remove", n), f"{name} to stop"
        )


def served(bed, volume):
    def with_standby():
        export = json.loads(curve_command(bed, "gateway", "show", volume, "--json"))["export"]
        return sorted(path["state"] for path in export["paths"]) == ["active", "standby"] and export

    return eventually_on_bed(with_standby, "an active and a standby gateway", seconds=300)


def as_host(bed, export, statement):
    """Runs Python with `host` connected to the active gateway, and returns the output."""
    (host,) = export["hosts"]
    (address,) = (path["address"] for path in export["paths"] if path["state"] == "active")
    (pod,) = (p for p in pods_of(bed, "csi-node") if p["spec"]["nodeName"] == host["node_id"])
    script = (CHECKOUT / "tests/harness/clients/nvme_host.py").read_text()
    script += f"with Host{address, export['nqn'], host['nqn']} as host: {statement}\n"
    place = ("-n", NAMESPACE, pod["metadata"]["name"], "-c", "driver")
    return bed.kubectl("exec", "-i", *place, "--", "python", "-", stdin=script)


def test_a_claim_is_served_at_addresses_that_outlive_the_gateways(gateways, example):
    bed = example.bed
    if bed.on_node(bed.nodes[0], "ls -d /sys/module/nvme_tcp", check=False):
        pytest.skip("this machine's kernel would connect, and reconnect from outside the bed")
    eventually_on_bed(lambda: example.get("sa", "default"), "a service account", seconds=120)
    example.apply("nvme-tcp.yaml")
    volume = volume_of(example, "journal")
    eventually_on_bed(
        lambda: "modprobe nvme-tcp" in events(example, "journal"), "the node's remedy", seconds=300
    )
    as_host(bed, served(bed, volume), "host.write(0, b'data' * 16384)")

    old_pods = uids(pods_of(bed, "gateway"))
    bed.kubectl("rollout", "restart", *GATEWAYS)
    bed.kubectl("rollout", "status", *GATEWAYS, "--timeout=10m")
    assert not old_pods & uids(pods_of(bed, "gateway"))
    export = served(bed, volume)
    for path in export["paths"]:
        service = bed.get("service", path["gateway"], "-n", NAMESPACE)
        assert path["address"].removesuffix(":4420").strip("[]") == service["spec"]["clusterIP"]
    assert as_host(bed, export, "print(host.read(0, 65536).decode())").strip() == "data" * 16384
