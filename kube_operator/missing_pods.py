"""Finds the chart's workloads that lack a Pod because Kubernetes refuses to create it.

A missing Pod has no events and no log, so nothing else shows the cause. The controllers' Events
expire and outlive their causes, so the operator asks again (admission.py). Blocks, and raises the
Kubernetes client's errors.
"""

from __future__ import annotations

from typing import Any

from lightkube.core.client import LabelSelector
from lightkube.resources.apps_v1 import DaemonSet, Deployment, StatefulSet

from kube_operator.admission import Admission, name_of_workload
from kube_operator.quotas import Json
from kube_operator.release import Release


def refused_workloads(release: Release) -> dict[str, str]:
    """Returns a sentence that quotes the refusal, by the workload's name."""
    admission, found = Admission(release), {}
    labels: LabelSelector = {**release.labels}
    kinds: list[Any] = [StatefulSet, Deployment, DaemonSet]
    for kind in kinds:
        for each in release.api.list(kind, namespace=release.namespace, labels=labels):
            workload = each.to_dict()
            if _lacks_pod(kind, workload) and (cause := admission.refusal([workload])):
                name = name_of_workload(workload)
                found[name] = f"A Pod of {name} is missing, because Kubernetes refuses it: {cause}"
    return found


def _lacks_pod(kind: object, workload: Json) -> bool:
    spec, status = workload["spec"], workload.get("status", {})
    if kind is StatefulSet:
        return bool(status.get("replicas", 0) < spec.get("replicas", 1))
    if kind is Deployment:
        return any(each["type"] == "ReplicaFailure" for each in status.get("conditions", ()))
    # With a surge, the old Pod stays while its successor is missing.
    surges = spec.get("updateStrategy", {}).get("rollingUpdate", {}).get("maxSurge")
    present = status.get("updatedNumberScheduled" if surges else "currentNumberScheduled", 0)
    return bool(present < status.get("desiredNumberScheduled", 0))
