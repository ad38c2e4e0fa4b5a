"""A damaged file system is repaired with the command that the Pod's Event names."""

import re

from harness.kubernetes.bed.commands import eventually_on_bed
from harness.kubernetes.workload import claim, pod

IDLE = "trap exit TERM; while :; do sleep 1; done"


def test_the_command_of_the_event_repairs_a_claim(curve, example):
    def await_pod(name, phase):
        eventually_on_bed(
            lambda: example.get("pod", name)["status"]["phase"],
            f"the Pod {name}",
            holds=phase.__eq__,
            seconds=600,
        )

    def run_once(name, script, **volumes):
        curve.apply(pod(name, script, **volumes), example.name)
        await_pod(name, "Succeeded")
        example.kubectl("delete", "pod", name)
        eventually_on_bed(is_detached, "the volume to be detached", seconds=300)

    def is_detached():
        attached = (each["spec"]["source"] for each in curve.get("volumeattachments")["items"])
        own = {each["spec"]["volumeName"] for each in example.get("pvc")["items"]}
        return not own & {each.get("persistentVolumeName") for each in attached}

    def commands(text):
        return [each.split() for each in re.findall("`kubectl (.*?)`", text)]

    eventually_on_bed(lambda: example.get("sa", "default"), "a service account", seconds=120)
    curve.apply(claim("files", "320Mi"), example.name)
    run_once("writer", "echo kept >/files/file", mounts=["files"])

    # A second PersistentVolume shows the same volume as a device, whose superblock a Pod erases.
    source = curve.get("pv", example.get("pvc", "files")["spec"]["volumeName"])["spec"]
    spec = {key: source[key] for key in ("accessModes", "capacity")} | {
        "csi": {key: source["csi"][key] for key in ("driver", "volumeHandle")},
        "volumeMode": "Block",
        "claimRef": {"namespace": example.name, "name": "raw"},
    }
    raw = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": example.name}}
    curve.apply([raw | {"spec": spec}, claim("raw", "320Mi", "", "Block")], example.name)
    try:
        run_once("eraser", "dd if=/dev/zero of=/dev/raw bs=4k count=1 conv=fsync", devices=["raw"])
    finally:
        example.kubectl("delete", "pvc", "raw", "--wait=false")
        curve.kubectl("delete", "pv", example.name, "--wait=false")

    curve.apply(pod("reader", IDLE, mounts=["files"]), example.name)
    selector = "--field-selector=involvedObject.name=reader"
    repair, *_ = eventually_on_bed(
        lambda: commands(" ".join(e["message"] for e in example.get("events", selector)["items"])),
        "an Event with a remedy",
        seconds=300,
    )
    printed = curve.kubectl(*repair)
    assert "$ e2fsck" in printed
    await_pod("reader", "Running")
    assert example.kubectl("exec", "reader", "--", "cat", "/files/file").strip() == "kept"

    back, delete = commands(printed)
    example.kubectl("delete", "pod", "reader")
    eventually_on_bed(is_detached, "the volume to be detached", seconds=300)
    curve.kubectl(*back)
    curve.kubectl(*delete)
