"""Deletes the Pods whose mount no longer works, so that their controllers start new ones.

A container that restarts keeps its Pod's dead mount, and only a new Pod gets a new one.
Invariants: a Pod is deleted only if the plugin of its own node has just named its UID
(lost_mounts.py), and if it has a claim of that volume. The deletion is an ordinary one, so the
kubelet stops the Pod first. While a cause such as a full pool breaks each new mount, the pauses
between a workload's replacements grow. Their times are on the Node, so they outlive the operator.
It has a thread of its own, so that nothing else delays it.
"""

from __future__ import annotations

import json
import logging
import time
from collections.abc import Mapping, Sequence

import httpx2
from lightkube.resources.core_v1 import Node, Pod

from csi_driver.request.handle import Handle, ShareHandle, parse_handle, parse_share_handle
from curve_py.base import supervisor
from curve_py.base.chart import curve_command
from curve_py.base.command_text import command_text
from curve_py.errors import CurveError
from curve_py.proto.health_pb2 import DeviceTrouble, GetLostMountsRequest
from curve_py.rules.repairs import repair_remedy
from curve_py.service.meta_client import MetaClient
from kube_operator.events import record_event
from kube_operator.objects import controller_of, marks_of, meta
from kube_operator.workloads import Workloads

OPT_OUT = "curve.storage/replace-pod"  # an annotation or a label of a Pod, with the value false
ROUNDS = "curve.storage/replaced-pods"  # on a Node: the times of replacements, by controller
PAUSES_SECONDS = (60, 120, 240, 480, 900)  # after a controller's first round on a node, and so on
QUIET_SECONDS = 3600  # without a round, after which the pauses begin anew
_ASK_SECONDS = 5.0
_AGAIN_SECONDS = 30.0  # between two looks at a Pod that stays
_log = logging.getLogger(__name__)


def obstacle(pod: Pod) -> str:
    """Why the Pod stays, and the remedy; empty if it may be replaced."""
    marks, owner = marks_of(pod), controller_of(pod)
    if marks.get(OPT_OUT, "").lower() == "false":
        return f"it has {OPT_OUT}=false. Run `{_deletion(pod)}`."
    kind = owner.kind if owner else ""
    # KubeVirt gives a hotplugged disk a Pod that belongs to the virtual machine's Pod.
    if kind == "VirtualMachineInstance" or (kind == "Pod" and "kubevirt.io" in marks):
        return "that would switch a virtual machine off. Stop that machine and start it again."
    if kind in ("", "Node"):
        return f"no controller would start another. Run `{_deletion(pod)}`, and create it again."
    return ""


def _deletion(pod: Pod) -> str:
    return command_text("kubectl -n {} delete pod {}", meta(pod).namespace, meta(pod).name)


def next_round(pod: Pod, noted: str, now: float) -> tuple[int, str]:
    """From when this Pod may be replaced, and the Node's note if it is replaced now.

    Pods that existed at their controller's latest round belong to it, however many they are.
    """
    created, owner = meta(pod).creationTimestamp, controller_of(pod)
    assert created
    assert owner
    try:
        rounds = {
            uid: [int(at) for at in times]
            for uid, times in json.loads(noted).items()
            if abs(now - max(times)) < QUIET_SECONDS
        }
    except (ValueError, TypeError, AttributeError):  # there is no note, or a person has edited it
        rounds = {}
    own, due_at = rounds.get(owner.uid, [])[-len(PAUSES_SECONDS) :], 0
    if created.timestamp() >= max(own, default=0):
        due_at = max(own) + PAUSES_SECONDS[len(own) - 1] if own else 0
        rounds[owner.uid] = [*own, int(now)][-len(PAUSES_SECONDS) :]
    return due_at, json.dumps(rounds)


def _waiting(pod: Pod, due_at: int) -> str:
    health = curve_command("health")
    return (
        "Curve has recently replaced Pods of this workload, so it waits until "
        f"{time.strftime('%H:%M:%S', time.gmtime(due_at))} UTC. `{health}` shows a lasting cause, "
        f"such as a full pool. To replace the Pod sooner, run `{_deletion(pod)}`."
    )


