"""Lets the Pods of a silent node start elsewhere with their volumes.

Kubernetes waits for such a node, because its Pods may still write. Curve can rule that out. The
operator therefore fences the node from the volumes, tells Kubernetes that the node no longer uses
them, and deletes the Pods by force.

Invariants: a Pod is marked for deletion before it is fenced, so a node that returns stops it. It
disappears only after all its volumes are fenced (R12). A volume that a remaining Pod uses is not
fenced. Every step can be repeated. It has a thread of its own, so that nothing else delays it.
"""

from __future__ import annotations

import contextlib
import logging
import threading
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import httpx2
from lightkube import Client
from lightkube.models.core_v1 import Volume
from lightkube.resources.core_v1 import Node, PersistentVolume, PersistentVolumeClaim, Pod
from lightkube.types import PatchType

from csi_driver.handle import parse_handle, parse_share_handle
from csi_driver.operator.node_life import NodeState, state_of
from csi_driver.operator.nodes import Nodes
from csi_driver.operator.release import unless_gone
from curve_py.client.core.attachment import FENCE_SECONDS
from curve_py.errors import CurveError, NotFoundError
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.share_pb2 import UnpublishShareRequest
from curve_py.service.meta_client import MetaClient

OPT_OUT = "curve.storage/node-failover"  # an annotation or a label of a Pod, with the value false
_UNREACHABLE = "node.kubernetes.io/unreachable"
# What a Pod can have besides claims, and still run on any node.
_PORTABLE = {"name", "configMap", "secret", "projected", "downwardAPI", "emptyDir", "image"}
_AGAIN_SECONDS = 10.0
_FENCES_AT_ONCE = 16
_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class Tenant:
    """A Pod on a silent node that has volumes of Curve."""

    namespace: str
    name: str
    uid: str
    handles: frozenset[str]
    may_move: bool


def silent_nodes(states: Mapping[str, NodeState]) -> list[str]:
    """None if half of all nodes are silent: the fault is then probably that of the network or of
    the control plane, and there would be no room for their Pods.
    """
    silent = sorted(name for name, state in states.items() if state.ready == "Unknown")
    return silent if 2 * len(silent) < len(states) else []


def movable(tenants: Sequence[Tenant]) -> list[Tenant]:
    """Those that may move, and share no volume with one that stays."""
    moving = [each for each in tenants if each.may_move]
    while True:
        kept = {handle for each in tenants if each not in moving for handle in each.handles}
        still = [each for each in moving if not each.handles & kept]
        if still == moving:
            return moving
        moving = still


def wants_to_move(pod: Pod) -> bool:
    """A controller will create it again on another node, and it has not asked to stay."""
    assert pod.metadata
    assert pod.spec
    marks = {**(pod.metadata.labels or {}), **(pod.metadata.annotations or {})}
    owners = [each.kind for each in pod.metadata.ownerReferences or () if each.controller]
    tolerates = any(
        each.effect in (None, "", "NoExecute")
        and each.tolerationSeconds is None
        and (each.key == _UNREACHABLE or not each.key)
        for each in pod.spec.tolerations or ()
    )
    is_opted_out = marks.get(OPT_OUT, "").lower() == "false"
    return (
        bool(owners) and owners[0] not in ("DaemonSet", "Node") and not (is_opted_out or tolerates)
    )


class Failover:
    def __init__(self, api: Client, nodes: Nodes, client: MetaClient, driver_name: str) -> None:
        self._api, self._nodes, self._client, self._driver_name = api, nodes, client, driver_name

    def start(self) -> None:
        threading.Thread(target=self._run, name="failover", daemon=True).start()

    def _run(self) -> None:
        while True:
            self._nodes.changed.clear()
            pause = _AGAIN_SECONDS
            for name in silent_nodes(self._nodes.states or {}):
                try:
                    self._release(name)
                except (CurveError, httpx2.HTTPError) as error:
                    _log.warning("the Pods stay for now", extra={"node": name, "error": str(error)})
                    pause = 1.0
            self._nodes.changed.wait(pause)

    def _release(self, name: str) -> None:
        tenants = list(self._tenants(name))
        moving = movable(tenants)
        kept = {handle for each in tenants if each not in moving for handle in each.handles}
        node = self._api.get(Node, name)
        in_use = self._in_use(node)
        handles = {handle for each in moving for handle in each.handles} | (in_use.keys() - kept)
        if not handles or state_of(node).ready != "Unknown":
            return
        for tenant in moving:
            self._delete(tenant, None)
        with ThreadPoolExecutor(_FENCES_AT_ONCE) as pool:
            fences = {handle: pool.submit(self._fence, handle, name) for handle in handles}
        fenced = {handle for handle, fence in fences.items() if fence.exception() is None}
        self._mark_unused(name, fenced)
        for tenant in (each for each in moving if each.handles <= fenced):
            self._delete(tenant, 0)
            _log.info(
                "released a Pod of a silent node",
                extra={"node": name, "pod": f"{tenant.namespace}/{tenant.name}"},
            )
        for fence in fences.values():
            fence.result()

    def _tenants(self, node: str) -> Iterator[Tenant]:
        for pod in self._api.list(Pod, namespace="*", fields={"spec.nodeName": node}):
            assert pod.metadata
            assert pod.spec
            if pod.status and pod.status.phase in ("Succeeded", "Failed"):
                continue
            namespace, name = pod.metadata.namespace or "", pod.metadata.name or ""
            others = [v for v in pod.spec.volumes or () if v.to_dict().keys() - _PORTABLE]
            handles = [self._handle_of(namespace, name, volume) for volume in others]
            if ours := frozenset(filter(None, handles)):
                may_move = all(handles) and wants_to_move(pod)
                yield Tenant(namespace, name, pod.metadata.uid or "", ours, may_move)

    def _handle_of(self, namespace: str, pod: str, volume: Volume) -> str:
        """Empty unless it is a volume of Curve."""
        if claim := volume.persistentVolumeClaim:
            name = claim.claimName
        elif volume.ephemeral:
            name = f"{pod}-{volume.name}"
        else:
            return ""
        with unless_gone():
            spec = self._api.get(PersistentVolumeClaim, name, namespace=namespace).spec
            bound = spec and spec.volumeName and self._api.get(PersistentVolume, spec.volumeName)
            if bound and bound.spec and (csi := bound.spec.csi) and csi.driver == self._driver_name:
                return csi.volumeHandle
        return ""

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
        node = self._api.get(Node, name)
        assert node.metadata
        assert node.status
        unused = {entry for handle, entry in self._in_use(node).items() if handle in handles}
        if unused and state_of(node).ready == "Unknown":
            remaining = [each for each in node.status.volumesInUse or () if each not in unused]
            patch = {
                "metadata": {"resourceVersion": node.metadata.resourceVersion},
                "status": {"volumesInUse": remaining},
            }
            self._api.patch(Node.Status, name, patch, patch_type=PatchType.MERGE)

    def _delete(self, tenant: Tenant, grace_seconds: int | None) -> None:
        """A StatefulSet gives the Pod's successor the same name."""
        with unless_gone():
            found = self._api.get(Pod, tenant.name, namespace=tenant.namespace).metadata
            if found and found.uid == tenant.uid:
                self._api.delete(
                    Pod, tenant.name, namespace=tenant.namespace, grace_period=grace_seconds
                )
