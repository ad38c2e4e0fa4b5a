"""A VolumeAttributesClass limits and moves a volume through the chart's default sidecars."""

import json

from harness.kubernetes.bed.commands import eventually_on_bed
from harness.kubernetes.share_access import events, volume_of
from harness.kubernetes.workload import claim, curve_command, pod


def attributes_class(name, **parameters):
    return {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "VolumeAttributesClass",
        "metadata": {"name": name},
        "driverName": "csi.curve.storage",
        "parameters": parameters,
    }


def test_a_class_limits_a_new_claim_and_is_changed_while_in_use(bed, example):
    def limits():
        shown = curve_command(bed, "volume", "qos", volume_of(example, "data"), "--json")
        qos = json.loads(shown)["volume"]["qos"]
        return qos["iops"], qos["bandwidth"]

    def choose(name):
        patch = json.dumps({"spec": {"volumeAttributesClassName": name}})
        example.kubectl("patch", "pvc", "data", "-p", patch)

    def current_class():
        return example.get("pvc", "data")["status"].get("currentVolumeAttributesClassName")

    bed.apply(attributes_class("silver", iops="5000", bandwidth="200Mi"))
    bed.apply(attributes_class("gold", iops="20000", bandwidth="0"))
    bed.apply(attributes_class("mistyped", iops="plenty"))
    data = claim("data")
    data["spec"]["volumeAttributesClassName"] = "silver"
    eventually_on_bed(lambda: example.get("sa", "default"), "a service account", seconds=120)
    bed.apply([data, pod("user", "sleep 3600", mounts=["data"])], example.name)
    example.kubectl("wait", "--for=condition=Ready", "pod/user", "--timeout=10m")
    assert limits() == (5000, 200 << 20)

    choose("gold")
    eventually_on_bed(lambda: current_class() == "gold", "the new class", seconds=300)
    assert limits() == (20000, 0)

    choose("mistyped")
    eventually_on_bed(
        lambda: "plenty" in events(example, "data"), "an event that names the value", seconds=300
    )
    assert (current_class(), limits()) == ("gold", (20000, 0))
    example.kubectl("exec", "user", "--", "sh", "-ec", "echo kept >/data/file; sync /data/file")

    curve_command(bed, "pool", "create", "attributes", "--copysets", "2")
    bed.apply(attributes_class("elsewhere", pool="attributes"))
    bed.apply(attributes_class("home", pool="default"))
    for name, pool in (("elsewhere", "attributes"), ("home", "default")):
        choose(name)
        eventually_on_bed(lambda name=name: current_class() == name, "the move", seconds=600)
        shown = curve_command(bed, "volume", "show", volume_of(example, "data"), "--json")
        assert (json.loads(shown)["volume"]["pool"], limits()) == (pool, (20000, 0))
        script = "grep -q kept /data/file; echo more >>/data/file; sync /data/file"
        example.kubectl("exec", "user", "--", "sh", "-ec", script)
    assert "is moving to pool 'attributes'" in events(example, "data")
    eventually_on_bed(
        lambda: curve_command(bed, "pool", "delete", "attributes"), "an empty pool", seconds=120
    )
    # The class that the claim uses goes when the claim has gone.
    bed.kubectl("delete", "volumeattributesclasses", "--all", "--wait=false")
