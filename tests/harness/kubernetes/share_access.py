"""Finds the share of a claim, and reaches it from a node with a user-space NFS client."""

import json

from harness.clients.nfs_client import NfsClient
from harness.kubernetes.bed.commands import eventually_on_bed
from harness.kubernetes.workload import curve_command


def share_command(bed, *words):
    return eventually_on_bed(
        lambda: json.loads(curve_command(bed, "share", *words, "--json")), "curve", seconds=300
    )


def served(bed, name):
    def settled():
        share = share_command(bed, "show", name)["share"]
        return share if share["settled"] else None

    return eventually_on_bed(settled, f"share {name} to be served", seconds=300)


def volume_of(example, claim_name):
    """The name of the claim's PersistentVolume, which is also that of its share or directory."""
    return eventually_on_bed(
        lambda: example.get("pvc", claim_name)["spec"].get("volumeName"), claim_name
    )


def events(example, name):
    return example.kubectl("get", "events", f"--field-selector=involvedObject.name={name}")


def wait_for_mount(example, pod_name):
    """Returns the Pod's node, once it has mounted the share or has failed for lack of a client.

    A node mounts a claim once for all its Pods, and the kubelet may report a failure to only one.
    """

    def has_tried():
        pod = example.get("pod", pod_name)
        (claim,) = (each for each in pod["spec"]["volumes"] if "persistentVolumeClaim" in each)
        volume = volume_of(example, claim["persistentVolumeClaim"]["claimName"])
        return pod["status"]["phase"] == "Running" or any(
            each["source"].get("host") == pod["spec"].get("nodeName")
            and volume in each["message"]
            and "has no NFS 4 client" in each["message"]
            for each in example.get("events", "--field-selector=reason=FailedMount")["items"]
        )

    eventually_on_bed(has_tried, f"the mount of {pod_name}", seconds=300)
    return example.get("pod", pod_name)["spec"]["nodeName"]


def address_of(bed, node):
    addresses = bed.get("node", node)["status"]["addresses"]
    return next(each["address"] for each in addresses if each["type"] == "InternalIP")


def mount(bed, node, share, **options):
    """A client that connects as the node's kernel would: to the node's own address."""
    namespace, address = bed.network_namespace(node), address_of(bed, node)
    return NfsClient(namespace, address, share["port"], f"/{share['name']}", **options)
