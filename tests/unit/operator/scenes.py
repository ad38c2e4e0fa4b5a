"""Builds the places and snapshots from which the operator plans."""

import uuid
from dataclasses import replace

from lightkube.resources.apps_v1 import StatefulSet
from lightkube.resources.core_v1 import PersistentVolumeClaim, Pod

from kube_operator.node_life import life_of
from kube_operator.places import MACHINE, Place
from kube_operator.release import COMPONENT_LABEL
from kube_operator.servers.snapshot import Snapshot

NOW = 100_000.0


def uid_of(name):
    return str(uuid.uuid5(uuid.NAMESPACE_DNS, name))


def place(node, name="c-0", notes=(), exit_code=0, runs=False, pod_labels=(), volume="v"):
    """A name that begins with m is that of a metaserver."""
    usual = {"curve.storage/disk": "local", "curve.storage/started-on": node, MACHINE: "old"}
    labels = {COMPONENT_LABEL: "metaserver" if name[0] == "m" else "chunkserver"}
    annotations = {key: each for key, each in (usual | dict(notes)).items() if each is not None}
    metadata = {"uid": uid_of(name), "annotations": annotations, "labels": labels}
    claim = PersistentVolumeClaim.from_dict({"metadata": metadata, "spec": {"volumeName": volume}})
    container = {"name": "", "image": "", "imageID": "", "ready": False, "restartCount": 1}
    container |= {"started": runs, "lastState": {"terminated": {"exitCode": exit_code}}}
    container["state"] = {"running": {}} if runs else {}
    status = {"containerStatuses": [container], "conditions": [{"type": "Ready", "status": "True"}]}
    pod = {"metadata": {"labels": {"controller-revision-hash": "new", **dict(pod_labels)}}}
    pod |= {"spec": {"containers": [], "nodeName": node}, "status": status | {"phase": "Running"}}
    return Place(name, claim, Pod.from_dict(pod))


def scene(places, overdue=(), **nodes):
    nodes = {name: node for name, node in nodes.items() if node}
    lives = {each.node: life_of(each.node, nodes, False, NOW) for each in places if each.node}
    sets = {}
    for each in places:
        spec = {"selector": {"matchLabels": {COMPONENT_LABEL: ""}}, "serviceName": ""}
        spec["template"] = {"spec": {"containers": []}}
        spec["replicas"] = sum(other.set_name == each.set_name for other in places)
        status = {"replicas": 0, "updateRevision": "new"}
        made = {"metadata": {"name": each.set_name}, "spec": spec, "status": status}
        sets[each.set_name] = StatefulSet.from_dict(made)
    seen = Snapshot(places, nodes, lives, sets, replica_counts=[3], replace_after_seconds=300)
    return replace(seen, overdue=set(overdue))
