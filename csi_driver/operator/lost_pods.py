"""Deletes the Pods that hold a lost device, so that their controllers start new ones.

A container that restarts keeps its Pod's dead mount, and only a new Pod gets a new device.
Invariants: a Pod is deleted only if the plugin of its own node has just named its UID
(lost_mounts.py), and if it has a claim of that volume. The deletion is an ordinary one, so the
kubelet stops the Pod first. The count of a workload's replacements is on the Node, so it outlives
the operator. It has a thread of its own, so that nothing else delays it.
"""

from __future__ import annotations

import json
import logging
import time
from collections.abc import Mapping, Sequence

import httpx2
from lightkube.resources.core_v1 import Node, Pod

from csi_driver.operator.events import record_event
from csi_driver.operator.workloads import Workloads
from csi_driver.request.handle import parse_handle
from curve_py import supervisor
from curve_py.errors import CurveError
from curve_py.proto.health_pb2 import DeviceTrouble, GetLostMountsRequest
from curve_py.service.meta_client import MetaClient

OPT_OUT = "curve.storage/replace-pod"  # an annotation or a label of a Pod, with the value false
ROUNDS = "curve.storage/replaced-pods"  # on a Node: the times of replacements, by controller
ROUNDS_MAX = 3  # of one controller on one node, within _WINDOW_SECONDS
_WINDOW_SECONDS = 3600
_ASK_SECONDS = 5.0
_AGAIN_SECONDS = 30.0  # between two looks at a Pod that stays
_BY_HAND = "Delete the Pod and create it again."
_log = logging.getLogger(__name__)


def obstacle(pod: Pod) -> str:
    """Why the Pod stays, and the remedy; empty if it may be replaced."""
    assert pod.metadata
    marks = {**(pod.metadata.labels or {}), **(pod.metadata.annotations or {})}
    if marks.get(OPT_OUT, "").lower() == "false":
        return f"it has {OPT_OUT}=false. Delete the Pod."
    kind = next((each.kind for each in pod.metadata.ownerReferences or () if each.controller), "")
    # KubeVirt gives a hotplugged disk a Pod that belongs to the virtual machine's Pod.
    if kind == "VirtualMachineInstance" or (kind == "Pod" and "kubevirt.io" in marks):
        return "that would switch a virtual machine off. Stop that machine and start it again."
    return f"no controller would start another. {_BY_HAND}" if kind in ("", "Node") else ""


def rounds_with(pod: Pod, noted: str, now: float) -> dict[str, list[int]] | None:
    """The Node's note once this Pod is replaced, or None if that would exceed the bound.

    Pods that existed at their controller's latest round belong to it, however many they are.
    """
    assert pod.metadata
    assert pod.metadata.creationTimestamp
    try:
        rounds = {
            uid: recent
            for uid, times in json.loads(noted).items()
            if (recent := [int(at) for at in times if abs(now - at) < _WINDOW_SECONDS])
        }
    except (ValueError, TypeError, AttributeError):  # there is no note, or a person has edited it
        rounds = {}
    [controller] = (each.uid for each in pod.metadata.ownerReferences or () if each.controller)
    own = rounds.setdefault(controller, [])
    if pod.metadata.creationTimestamp.timestamp() >= max(own, default=0):
        own.append(int(now))
    return rounds if len(own) <= ROUNDS_MAX else None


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
            assert pod.metadata
            trouble = named.get(pod.metadata.uid or "")
            if not trouble or pod.metadata.deletionTimestamp or not self._has(pod, trouble):
                continue
            loss = f"Volume '{trouble.volume_name}' has lost its device, so its I/O fails."
            if cause := obstacle(pod) or self._replace(node, pod):
                text = f"{loss} Curve does not delete this Pod, because {cause}"
                record_event(self._api, pod, "DeviceLost", text, is_warning=True)
            else:
                text = f"{loss} {trouble.reason} Curve has deleted this Pod, to get a new one."
                record_event(self._api, pod, "PodReplaced", text, is_warning=True)

    def _has(self, pod: Pod, trouble: DeviceTrouble) -> bool:
        assert pod.spec
        texts = (self._workloads.handle_of(pod, volume) for volume in pod.spec.volumes or ())
        return trouble.volume_id in (each.volume_id for each in map(parse_handle, texts) if each)

    def _replace(self, node: str, pod: Pod) -> str:
        """Returns why it has not."""
        metadata = self._api.get(Node, node).metadata
        noted = ((metadata and metadata.annotations) or {}).get(ROUNDS, "")
        if (rounds := rounds_with(pod, noted, time.time())) is None:
            return (
                f"it has replaced this workload on {node} {ROUNDS_MAX} times within an hour. "
                "Find the cause in the log of that node's agent, and delete the Pod."
            )
        if (note := json.dumps(rounds)) != noted:
            self._api.patch(Node, node, {"metadata": {"annotations": {ROUNDS: note}}})
        try:
            self._workloads.delete(pod)
        except httpx2.HTTPError as error:  # a webhook, for example, which must not spare the others
            return f"the deletion has failed: {str(error).rstrip('.')}. It tries again."
        return ""
