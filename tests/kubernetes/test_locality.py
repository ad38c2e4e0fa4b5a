"""With the chart's defaults, a Pod's requests are served on its node."""

import json

from harness.kubernetes.bed.commands import eventually_on_bed
from harness.kubernetes.share_access import volume_of
from harness.kubernetes.workload import claim, curve_command, pod

READ = "while :; do dd if=/dev/data of=/dev/null bs=4k count=10 iflag=direct; sleep 0.05; done"


def test_a_volume_is_read_on_each_node_that_uses_it(bed, example):
    def near_percent():
        rows = json.loads(curve_command(bed, "top", "--json"))["volumes"]
        return sum(row["rates"]["near_percent"] or 0 for row in rows if row["name"] == volume)

    eventually_on_bed(lambda: example.get("sa", "default"), "a service account", seconds=120)
    bed.apply([claim("data", mode="Block")], example.name)
    for node in bed.nodes[:2]:  # the leader is on one of them at most
        bed.apply([pod("user", READ, node, devices=["data"])], example.name)
        example.kubectl("wait", "--for=condition=Ready", "pod/user", "--timeout=10m")
        volume = volume_of(example, "data")
        eventually_on_bed(lambda: near_percent() > 50, f"reads on {node}", seconds=120)
        example.kubectl("delete", "pod", "user")
