"""Imitates the attacher of every CSI driver, and the provisioner of a cloud's network disks."""

from __future__ import annotations

NETWORK_CLASS = "network"
NETWORK_DRIVER = "disks.example.com"


def create_network_class(api):
    api.create(
        "storageclasses", {"metadata": {"name": NETWORK_CLASS}, "provisioner": NETWORK_DRIVER}
    )


def attach(api):
    for each in api.all_seen("volumeattachments"):
        if not each["status"]["attached"]:
            name = each["metadata"]["name"]
            api.patch("volumeattachments", f"{name}/status", {"status": {"attached": True}})


def provision(api, drivers):
    for claim in api.all_seen("persistentvolumeclaims"):
        metadata, wanted = claim["metadata"], claim["spec"]
        driver = metadata.get("annotations", {}).get("volume.kubernetes.io/storage-provisioner")
        if driver in drivers and not wanted.get("volumeName"):
            name = f"pvc-{metadata['uid']}"
            spec = {
                **{key: wanted[key] for key in ("accessModes", "storageClassName", "volumeMode")},
                "capacity": wanted["resources"]["requests"],
                "claimRef": {key: metadata[key] for key in ("name", "namespace", "uid")},
                "csi": {"driver": driver, "volumeHandle": name},
                "persistentVolumeReclaimPolicy": "Delete",
            }
            volume = {"metadata": {"name": name}, "spec": spec}
            api.create("persistentvolumes", volume, tolerated=[409])
