"""Takes Kubernetes' part: the CSI calls from a claim to a Pod, and back."""

from __future__ import annotations

import itertools
import os
from pathlib import Path

import grpc
from vm.common.remote import eventually_in_guest
from vm.share.share_bed import Bed, Node, Pod

from csi_driver.proto import csi_pb2 as csi

MIB = 1 << 20
_Mode = csi.VolumeCapability.AccessMode
_READ_WRITE_MANY = csi.VolumeCapability(
    mount=csi.VolumeCapability.MountVolume(), access_mode=_Mode(mode=_Mode.MULTI_NODE_MULTI_WRITER)
)


class Claim:
    """A ReadWriteMany claim. `parameters` are those of its StorageClass."""

    def __init__(self, bed: Bed, name: str, size_bytes: int, **parameters: str) -> None:
        self._controller = bed.controller
        volume = self._until_available(
            "CreateVolume",
            name=name,
            capacity_range=csi.CapacityRange(required_bytes=size_bytes),
            volume_capabilities=[_READ_WRITE_MANY],
            parameters=parameters,
        ).volume
        self.name = name
        self.id = volume.volume_id
        self._context = dict(volume.volume_context)
        self._staged: dict[Node, Path] = {}
        self._targets: dict[Pod, Path] = {}
        self._numbers = itertools.count()

    def _until_available(self, method: str, **fields):
        """Repeats the call like a sidecar, because a share's server may still be starting."""

        def answers():
            try:
                return [self._controller.call(method, **fields)]
            except grpc.RpcError as error:
                if error.code() is not grpc.StatusCode.UNAVAILABLE:
                    raise
            return []

        return eventually_in_guest(answers, method)[0]

    def publish(self, node: Node, read_only: bool = False) -> dict[str, str]:
        """Returns the publish context."""
        answer = self._controller.call(
            "ControllerPublishVolume",
            volume_id=self.id,
            node_id=node.name,
            volume_capability=_READ_WRITE_MANY,
            readonly=read_only,
            volume_context=self._context,
        )
        return dict(answer.publish_context)

    def stage(self, node: Node, publish_context: dict[str, str]) -> Path:
        path = node.directory / "staging" / self.id
        node.remote.call(os.makedirs, path, exist_ok=True)
        node.csi.call(
            "NodeStageVolume",
            volume_id=self.id,
            publish_context=publish_context,
            staging_target_path=str(path),
            volume_capability=_READ_WRITE_MANY,
            volume_context=self._context,
        )
        self._staged[node] = path
        return path

    def start_pod(self, node: Node, read_only: bool = False, fs_group: str = "") -> Pod:
        """Publishes and stages the claim first, unless the node has it."""
        if node not in self._staged:
            self.stage(node, self.publish(node))
        target = node.directory / "pods" / str(next(self._numbers)) / self.id
        node.remote.call(os.makedirs, target.parent, exist_ok=True)
        capability = csi.VolumeCapability()
        capability.CopyFrom(_READ_WRITE_MANY)
        capability.mount.volume_mount_group = fs_group
        node.csi.call(
            "NodePublishVolume",
            volume_id=self.id,
            staging_target_path=str(self._staged[node]),
            target_path=str(target),
            volume_capability=capability,
            readonly=read_only,
            volume_context=self._context,
        )
        pod = node.start_pod(target)
        self._targets[pod] = target
        return pod

    def target(self, pod: Pod) -> Path:
        """Where the Pod's node sees the Pod's volume."""
        return self._targets[pod]

    def usage(self, pod: Pod) -> dict[int, csi.VolumeUsage]:
        """By unit."""
        path = str(self._targets[pod])
        answer = pod.node.csi.call("NodeGetVolumeStats", volume_id=self.id, volume_path=path)
        assert not answer.volume_condition.abnormal, answer.volume_condition.message
        return {usage.unit: usage for usage in answer.usage}

    def expand(self, size_bytes: int) -> None:
        answer = self._until_available(
            "ControllerExpandVolume",
            volume_id=self.id,
            capacity_range=csi.CapacityRange(required_bytes=size_bytes),
            volume_capability=_READ_WRITE_MANY,
        )
        assert (answer.capacity_bytes, answer.node_expansion_required) == (size_bytes, False)

    def leave(self, node: Node) -> None:
        """Stops the node's Pods, unstages and unpublishes. A dead node is only unpublished."""
        for pod in [pod for pod in self._targets if pod.node is node]:
            target = self._targets.pop(pod)
            if node.is_alive:
                pod.stop()
                node.csi.call("NodeUnpublishVolume", volume_id=self.id, target_path=str(target))
        path = self._staged.pop(node, None)
        if node.is_alive and path is not None:
            node.csi.call("NodeUnstageVolume", volume_id=self.id, staging_target_path=str(path))
            assert f"/{self.id} " not in node.shell("cat /proc/mounts")
        self._controller.call("ControllerUnpublishVolume", volume_id=self.id, node_id=node.name)

    def delete(self) -> None:
        for node in list(self._staged):
            self.leave(node)
        self._controller.call("DeleteVolume", volume_id=self.id)
