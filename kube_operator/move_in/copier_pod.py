"""Runs the copier in a Pod beside the application.

The Pod goes on if the command is interrupted, and the next command adopts it. Invariant: a move has
at most one such Pod. It meets the Pod Security level `baseline`, and has no API token.
"""

from __future__ import annotations

import math
from collections.abc import Callable

from curve_py.errors import CurveIoError
from kube_operator.move_in.api import REPEAT, Api, Json
from kube_operator.move_in.record import LABEL, Plan

CAPABILITIES = ["CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "MKNOD", "SETFCAP"]
_ALL_CATEGORIES = "s0:c0.c1023"  # the SELinux level that may read the files of every container
# The record of a move keeps the image with which it began. In the image of 0.6.0, the copier takes
# the same arguments but lies in another package.
_START_COPIER = """\
import importlib.util, runpy
package = "kube_operator" if importlib.util.find_spec("kube_operator") else "csi_driver"
runpy.run_module(f"{package}.move_in.copier", run_name="__main__")
"""


def copier_pod(plan: Plan, step: str, attempt: str = "copy") -> Json:
    """`step` is first, last, or probe, which only shows that the new volume can be used."""
    claims = {"new": plan.temporary_name} | ({} if step == "probe" else {"old": plan.name})
    container: Json = {
        "name": "copier",
        "image": plan.image,
        "imagePullPolicy": "IfNotPresent",
        "command": ["python", "-c", _START_COPIER, step, "/old", "/new"],
        "resources": plan.resources,
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "securityContext": {
            "allowPrivilegeEscalation": False,
            "capabilities": {"drop": ["ALL"], "add": CAPABILITIES},
        },
    }
    if plan.is_block:
        container["volumeDevices"] = [{"name": each, "devicePath": f"/{each}"} for each in claims]
    else:
        container["volumeMounts"] = [
            {"name": each, "mountPath": f"/{each}", "readOnly": each == "old"} for each in claims
        ]
    spec: Json = {
        "containers": [container],
        "volumes": [
            {"name": name, "persistentVolumeClaim": {"claimName": claim}}
            for name, claim in claims.items()
        ],
        "imagePullSecrets": [{"name": name} for name in plan.pull_secrets],
        "restartPolicy": "Never",
        "automountServiceAccountToken": False,
        "terminationGracePeriodSeconds": 1,
        # With an fsGroup or another SELinux level, the node would change the application's files.
        "securityContext": {
            "runAsUser": 0,
            "runAsGroup": 0,
            "seLinuxOptions": plan.selinux,
            "seccompProfile": {"type": "RuntimeDefault"},
        },
    }
    if plan.node and step == "first" and not plan.is_block:
        _keep_labels(spec, plan)
    if plan.node:
        there = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [plan.node]}]}
        needed = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [there]}}
        spec["affinity"] = {"nodeAffinity": needed}
        spec["tolerations"] = [{"operator": "Exists", "effect": "NoSchedule"}, *plan.tolerations]
    meta = {
        "name": f"{plan.key}-{step}-{attempt}",
        # The sidecar of a service mesh would keep the Pod from finishing.
        "labels": {LABEL: plan.key, "sidecar.istio.io/inject": "false"},
        "annotations": {"linkerd.io/inject": "disabled"},
    }
    return {"metadata": meta, "spec": spec}


def _keep_labels(spec: Json, plan: Plan) -> None:
    """Under SELinux, a node relabels a Pod's volumes, which would lock the application out.

    It spares a claim that is read-only in the Pod's `volumes`; a read-only mount is not enough. The
    copier must then read files with the application's level, which is random unless it states one.
    """
    old = next(each for each in spec["volumes"] if each["name"] == "old")
    old["persistentVolumeClaim"]["readOnly"] = True
    if not (options := plan.selinux or {}).get("level"):
        spec["securityContext"] |= {
            "seLinuxOptions": options | {"level": _ALL_CATEGORIES},
            # Otherwise the kubelet may want to mount the volume again, with that level.
            "seLinuxChangePolicy": "Recursive",
        }


def run_copier(api: Api, plan: Plan, pod: Json, check: Callable[[], None]) -> None:
    """Returns when the Pod has succeeded. `check` is called throughout, and may raise."""
    name = pod["metadata"]["name"]
    phase = ""

    def obstacle() -> str:
        nonlocal phase
        found = api.find(f"{api.pods}/{name}")
        check()
        if not found or "deletionTimestamp" in found["metadata"]:
            raise CurveIoError(f"The copier's Pod {name} was deleted.", REPEAT)
        if (phase := found["status"]["phase"]) == "Failed":
            raise CurveIoError(f"The copy failed: {_failure(found['status'])}")
        if phase == "Pending":
            return f"the Pod {name} has not started. {_warnings(api, name, plan.temporary_name)}"
        conditions = {c["type"]: c["status"] for c in found["status"].get("conditions", ())}
        if phase != "Succeeded" and conditions.get("Ready") != "True":
            return f"the node {found['spec']['nodeName']} does not report that the Pod {name} runs"
        return ""

    check()
    remove_copiers(api, plan, keep=name)
    api.create_within_quota(api.pods, pod)
    while phase != "Succeeded":  # A copy has no time limit, but only while it is known to run.
        api.wait(obstacle)
        api.wait(lambda: "" if obstacle() or phase == "Succeeded" else "it copies", math.inf)


def remove_copiers(api: Api, plan: Plan, keep: str = "") -> None:
    def obstacle() -> str:
        pods = api.items(api.pods, labelSelector=f"{LABEL}={plan.key}")
        for pod in pods:
            if pod["metadata"]["name"] != keep or "deletionTimestamp" in pod["metadata"]:
                api.delete(api.pods, pod)
                return f"the Pod {pod['metadata']['name']} has not stopped"
        return ""

    api.wait(obstacle)


def _failure(status: Json) -> str:
    for container in status.get("containerStatuses", []):
        ended = container["state"].get("terminated", {})
        if ended.get("reason") == "OOMKilled":
            return "The copier ran out of memory. Repeat the command with a larger --memory."
        if ended.get("message"):
            return str(ended["message"]).strip()
    return f"{status.get('message', 'The Pod gives no reason.')} {REPEAT}"


def _warnings(api: Api, *names: str) -> str:
    """The latest warning about each of these objects."""
    messages = []
    for name in names:
        selector = f"type=Warning,involvedObject.name={name}"
        if events := api.items(f"{api.namespaced}/events", fieldSelector=selector):
            messages.append(events[-1].get("message", ""))
    return " ".join(messages)
