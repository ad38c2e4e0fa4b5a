"""Lets the Pods of a dead or deleted node start elsewhere with their volumes.

Kubernetes waits for such a node, because its Pods may still write. Curve can rule that out. Where
failover_rules.py allows it, the operator fences the node from the volumes, tells Kubernetes that
the node no longer uses them, and deletes the Pods by force.

Invariants: a Pod is marked for deletion before it is fenced, so a node that returns stops it. It
disappears only after all its volumes are fenced (R12). A volume that a remaining Pod uses is not
fenced. Every step can be repeated. It has a thread of its own, so that nothing else delays it.
"""

from __future__ import annotations

import contextlib
import logging
import time
from collections.abc import Iterator, Mapping, Sequence, Set
from concurrent.futures import ThreadPoolExecutor

import httpx2
from lightkube.models.meta_v1 import ObjectMeta
from lightkube.resources.coordination_v1 import Lease
from lightkube.resources.core_v1 import Node, Pod
from lightkube.resources.storage_v1 import VolumeAttachment
from lightkube.types import PatchType

from csi_driver.request.handle import parse_handle, parse_share_handle
from curve_py.base import supervisor
from curve_py.client.core.attachment import FENCE_SECONDS
from curve_py.errors import CurveError, NotFoundError
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.share_pb2 import UnpublishShareRequest
from curve_py.service.meta_client import MetaClient
from kube_operator.events import record_event
from kube_operator.failover_rules import (
    Tenant,
    movable,
    node_obstacle,
    pod_obstacle,
    renewed_at,
)
from kube_operator.hearing import heard_nodes
from kube_operator.node_life import NodeState, state_of
from kube_operator.nodes import Nodes
from kube_operator.objects import meta, name_of
from kube_operator.release import unless_gone
from kube_operator.workloads import Workloads

# What a Pod can have besides claims, and still run on any node.
_PORTABLE = {"name", "configMap", "secret", "projected", "downwardAPI", "emptyDir", "image"}
_ASK_SECONDS = 1.0
_AGAIN_SECONDS = 10.0  # between two looks at the Pods of a node of which nothing new is heard
_RETURN_SECONDS = 30.0  # for all kubelets to report again after an outage
_FENCES_AT_ONCE = 16
_log = logging.getLogger(__name__)