class LostPods:
    def __init__(self, workloads: Workloads, client: MetaClient) -> None:
        self._workloads, self._api, self._client = workloads, workloads.api, client
        self._looks: dict[str, float] = {}  # by the UID of a Pod

    def start(self) -> None:
        supervisor.keep_in_thread("lost-pods", self._run)

    def _run(self) -> None:
        while True:
            time.sleep(_ASK_SECONDS)
            try:
                answer = self._client.call("GetLostMounts", GetLostMountsRequest(), _ASK_SECONDS)
            except CurveError as error:  # the metaservers are away or older
                _log.debug("lost mounts are not known", extra={"error": error.message})
            else:
                self._pass(answer.troubles)

    def _pass(self, troubles: Sequence[DeviceTrouble]) -> None:
        began = time.monotonic()
        self._looks = {uid: at for uid, at in self._looks.items() if began < at + _AGAIN_SECONDS}
        by_node: dict[str, dict[str, DeviceTrouble]] = {}
        for trouble in sorted(troubles, key=lambda each: each.volume_id):
            for uid in set(trouble.pod_uids) - self._looks.keys():
                by_node.setdefault(trouble.node_id, {}).setdefault(uid, trouble)
        for node, named in by_node.items():
            if time.monotonic() > began + _AGAIN_SECONDS:
                return  # the evidence is old by now
            self._looks |= dict.fromkeys(named, time.monotonic())
            try:
                self._look_at(node, named)
            except httpx2.HTTPError as error:
                _log.warning("Pods are replaced later", extra={"node": node, "error": str(error)})

    def _look_at(self, node: str, named: Mapping[str, DeviceTrouble]) -> None:
        for pod in list(self._workloads.pods_on(node)):
            trouble = named.get(meta(pod).uid or "")
            if not trouble or meta(pod).deletionTimestamp:
                continue
            if (handle := self._handle_in(pod, trouble)) is None:
                continue
            name = trouble.volume_name
            if trouble.kind == DeviceTrouble.KIND_LOST:
                reason, fault = "DeviceLost", f"Volume '{name}' has lost its device."
            else:
                reason, fault = "MountBroken", f"The mount of volume '{name}' no longer works."
            if cause := obstacle(pod):
                outcome = f"Curve does not delete this Pod, because {cause}"
            elif not (outcome := self._replace(node, pod)):
                reason, outcome = "PodReplaced", "Curve has deleted this Pod, to get a new one."
            text = f"{fault} {trouble.reason} {outcome}"
            if trouble.kind == DeviceTrouble.KIND_MOUNT_BROKEN and isinstance(handle, Handle):
                text += f" If this recurs, the cause may be damage. {repair_remedy(name)}"
            record_event(self._api, pod, reason, text, is_warning=True)

    def _handle_in(self, pod: Pod, trouble: DeviceTrouble) -> Handle | ShareHandle | None:
        assert pod.spec
        texts = (self._workloads.handle_of(pod, volume) for volume in pod.spec.volumes or ())
        handles = (parse_handle(text) or parse_share_handle(text) for text in texts)
        return next((h for h in handles if h and h.volume_id == trouble.volume_id), None)

    def _replace(self, node: str, pod: Pod) -> str:
        """Returns why the Pod was not replaced; empty if it was."""
        noted = marks_of(self._api.get(Node, node)).get(ROUNDS, "")
        due_at, note = next_round(pod, noted, now := time.time())
        if now < due_at:
            return _waiting(pod, due_at)
        if note != noted:
            self._api.patch(Node, node, {"metadata": {"annotations": {ROUNDS: note}}})
        try:
            self._workloads.delete(pod)
        except httpx2.HTTPError as error:  # a webhook, for example, which must not spare the others
            return f"Curve could not delete this Pod: {str(error).rstrip('.')}. It tries again."
        return ""
