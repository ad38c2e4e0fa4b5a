"""Keeps the application away from the claim between its stop and the switch.

The gate is a ValidatingAdmissionPolicy. It refuses new Pods that use the claim, and any new claim
of that name but the move's. The API server enforces it, so it holds against every controller and
while no command runs. No workload is scaled or edited, which a GitOps tool would undo.
"""

from __future__ import annotations

from kube_operator.move_in.api import Api
from kube_operator.move_in.copier_pod import copier_pod
from kube_operator.move_in.record import LABEL, Plan

POLICIES = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies"
BINDINGS = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings"
_MESSAGE = "is being moved by curve-operator move-in"


def close_gate(api: Api, plan: Plan) -> str:
    """Returns the gate's identity, once it is in force."""
    pod_passes = (
        f"object.metadata.?labels[?'{LABEL}'].orValue('') == '{plan.key}' || "
        "!object.spec.?volumes.orValue([]).exists(v, has(v.persistentVolumeClaim) && "
        f"v.persistentVolumeClaim.claimName == '{plan.name}')"
    )
    claim_passes = (
        f"object.metadata.name != '{plan.name}' || "
        f"object.metadata.?annotations[?'{LABEL}'].orValue('') == '{plan.old_volume}'"
    )
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"]}
    scope = {
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": api.namespace}},
        "resourceRules": [rule | {"resources": ["pods", "persistentvolumeclaims"]}],
    }
    validation = {
        "expression": f"request.kind.kind == 'Pod' ? ({pod_passes}) : ({claim_passes})",
        "message": f"the claim {api.namespace}/{plan.name} {_MESSAGE}",
    }
    meta = {"name": plan.key, "labels": {LABEL: plan.key}}
    policy = {"matchConstraints": scope, "validations": [validation]}
    binding = {"policyName": plan.key, "validationActions": ["Deny"]}
    api.ensure(POLICIES, {"metadata": meta, "spec": policy})
    api.ensure(BINDINGS, {"metadata": meta, "spec": binding})
    identity = gate_identity(api, plan)
    api.wait(lambda: "" if _is_in_force(api, plan) else f"the policy {plan.key} is not in force")
    return identity


def gate_identity(api: Api, plan: Plan) -> str:
    """A text that stays the same only as long as the gate stays closed."""
    parts = (api.find(f"{path}/{plan.key}") for path in (POLICIES, BINDINGS))
    return "".join(part["metadata"]["uid"][:8] for part in parts if part)


def open_gate(api: Api, plan: Plan) -> None:
    delete_gate(api, plan.key)
    api.wait(lambda: f"the policy {plan.key} is still in force" if _is_in_force(api, plan) else "")


def delete_gate(api: Api, key: str) -> None:
    for path in (BINDINGS, POLICIES):
        api.delete(path, api.find(f"{path}/{key}"))


def _is_in_force(api: Api, plan: Plan) -> bool:
    stranger = copier_pod(plan, "first", "test")
    del stranger["metadata"]["labels"][LABEL]
    return _MESSAGE in str(api.refusal(api.pods, stranger))