class Failover:
    def __init__(self, workloads: Workloads, nodes: Nodes, client: MetaClient) -> None:
        self._workloads, self._nodes, self._client = workloads, nodes, client
        self._api, self._driver_name = workloads.api, workloads.driver_name
        self._listed: Set[str] = frozenset()  # the Nodes that existed when `_deleted` was found
        self._deleted: set[str] = set()  # nodes that have attachments, but no Node
        self._silent_at: dict[str, float] = {}  # when each node was last Unknown, if recently
        self._looks: dict[tuple[str, bool | None], float] = {}  # by node and whether it was heard
        self.plans: Mapping[str, str] = {}  # by node, for health; it is replaced, never changed

    def start(self) -> None:
        supervisor.keep_in_thread("failover", self._run)

    def _run(self) -> None:
        while True:
            self._nodes.changed.clear()
            if nodes := self._nodes.states:
                self._pass(nodes)
            self._nodes.changed.wait(_ASK_SECONDS)

    def _pass(self, nodes: Mapping[str, NodeState]) -> None:
        # The attachments also name a Node that was deleted before this operator started.
        if nodes.keys() != self._listed:
            with _retried_later():
                self._deleted = {each.spec.nodeName for each in self._attachments()} - nodes.keys()
                self._listed = nodes.keys()
        silent = {name for name, state in nodes.items() if state.ready == "Unknown"}
        now = time.monotonic()
        recent = {name: at for name, at in self._silent_at.items() if now < at + _RETURN_SECONDS}
        self._silent_at = recent | dict.fromkeys(silent, now)
        self._looks = {key: at for key, at in self._looks.items() if now < at + _AGAIN_SECONDS}
        self.plans = {n: plan for n, plan in self.plans.items() if n in silent | self._deleted}
        for name, is_heard in heard_nodes(self._client, sorted(silent | self._deleted)).items():
            if (name, is_heard) not in self._looks:
                with _retried_later(node=name):
                    self._look_at(name, is_heard)
                    self._looks[name, is_heard] = time.monotonic()

    def _look_at(self, name: str, is_heard: bool | None) -> None:
        self.plans = {other: plan for other, plan in self.plans.items() if other != name}
        node = self._node(name)
        if node and state_of(node).ready != "Unknown":
            return
        attachments = {} if node else self._attachments_of(name)
        if not node and not attachments:
            self._deleted.discard(name)
            return
        tenants = list(self._tenants(name))
        handles = set(self._in_use(node) if node else attachments)
        handles.update(*(each.handles for each in tenants))
        if not handles:
            return
        subject = node or Node(metadata=ObjectMeta(name=name))
        if obstacle := self._obstacle(name, is_heard):
            self._hold(subject, f"Curve leaves the volumes on node {name}, because {obstacle}.")
            if movable(tenants) == tenants:
                plan = (
                    f"fences this node and deletes its Pods once it is dead. At present {obstacle}"
                )
                self.plans = {**self.plans, name: plan}
            return
        moving = movable(tenants)
        for tenant in (each for each in tenants if each not in moving):
            handles -= tenant.handles
            cause = tenant.obstacle or "it shares a volume with a Pod that stays"
            self._hold(tenant.pod, f"Curve leaves this Pod on dead node {name}, because {cause}.")
        if handles:
            self._release(name, moving, handles, attachments)
            message = f"Curve has fenced dead node {name}, so that other nodes can use its volumes."
            record_event(self._api, subject, "VolumesFenced", message, is_warning=True)

    def _obstacle(self, name: str, is_heard: bool | None) -> str:
        """Evidence of a death is collected anew, because the work on other nodes has taken time."""
        renewals = {}
        nodes = dict(self._nodes.states or {})
        if is_heard is False:
            leases = self._api.list(Lease, namespace="kube-node-lease")
            renewals = {name_of(each): renewed_at(each) for each in leases}
            is_heard = heard_nodes(self._client, [name])[name]
            if node := self._node(name):
                nodes[name] = state_of(node)
        return node_obstacle(name, nodes, is_heard, renewals, self._silent_at.keys(), time.time())

    def _hold(self, subject: Node | Pod, message: str) -> None:
        remedy = "To release it by hand, see docs/guides/kubernetes-recovering.md, A dead node."
        record_event(self._api, subject, "FailoverWaits", f"{message} {remedy}", is_warning=True)

    def _release(
        self, name: str, moving: Sequence[Tenant], handles: Set[str], attachments: Mapping[str, str]
    ) -> None:
        for tenant in moving:
            self._workloads.delete(tenant.pod)
            message = f"Node {name} is dead. Curve fences this Pod's volumes, and deletes it."
            record_event(self._api, tenant.pod, "NodeFailover", message, is_warning=True)
        with ThreadPoolExecutor(_FENCES_AT_ONCE) as pool:
            fences = {handle: pool.submit(self._fence, handle, name) for handle in handles}
        fenced = {handle for handle, fence in fences.items() if fence.exception() is None}
        self._mark_unused(name, fenced)
        for tenant in (each for each in moving if each.handles <= fenced):
            self._workloads.delete(tenant.pod, 0)
        # Kubernetes believes a deleted Node's last report of its volumes for six minutes. But it
        # verifies all attachments once a minute, and forgets those that have gone.
        for handle in fenced & attachments.keys():
            if self._node(name) is None:
                with unless_gone():
                    self._api.delete(VolumeAttachment, attachments[handle])
        for fence in fences.values():
            fence.result()

    def _node(self, name: str) -> Node | None:
        with unless_gone():
            return self._api.get(Node, name)
        return None

    def _attachments(self) -> list[VolumeAttachment]:
        listed = self._api.list(VolumeAttachment)
        return [each for each in listed if each.spec.attacher == self._driver_name]

    def _attachments_of(self, node: str) -> dict[str, str]:
        """The names of its VolumeAttachments, by handle."""
        return {
            handle: name_of(each)
            for each in self._attachments()
            if each.spec.nodeName == node
            and (handle := self._workloads.handle_of_volume(each.spec.source.persistentVolumeName))
        }

    def _tenants(self, node: str) -> Iterator[Tenant]:
        for pod in self._workloads.pods_on(node):
            assert pod.spec
            others = [v for v in pod.spec.volumes or () if v.to_dict().keys() - _PORTABLE]
            handles = [self._workloads.handle_of(pod, volume) for volume in others]
            if ours := frozenset(filter(None, handles)):
                obstacle = (
                    pod_obstacle(pod) if all(handles) else "Curve cannot fence all its volumes"
                )
                yield Tenant(pod, ours, obstacle)

    def _in_use(self, node: Node) -> dict[str, str]:
        """The entries of the node's `volumesInUse`, by handle."""
        prefix = f"kubernetes.io/csi/{self._driver_name}^"
        entries = (node.status.volumesInUse if node.status else None) or []
        return {each.removeprefix(prefix): each for each in entries if each.startswith(prefix)}

    def _fence(self, text: str, node: str) -> None:
        share = parse_share_handle(text)
        if (handle := share or parse_handle(text)) is None:
            return  # the driver publishes no such volume
        with contextlib.suppress(NotFoundError):
            volume = self._client.call("GetVolume", pb.GetVolumeRequest(volume_id=handle.volume_id))
            if volume.uuid != handle.uuid or volume.is_share != bool(share):
                return
            if share:
                of_share = UnpublishShareRequest(
                    volume_id=volume.id, directory_id=share.directory_id, node_id=node
                )
                self._client.call("UnpublishShare", of_share, FENCE_SECONDS)
            else:
                request = pb.UnpublishVolumeRequest(volume_id=volume.id, node_id=node)
                self._client.call("UnpublishVolume", request, FENCE_SECONDS)

    def _mark_unused(self, name: str, handles: set[str]) -> None:
        """Kubernetes detaches a volume at once only if the node does not report it as in use."""
        if (node := self._node(name)) is None:
            return
        assert node.status
        unused = {entry for handle, entry in self._in_use(node).items() if handle in handles}
        if unused and state_of(node).ready == "Unknown":
            remaining = [each for each in node.status.volumesInUse or () if each not in unused]
            patch = {
                "metadata": {"resourceVersion": meta(node).resourceVersion},
                "status": {"volumesInUse": remaining},
            }
            self._api.patch(Node.Status, name, patch, patch_type=PatchType.MERGE)


@contextlib.contextmanager
def _retried_later(**fields: str) -> Iterator[None]:
    try:
        yield
    except (CurveError, httpx2.HTTPError) as error:
        _log.warning("the failover is tried again", extra=fields | {"error": str(error)})
