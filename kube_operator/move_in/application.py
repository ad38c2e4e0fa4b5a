"""The Pods that use the claim: whether they may stop, their stop, and their return."""

from __future__ import annotations

import contextlib

from curve_py.errors import ConflictError
from kube_operator.move_in.api import Api, Json, RefusedError
from kube_operator.move_in.record import LABEL, Plan


def users_of(api: Api, plan: Plan) -> list[Json]:
    """The Pods that use the claim or may yet do so, without the copier."""
    unfinished = "status.phase!=Succeeded,status.phase!=Failed"
    pods = api.items(api.pods, fieldSelector=unfinished, labelSelector=f"!{LABEL}")
    return [pod for pod in pods if _uses_claim(pod, plan.name)]


def _uses_claim(pod: Json, name: str) -> bool:
    volumes = pod["spec"].get("volumes", [])
    return any(each.get("persistentVolumeClaim", {}).get("claimName") == name for each in volumes)


def note_users(plan: Plan, users: list[Json]) -> None:
    """Notes where the copier must run, and which controllers will start the Pods again."""
    plan.node = ""
    for pod in sorted(users, key=lambda pod: pod["status"]["phase"] == "Running"):
        if node := (spec := pod["spec"]).get("nodeName"):
            plan.node, plan.tolerations = node, spec.get("tolerations", [])
            contexts = (each.get("securityContext", {}) for each in (*spec["containers"], spec))
            plan.selinux = next(filter(None, (c.get("seLinuxOptions") for c in contexts)), None)
        if plan.pull_secrets:  # The application may use the same registry.
            plan.pull_secrets = sorted({*plan.pull_secrets, *pull_secrets_of(spec)})
        if (owner := _controller(pod)).get("apiVersion") == "apps/v1":
            path = f"{owner['kind'].lower()}s/{owner['name']}"
            plan.controllers = sorted({*plan.controllers, path})


def pull_secrets_of(holder: Json) -> list[str]:
    """The names of the image pull secrets of a Pod's spec, or of a ServiceAccount."""
    return [each["name"] for each in holder.get("imagePullSecrets", []) if each.get("name")]


def check_may_stop(api: Api, users: list[Json], ignore_budget: bool) -> None:
    for pod in users:
        name = pod["metadata"]["name"]
        if "deletionTimestamp" in pod["metadata"]:
            continue
        if _controller(pod).get("kind") in (None, "Job"):
            raise ConflictError(
                f"The Pod {name} uses the claim, and no controller is sure to start it again.",
                "Let it finish or delete it, and repeat the command.",
            )
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        refusal = None if ignore_budget else api.refusal(f"{api.pods}/{name}/eviction", eviction)
        if refusal and refusal.status != 404:
            raise ConflictError(
                f"The Pod {name} may not stop now. {refusal.message}",
                "Repeat the command later, or with --ignore-budget.",
            )


def wake_controllers(api: Api, plan: Plan) -> None:
    """A controller whose Pod was refused backs off for up to 17 minutes, or until it changes."""
    for controller in plan.controllers:
        path = f"/apis/apps/v1/namespaces/{api.namespace}/{controller}"
        with contextlib.suppress(RefusedError):
            for value in (plan.key, None):
                api.call("PATCH", path, {"metadata": {"annotations": {LABEL: value}}})


def _controller(pod: Json) -> Json:
    owners = pod["metadata"].get("ownerReferences", [])
    return next((owner for owner in owners if owner.get("controller")), {})
