"""The state of a move, which a ConfigMap beside the claim keeps.

Each change of phase is a compare-and-swap. Of two commands that work on one claim, only one can
therefore decide to switch, to let the application return to the old volume, or to abort.
"""

from __future__ import annotations

import hashlib
import json
from dataclasses import asdict, dataclass, field
from enum import StrEnum

from curve_py.base.chart import MOVE_IN_SUFFIX
from curve_py.errors import ConflictError
from kube_operator.move_in.api import Api, Json

LABEL = "curve.storage/move-in"
# Annotations with these prefixes describe a claim's binding to one volume.
_OF_BINDING = ("pv.kubernetes.io/", "volume.kubernetes.io/", "volume.beta.kubernetes.io/")


class Phase(StrEnum):
    COPYING = "copying"  # The application may use the old volume.
    STOPPING = "stopping"  # The gate closes, the Pods stop, and the last copy runs.
    SWITCHING = "switching"  # The copy is verified. From here on, the move only goes forward.
    STARTING = "starting"  # The name is bound to the new volume, and the gate opens.
    ABORTING = "aborting"


@dataclass
class Plan:
    claim: Json  # the old claim, as last seen
    old_policy: str  # the volumes' reclaim policies, which are Retain during the move
    new_policy: str
    storage_class: str
    size: str
    image: str
    pull_secrets: list[str] = field(default_factory=list)  # none if the image is public
    resources: Json = field(default_factory=dict)  # of the copier
    node: str = ""  # of the application, if it runs
    tolerations: list[Json] = field(default_factory=list)
    selinux: Json | None = None
    controllers: list[str] = field(default_factory=list)  # such as statefulsets/db
    gate: str = ""  # the identity of the gate under which the last copy ran
    new_volume: str = ""
    phase: str = Phase.COPYING

    @property
    def name(self) -> str:
        return str(self.claim["metadata"]["name"])

    @property
    def temporary_name(self) -> str:
        return self.name + MOVE_IN_SUFFIX

    @property
    def key(self) -> str:
        return key_of(self.claim["metadata"]["namespace"], self.name)

    @property
    def old_volume(self) -> str:
        return str(self.claim["spec"]["volumeName"])

    @property
    def is_block(self) -> bool:
        return bool(self.claim["spec"]["volumeMode"] == "Block")

    def has_mode(self, access_mode: str) -> bool:
        return access_mode in self.claim["spec"]["accessModes"]

    def temporary_claim(self) -> Json:
        """It lacks the old claim's labels, for which a GitOps tool would prune it."""
        spec = {key: self.claim["spec"][key] for key in ("accessModes", "volumeMode")}
        spec["storageClassName"] = self.storage_class
        spec["resources"] = {"requests": {"storage": self.size}}
        return {"metadata": {"name": self.temporary_name}, "spec": spec}

    def old_claim(self) -> Json:
        """A manifest that creates the old claim again."""
        old = self.claim["metadata"]
        meta = {k: old[k] for k in ("name", "namespace", "labels", "ownerReferences") if k in old}
        notes = old.get("annotations", {})
        meta["annotations"] = {k: v for k, v in notes.items() if not k.startswith(_OF_BINDING)}
        kind = {"apiVersion": "v1", "kind": "PersistentVolumeClaim"}
        return {**kind, "metadata": meta, "spec": self.claim["spec"]}

    def new_claim(self) -> Json:
        claim = self.old_claim()
        claim["metadata"]["annotations"][LABEL] = self.old_volume
        return claim | {"spec": self.temporary_claim()["spec"] | {"volumeName": self.new_volume}}


def key_of(namespace: str, claim: str) -> str:
    """A name for the move that is unique in the cluster, and short enough for a label."""
    return "curve-move-in-" + hashlib.sha256(f"{namespace}/{claim}".encode()).hexdigest()[:12]


class Record:
    def __init__(self, api: Api, claim: str) -> None:
        self._api = api
        self._name = key_of(api.namespace, claim)
        self._maps = f"{api.namespaced}/configmaps"
        self._path = f"{self._maps}/{self._name}"
        self._seen = api.find(self._path)

    def load(self) -> Plan | None:
        return Plan(**json.loads(self._seen["data"]["plan"])) if self._seen else None

    def check(self) -> None:
        """Raises ConflictError if another command has changed the record."""
        if self._api.find(self._path) != self._seen:
            raise ConflictError(
                "Another command has continued or aborted this move.",
                "Let it finish, or repeat this one.",
            )

    def save(self, plan: Plan, phase: Phase) -> None:
        self.check()
        data = {"plan": json.dumps(asdict(plan) | {"phase": phase})}
        if self._seen:
            self._seen = self._api.call("PUT", self._path, self._seen | {"data": data})
        else:
            meta = {"name": self._name, "labels": {LABEL: self._name}}
            self._seen = self._api.call("POST", self._maps, {"metadata": meta, "data": data})
        plan.phase = phase

    def delete(self) -> None:
        self._api.delete(self._maps, self._seen)
