"""Plans a move, or refuses it. Nothing here changes the cluster.

Dry runs let the API server judge quotas, Pod Security and the cluster's own admission rules.
"""

from __future__ import annotations

import contextlib
from dataclasses import dataclass
from decimal import Decimal

from lightkube.utils.quantity import parse_quantity

from curve_py.base.command_text import command_text
from curve_py.errors import (
    ConflictError,
    ForbiddenError,
    InvalidError,
    NotFoundError,
    UnsupportedError,
)
from kube_operator.move_in.api import VOLUMES, Api, Json, RefusedError
from kube_operator.move_in.application import check_may_stop, note_users, pull_secrets_of, users_of
from kube_operator.move_in.copier_pod import copier_pod
from kube_operator.move_in.gate import POLICIES
from kube_operator.move_in.record import Plan

PROTECTION = "kubernetes.io/pvc-protection"
_STORAGE = "/apis/storage.k8s.io/v1"
_RIGHTS_IN_NAMESPACE = {
    "pods": "get list create delete",
    "persistentvolumeclaims": "get create patch delete",
    "configmaps": "get create update delete",
    "events": "list",
}
_RIGHTS_IN_CLUSTER = {
    "persistentvolumes": "get patch update",
    "validatingadmissionpolicies.admissionregistration.k8s.io": "get list create delete",
    "validatingadmissionpolicybindings.admissionregistration.k8s.io": "get create delete",
    "storageclasses.storage.k8s.io": "get",
    "csinodes.storage.k8s.io": "get",
    "deployments.apps": "list",
}


@dataclass(frozen=True)
class Options:
    """The command's flags."""

    storage_class: str = ""
    size: str = ""
    memory: str = ""
    copy_only: bool = False
    offline: bool = False
    ignore_budget: bool = False


def plan_move(api: Api, name: str, options: Options) -> Plan | None:
    """Returns None if the claim is on Curve already."""
    claim = movable_claim(api, name)
    volume = api.call("GET", f"{VOLUMES}/{claim['spec']['volumeName']}")["spec"]
    storage_class, image, pull_secrets = _curve_class(api, options.storage_class or "curve")
    driver = storage_class["provisioner"]
    if volume.get("csi", {}).get("driver") == driver:
        return None
    if not api.find(POLICIES):
        raise UnsupportedError(
            "This cluster has no ValidatingAdmissionPolicy.", "Upgrade it to Kubernetes 1.30."
        )
    policy, capacity = volume["persistentVolumeReclaimPolicy"], volume["capacity"]["storage"]
    requested = claim["spec"]["resources"]["requests"]["storage"]
    retains = policy == "Retain" or _has_manifest(claim)
    plan = Plan(
        claim,
        old_policy=policy,
        new_policy="Retain" if retains else storage_class["reclaimPolicy"],
        storage_class=storage_class["metadata"]["name"],
        size=options.size or max(capacity, requested, key=_bytes),
        image=image,
    )
    if pull_secrets:
        # A Pod that names a pull secret no longer gets those of its account.
        plan.pull_secrets = sorted({*pull_secrets, *_pull_secrets_of_account(api)})
    if _bytes(plan.size) < _bytes(capacity) and plan.is_block:
        raise InvalidError(f"A block volume of {capacity} cannot shrink.", "Leave out --size.")
    if plan.has_mode("ReadOnlyMany") and not plan.has_mode("ReadWriteMany"):
        raise UnsupportedError(
            "The copier cannot write to a Curve volume with the access mode ReadOnlyMany.",
            "Bind the old volume to a claim with ReadWriteOnce alone, and move that.",
        )
    check_users(api, plan, options)
    if plan.node:
        node = api.find(f"{_STORAGE}/csinodes/{plan.node}") or {"spec": {}}
        if all(each["name"] != driver for each in node["spec"].get("drivers") or []):
            raise UnsupportedError(
                f"The claim is used on {plan.node}, where Curve's node plugin does not run.",
                "Check the chart's node selector and tolerations.",
            )
    _check_claims_admitted(api, plan)
    choose_resources(api, plan, options.memory)
    return plan


def movable_claim(api: Api, name: str) -> Json:
    claim = api.find(f"{api.claims}/{name}")
    if not claim or "deletionTimestamp" in claim["metadata"]:
        raise NotFoundError(f"The claim {api.namespace}/{name} is missing or being deleted.")
    meta = claim["metadata"]
    meta.pop("managedFields", None)
    if claim["status"]["phase"] != "Bound":
        raise InvalidError(f"The claim {name} has no volume.", "Create it anew with Curve's class.")
    if meta.get("labels", {}).get("app.kubernetes.io/name") == "curve":
        raise UnsupportedError(f"The claim {name} belongs to Curve, which cannot store itself.")
    if any(owner["kind"] == "Pod" for owner in meta.get("ownerReferences", [])):
        raise UnsupportedError(
            f"The claim {name} is deleted with its Pod.",
            "Name Curve's class in the Pod's template.",
        )
    if others := sorted(set(meta.get("finalizers", [])) - {PROTECTION}):
        raise ConflictError(
            f"The finalizer {others[0]} would keep the claim {name} from being replaced.",
            "Repeat the command when its controller has removed it.",
        )
    return claim


def check_users(api: Api, plan: Plan, options: Options) -> None:
    """Checks the Pods that use the claim now, and notes them in the plan."""
    users = users_of(api, plan)
    note_users(plan, users)
    if users and plan.has_mode("ReadWriteOncePod") and not options.offline:
        raise UnsupportedError(
            "No copier can read a claim with ReadWriteOncePod while its Pod runs.",
            "Give --offline to stop the Pod for the whole copy.",
        )
    if not options.copy_only:
        check_may_stop(api, users, options.ignore_budget)


