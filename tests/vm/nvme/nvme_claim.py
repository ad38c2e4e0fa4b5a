"""Takes Kubernetes' part for a claim with `transport: nvme-tcp` on one node."""

from __future__ import annotations

from typing import Any

import grpc
from vm.common.guest_bed import Bed, Node
from vm.common.remote import eventually_in_guest

from csi_driver.proto import csi_pb2 as csi

_Capability = csi.VolumeCapability


class Claim:
    """`kind` is ext4, xfs or block. `parameters` are further ones of the StorageClass.
    `source` is a VolumeContentSource.
    """

    def __init__(
        self,
        bed: Bed,
        node: Node,
        name: str,
        kind: str,
        size_bytes: int,
        source: Any = None,
        mode: str = "SINGLE_NODE_WRITER",
        **parameters: str,
    ) -> None:
        self._controller, self._node = bed.controller, node
        self._capability = _Capability(access_mode={"mode": mode})
        if kind == "block":
            self._capability.block.SetInParent()
        else:
            self._capability.mount.fs_type = kind
        self.name = name
        self.id = self._controller.call(
            "CreateVolume",
            name=name,
            capacity_range={"required_bytes": size_bytes},
            volume_capabilities=[self._capability],
            volume_content_source=source,
            parameters={"transport": "nvme-tcp", **parameters},
        ).volume.volume_id
        self.path = f"{node.directory}/pods/{name}"
        self._staging = f"{node.directory}/staging/{name}"
        self._context: dict[str, str] = {}
        self.secrets: dict[str, str] = {}  # for staging and expansion

    def _on_node(self, method: str, **fields: Any) -> Any:
        return self._node.csi.call(method, volume_id=self.id, **fields)

    def publish(self, read_only: bool = False) -> None:
        answer = self._controller.call(
            "ControllerPublishVolume",
            volume_id=self.id,
            node_id=self._node.name,
            volume_capability=self._capability,
            readonly=read_only,
        )
        self._context = dict(answer.publish_context)

    def mount(self) -> None:
        """Stages the volume, and publishes it at `path`."""
        self._node.shell(f"mkdir -p {self._staging}")
        fields = {
            "staging_target_path": self._staging,
            "publish_context": self._context,
            "volume_capability": self._capability,
        }
        self._on_node("NodeStageVolume", secrets=self.secrets, **fields)
        self._on_node("NodePublishVolume", target_path=self.path, **fields)

    def stats(self) -> Any:
        return self._on_node("NodeGetVolumeStats", volume_path=self.path)

    def total_bytes(self) -> int:
        return int(self.stats().usage[0].total)

    def wait_for_condition(self, text: str) -> None:
        def has_it() -> bool:
            try:
                found = self.stats().volume_condition
            except grpc.RpcError as error:  # the kernel may remove the device during the call
                print(error.details())
                return False
            return text in found.message and found.abnormal == (text != "in order")

        eventually_in_guest(has_it, f"the condition '{text}'", pause_seconds=1)

    def expand(self, size_bytes: int) -> None:
        fields = {
            "capacity_range": {"required_bytes": size_bytes},
            "volume_capability": self._capability,
        }
        self._controller.call("ControllerExpandVolume", volume_id=self.id, **fields)
        answer = self._on_node(
            "NodeExpandVolume", secrets=self.secrets, volume_path=self.path, **fields
        )
        assert answer.capacity_bytes == size_bytes

    def unmount(self) -> None:
        self._on_node("NodeUnpublishVolume", target_path=self.path)
        self._on_node("NodeUnstageVolume", staging_target_path=self._staging)
        assert f"/{self.name} " not in self._node.shell("cat /proc/mounts")

    def unpublish(self) -> None:
        self._controller.call(
            "ControllerUnpublishVolume", volume_id=self.id, node_id=self._node.name
        )

    def delete(self) -> None:
        self.unmount()
        self.unpublish()
        self._controller.call("DeleteVolume", volume_id=self.id)
