"""The operations that permit a node to attach a volume, and that withdraw the permission."""

from __future__ import annotations

from curve_py.base.command_text import command_text
from curve_py.client.core.attachment import FENCE_SECONDS
from curve_py.client.core.calls import Operation, Rpc
from curve_py.client.core.requests import get_volume, not_published
from curve_py.errors import NotFoundError
from curve_py.proto import meta_pb2 as pb
from curve_py.records.volumes import MODE_TO_PROTO, AttachMode, VolumeInfo, attach_mode, volume_info


def publish(
    name: str, node_id: str, mode: AttachMode | str, migrate: bool = False, steal: bool = False
) -> Operation[VolumeInfo]:
    """A snapshot is always published read-only."""
    wanted = MODE_TO_PROTO[attach_mode(mode, name)]
    volume = yield from get_volume(name)
    request = pb.PublishVolumeRequest(
        volume_id=volume.volume_id, node_id=node_id, mode=wanted, migrate=migrate, steal=steal
    )
    rpc = Rpc("PublishVolume", request, FENCE_SECONDS) if steal else Rpc("PublishVolume", request)
    return volume_info((yield rpc))


def unpublish(name: str, node_id: str, force: bool) -> Operation[list[str]]:
    """Returns the nodes that had the volume. An empty `node_id` means all nodes."""
    volume = yield from get_volume(name)
    nodes = [each.node_id for each in volume.publications if node_id in ("", each.node_id)]
    attached = [each for each in volume.attachments if node_id and each.node_id == node_id]
    if not nodes and attached:
        raise NotFoundError(
            f"Volume '{name}' is not published to node '{node_id}', but attached there by "
            f"{attached[0].holder}.",
            command_text(
                "To end that: curve volume detach {} --attachment {}",
                name,
                attached[0].attachment_id,
            ),
        )
    request = pb.UnpublishVolumeRequest(
        volume_id=volume.volume_id, node_id=node_id, unless_in_use=not force
    )
    # Also when it is published no more: an earlier call may have given up waiting for that.
    if not (yield Rpc("UnpublishVolume", request, FENCE_SECONDS)).was_published:
        raise not_published("volume", name, node_id)
    return nodes
