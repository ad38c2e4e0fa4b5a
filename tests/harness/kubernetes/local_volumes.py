"""A StorageClass with one local PersistentVolume of 4 GiB on each node of the bed."""

import json


def local_volumes(bed, name, is_default):
    annotations = {"storageclass.kubernetes.io/is-default-class": json.dumps(is_default)}
    yield {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": name, "annotations": annotations},
        "provisioner": "kubernetes.io/no-provisioner",
        "volumeBindingMode": "WaitForFirstConsumer",
    }
    for node in bed.nodes:
        bed.on_node(node, f"mkdir /srv/{name}")
        here = {"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}
        spec = {"capacity": {"storage": "4Gi"}, "accessModes": ["ReadWriteOnce"]}
        spec |= {"storageClassName": name, "local": {"path": f"/srv/{name}"}}
        spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": [{"matchExpressions": [here]}]}}
        metadata = {"name": f"{name}-{node}"}
        yield {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec}