def choose_resources(api: Api, plan: Plan, memory: str) -> None:
    """A quota may demand limits, and a LimitRange may refuse ours but supply its own."""
    ours = {
        "requests": {"cpu": "10m", "memory": "64Mi"},
        "limits": {"cpu": "1", "memory": memory or "2Gi"},
    }
    refusals = []
    for resources in (ours, {"limits": {"memory": memory}} if memory else {}):
        plan.resources = resources
        if not (refusal := api.refusal(api.pods, copier_pod(plan, "first", "test"))):
            return
        refusals.append(refusal.message)
    remedy = "Allow one more Pod in the namespace during the move. --memory sets its limit."
    if "PodSecurity" in refusals[0]:
        remedy = command_text(
            "Only root can keep the files' owners. For the time of the move, run: kubectl "
            "label --overwrite namespace {} pod-security.kubernetes.io/enforce=baseline",
            api.namespace,
        )
    raise ForbiddenError(f"The copier cannot run. {refusals[0]}", remedy)


def _check_claims_admitted(api: Api, plan: Plan) -> None:
    if refusal := api.refusal(api.claims, plan.temporary_claim()):
        raise ForbiddenError(
            f"The new volume cannot be claimed. {refusal.message}",
            f"The namespace must allow a second claim of {plan.size} during the move.",
        )
    # The API server notices that the name is taken only after admission.
    if (refusal := api.refusal(api.claims, plan.new_claim())) and refusal.status != 409:
        raise ForbiddenError(
            f"The claim could not be created again. {refusal.message}",
            "Change the claim or that rule, or end an earlier move with --abort.",
        )


def check_rights(api: Api) -> None:
    missing, path = [], "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
    for namespace, rights in ((api.namespace, _RIGHTS_IN_NAMESPACE), ("", _RIGHTS_IN_CLUSTER)):
        for name, verbs in rights.items():
            resource, _, group = name.partition(".")
            for verb in verbs.split():
                asked = {"namespace": namespace, "group": group, "resource": resource, "verb": verb}
                review = api.call("POST", path, {"spec": {"resourceAttributes": asked}})
                if not review["status"]["allowed"]:
                    missing.append(f"{verb} {resource}")
    if missing:
        raise ForbiddenError(
            f"This user may not {', '.join(missing)}.", "Use an administrator's kubeconfig."
        )


def _curve_class(api: Api, name: str) -> tuple[Json, str, list[str]]:
    """The StorageClass, and the image and pull secrets of the installation that serves it."""
    remedy = "Name a class of Curve with --storage-class."
    if not (found := api.find(f"{_STORAGE}/storageclasses/{name}")):
        raise NotFoundError(f"There is no StorageClass {name}.", remedy)
    values = " ".join(found.get("parameters", {}).values())
    if "${pvc.name}" in values or "${pvc.annotations" in values:
        raise UnsupportedError(
            f"The class {name} chooses a Secret by the claim, but a move uses a temporary claim.",
            "Use a class that names the Secret itself.",
        )
    serves = {"name": "OPERATOR_DRIVER", "value": found["provisioner"]}
    images: dict[str, str] = {}
    pull_secrets: list[str] = []
    ours = "app.kubernetes.io/name=curve"
    for deployment in api.items("/apis/apps/v1/deployments", labelSelector=ours):
        for container in (spec := deployment["spec"]["template"]["spec"])["containers"]:
            if serves in container.get("env", []):
                images[deployment["metadata"]["namespace"]] = container["image"]
                pull_secrets += pull_secrets_of(spec)
    if not images:
        raise InvalidError(f"No installation of Curve serves the class {name}.", remedy)
    # The image gets all of the data, so a lookalike in a tenant's namespace must not supply it.
    if len(set(images.values())) > 1:
        raise ConflictError(
            f"The namespaces {', '.join(images)} each have an operator for the class {name}.",
            "Delete the Deployment that does not belong to your installation.",
        )
    return found, images.popitem()[1], pull_secrets


def _pull_secrets_of_account(api: Api) -> list[str]:
    with contextlib.suppress(RefusedError):
        return pull_secrets_of(api.call("GET", f"{api.namespaced}/serviceaccounts/default"))
    return []


def pull_secret_advice(api: Api, plan: Plan) -> str:
    """Empty if the namespace has one. The move does not copy Curve's, since tenants could read it.

    This is no refusal, because a node before Kubernetes 1.35 gives any Pod an image that it has.
    """
    for name in plan.pull_secrets:
        with contextlib.suppress(RefusedError):
            api.call("GET", f"{api.namespaced}/secrets/{name}")
            return ""
    if not plan.pull_secrets:
        return ""
    return (
        f"The copier may be unable to pull {plan.image}, because no pull secret was found. "
        + command_text(
            "If it does not start, run: kubectl -n {} create secret docker-registry {} "
            "--docker-server=... --docker-username=... --docker-password=...",
            api.namespace,
            plan.pull_secrets[0],
        )
    )


def _has_manifest(claim: Json) -> bool:
    """Whether a tool may replace the claim later, because it differs from its manifest."""
    keys = (*claim["metadata"].get("labels", {}), *claim["metadata"].get("annotations", {}))
    marks = ("fluxcd.io/", "argoproj.io/", "meta.helm.sh/", "/last-applied-configuration")
    return any(mark in key for key in keys for mark in marks)


def _bytes(quantity: str) -> Decimal:
    try:
        return parse_quantity(quantity) or Decimal()
    except ValueError:
        raise InvalidError(f"'{quantity}' is not a size.", "Write it like 20Gi.") from None
